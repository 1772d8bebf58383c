"""What a person overrides by name: the refusal prints the whole command, that command works, and it is recorded."""

import shlex

import pytest

from failover.lab.virtual import run_virtual
from failover.model.errors import Refused, UsageError
from failover.model.journal import IntentRecorded, RunOpened, RunState
from tests.controller.test_region_loss_in_virtual_time import PERSON, a_healthy_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, WEB

EVACUATION = {**PERSON, "verb": "start", "kind": "evacuation", "domain": "north"}
OTHERS = ("198.51.100.21", "198.51.100.31")


async def nowhere_to_go() -> FakeFleet:
    """The north is lost while both other regions are cordoned, and automation is paused."""
    fleet = await a_healthy_fleet()
    await fleet.controller.command({**PERSON, "verb": "pause"})
    for region in ("south", "west"):
        await fleet.controller.command({**PERSON, "verb": "cordon", "target": region, "reason": "upgrade"})
    fleet.kill_cluster("north-1")
    await fleet.clock.sleep(20)
    return fleet


def test_a_refusal_prints_the_command_that_works_at_the_first_try() -> None:
    async def story() -> None:
        fleet = await nowhere_to_go()
        shown = await fleet.controller.command({**EVACUATION, "verb": "plan"})
        assert [item["code"] for item in shown["refusals"]] == ["capacity-floor"]
        assert shown["override_command"] == "failover evacuate north --override cordoned"
        with pytest.raises(Refused) as refused:
            await fleet.controller.command(EVACUATION)
        assert refused.value.command == shown["override_command"]
        said = await fleet.controller.command({**EVACUATION, "verb": "plan", "reason": "it's down"})
        assert shlex.split(said["override_command"])[-2:] == ["--reason", "it's down"]
        answer = await fleet.controller.command({**EVACUATION, "overrides": ["cordoned"]})
        assert answer["notes"] == []
        runs = fleet.controller.context.runs
        await fleet.until(lambda: runs[answer["run"]].state.final, seconds=60)
        assert runs[answer["run"]].state is RunState.DONE
        assert fleet.addresses("example-test", NAME) == OTHERS
        assert sum(fleet.replicas(WEB)[name][0] for name in ("south-1", "west-1")) == 18
        await fleet.stop()

    run_virtual(story())


def test_an_override_stands_in_the_run_and_in_each_change_also_from_a_saved_plan() -> None:
    async def story() -> None:
        fleet = await nowhere_to_go()
        shown = await fleet.controller.command({**EVACUATION, "verb": "plan", "overrides": ["cordoned"]})
        answer = await fleet.controller.command({**PERSON, "verb": "apply", "plan": shown["plan"]})
        await fleet.until(lambda: fleet.controller.context.runs[answer["run"]].state.final, seconds=60)
        entries = [line.entry for line in fleet.disk.journal if line.run == answer["run"]]
        opened = next(entry for entry in entries if isinstance(entry, RunOpened))
        assert opened.plan.overrides == opened.plan.overridden == ("cordoned",)
        intents = [entry.intent for entry in entries if isinstance(entry, IntentRecorded)]
        assert intents
        assert {intent.overrides for intent in intents} == {("cordoned",)}
        row = next(run for run in fleet.controller.status()["runs"] if run["id"] == answer["run"])
        assert row["overrides"] == ["cordoned"]
        await fleet.stop()

    run_virtual(story())


def test_what_was_not_needed_is_a_note_and_what_is_unknown_an_error() -> None:
    async def story() -> None:
        fleet = await nowhere_to_go()
        named = ["cordoned", "capacity-floor", "frozen"]
        shown = await fleet.controller.command({**EVACUATION, "verb": "plan", "overrides": named})
        assert shown["refusals"] == []
        assert shown["override_command"] == ""
        assert [note.split("`")[1] for note in shown["notes"]] == [
            "--override capacity-floor",
            "--override frozen",
        ]
        with pytest.raises(UsageError, match="did you mean cordoned"):
            await fleet.controller.command({**EVACUATION, "overrides": ["cordonned"]})
        await fleet.stop()

    run_virtual(story())


def test_several_refusals_are_overridden_by_one_command() -> None:
    """Behind `still-serving` stands `capacity-floor`, for all others are cordoned: both are found at once."""

    async def story() -> None:
        fleet = await a_healthy_fleet()
        for region in ("south", "west"):
            await fleet.controller.command({**PERSON, "verb": "cordon", "target": region})
        shown = await fleet.controller.command({**EVACUATION, "verb": "plan"})
        assert shown["override_command"] == (
            "failover evacuate north --override still-serving --override cordoned"
        )
        await fleet.stop()

    run_virtual(story())
