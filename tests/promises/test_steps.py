"""A controller reads the journal of a failover with an application's own steps, as an earlier release has written it."""

import json
import lzma
from pathlib import Path

from failover.execution.journal.step_ledgers import step_ledgers
from failover.execution.runs.fold import fold
from failover.model.codec import canonical_json, from_plain
from failover.model.journal import JournalEntry

STORED = json.loads(lzma.decompress((Path(__file__).parent / "steps/entries.json.xz").read_bytes()))


def test_the_entries_open_whole_and_keep_the_primary_and_the_pending_steps() -> None:
    entries = [from_plain(JournalEntry, json.loads(text)) for text in STORED]
    assert [canonical_json(entry) for entry in entries] == STORED
    (ledger,) = step_ledgers(list(fold(entries).values())).values()
    pending = [(record.step.name, record.step.cluster) for record in ledger.owed]
    assert (ledger.primary, pending) == ("south-1", [("fence", "north-1"), ("follow", "north-1")])
