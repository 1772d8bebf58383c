"""The seeds hold, and three broken stores are caught."""

from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from failover.lab.virtual import run_virtual
from failover.model.errors import NoQuorum, StaleEpoch
from failover.store.etcd import store
from failover.store.etcd.follower import SeenLeader
from failover.store.etcd.messages import has_version, pb
from tests.simulation.replicated.etcd import REVISION
from tests.simulation.replicated.world import ThreeControllers, play
from tests.store.worlds import lead, said


@pytest.mark.parametrize("seed", range(1, 9))
def test_a_seed_holds(seed: int) -> None:
    assert play(seed).violations == []


def caught(oracle: str) -> bool:
    return any(one.startswith(oracle) for seed in range(1, 41) for one in play(seed).violations)


def test_a_store_that_succeeds_by_wall_clock_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        SeenLeader, "lease_left_s", lambda seen, now: seen.wall + seen.lease_s - now.wall.timestamp()
    )
    assert caught("two leaders")


def test_a_store_that_acts_on_after_an_unknown_append_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    commit = store.EtcdStore._commit

    async def trusting(*arguments: Any) -> None:
        with suppress(NoQuorum):
            await commit(*arguments)

    monkeypatch.setattr(store.EtcdStore, "_commit", trusting)
    assert caught("lost")


@pytest.mark.parametrize("by_revision", [False, True])
def test_a_store_that_guards_by_revision_is_caught(
    by_revision: bool, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """After a restore, the next leader gets the revision that the last one had."""

    async def story() -> list[str]:
        world = ThreeControllers(1, tmp_path)
        etcd, witness, revisions = world.etcd, world.etcd.on_put, {}
        etcd.on_put = lambda region, key, value: (
            revisions.update({value: etcd.revision}),
            witness(region, key, value),
        )

        def at_revision(key: bytes, value: bytes) -> Any:
            return (
                pb.Compare(target=REVISION, key=key, version=revisions[value])
                if value
                else has_version(key, 0)
            )

        if by_revision:
            monkeypatch.setattr(store, "has_value", at_revision)
        north, south = world.store_of("north"), world.store_of("south")
        await north.release(await lead(north))
        snapshot = dict(etcd.rows), etcd.revision
        lease = await lead(north)
        etcd.rows, etcd.revision = snapshot
        await lead(south)
        with suppress(StaleEpoch):
            await north.append_batch(lease.epoch, [("", said())])
        await north.close()
        await south.close()
        return world.violations

    assert run_virtual(story()) == ["succeeded: north appends, and south took over"] * by_revision
