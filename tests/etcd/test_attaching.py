"""A detached store goes back into its prefix, beside the copies of controllers that were left behind."""

import json
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from failover.controller.clock import SystemClock
from failover.model.errors import Refused, StoreError, StoreUnavailable
from failover.model.journal import PersonSaid
from failover.model.ports import Lease, Store
from failover.store.address import EtcdAddress
from failover.store.conversion import detach, detached_from
from failover.store.etcd.attaching import Attachment
from failover.store.etcd.store import EtcdStore
from failover.store.reader import open_reader
from failover.store.sqlite import SQLiteStore
from failover.supervision import cancel_and_wait, start_task
from tests.servers.etcd import Etcd

CLOCK, FAR = SystemClock(), 1_000_000


async def lead(store: Store, holder: str, seconds: float = 30.0) -> Lease:
    return await store.acquire(holder, boot_id="elsewhere", process=1, seconds=seconds)


async def say(store: Store, lease: Lease, word: str) -> None:
    await store.append_batch(lease.epoch, [("", PersonSaid(verb=word, target="", actor="test", reason=""))])


def said(state: Path) -> list[str]:
    with open_reader(state) as reader:
        return [json.loads(one["text"])["verb"] for one in reader.entries()]


@dataclass
class Split:
    """West has detached, and acted alone. North still holds the lease on etcd."""

    address: EtcdAddress
    folder: Path
    north: EtcdStore
    lease: Lease

    def way_back(self) -> Attachment:
        merges = {"pages": lambda *texts: json.dumps([json.loads(one) for one in texts])}
        return Attachment(self.folder / "west", self.address, CLOCK, dict(merges))

    async def open(self, name: str) -> EtcdStore:
        return await EtcdStore.open(self.address, self.folder / name, CLOCK)


@pytest.fixture
async def split(etcd: Etcd, tmp_path: Path) -> AsyncIterator[Split]:
    address = etcd.address(tmp_path.name)
    north = await EtcdStore.open(address, tmp_path / "north", CLOCK)
    lease = await lead(north, "north", seconds=1.0)
    await say(north, lease, "shared")
    await north.cas("pages", 0, '"shared"')
    await (await EtcdStore.open(address, tmp_path / "west", CLOCK)).close()
    detach(tmp_path / "west", address.prefix, FAR, {"pages": '"ours"', "incidents": '"open"'})
    alone = await SQLiteStore.open(tmp_path / "west", CLOCK)
    await say(alone, own := await lead(alone, "west"), "alone")
    await alone.release(own)
    await alone.close()
    yield Split(address, tmp_path, north, lease)
    await north.close()


async def test_the_detached_store_replaces_the_prefix_and_the_others_copy_it_anew(split: Split) -> None:
    await say(split.north, split.lease, "too late")
    split.north.leave("left behind")
    await split.north.cas("pages", 1, '"theirs"')
    way_back = split.way_back()
    assert await way_back.check()
    await way_back.carry_out()
    assert (way_back.failure, detached_from(split.folder / "west")) == ("", "")
    assert said(split.folder / "west/before-attach.1") == ["shared", "too late"]
    with pytest.raises(StoreError):
        await say(split.north, split.lease, "later still")
    south = await split.open("south")
    with pytest.raises(StoreUnavailable, match="`failover store attach` has not finished"):
        await lead(south, "south")
    await (await split.open("west")).close()
    await split.north.follow()
    await split.north.close()
    north = await split.open("north")
    assert (await lead(south, "south")).epoch > FAR + 1
    assert json.loads((await north.get("pages") or (0, ""))[1]) == ["ours", "theirs", "shared"]
    assert (await north.get("incidents") or (0, ""))[1] == '"open"'
    assert [said(split.folder / one) for one in ("north", "south", "west")] == [["shared", "alone"]] * 3
    await north.close()
    await south.close()


async def test_an_attach_that_breaks_off_leaves_the_store_detached_and_is_repeated(split: Split) -> None:
    way_back, obstacle = split.way_back(), split.folder / "west/.etcd.json"
    obstacle.mkdir()
    await way_back.carry_out()
    assert ".etcd.json" in way_back.failure
    assert detached_from(split.folder / "west")
    with pytest.raises(StoreUnavailable, match="has not finished"):
        await lead(split.north, "north")
    obstacle.rmdir()
    await way_back.carry_out()
    west = await split.open("west")
    await say(west, await lead(west, "west"), "back")
    await west.close()
    assert (way_back.failure, said(split.folder / "west")) == ("", ["shared", "alone", "back"])


async def refusal_of(way_back: Attachment) -> str:
    with pytest.raises(Refused) as refused:
        await way_back.check()
    assert refused.value.refusals[0].evidence
    return refused.value.refusals[0].code


async def test_it_is_refused_while_a_controller_acts_on_etcd(split: Split) -> None:
    async def renew() -> None:
        while True:
            await split.north.renew(split.lease, seconds=30.0)
            await CLOCK.sleep(0.1)

    await split.north.renew(split.lease, seconds=30.0)
    renewing = start_task(renew)
    assert await refusal_of(split.way_back()) == "leader-acts"
    await cancel_and_wait(renewing)


async def test_it_replaces_no_newer_store_and_none_of_another_installation(split: Split, etcd: Etcd) -> None:
    await split.north.release(split.lease)
    later = await split.north.acquire("north", boot_id="b", process=1, seconds=1.0, minimum_epoch=2 * FAR)
    await split.north.release(later)
    assert await refusal_of(split.way_back()) == "store-is-newer"
    split.address = etcd.address("another")
    await (await split.open("stranger")).close()
    assert await refusal_of(split.way_back()) == "other-installation"


async def test_an_etcd_that_was_set_up_anew_takes_the_store(split: Split, etcd: Etcd) -> None:
    split.address = etcd.address("empty")
    await split.north.close()
    await (way_back := split.way_back()).carry_out()
    for name in ("west", "north"):
        await (await split.open(name)).close()
    assert (way_back.failure, said(split.folder / "north")) == ("", ["shared", "alone"])
