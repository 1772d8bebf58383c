"""A missed `rto` is reported as soon as clients are served again, also where it cannot be measured."""

from typing import Any

import pytest

from failover.dashboard.incident_report import with_estimates
from failover.model.policy import Mode
from failover.status.drill_texts import measured_text
from failover.status.recovery_estimates import add_estimated_misses
from tests.paging.test_one_page_for_a_fault import carry_out, pages, play, screen
from tests.status.test_incidents import NORTH, SHOP, History, failing, time_of
from tests.support.fake_fleet import FakeFleet


@pytest.mark.parametrize("end", ["approval", "recovery"])
def test_a_late_end_misses_the_rto_although_no_vantage_resolves_the_name(end: str) -> None:
    async def story(fleet: FakeFleet) -> None:
        fleet.paths.no_resolver |= {vantage.name for vantage in fleet.policy.fleet.vantages}
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(60)
        if end == "approval":
            await carry_out(fleet, *pages(fleet)[0].commands)
        else:
            fleet.revive_cluster("north-1")
        for wait_s in (30, 650):  # before and after the measurement has given up
            await fleet.clock.sleep(wait_s)
            (missed,) = (cause for cause in screen(fleet)[1] if cause.lead.code == "promise-missed")
            status = fleet.controller.status()
            (incident,), (objective,) = status["incidents"], status["drills"]["promises"]
            assert missed.command == f"failover report {incident['id']}"
            (result,) = with_estimates([], incident, status["at"])
            assert (result.kept, result.total_s) == (False, pytest.approx(70, abs=20))
            assert measured_text(objective, "incident") == f"about {result.total_s:g} s, too long"

    play(story, mode=Mode.APPROVE, rto_s=30.0)


def drills_with(rto_s: float, *measured: Any) -> Any:
    objective = {"kind": "rto", "name": "shop", "promised_s": rto_s, "measured": list(measured)}
    return {"promises": [objective], "incident": None}


def incidents_after(cause: Any, *failures: tuple[int, int]) -> list[Any]:
    """Clients of `shop`, whose `rto` is 30 s, fail in these periods."""
    history = History()
    for start, end in failures:
        shop = failing(1.0) | {"failing_since": time_of(start)}
        shop["failures"][0]["since"] = time_of(start)
        for second in (start, end - 1):
            history.at(second, cause, shop=shop, drills=drills_with(30.0))
        history.at(end)
    return history.rows


@pytest.mark.parametrize(
    ("cause", "failures", "rto_s", "missed"),
    [
        (NORTH, [(0, 50)], 30.0, True),
        (NORTH, [(0, 50)], 60.0, False),
        (NORTH, [(0, 20)], 10.0, False),
        (NORTH, [(0, 20), (40, 60)], 30.0, False),
        (NORTH, [(0, 10), (20, 70)], 30.0, True),
        (SHOP, [(0, 50)], 30.0, False),
    ],
    ids=["missed", "relaxed since", "tightened since", "two short failures", "a long relapse", "no loss"],
)
def test_only_one_long_failure_in_a_loss_is_a_miss(
    cause: Any, failures: Any, rto_s: float, missed: bool
) -> None:
    drills = drills_with(rto_s)
    add_estimated_misses(drills, incidents_after(cause, *failures))
    assert (drills["incident"] is not None, len(drills["promises"][0]["measured"])) == (missed, missed)


def test_a_measurement_prevails_over_the_estimate() -> None:
    (incident,) = incidents_after(NORTH, (0, 32))
    drills = drills_with(30.0, {"source": "incident", "of": "run-1", "seconds": 29.0})
    add_estimated_misses(drills, [incident | {"runs": ["run-1"]}])
    assert drills["incident"] is None


def test_a_short_failure_is_pending_and_never_met_by_the_estimate() -> None:
    (incident,) = incidents_after(NORTH, (0, 20))
    (result,) = with_estimates([], incident, time_of(30))
    assert (result.kept, result.note) == (None, "not measured yet; requests failed for about 20 s")
