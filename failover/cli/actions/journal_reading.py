"""Reads the journal, the controller's log of all changes, for commands such as `history` and `dns verify`.

Entries are read page by page, so that memory use does not grow with the journal's length. A checkpoint is a saved summary of
the state up to one entry; retention may have deleted the entries before it.
"""

from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from failover.cli.exit_codes import Stop
from failover.store.errors import NoStore
from failover.store.status_reading import entries_in, page_in

if TYPE_CHECKING:
    from failover.execution.journal.journal_state import JournalState
    from failover.model.journal import JournalEntry
    from failover.model.ports import StoreReader

PAGE = 500


def newest_first(reader: StoreReader) -> Iterator[JournalEntry]:
    """Yield all journal entries, the newest first. Raises NoStore."""
    for end in range(reader.head()[0], 0, -PAGE):
        after = max(0, end - PAGE)
        page = page_in(reader, after=after, limit=end - after)
        yield from (one for one in reversed(page) if one.sequence <= end)
        if page and page[0].sequence > after + 1:  # a retention has deleted the rest
            return


def pages_after(reader: StoreReader, after: int) -> Iterator[list[JournalEntry]]:
    while page := page_in(reader, after=after, limit=PAGE):
        yield page
        after = page[-1].sequence


def latest_run_entries(reader: StoreReader, count: int, since: datetime | None = None) -> list[JournalEntry]:
    """Return the entries needed to reconstruct the latest `count` runs, including recorded clock jumps, oldest first.

    `since`: stop at the first run that was opened earlier.
    """
    from failover.model.journal import ClockJumped, RunOpened

    found = []
    jumped = timedelta()
    for one in newest_first(reader):
        if isinstance(one.entry, ClockJumped):
            jumped += timedelta(seconds=one.entry.by_s)
        if since is not None and isinstance(one.entry, RunOpened) and one.at + jumped < since:
            break
        if one.run or isinstance(one.entry, ClockJumped):
            found.append(one)
        if isinstance(one.entry, RunOpened) and (count := count - 1) == 0:
            break
    return found[::-1]


def entries_of_run(reader: StoreReader, name: str) -> list[JournalEntry]:
    """The entries of one run, and the jumps of the clock between them; none if there is no such run."""
    from failover.model.journal import ClockJumped

    found = entries_in(reader, run=name)
    if not found:
        return found
    last = found[-1].sequence
    for page in pages_after(reader, found[0].sequence):
        found += (one for one in page if isinstance(one.entry, ClockJumped) and one.sequence < last)
        if page[-1].sequence >= last:
            break
    return sorted(found, key=lambda one: one.sequence)


def journal_state(reader: StoreReader) -> JournalState:
    """Build the state from the checkpoint and later entries. Raises NoStore."""
    from failover.execution.journal.checkpoint import CHECKPOINT_KEY, state_in_data
    from failover.execution.journal.replay import replay
    from failover.model.errors import StoreDoubt

    checkpoint = None
    with suppress(Stop, NoStore):  # the controller may be too old to serve it
        checkpoint = state_in_data(reader.document(CHECKPOINT_KEY))
    try:
        return replay(checkpoint, lambda after: page_in(reader, after=after, limit=PAGE))
    except StoreDoubt as error:
        raise NoStore(str(error)) from None
