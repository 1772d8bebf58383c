"""Converts between journal entries and their stored form: lines linked by a hash chain."""

import json
from collections.abc import Sequence
from datetime import datetime

from failover.execution.runs.hash_chain import StoredJournalLine, link_entry
from failover.model.codec import from_plain
from failover.model.errors import StoreDoubt
from failover.model.ids import Epoch
from failover.model.journal import Entry, JournalEntry


def chain_entries(
    entries: Sequence[tuple[str, Entry]], epoch: Epoch, at: datetime, head: tuple[int, str]
) -> tuple[tuple[JournalEntry, ...], list[StoredJournalLine]]:
    """Chains entries after `head` (the previous entry's number and hash), and returns them as objects and as stored lines."""
    (sequence, previous), written, lines = head, [], []
    for number, (run, entry) in enumerate(entries, sequence + 1):
        bare = JournalEntry(
            sequence=number, epoch=epoch, at=at, run=run, entry=entry, previous_hash="", hash=""
        )
        value, line = link_entry(bare, previous)
        previous = line.hash
        written.append(value)
        lines.append(line)
    return tuple(written), lines


def entry_of(line: StoredJournalLine) -> JournalEntry:
    """Decodes a stored line into a journal entry. Raises StoreDoubt."""
    try:
        decoded: Entry = from_plain(Entry, json.loads(line.text))
    except ValueError as error:
        sentence = f"journal entry {line.sequence} cannot be read: {error}"
        raise StoreDoubt(f"{sentence}; if a newer release wrote it, upgrade this controller") from None
    return JournalEntry(
        sequence=line.sequence,
        epoch=Epoch(line.epoch),
        at=datetime.fromisoformat(line.at),
        run=line.run,
        entry=decoded,
        previous_hash=line.previous_hash,
        hash=line.hash,
    )
