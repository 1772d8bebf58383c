"""`store backup --keep` deletes nothing but older backups, and commands name a store of a newer release."""

import json
import subprocess
import sys
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from failover.execution.runs.hash_chain import hash_of
from failover.store.backups import backups_in
from failover.store.opening import connect, insert_lines
from failover.store.segments import select_lines
from tests.promises.test_segments import STORES, copy_of
from tests.store.test_segments import sql, verified


def typed(line: str, state: Path) -> tuple[int, str]:
    words = [sys.executable, "-m", "failover", *line.split(), "--state", str(state)]
    done = subprocess.run(words, capture_output=True, text=True, check=False, timeout=120)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


def test_older_backups_go_only_after_a_verified_one(tmp_path: Path) -> None:
    state, folder = copy_of(STORES[0], tmp_path / "state"), tmp_path / "backups"
    folder.mkdir()
    for name in ("20200101T000000Z", "20200102T000000Z", "mine"):
        copy_of(STORES[0], folder / name)
    assert typed(f"store backup {folder} --keep 2", state)[0] == 0
    older, new = kept = backups_in(folder)
    assert (older.name, (folder / "mine").exists(), verified(new)) == (
        "20200102T000000Z",
        True,
        verified(state),
    )
    new.rename(kept.pop().with_name("20200103T000000Z"))
    kept = backups_in(folder)
    sql(state, "UPDATE journal SET at = replace(at, 'T', ' ') WHERE sequence = 3")
    code, said = typed(f"store backup {folder} --keep 1", state)
    assert (code, "entry 3 was changed" in said, backups_in(folder)) == (1, True, kept)


@pytest.mark.parametrize("news", [{"field": 1}, {"kind": "of-tomorrow"}], ids=["a field", "a kind"])
@pytest.mark.parametrize("line", ["history", "report last", "pause"])
def test_an_entry_of_a_newer_release_is_named(line: str, news: dict[str, object], tmp_path: Path) -> None:
    with closing(connect(copy_of(STORES[0], tmp_path) / "failover.db", 3000)) as store:
        last = select_lines(store, 0, None, 10**6)[-1]
        text = json.dumps({"kind": "person-said", "verb": "ack", "actor": "ada", **news})
        new = replace(last, sequence=last.sequence + 1, run="", text=text, previous_hash=last.hash)
        insert_lines(store, [replace(new, hash=hash_of(new))])
    policies = f" --policies {Path(__file__).parents[2] / 'policies'}" * (line == "pause")
    code, said = typed(line + policies, tmp_path)
    assert (code, "newer" in said, "Traceback" in said) == (1, True, False), said
