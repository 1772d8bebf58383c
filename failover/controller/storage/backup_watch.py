"""Follows this controller's scheduled backups, which another process takes through the API.

The folder of `--backup-settings` has up to three files: the job's `token`, its cron `schedule`, and a note `restore` that
exists while `failover install --restore` is unfinished. The results are kept in a file instead of the store, because a standby
controller cannot write to the store.

The token's holder is trusted with neither a success nor words. A success counts only for a download that a controller has served,
and a failure is told in a sentence of `_FAILURES`.
"""

import asyncio
import hmac
from collections.abc import Iterable
from contextlib import suppress
from datetime import datetime
from pathlib import Path

import msgspec

from failover.controller.decisions.verbs import Verbs, verb
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.model import api
from failover.model.backups import BackupState
from failover.model.errors import UsageError
from failover.model.text import one_line
from failover.model.user import BACKUP_JOB
from failover.model.values import replace
from failover.policy.cron import CronError, first_due
from failover.policy.text import NotText, decode_text

EVERY_S = 2.0
RESULTS_FILE = "scheduled-backups.json"
TEXT_MAX = 400
_FAILURES = (
    (("No space left", "disk is full", "quota exceeded"), "its volume is full"),
    (("cannot be deleted",), "an old backup cannot be deleted"),
    (("cannot be written",), "its folder cannot be written"),
    (("damaged", "hash chain is broken"), "the controller's store is damaged"),
    (("the store is incomplete",), "the controller's store is incomplete"),
    (("no controller of",), "the controller did not answer"),
)
"""Phrases in the errors of `failover store backup`, each with the reason that the status gives. The first match counts."""


class _Download(msgspec.Struct):
    """An unfinished download: it has the journal up to entry `reached`, and needs it up to `head`."""

    head: int
    reached: int = 0


class _SavedDownload(msgspec.Struct):
    """The further key of the results file, with which a download outlasts a restart."""

    download: _Download | None = None


def read_setting(settings: Path | None, name: str) -> str:
    """The text of one file in the settings folder; "" if it cannot be read."""
    try:
        return decode_text((settings / name).read_bytes()).strip() if settings else ""
    except OSError, NotText:
        return ""


class BackupWatch:
    """Keeps `context.backups` current. `folders`: the settings folder and the state directory, or None without settings."""

    def __init__(self, context: Context, folders: tuple[Path, Path] | None) -> None:
        self._context = context
        self.settings = folders[0] if folders else None
        self._file = folders[1] / RESULTS_FILE if folders else None
        self._token = read_setting(self.settings, "token")
        self._own_restore = read_setting(self.settings, "restore")
        """The restore that gave this controller its store. Kubernetes removes the note up to a minute late."""
        self._saving = asyncio.Lock()
        self._download: _Download | None = None
        self._of_peers: tuple[BackupState, ...] = ()
        if self._file:
            with suppress(OSError, msgspec.DecodeError):
                saved = self._file.read_bytes()
                context.backups = msgspec.json.decode(saved, type=BackupState)
                self._download = msgspec.json.decode(saved, type=_SavedDownload).download

    @property
    def verbs(self) -> Verbs:
        return verb(api.BACKUP_RESULT, self._record)

    def accepts(self, token: str) -> bool:
        given = token.strip().encode(errors="replace")
        return bool(self._token) and hmac.compare_digest(given, self._token.encode())

    async def run(self) -> None:
        """Follows the settings until cancelled."""
        while True:
            self._token, schedule, restore = (
                read_setting(self.settings, name) for name in ("token", "schedule", "restore")
            )
            state = self._context.backups
            if schedule != state.schedule:
                state = replace(state, schedule=schedule, failed_at=None, error="")
                state = self._due_next(state, self._context.now().wall)
            await self._set(
                replace(state, restore="" if restore == self._own_restore else one_line(restore, TEXT_MAX))
            )
            await self._context.ports.clock.sleep(EVERY_S)

    async def note_documents(self, head: int) -> None:
        """The token has fetched the store's documents, taken when the journal ended at entry `head`."""
        self._download = _Download(head=head)
        await self.note_entries(0, 0)

    async def note_entries(self, after: int, last: int) -> None:
        """The token has fetched the journal entries that follow `after`, up to `last`. Entries beyond a gap do not count."""
        download, state = self._download, self._context.backups
        if download is None or after > download.reached:
            return
        download.reached = max(download.reached, last)
        if download.reached >= download.head:
            self._download = None
            self._context.backups = replace(state, fetched_at=self._context.now().wall)
        await self._save()

    def note_peers(self, states: Iterable[BackupState]) -> None:
        """A job that knows several controllers may download from one, and report to another after it has reconnected."""
        self._of_peers = tuple(states)

    async def _record(self, request: api.BackupResult, caller: Caller) -> api.Data:
        if self.settings is None:
            raise UsageError(
                "this controller watches no scheduled backups: it runs without --backup-settings"
            )
        state, now = self._context.backups, self._context.now().wall
        if request.error:
            await self._set(replace(state, failed_at=now, error=_reason_for(request.error)))
            return {"recorded": True}
        # An admin needs no proof, and may have copied the state directory instead.
        fetches = (known.fetched_at for known in (state, *self._of_peers) if known.fetched_at)
        taken_at = max(fetches, default=None) if caller.user is BACKUP_JOB else now
        # Each download has one result. So an old one neither postpones a warning nor ends a failure.
        if taken_at is None or any(
            told and taken_at <= told for told in (state.succeeded_at, state.failed_at)
        ):
            return {"recorded": False}
        await self._set(
            self._due_next(replace(state, succeeded_at=taken_at, failed_at=None, error=""), taken_at)
        )
        return {"recorded": True}

    def _due_next(self, state: BackupState, after: datetime) -> BackupState:
        cron = state.schedule.replace("?", "*")  # Kubernetes allows both
        try:
            return replace(state, due_at=first_due(cron, "UTC", after) if cron else None)
        except CronError as error:
            why = one_line(f"its schedule cannot be used: {error}", TEXT_MAX)
            return replace(state, due_at=None, failed_at=after, error=why)

    async def _set(self, state: BackupState) -> None:
        changed, self._context.backups = state != self._context.backups, state
        if changed:
            await self._save()

    async def _save(self) -> None:
        def write(file: Path, saved: bytes) -> None:
            (draft := file.with_suffix(".new")).write_bytes(saved)
            draft.rename(file)

        if self._file:
            async with self._saving:
                saved = msgspec.json.encode(
                    msgspec.to_builtins(self._context.backups) | {"download": self._download}
                )
                with suppress(OSError):  # a full or broken volume has conditions of its own
                    await asyncio.to_thread(write, self._file, saved)


def _reason_for(error: str) -> str:
    for phrases, reason in _FAILURES:
        if any(phrase in error for phrase in phrases):
            return reason
    return "its job's log says why"
