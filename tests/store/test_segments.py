"""Old entries move into segments, and every reader still gets the same journal."""

import asyncio
import signal
import sqlite3
import sys
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from failover.controller.clock import SystemClock
from failover.execution.runs.hash_chain import StoredJournalLine, genesis, verify
from failover.model.errors import StoreDoubt
from failover.store import segments
from failover.store.copier import back_up, contents_of, read_from, write_store
from failover.store.errors import NoStore
from failover.store.reader import has_store, open_reader
from failover.store.segments import next_segment
from failover.store.sqlite import SQLiteStore
from tests.store.worlds import lead, said

SEALING = (
    "CREATE TABLE segment_runs",
    "DELETE FROM journal",
    "INSERT INTO segments",
    "INSERT INTO segment_runs",
    "COMMIT",
)
"""The statements of the first sealing, which also migrates the file."""
KILLED_SEALER = """
import asyncio, os, signal, sys
from pathlib import Path
from failover.controller.clock import SystemClock
from failover.store import segments
from failover.store.local_copy import LocalCopy
from failover.store.sqlite import SQLiteStore

async def main():
    segments.RECENT_ENTRIES, segments.SEGMENT_ENTRIES = 5, 10
    def arm(database):
        database.execute("PRAGMA cache_size = 1")  # so that the unfinished transaction reaches the disk
        database.set_trace_callback(lambda sql: sql.startswith(sys.argv[2]) and os.kill(os.getpid(), signal.SIGKILL))

    if Path(sys.argv[1], "copy.db").exists():
        await (store := LocalCopy(Path(sys.argv[1]))).run(arm)
    else:
        arm((store := await SQLiteStore.open(Path(sys.argv[1]), SystemClock()))._writer)
    await store.seal()

asyncio.run(main())
"""


def with_small_segments(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(segments, "RECENT_ENTRIES", 5)
    monkeypatch.setattr(segments, "SEGMENT_ENTRIES", 10)


@pytest.fixture(autouse=True)
def small_segments(monkeypatch: pytest.MonkeyPatch) -> None:
    with_small_segments(monkeypatch)


async def write(state: Path, count: int = 58) -> None:
    store = await SQLiteStore.open(state, SystemClock())
    lease = await lead(store)
    runs = ("", "drills", "", *(f"run-{number // 25}" for number in range(count)))
    await store.append_batch(
        lease.epoch, [(run, said(f"grüße {number}")) for number, run in enumerate(runs[:count])]
    )
    await store.release(lease)
    await store.close()


async def seal_all(state: Path) -> int:
    store = await SQLiteStore.open(state, SystemClock())
    try:
        while await store.seal():
            pass
        return await store.sealed_until()
    finally:
        await store.close()


def verified(state: Path) -> list[dict[str, Any]]:
    with open_reader(state) as reader:
        head = reader.head()  # a running controller may add entries after this
        rows = reader.entries(limit=10**6)
        lines = [
            StoredJournalLine(**{key: item for key, item in row.items() if key != "entry"}) for row in rows
        ]
        assert verify(lines, first_previous=genesis(reader.install_id())) is None
        assert head in [(line.sequence, line.hash) for line in lines]
        assert lines[-1].sequence <= reader.head()[0]
    return rows


def sql(state: Path, statement: str, *values: object) -> Any:
    with closing(sqlite3.connect(state / "failover.db", isolation_level=None)) as database:
        return (database.execute(statement, values).fetchone() or [None])[0]


async def test_every_page_and_every_run_reads_as_before(tmp_path: Path) -> None:
    await write(tmp_path)
    asked = [
        {"after": after, "limit": limit, "run": run}
        for after in (0, 9, 10, 11, 49, 50, 58)
        for limit in (1, 12, 100)
        for run in (None, "", "drills", "run-0", "run-1", "run-2", "other")
    ]
    with open_reader(tmp_path) as reader:
        before = [reader.entries(**one) for one in asked]
    assert sql(tmp_path, "PRAGMA user_version") == 1
    assert await seal_all(tmp_path) == 50
    assert (sql(tmp_path, "SELECT count(*) FROM journal"), sql(tmp_path, "PRAGMA user_version")) == (8, 2)
    with open_reader(tmp_path) as reader:
        assert [reader.entries(**one) for one in asked] == before
    await write(tmp_path, 3)
    back_up(tmp_path, tmp_path / "backup")
    assert len(verified(tmp_path / "backup")) == 61


@pytest.mark.parametrize("statement", SEALING)
async def test_a_kill_during_the_migration_or_the_sealing_loses_nothing(
    statement: str, tmp_path: Path
) -> None:
    await write(tmp_path)
    before = verified(tmp_path)
    sealer = await asyncio.create_subprocess_exec(sys.executable, "-c", KILLED_SEALER, tmp_path, statement)
    assert await sealer.wait() == -signal.SIGKILL
    assert verified(tmp_path) == before
    assert (await seal_all(tmp_path), verified(tmp_path)) == (50, before)


@pytest.mark.parametrize("sealed", [False, True])
async def test_a_backup_has_the_journal_up_to_its_documents_while_the_store_grows(
    sealed: bool, tmp_path: Path
) -> None:
    await write(tmp_path)
    before, contents = verified(tmp_path), read_from(tmp_path, contents_of)
    await write(tmp_path, 30)
    if sealed:
        await seal_all(tmp_path)
    write_store(
        tmp_path / "backup", contents, lambda after: read_from(tmp_path, partial(next_segment, after=after))
    )
    assert verified(tmp_path / "backup") == before
    await write(tmp_path / "backup", 1)
    with pytest.raises(StoreDoubt, match=r"journal entry 1\b.*no longer has"):
        write_store(tmp_path / "broken", contents, lambda _: None)
    assert not has_store(tmp_path / "broken")


async def test_a_changed_entry_is_not_sealed(tmp_path: Path) -> None:
    await write(tmp_path, 600)
    sql(tmp_path, "UPDATE journal SET entry = replace(entry, 'ada', 'eve') WHERE sequence = 15")
    with pytest.raises(StoreDoubt, match="entry 15 was changed"):
        await seal_all(tmp_path)
    assert sql(tmp_path, "SELECT min(sequence) FROM journal") == 11


@pytest.mark.parametrize("damage", ["X'00'", "(SELECT data FROM segments WHERE last = 30)"])
async def test_a_changed_segment_is_named(damage: str, tmp_path: Path) -> None:
    await write(tmp_path)
    await seal_all(tmp_path)
    sql(tmp_path, f"UPDATE segments SET data = {damage} WHERE last = 20")
    with pytest.raises(NoStore, match="entries 11 to 20 was changed or damaged"):
        verified(tmp_path)


@pytest.mark.parametrize(("last", "sentence"), [(10, "does not begin with"), (50, "entry 41 is missing")])
async def test_a_store_without_its_first_or_last_segment_is_in_doubt(
    last: int, sentence: str, tmp_path: Path
) -> None:
    await write(tmp_path)
    await seal_all(tmp_path)
    sql(tmp_path, "DELETE FROM segments WHERE last = ?", last)
    with pytest.raises(StoreDoubt, match=sentence):
        await SQLiteStore.open(tmp_path, SystemClock())
