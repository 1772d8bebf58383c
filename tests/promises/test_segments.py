"""Stores of earlier releases keep their whole journal when it is sealed, and a checkpoint outlasts an upgrade."""

import json
import lzma
import shutil
from pathlib import Path

import pytest

from failover.cli.actions.journal_reading import journal_state, latest_run_entries
from failover.controller.clock import SystemClock
from failover.execution.journal.checkpoint import CHECKPOINT_KEY, state_in
from failover.execution.journal.journal_state import JournalState
from failover.execution.runs.fold import fold
from failover.store.backups import verified_head
from failover.store.reader import open_reader
from failover.store.sqlite import SQLiteStore
from failover.store.status_reading import entries_in
from tests.store.test_segments import seal_all, sql, verified, with_small_segments

HERE = Path(__file__).parent
DRILLS_RELEASE = HERE / "drills-release"
SUSPENDED = "0.4.0/suspended.db.xz"
STORES = ("first/state/failover.db", "first/troubled.db", SUSPENDED, "drills-release/failover.db.xz")
AFTER_RETENTION = "0.3.0/after-retention.db.xz"
BEFORE_SUSPENSIONS = "before-suspensions/after-retention.db.xz"
CHECKPOINT = lzma.decompress((DRILLS_RELEASE / "checkpoint-1.json.xz").read_bytes()).decode()


def copy_of(name: str, state: Path) -> Path:
    state.mkdir(exist_ok=True)
    with (
        (lzma.open if name.endswith(".xz") else open)(HERE / name, "rb") as file,
        (state / "failover.db").open("wb") as out,
    ):
        shutil.copyfileobj(file, out)
    return state


@pytest.mark.parametrize("name", STORES)
async def test_the_journal_is_the_same_after_sealing(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with_small_segments(monkeypatch)
    before = verified(copy_of(name, tmp_path))
    assert await seal_all(tmp_path) > len(before) - 15
    assert verified(tmp_path) == before
    with open_reader(tmp_path) as reader:
        assert (
            list(fold(latest_run_entries(reader, 3)).values()) == list(fold(entries_in(reader)).values())[-3:]
        )


def test_the_store_of_the_release_with_drills_has_its_runs(tmp_path: Path) -> None:
    with open_reader(copy_of(STORES[-1], tmp_path)) as reader:
        runs = {name: run.state.value for name, run in fold(entries_in(reader)).items()}
        assert {"head": list(reader.head()), "runs": runs} == json.loads(
            (DRILLS_RELEASE / "runs.json").read_text()
        )


def test_a_stored_checkpoint_still_equals_the_fold_of_its_entries(tmp_path: Path) -> None:
    """If a change of the fold fails this, migrate the checkpoint in `state_in`: after a retention it cannot be made anew."""
    stored, folded = state_in(CHECKPOINT), JournalState()
    assert stored is not None
    with open_reader(copy_of(STORES[-1], tmp_path)) as reader:
        folded.apply(entries_in(reader)[: stored.head])
    assert stored == folded


async def test_commands_begin_at_the_checkpoint(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with_small_segments(monkeypatch)
    with open_reader(copy_of(STORES[-1], tmp_path)) as reader:
        whole = journal_state(reader)
    store = await SQLiteStore.open(tmp_path, SystemClock())
    await store.cas(CHECKPOINT_KEY, 0, CHECKPOINT)
    await store.close()
    await seal_all(tmp_path)
    sql(tmp_path, "UPDATE segments SET data = X'00' WHERE last < 300")
    with open_reader(tmp_path) as reader:
        assert journal_state(reader) == whole
    assert len(whole.ledger.owned) == 3


def test_a_run_that_only_a_released_checkpoint_knows_is_still_there(tmp_path: Path) -> None:
    assert verified_head(copy_of(AFTER_RETENTION, tmp_path)) == 69
    with open_reader(tmp_path) as reader:
        evacuation = next(iter(journal_state(reader).runs.values()))
        assert (evacuation.state, reader.entries(run=evacuation.id)) == ("done", [])


@pytest.mark.parametrize("name", STORES)
def test_a_released_store_is_complete(name: str, tmp_path: Path) -> None:
    assert verified_head(copy_of(name, tmp_path)) == len(verified(tmp_path))


def test_a_checkpoint_from_before_suspensions_has_its_move_and_no_suspension(tmp_path: Path) -> None:
    assert verified_head(copy_of(BEFORE_SUSPENSIONS, tmp_path))
    with open_reader(tmp_path) as reader:
        state = journal_state(reader)
        evacuation = next(iter(state.runs.values()))
        assert (evacuation.state, reader.entries(run=evacuation.id)) == ("done", [])
    assert (state.suspensions, evacuation.plan.addresses) == ({}, {})
