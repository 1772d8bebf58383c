"""Faults in the middle of a move of volumes, which the simulation has found."""

import pytest

from failover.lab.fakes.volumes import Flaw
from failover.model.journal import RunState
from tests.support.database_fleet import NORTH, SOUTH
from tests.volumes.stage import AFTER_LOSS, VolumeFleet, play

SLOW_START_S = 100.0


def test_an_evacuation_that_has_stopped_the_writer_goes_on_when_its_source_recovers() -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.volumes.install(seconds=100)
        fleet.paths.kill(NORTH)
        fleet.paths.control.clear()
        await fleet.clock.sleep(60)
        await fleet.until_idle()
        await fleet.begin("evacuation", overrides=["single-writer"])
        await fleet.until(lambda: f"backup@{NORTH}" in fleet.steps_run(), seconds=60, step=1)
        fleet.paths.revive(NORTH)
        await fleet.until_idle()
        assert fleet.running() == fleet.published() == [SOUTH]
        assert fleet.lacking_in(SOUTH) == []

    play(story)


@pytest.mark.parametrize("trouble", ["the source returns", "a person aborts"])
def test_clients_follow_a_workload_that_has_started_on_a_backup(trouble: str) -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.clusters[SOUTH].ready_s = SLOW_START_S
        await fleet.lose(NORTH)
        run = await fleet.begin("evacuation", **AFTER_LOSS)
        await fleet.until(lambda: SOUTH in fleet.running(), seconds=60, step=0.5)
        assert fleet.published() == [NORTH]
        if trouble == "a person aborts":
            answer = await fleet.say("abort", run=run)
            assert "before it changes DNS" not in answer["note"]
        fleet.revive_cluster(NORTH)
        await fleet.until_idle()
        assert fleet.published() == [SOUTH]

    play(story)


def test_an_evacuation_waits_for_a_long_restore() -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.volumes.install(seconds=700)
        await fleet.lose(NORTH)
        assert (await fleet.finish("evacuation", **AFTER_LOSS)).state is RunState.DONE
        assert fleet.published() == [SOUTH]

    play(story)


def test_an_evacuation_ends_as_soon_as_its_restore_has_failed() -> None:
    async def story(fleet: VolumeFleet) -> None:
        await fleet.lose(NORTH)
        fleet.volumes.flaws[SOUTH] = Flaw.RESTORES_NOTHING
        run = await fleet.finish("evacuation", **AFTER_LOSS)
        assert run.closed_at is not None
        assert (run.closed_at - run.opened_at).total_seconds() < 30

    play(story)
