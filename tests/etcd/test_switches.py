"""The document of a switch on three real members."""

import asyncio
import json

import pytest

from failover.controller.clock import SystemClock
from failover.model.errors import FencedOff
from failover.store.etcd.store import EtcdStore
from tests.servers.etcd import Etcd
from tests.store.worlds import lead
from tests.switches.conftest import Rig, folder_of, rig

__all__ = ["folder_of", "rig"]


async def test_the_next_leader_restores_what_the_first_has_switched(etcd: Etcd, rig: Rig) -> None:
    address, written, state = etcd.address(rig.provider), rig.fake.rows(), rig.folder.state
    first, second = [
        await EtcdStore.open(address, one, SystemClock()) for one in (state.with_name("first"), state)
    ]

    async def status() -> dict[str, object]:
        return dict(json.loads(await rig.folder.run("dns status -o json"))[0])

    try:
        rig.store, rig.epoch = first, (await lead(first, seconds=60)).epoch
        rig.zone = deposed = rig.open()
        await rig.switch(north=False, west=True)
        late, victim = await rig.planned(south=False), etcd.leader()
        etcd.kill(victim)
        etcd.start(victim)
        await asyncio.to_thread(etcd.leader)
        lease = await lead(second, "beta", seconds=60, take_over=True)
        rig.store, rig.epoch, rig.zone = second, lease.epoch, deposed
        with pytest.raises(FencedOff):
            await rig.send(late)
        assert "north-1 off" in str((await status())["switched"])
        rig.zone = rig.open()
        await rig.switch(north=True, west=False)
        assert rig.fake.rows() == written
        await second.release(lease)
        assert "may be stale" in str((await status())["resting_unknown"])
    finally:
        await first.close()
        await second.close()
