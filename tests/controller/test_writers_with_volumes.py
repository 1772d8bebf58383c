"""A single writer with volume claims starts nowhere without its data."""

from dataclasses import replace

import pytest

from failover.model.errors import Refused
from failover.model.policy import PlacementRule, Policy, Workload, WorkloadRef, Writers
from tests.cli.test_status_of_faults import current, text
from tests.support.database_fleet import CLUSTERS, NORTH, SOUTH, WEST, DatabaseFleet, database_policy, play

DATA = WorkloadRef(object_kind="StatefulSet", namespace="shop", name="data")


def with_writer(*, together: bool, volumes_follow: bool = False) -> Policy:
    policy = database_policy(beside=False, dns=None)
    (shop,) = policy.applications
    rules = tuple(PlacementRule(cluster=name) for name in CLUSTERS)
    writer = Workload(ref=DATA, placement=rules, writers=Writers.SINGLE, volumes_follow=volumes_follow)
    shop = replace(shop, workloads=(*shop.workloads, writer), together=together, databases=())
    members = policy.databases[0].members
    return replace(
        policy, applications=(shop,), databases=(replace(policy.databases[0], members=members[::-1]),)
    )


async def one_writer(fleet: DatabaseFleet) -> None:
    for name, world in fleet.clusters.items():
        world.add(DATA, int(name == NORTH), single_writer=True).claims = ("data",)
    await fleet.clock.sleep(15)


def writer_at(fleet: DatabaseFleet) -> list[str]:
    return [name for name, (wanted, _) in fleet.replicas(DATA).items() if wanted]


@pytest.mark.parametrize("together", [True, False])
def test_a_drain_leaves_it_with_what_is_bound_to_it_and_ends_partial(together: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await one_writer(fleet)
        answer = await fleet.ask("start", "drain", "north")
        outcome = answer["expected_outcome"]
        assert (outcome["state"], "empty volumes or old data" in outcome["missing"][0]["sentence"]) == (
            "partial",
            True,
        )
        assert outcome["next_command"].endswith("--override starts-empty")
        if not together:
            await fleet.finish(answer["run"])
        assert (writer_at(fleet), fleet.published()) == ([NORTH], [NORTH] * together + [SOUTH, WEST])

    play(story, with_writer(together=together))


@pytest.mark.parametrize("rule", ["starts-empty", "single-writer"])
def test_it_moves_there_and_back_only_by_name(rule: str) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await one_writer(fleet)
        run = await fleet.carry_out("drain", "north", overrides=[rule])
        assert any("empty volumes or old data" in note for note in run.plan.applications[0].notes)
        assert writer_at(fleet) == [SOUTH]
        with pytest.raises(Refused, match="starts-empty"):
            await fleet.carry_out("failback", "north")
        await fleet.clock.sleep(15)
        assert "failover failback region/north --override starts-empty" in text(current(fleet))
        await fleet.carry_out("failback", "north", overrides=[rule])
        assert writer_at(fleet) == [NORTH]

    play(story, with_writer(together=False))


def test_it_moves_with_volumes_that_are_shared() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await one_writer(fleet)
        await fleet.carry_out("drain", "north")
        assert writer_at(fleet) == [SOUTH]

    play(story, with_writer(together=False, volumes_follow=True))


def test_a_stop_that_stale_reads_hid_until_after_the_failback_is_reported() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await one_writer(fleet)
        port, cached = fleet.controller.context.ports.clusters[NORTH], fleet.clusters[NORTH].state(DATA)
        fresh = port.states
        port.states = lambda refs: tuple(cached if one.ref == DATA else one for one in fresh(refs))
        await fleet.carry_out("drain", "north")
        await fleet.carry_out("failback", "north")
        port.states = fresh
        assert writer_at(fleet) == []
        await fleet.until(lambda: "misplaced-replicas" in fleet.conditions(), seconds=90, step=5.0)
        await fleet.carry_out("failback", "cluster/north-1")
        assert writer_at(fleet) == [NORTH]

    play(story, with_writer(together=False, volumes_follow=True))
