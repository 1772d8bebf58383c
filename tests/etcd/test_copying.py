"""Stores of earlier releases go to etcd and back."""

import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from failover.cli import exit_codes as exits
from failover.controller.clock import SystemClock
from failover.model.errors import StoreUnavailable
from failover.store.conversion import follow_store
from failover.store.etcd.copying import to_etcd
from failover.store.etcd.keyspace import Keyspace
from failover.store.etcd.store import EtcdStore
from failover.store.reader import open_reader
from tests.servers.etcd import Etcd
from tests.store.worlds import lead

PROMISES = Path(__file__).parents[1] / "promises"


@pytest.fixture
def old(tmp_path: Path) -> Path:
    return Path(shutil.copytree(PROMISES / "first/state", tmp_path / "old"))


def failover(*arguments: object, code: int = exits.DONE) -> str:
    done = subprocess.run(
        [sys.executable, "-m", "failover", *map(str, arguments)], capture_output=True, text=True, check=False
    )
    assert done.returncode == code, done.stderr
    return done.stdout + done.stderr


def contents(state: Path) -> tuple[Any, ...]:
    with open_reader(state) as reader:
        documents = reader._query("SELECT key, value FROM documents ORDER BY key", ())  # type: ignore[attr-defined]
        return reader.install_id(), reader.entries(limit=10**6), documents


def test_to_etcd_and_back(etcd: Etcd, old: Path, tmp_path: Path) -> None:
    url, back = etcd.address("moved"), tmp_path / "back"
    for _ in range(2):
        failover("store", "copy", old, url)
        failover("store", "copy", url, back)
    failover("audit", "verify", "--state", back)
    assert contents(back) == contents(old)
    failover("pause", "--state", back)
    assert "is not empty" in failover("store", "copy", back, url, code=exits.USAGE)
    assert "has a store already" in failover("store", "copy", url, back, code=exits.USAGE)


async def test_a_copy_that_was_cut_short_takes_no_controller_and_is_repeated(
    etcd: Etcd, old: Path, tmp_path: Path
) -> None:
    address, writing, before = etcd.address("cut"), Keyspace.writing, contents(old)

    async def crashing(self: Keyspace, key: bytes, text: str) -> Any:
        if key.endswith(b"doc/status"):
            raise StoreUnavailable("cut")
        return await writing(self, key, text)

    with pytest.MonkeyPatch.context() as patch, pytest.raises(StoreUnavailable, match="cut"):  # noqa: PT012
        patch.setattr(Keyspace, "writing", crashing)
        await to_etcd(old, address, SystemClock())
    store = await EtcdStore.open(address, tmp_path / "other", SystemClock())
    with pytest.raises(StoreUnavailable, match="has not finished"):
        await lead(store)
    with pytest.raises(StoreUnavailable, match="failover store copy"):
        await follow_store(old, address)
    await to_etcd(old, address, SystemClock())
    assert await follow_store(old, address)
    assert (await lead(store)).epoch > before[1][-1]["epoch"]
    assert contents(tmp_path / "other") == before
    await store.close()


def test_a_backup_of_a_directory_has_its_journal_and_begins_in_doubt(old: Path, tmp_path: Path) -> None:
    backup = tmp_path / "new/backup"
    failover("store", "copy", old, backup)
    assert contents(backup)[:2] == contents(old)[:2]
    assert "is a backup" in dict(contents(backup)[2])["people"]
    assert "unverified journal" in failover("resume", "--state", backup, "--reason", "looked")
    assert "has a store already" in failover("store", "copy", old, backup, code=exits.USAGE)
    failover("store", "copy", tmp_path / "nothing", tmp_path / "other", code=exits.ERROR)
    assert not (tmp_path / "other").exists()
