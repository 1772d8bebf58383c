"""A person drains west, and the store is then restored from a backup that lacks the drain."""

import pytest

from failover.lab.virtual import run_virtual
from failover.model.journal import RunState
from failover.model.observation import Outcome
from failover.model.policy import Mode
from tests.controller.test_baseline_copies import carry_out, offered, restore
from tests.controller.test_loss_after_drain import NORTH, SOUTH, WEST, with_room_in_south
from tests.paging.stories import many_applications
from tests.support.database_fleet import DatabaseFleet, play

DOMAIN = "cluster/west-1"


async def lose_a_drain(fleet: DatabaseFleet, *, keep_running: bool = False) -> None:
    backup = fleet.disk.copy()
    await fleet.carry_out("drain", DOMAIN, keep_running=keep_running)
    await fleet.clock.sleep(10)
    await restore(fleet, backup)
    await fleet.clock.sleep(60)


def test_a_repeated_drain_keeps_a_failing_cluster_empty_after_a_loss() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.paths.errors[WEST] = 0.2
        await lose_a_drain(fleet)
        await fleet.ask("start", "drain", DOMAIN)
        await fleet.clock.sleep(10)
        fleet.paths.data[NORTH] = Outcome.REFUSED
        await fleet.until(lambda: NORTH not in fleet.published(), seconds=120, step=1.0)
        await fleet.clock.sleep(60)
        assert (fleet.published(), fleet.wanted()[1:]) == ([SOUTH], [5, 0])

    play(story, with_room_in_south(5))


@pytest.mark.parametrize("keep_running", [False, True])
def test_a_repeated_drain_is_recorded_once_and_a_failback_undoes_it(keep_running: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        before = fleet.published(), fleet.wanted()
        await lose_a_drain(fleet, keep_running=keep_running)
        drained = fleet.published(), fleet.wanted()
        answer = await fleet.ask("plan", "drain", DOMAIN, keep_running=keep_running)
        assert not answer["empty"]
        assert (await fleet.carry_out("drain", DOMAIN, keep_running=keep_running)).state is RunState.DONE
        await fleet.clock.sleep(60)
        assert (fleet.published(), fleet.wanted()) == drained
        assert not offered(fleet)
        assert (await fleet.ask("plan", "drain", DOMAIN, keep_running=keep_running))["empty"]
        assert (await fleet.carry_out("failback", DOMAIN)).state is RunState.DONE
        assert (fleet.published(), fleet.wanted()) == before

    play(story, with_room_in_south(5))


def test_the_zone_overrules_the_records_that_the_restored_journal_wrote_last() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.carry_out("drain", DOMAIN)
        await fleet.clock.sleep(90)
        await fleet.carry_out("failback", DOMAIN)
        await lose_a_drain(fleet)
        assert fleet.controller is not None
        (shop,) = fleet.controller.status()["applications"]
        shown = [one["cluster"] for one in shop["clusters"] if one["published"]]
        assert shown == fleet.published() == [NORTH, SOUTH]
        assert "clients-fail" not in fleet.conditions()

    play(story, with_room_in_south(5))


def test_a_repeated_drain_records_one_application_while_it_moves_another() -> None:
    async def story() -> None:
        fleet = await many_applications(2, Mode.AUTO)
        refs = [one.workloads[0].ref for one in fleet.policy.applications]
        backup = fleet.disk.copy()
        await carry_out(fleet, kind="drain", domain=DOMAIN, applications=["app-0"])
        await fleet.clock.sleep(10)
        await restore(fleet, backup)
        await fleet.clock.sleep(60)
        for kind, replicas in (("drain", [0, 0]), ("failback", [1, 1])):
            await carry_out(fleet, kind=kind, domain=DOMAIN)
            await fleet.clock.sleep(90)
            assert [fleet.clusters[WEST].workloads[ref].wanted for ref in refs] == replicas
            assert not offered(fleet)
        await fleet.stop()

    run_virtual(story())
