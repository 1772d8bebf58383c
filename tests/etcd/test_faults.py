"""Faults of real members: no acknowledged entry is lost, and a controller that was succeeded writes nothing."""

import asyncio
import shutil
import signal
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import replace
from pathlib import Path
from random import Random
from typing import Any

import pytest

from failover.controller.clock import SystemClock
from failover.lab.certificates import write_certificates
from failover.model.codec import to_plain
from failover.model.errors import NoQuorum, NotLeader, StaleEpoch, StoreDoubt, StoreUnavailable
from failover.status.of_etcd import layout_warnings, member_warnings
from failover.store.address import EtcdAddress
from failover.store.etcd.client import Client
from failover.store.etcd.store import EtcdStore
from failover.store.sqlite import SQLiteStore
from tests.servers.etcd import Etcd, running_etcd
from tests.store.worlds import lead, said
from tests.support.hash_chain import chain_fault

Opener = Callable[[EtcdAddress, str], Awaitable[Any]]


@pytest.fixture
async def opened(tmp_path: Path) -> AsyncIterator[Opener]:
    stores: list[EtcdStore] = []

    async def open_store(address: EtcdAddress, name: str) -> EtcdStore:
        stores.append(await EtcdStore.open(address, tmp_path / name, SystemClock()))
        return stores[-1]

    yield open_store
    for store in stores:
        await store.close()


async def verbs_in(store: Any) -> list[str]:
    return [one.entry.verb for one in await store.entries()]


@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGSTOP])
async def test_writers_go_on_when_the_leader_of_etcd_is_lost(etcd: Etcd, opened: Opener, how: int) -> None:
    address, victim = etcd.address(f"leader-{how}"), etcd.leader()
    store = await opened(replace(address, endpoints=(address.endpoints[victim], *address.endpoints)), "one")
    lease, acknowledged = await lead(store, seconds=60), list[str]()

    async def write(writer: int) -> None:
        for number in range(20):
            if (writer, number) == (0, 5):
                etcd.members[victim].send_signal(how)
            await store.append_batch(lease.epoch, [("", said(f"{writer}/{number}"))])
            acknowledged.append(f"{writer}/{number}")

    await asyncio.gather(*map(write, range(20)))
    etcd.kill(victim)
    etcd.start(victim)
    other = await opened(address, "two")
    assert await verbs_in(other) == acknowledged
    assert await chain_fault(other) is None


async def test_every_write_that_lands_without_an_answer_counts_once(etcd: Etcd, opened: Opener) -> None:
    store = await opened(etcd.address("twice"), "one")
    ask = store._client._ask

    async def twice(*request: Any) -> Any:
        await ask(*request)
        return await ask(*request)

    store._client._ask = twice
    lease = await store.renew(await lead(store), seconds=15)
    await store.append_batch(lease.epoch, [("", said("one"))])
    assert await store.cas("people", 0, "{}") == 1
    other = await opened(etcd.address("twice"), "two")
    assert (await verbs_in(other), await other.get("people"), lease.epoch) == (["one"], (1, "{}"), 1)


async def test_without_a_quorum_the_term_ends_and_the_copy_answers(etcd: Etcd, opened: Opener) -> None:
    store = await opened(etcd.address("quorum"), "one")
    lease = await lead(store, seconds=5)
    await store.append_batch(lease.epoch, [("", said("kept"))])
    for number in (0, 1):
        etcd.kill(number)
    with pytest.raises(NoQuorum):
        await store.append_batch(lease.epoch, [("", said("unknown"))])
    again = await opened(etcd.address("quorum"), "one")
    assert (await verbs_in(again), "no quorum" in again.trouble) == (["kept"], True)
    for number in (0, 1):
        etcd.start(number)
    await asyncio.to_thread(etcd.leader)
    with pytest.raises(StaleEpoch):
        await store.append_batch(lease.epoch, [("", said("after an unknown append"))])
    await store.append_batch((await lead(store)).epoch, [("", said("next"))])
    assert await verbs_in(store) in (["kept", "next"], ["kept", "unknown", "next"])


async def test_a_standby_catches_up_over_a_compaction_and_waits_a_whole_lease(
    etcd: Etcd, opened: Opener
) -> None:
    address = etcd.address("compacted")
    store, standby = await opened(address, "one"), await opened(address, "two")
    lease = await lead(store, seconds=1)
    for version in range(5):
        await store.append_batch(lease.epoch, [("", said(str(version)))])
        await store.cas("status", version, str(version))
    await store.renew(lease, seconds=1)
    await store._client.compact(store._follower.revision)
    await asyncio.sleep(1.2)
    with pytest.raises(NotLeader):
        await lead(standby, "beta")
    await asyncio.sleep(1.1)
    await lead(standby, "beta")
    assert (await verbs_in(standby), await standby.get("status")) == (list("01234"), (5, "4"))
    with pytest.raises(StaleEpoch, match="beta"):
        await store.cas("status", 5, "without an epoch")


async def test_a_restored_etcd_takes_no_earlier_writer_and_no_copy_goes_back(
    tmp_path: Path, opened: Opener
) -> None:
    with running_etcd(tmp_path, 1) as etcd:
        address, data = etcd.address("restored"), tmp_path / "m0"
        store = await opened(address, "one")
        lease = await lead(store, seconds=60)
        await store.append_batch(lease.epoch, [("", said("old"))])
        etcd.kill(0)
        shutil.copytree(data, tmp_path / "snapshot")
        etcd.start(0)
        await store.append_batch(lease.epoch, [("", said("new"))])
        standby = await opened(address, "two")
        etcd.kill(0)
        shutil.rmtree(data)
        (tmp_path / "snapshot").rename(data)
        etcd.start(0)
        await asyncio.to_thread(etcd.leader)
        with pytest.raises(StaleEpoch, match="went back"):
            await store.append_batch(lease.epoch, [("", said("lost"))])
        with pytest.raises(StoreDoubt, match=r"entry 1\b.* copy .*\b2\b"):
            await lead(standby, take_over=True)
        fresh = await opened(address, "three")
        await fresh.append_batch((await lead(fresh, take_over=True)).epoch, [("", said("other"))] * 2)
        with pytest.raises(StoreDoubt, match="diverged"):
            await lead(standby, take_over=True)
        assert await verbs_in(standby) == ["old", "new"]
        await standby.close()
        (tmp_path / "two/copy.db").rename(tmp_path / "two/failover.db")
        with pytest.raises(StoreDoubt, match="failover store detach"):
            await SQLiteStore.open(tmp_path / "two", SystemClock())


async def test_a_full_quota_is_named_and_warned_of(tmp_path: Path, opened: Opener) -> None:
    with running_etcd(tmp_path, 1, "--quota-backend-bytes", "2000000") as etcd:
        store, dice, acknowledged = await opened(etcd.address("full"), "one"), Random(1), 0
        lease = await lead(store, seconds=60)
        with pytest.raises(StoreUnavailable, match="quota is full"):  # noqa: PT012
            while True:
                await store.append_batch(lease.epoch, [("", said(dice.randbytes(100_000).hex()))])
                acknowledged += 1
        assert len(await verbs_in(await opened(etcd.address("full"), "two"))) >= acknowledged > 0
        members = to_plain(await store.members())
        assert "NOSPACE" in next(member_warnings(members))[1]
        assert "one member" in next(layout_warnings(members, ()))


async def test_members_in_one_region_are_warned_of(etcd: Etcd, opened: Opener) -> None:
    members = to_plain(await (await opened(etcd.address("members"), "one")).members())
    assert list(layout_warnings(members, ("m0", "m1", "m2"))) == []
    assert "m0, m1 are in region m" in next(layout_warnings(members, ("m", "m2")))


async def test_a_wrong_certificate_is_named_and_a_new_one_needs_no_restart(
    tmp_path: Path, opened: Opener
) -> None:
    (tmp_path / "other").mkdir()
    ours, other = (write_certificates(one, ["127.0.0.1"], []) for one in (tmp_path, tmp_path / "other"))
    with running_etcd(tmp_path, 1, wait=False) as etcd:
        url = f"https://127.0.0.1:{etcd.sites[0].client}"
        etcd.options = (
            *("--listen-client-urls", url, "--advertise-client-urls", url, "--client-cert-auth"),
            *(
                "--cert-file",
                str(ours.certificate),
                "--key-file",
                str(ours.key),
                "--trusted-ca-file",
                str(ours.authority),
            ),
        )
        etcd.kill(0)
        etcd.start(0)
        address = replace(
            etcd.address("tls"), ca=str(ours.authority), certificate=str(ours.certificate), key=str(ours.key)
        )
        client = Client(address)
        await client.txn([], patience_s=30)
        await client.close()
        assert (await lead(await opened(address, "one"))).epoch == 1
        assert (
            "verified with --store-ca"
            in (await opened(replace(address, ca=str(other.authority)), "two")).trouble
        )
        stranger = replace(address, certificate=str(other.certificate), key=str(other.key))
        store = await opened(stranger, "three")
        assert "--store-cert" in store.trouble
        other.certificate.write_bytes(ours.certificate.read_bytes())
        other.key.write_bytes(ours.key.read_bytes())
        following = asyncio.ensure_future(store.follow())
        async with asyncio.timeout(60):
            while store.trouble:  # noqa: ASYNC110
                await asyncio.sleep(0.1)
        following.cancel()
        await asyncio.gather(following, return_exceptions=True)
