"""Implements `failover store backup`, from a state directory or through a controller's API."""

from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import msgspec

from failover.cli import exit_codes, render
from failover.cli.client.remote import Remote, remote_of
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.controller.clock import SystemClock
from failover.model import api
from failover.model.errors import StoreError, UsageError
from failover.model.operator_state import OPERATOR_STATE_KEY, OperatorState
from failover.store.backups import next_backup_in, prune, why_spared
from failover.store.copier import StoreContents, back_up, write_store
from failover.store.errors import NoStore
from failover.store.segments import SealedSegment, parse_segment


def backup(place: Place, target: Path, keep: int | None) -> None:
    """Backs up the store to `target`, or with `keep` to a new directory in it. Raises Stop.

    A scheduled backup tells its controller how it ended, for `failover status`.
    """
    remote = remote_of(place.remote) if place.remote else None
    watcher = remote if remote and remote.hello.get("backups_only") else None
    try:
        _write_and_prune(remote or place.state, target, keep)
    except Stop as stop:
        if watcher:
            with suppress(Stop):
                watcher.call(api.BACKUP_RESULT, api.BackupResult(error=stop.sentence), patient=False)
        raise
    if watcher and watcher.call(api.BACKUP_RESULT, api.BackupResult()).get("recorded") is False:
        render.print_message(
            "`failover status` may not show this backup: the controller knows of no new download"
        )


def _write_and_prune(source: Remote | Path, target: Path, keep: int | None) -> None:
    if not keep:
        _write(source, target)
        return
    try:
        with next_backup_in(target) as directory:
            _write(source, directory)
            _prune(directory, keep)
    except OSError as error:
        raise Stop(exit_codes.ERROR, f"{target} cannot be written: {error.strerror}") from None


def _write(source: Remote | Path, directory: Path) -> None:
    try:
        if isinstance(source, Path):
            head, _ = back_up(source, directory, **{OPERATOR_STATE_KEY: mark_unverified})
        else:
            head = _download(source, directory)
    except UsageError as error:
        raise Stop(exit_codes.USAGE, f"nothing was copied: {error}") from None
    except (NoStore, StoreError) as error:
        raise Stop(exit_codes.ERROR, f"no backup was written, and none was deleted: {error}") from None
    render.line(f"the backup was written to {directory}: its journal is verified, and ends at entry {head}")


def _prune(new: Path, keep: int) -> None:
    try:
        deleted, spared = prune(new, keep)
    except OSError as error:
        raise Stop(exit_codes.PARTIAL, f"{error.filename} cannot be deleted: {error.strerror}") from None
    for one in deleted:
        render.line(f"deleted the old backup {one}")
    for one in spared:
        render.line(f"kept {one}: {why_spared(one)}")


def _download(remote: Remote, target: Path) -> int:
    def segment_after(after: int) -> SealedSegment | None:
        text = remote.call(api.SEGMENT, api.After(after=after))["segment"]
        return parse_segment(text) if text else None

    contents = msgspec.convert(remote.call(api.BACKUP, api.Nothing()), StoreContents)
    return write_store(target, contents.amended(**{OPERATOR_STATE_KEY: mark_unverified}), segment_after)[0]


def mark_unverified(stored: str) -> str:
    """Return the operator state's JSON (`stored`) with the journal marked as unverified.

    A backup lacks later changes, so a controller started from it must wait for `failover resume` (safety rule I28).
    """
    people = OperatorState.from_json(stored) if stored else OperatorState()
    doubt = (
        f"this store is a backup taken at {SystemClock().now().wall:%Y-%m-%d %H:%M} UTC, and lacks "
        "all later changes; check what was lost, then run `failover resume`"
    )
    return replace(people, doubt=people.doubt or doubt).to_json(stored)
