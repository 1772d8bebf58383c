"""`failover status NAME`, and the line that says which losses the fleet survives."""

import json
import re
from contextlib import redirect_stdout
from typing import Any

import pytest

from failover.cli import render
from failover.cli.actions.status import healthy
from failover.cli.exit_codes import USAGE, Stop
from failover.cli.views.status import show
from failover.cli.views.status_safety import NO_FORECAST, safety_line
from tests.cli.statuses import at, blind, healthy_fleet, leave, lose, lose_zone, refuse, run
from tests.cli.test_status_screen import paused, screen, serving

DAY_S = 86400


def shown(status: Any, name: str, output: render.Format = render.Format.TABLE) -> str:
    with redirect_stdout(render.TextPage(render.Screen())) as page:
        show(status, output, name=name)
    return page.getvalue()


def north_lost_without_ledger() -> Any:
    status = lose(serving(healthy_fleet()), "north")
    del status["applications"][0]["clusters"][0]
    status["applications"][0]["wanted"] = 4
    status["applications"][1]["service"] = "failing"
    status["applications"][1]["clusters"][0] |= {"serves": False, "published": True, "service": "failing"}
    return status


@pytest.mark.parametrize(
    ("name", "concerned"),
    [("shop", True), ("north", True), ("cluster/north-1", True), ("ledger", False), ("region/west", False)],
)
def test_a_loss_counts_only_for_the_names_that_it_concerns(name: str, concerned: bool) -> None:
    status = north_lost_without_ledger()
    text = shown(status, name)
    assert text.startswith("OUTAGE" if concerned else "OK"), text
    assert ("region north is DOWN" in text, "1 cause elsewhere" in text) == (concerned, not concerned)
    assert healthy(status, name) is not concerned
    assert bool(json.loads(shown(status, name, render.Format.JSON))["conditions"]) is concerned


def test_a_lost_region_is_not_ok_even_after_its_evacuation() -> None:
    status = run(lose(serving(healthy_fleet())), "done")
    assert not shown(status, "south").startswith("OK")
    assert "south-1 does not serve" in shown(status, "south")


def test_a_drained_region_says_that_nothing_runs_there() -> None:
    status: Any = serving(healthy_fleet())
    for application in status["applications"]:
        application["clusters"][0] |= {"ready": 0, "wanted": 0}
    assert shown(status, "north").startswith("OK: region/north: No application runs there.")


def test_an_application_is_shown_alone() -> None:
    status = serving(healthy_fleet())
    assert all("ledger" not in shown(status, "shop", output) for output in render.Format)


@pytest.mark.parametrize("name", ["ledger", "west"])
def test_a_stale_status_is_healthy_for_no_name(name: str) -> None:
    status = leave(north_lost_without_ledger())
    assert shown(status, name).startswith("STALE")
    assert not healthy(status, name)


@pytest.mark.parametrize("name", ["shop", "south", "west-1"])
@pytest.mark.parametrize("output", list(render.Format))
def test_every_format_shows_a_part_of_a_troubled_fleet(name: str, output: render.Format) -> None:
    status = paused(blind(refuse(lose_zone(run(lose(healthy_fleet()), "halted"))), "west-1"))
    assert "PAUSED by ada" in shown(status, name, output)


def test_a_mistyped_name_gets_a_suggestion() -> None:
    with pytest.raises(Stop, match="did you mean 'shop'") as raised:
        shown(healthy_fleet(), "shp")
    assert raised.value.code == USAGE


def forecast(*answers: str | None, age_s: float = 5) -> Any:
    regions = [
        {"domains": [f"region/{region}"], "survives": True}
        | ({"answer": answer, "forecast": [{"application": "shop", "answer": answer}]} if answer else {})
        for region, answer in zip(("north", "south", "west"), answers, strict=True)
    ]
    return serving(healthy_fleet()) | {"outlook": {"at": at(age_s), "regions": regions}}


ALL_AUTOMATIC = ("automatic",) * 3


@pytest.mark.parametrize(
    ("status", "begins"),
    [
        (lambda: forecast(*ALL_AUTOMATIC, age_s=300), "Survives 3 of 3 region losses automatically, as of 5 min ago. Never proven by a drill."),
        (lambda: forecast("person", "automatic", "automatic"), "Survives 2 of 3 region losses automatically; losing north needs a person"),
        (lambda: forecast("person", "no", "person"), "Does not survive losing south; losing north or west needs a person"),
        (lambda: forecast(None, None, None), "The effect of losing north, south or west is unknown"),
        (lambda: forecast(*ALL_AUTOMATIC, age_s=600), "Survives 3 of 3 region losses automatically, as of 10 min ago."),
        (lambda: forecast(*ALL_AUTOMATIC, age_s=DAY_S), NO_FORECAST),
        (lambda: forecast(*ALL_AUTOMATIC) | {"outlook": None}, NO_FORECAST),
        (lambda: leave(forecast(*ALL_AUTOMATIC)), NO_FORECAST),
        (lambda: paused(forecast(*ALL_AUTOMATIC, age_s=90)), NO_FORECAST),
    ],
)  # fmt: skip
def test_only_a_current_forecast_says_that_a_loss_is_survived(status: Any, begins: str) -> None:
    assert safety_line(status()).startswith(begins)


def test_an_application_gets_its_own_forecast() -> None:
    status = forecast("person", "automatic", "automatic")
    assert "Survives 2 of 3" in shown(status, "shop")
    assert "Survives 3 of 3" in shown(status, "ledger")
    assert re.search(r"Survives the loss of west automatically, as of \d+ s ago\.", shown(status, "west"))


def drilled(how: str, outcome: str) -> Any:
    played = {"how": how, "outcome": outcome, "domain": "region/north", "applications": ["ledger"]}
    row = {
        "how": how,
        "last_played": played | {"ended_at": at(12 * DAY_S)},
        "last_success_at": at(12 * DAY_S),
    }
    return forecast(*ALL_AUTOMATIC) | {"drills": {"schedule": [row], "recent": [], "promises": []}}


@pytest.mark.parametrize(
    ("how", "outcome", "ends"),
    [
        ("region", "passed", "Last proven by a drill of north 12 d ago (1 of 2 applications)."),
        ("region", "failed", "The last drill of north failed 12 d ago."),
        ("region", "stopped", "Not proven by the latest drills (`failover drill list`)."),
        ("plan", "passed", "Never proven by a drill."),
    ],
)
def test_only_a_passed_drill_that_moved_clients_is_proof(how: str, outcome: str, ends: str) -> None:
    assert safety_line(drilled(how, outcome)).endswith(ends)


def test_a_drill_proves_nothing_for_an_application_that_it_left_out() -> None:
    status = drilled("region", "passed")
    del status["applications"][0]
    assert "Last proven" not in safety_line(status, "shop")


@pytest.mark.parametrize("columns", [40, 80])
def test_the_line_fits_a_narrow_terminal_and_yields_to_a_problem(columns: int) -> None:
    status = forecast("person", "automatic", "no")
    lines = screen(status, columns=columns)
    assert max(map(len, lines)) <= columns
    assert "does not survive losing west; losing north needs a person" in " ".join(lines)
    assert "Survives" not in " ".join(screen(lose(status), columns=columns))
