"""`status`, `explain` and `install` tell an application's owner what needs attention, and why."""

from dataclasses import replace
from datetime import timedelta

import pytest

from failover.cli.exit_codes import Stop
from failover.cli.install.checks import needed_for_auto
from failover.cli.render import Format
from failover.cli.views.explain import explain
from failover.lab.virtual import run_virtual
from failover.model.policy import Mode
from failover.model.zones import Publish
from failover.status.conditions import conditions_of
from failover.status.document import Status
from failover.status.suggested_commands import tasks_of
from failover.status.times import seconds_of
from tests.controller.test_intended_state import ended, start, told
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.support.policies import NAME, policy


@pytest.fixture(scope="module")
def held_down() -> Status:
    """The status of a fleet in which only the hold-down of `shop@west-1` delays a failback."""

    async def story() -> Status:
        fleet = await a_healthy_fleet()
        fleet.kill_cluster("west-1")
        await fleet.clock.sleep(40)
        fleet.revive_cluster("west-1")
        await fleet.clock.sleep(60)
        status = fleet.controller.status()
        (place,) = (one for one in status["applications"][0]["clusters"] if one["cluster"] == "west-1")
        place["hold_down_until"] = (fleet.clock.now().wall + timedelta(minutes=5)).isoformat()
        await fleet.stop()
        return {**status, "controller": "running", "age_s": 0.0}

    return run_virtual(story())


@pytest.mark.parametrize("name", ["shop", "region/west", "shop@west-1", "region/north"])
def test_explain_shows_the_hold_down_of_an_application(
    held_down: Status, name: str, capsys: pytest.CaptureFixture[str]
) -> None:
    explain(held_down, name, Format.TABLE)
    assert ("failover ack west-1" in " ".join(capsys.readouterr().out.split())) is (name != "region/north")


def test_explain_refuses_an_application_in_an_unknown_cluster(held_down: Status) -> None:
    with pytest.raises(Stop):
        explain(held_down, "shop@moon", Format.TABLE)


def test_status_says_why_it_offers_an_ack(held_down: Status) -> None:
    now = seconds_of(held_down["at"])
    tasks = tasks_of(held_down, conditions_of(held_down, now), now, None)
    (task,) = (one for one in tasks if "failover ack west-1" in one.commands)
    assert "shop@west-1" in " ".join(task.later)


def test_further_addresses_are_drift_with_publish_first() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        (shop,) = policy().applications
        first = replace(shop, dns=(replace(shop.dns[0], publish=Publish.FIRST),))
        await fleet.controller.in_force.use_policy(policy(applications=(first,), generation="f" * 16))
        await fleet.clock.sleep(30)
        assert told(fleet) == ("WARNING", {"name-holds": "warn"})
        assert len(fleet.addresses("example-test", NAME)) == 3
        await start(fleet, "sync")
        await ended(fleet)
        assert len(fleet.addresses("example-test", NAME)) == 1
        assert "name-holds" not in told(fleet)[1]
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(("mode", "named"), [(Mode.RECOMMEND, True), (Mode.APPROVE, False)])
def test_install_accepts_the_choice_of_approve(mode: Mode, named: bool) -> None:
    assert any("shop" in one for one in needed_for_auto(policy(mode=mode))) is named
