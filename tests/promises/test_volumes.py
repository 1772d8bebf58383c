"""A controller reads the journal of moves with restored volumes, as an earlier release has written it."""

import json
import lzma
from pathlib import Path

from failover.execution.journal.volume_records import volume_records
from failover.execution.runs.fold import fold
from failover.model.codec import canonical_json, from_plain
from failover.model.journal import JournalEntry

STORED = json.loads(lzma.decompress((Path(__file__).parent / "volumes/entries.json.xz").read_bytes()))


def test_the_entries_open_whole_and_keep_the_holder_and_the_old_data() -> None:
    entries = [from_plain(JournalEntry, json.loads(text)) for text in STORED]
    assert [canonical_json(entry) for entry in entries] == STORED
    (record,) = volume_records(list(fold(entries).values())).values()
    assert (record.holder, record.old_data) == ("south-1", {"north-1"})
    assert record.restored is not None
    assert record.restored.cluster == "north-1"
