"""Follows this controller's scheduled backups, which another process takes through the API.

The folder of `--backup-settings` has up to three files: the job's `token`, its cron `schedule`, and a note `restore` that
exists while `failover install --restore` is unfinished. The results are kept in a file instead of the store, because a standby
controller cannot write to the store.
"""

import asyncio
import hmac
from contextlib import suppress
from pathlib import Path

import msgspec

from failover.controller.decisions.verbs import Verbs, verb
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.model import api
from failover.model.backups import BackupState
from failover.model.errors import UsageError
from failover.model.text import one_line
from failover.model.values import replace
from failover.policy.cron import CronError, first_due
from failover.policy.text import NotText, decode_text

EVERY_S = 2.0
RESULTS_FILE = "scheduled-backups.json"
TEXT_MAX = 400


def read_setting(settings: Path | None, name: str) -> str:
    """The text of one file in the settings folder; "" if it cannot be read."""
    try:
        return decode_text((settings / name).read_bytes()).strip() if settings else ""
    except (OSError, NotText):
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
        if self._file:
            with suppress(OSError, msgspec.DecodeError):
                context.backups = msgspec.json.decode(self._file.read_bytes(), type=BackupState)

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
                state = self._due_next(BackupState(schedule=schedule, succeeded_at=state.succeeded_at))
            await self._set(
                replace(state, restore="" if restore == self._own_restore else one_line(restore, TEXT_MAX))
            )
            await self._context.ports.clock.sleep(EVERY_S)

    async def _record(self, request: api.BackupResult, caller: Caller) -> api.Data:
        if self.settings is None:
            raise UsageError(
                "this controller watches no scheduled backups: it runs without --backup-settings"
            )
        state, now = self._context.backups, self._context.now().wall
        if request.error:
            await self._set(replace(state, failed_at=now, error=one_line(request.error, TEXT_MAX)))
        else:
            await self._set(self._due_next(replace(state, succeeded_at=now, failed_at=None, error="")))
        return {}

    def _due_next(self, state: BackupState) -> BackupState:
        now, cron = self._context.now().wall, state.schedule.replace("?", "*")  # Kubernetes allows both
        try:
            return replace(state, due_at=first_due(cron, "UTC", now) if cron else None)
        except CronError as error:
            why = one_line(f"its schedule cannot be used: {error}", TEXT_MAX)
            return replace(state, due_at=None, failed_at=now, error=why)

    async def _set(self, state: BackupState) -> None:
        def save(file: Path) -> None:
            (draft := file.with_suffix(".new")).write_bytes(msgspec.json.encode(state))
            draft.rename(file)

        changed, self._context.backups = state != self._context.backups, state
        if changed and self._file:
            async with self._saving:
                with suppress(OSError):  # a full or broken volume has conditions of its own
                    await asyncio.to_thread(save, self._file)
