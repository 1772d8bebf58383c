"""The shipped alert rules, judged by Prometheus' own `promtool test rules` on series that the metrics sink has made."""

import json
import subprocess
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from prometheus_client import generate_latest

from failover.lab.simulation.judge.record import Second
from failover.lab.simulation.judge.rules import no_leader_alert
from failover.model.telemetry import BEGAN, FIGURES, TelemetryEvent
from failover.telemetry.sinks import MetricsSink

RULES = Path(__file__).parents[2] / "deploy" / "prometheus" / "rules.yaml"


def series(name: str, **fields: str) -> str:
    """The name and labels of the one gauge that this event sets to 1."""
    sink = MetricsSink()
    sink.emit(TelemetryEvent(name=name, at=datetime.now(UTC), sentence="", fields=tuple(fields.items())))
    lines = generate_latest(sink.registry).decode().splitlines()
    (found,) = (
        line
        for line in lines
        if line.startswith(
            (
                "failover_condition",
                "failover_page{",
                "failover_acting",
                "failover_leader_known",
                "failover_application_service",
            )
        )
        and line.endswith(" 1.0")
    )
    return found.removesuffix(" 1.0")


def alerts(minute: int, name: str, *expected: tuple[dict[str, str], str, str]) -> dict[str, Any]:
    return {
        "eval_time": f"{minute}m",
        "alertname": name,
        "exp_alerts": [
            {
                "exp_labels": labels,
                "exp_annotations": {"summary": f"failover: {summary}", "description": text},
            }
            for labels, summary, text in expected
        ],
    }


def test_a_page_fires_at_once_a_warning_later_and_a_dead_controller_by_its_absence(
    promtool: str, tmp_path: Path
) -> None:
    loss = {"code": "loss", "subject": "region/north", "severity": "page"}
    paused = {"code": "name-lacks", "subject": "shop", "severity": "warn"}
    look, dead = "Run `failover status`.", "See runbooks/controller-dead.md."
    test = {
        "interval": "1m",
        "input_series": [
            {"series": series(FIGURES, **{"page:loss/region/north": "1"}), "values": "_ _ 1 1 stale"},
            {"series": series(BEGAN, **loss | {"code": "not-moved"}), "values": "_ _ 1 1 stale"},
            {"series": series(BEGAN, **paused), "values": "1x15"},
            {"series": series(FIGURES, **{"acting:": "1"}), "values": "1x5 0x3 1x3 stale"},
        ],
        "alert_rule_test": [
            alerts(1, "FailoverPage"),
            alerts(2, "FailoverPage", (loss, "loss region/north", look)),
            alerts(5, "FailoverPage"),
            alerts(9, "FailoverWarning"),
            alerts(11, "FailoverWarning", (paused, "name-lacks shop", look)),
            *(alerts(minute, "FailoverNoActingController") for minute in (5, 12)),
            *(
                alerts(
                    minute,
                    "FailoverNoActingController",
                    ({"severity": "page"}, "no controller is the leader", dead),
                )
                for minute in (8, 16)
            ),
        ],
    }
    beside_a_standby = {
        "interval": "1m",
        "input_series": [
            {"series": series(FIGURES, **{"acting:": "1"}), "values": "0x9"},
            {"series": series(FIGURES, **{"leader_known:": "1"}), "values": "1x5 0x3"},
        ],
        "alert_rule_test": [
            alerts(5, "FailoverNoActingController"),
            alerts(
                8, "FailoverNoActingController", ({"severity": "page"}, "no controller is the leader", dead)
            ),
        ],
    }
    check(promtool, tmp_path, test, beside_a_standby)


def check(promtool: str, folder: Path, *tests: dict[str, Any], every: str = "5s") -> None:
    path = folder / "test.yaml"
    path.write_text(json.dumps({"rule_files": [str(RULES)], "evaluation_interval": every, "tests": tests}))
    done = subprocess.run([promtool, "test", "rules", path], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


ACTING = series(FIGURES, **{"acting:": "1"})
FAILING = series(FIGURES, **{"service:shop/failing": "1"})
UNSEEN = series(BEGAN, code="not-judged", subject="north", severity="warn")
WARMING_UP = series(BEGAN, code="not-judged", subject="", severity="warn")


def scraped(name: str, present: list[bool]) -> dict[str, str]:
    return {"series": name, "values": " ".join("1" if one else "stale" for one in present)}


def no_leader_at(second: int, *, fires: bool) -> dict[str, Any]:
    page = ({"severity": "page"}, "no controller is the leader", "See runbooks/controller-dead.md.")
    return alerts(0, "FailoverNoActingController", *[page] * fires) | {"eval_time": f"{second}s"}


@pytest.mark.parametrize(
    ("gaps", "sign", "first"),
    [
        ([range(20, 100)], WARMING_UP, 80),
        ([range(20, 60), range(70, 100)], WARMING_UP, 90),
        ([range(20, 60), range(150, 190)], WARMING_UP, None),
        ([range(20, 50)], FAILING, 35),
        ([range(20, 30), range(40, 50)], UNSEEN, 45),
        ([range(90, 130)], FAILING, None),
    ],
)
def test_gaps_without_a_leader_add_up_and_page_sooner_in_an_outage_as_the_judge_assumes(
    promtool: str, tmp_path: Path, gaps: list[range], sign: str, first: int | None
) -> None:
    """The leader exports `sign` for the first 20 s."""
    leads = [not any(at in gap for gap in gaps) for at in range(200)]
    seconds = [
        Second(at, {}, "OK" if one else None, outage_suspected=at < 20 and sign != WARMING_UP)
        for at, one in enumerate(leads)
    ]
    fires = list(no_leader_alert(seconds))
    assert next((at for at, one in enumerate(fires) if one), None) == first
    test = {
        "interval": "1s",
        "input_series": [scraped(ACTING, leads), scraped(sign, [True] * 20 + [False])],
        "alert_rule_test": [no_leader_at(at, fires=one) for at, one in enumerate(fires)],
    }
    check(promtool, tmp_path, test, every="1s")


@pytest.mark.parametrize(
    ("scrape_s", "scrapes", "sign"),
    [
        pytest.param(15, "---LLLLLL", WARMING_UP, id="installation"),
        pytest.param(15, "LL----LLL", WARMING_UP, id="upgrade of the only controller"),
        pytest.param(15, "LL-L-L-LL", WARMING_UP, id="rolling upgrade with three handovers"),
        pytest.param(30, "LL-L-LL", WARMING_UP, id="two rare scrapes that both meet a handover"),
        pytest.param(30, "LL--LLL", WARMING_UP, id="restart of the only scraped controller"),
        pytest.param(60, "LL-LL", WARMING_UP, id="one missed scrape"),
        pytest.param(15, "LL-LL", FAILING, id="takeover during an outage"),
    ],
)
def test_handovers_and_upgrades_page_nobody(
    promtool: str, tmp_path: Path, scrape_s: int, scrapes: str, sign: str
) -> None:
    leads = [one == "L" for one in scrapes]
    test = {
        "interval": f"{scrape_s}s",
        "input_series": [scraped(ACTING, leads), scraped(sign, leads)],
        "alert_rule_test": [no_leader_at(at, fires=False) for at in range(0, scrape_s * len(leads), 5)],
    }
    check(promtool, tmp_path, test)


def test_a_restart_adds_no_page_to_an_outage_that_has_paged(promtool: str, tmp_path: Path) -> None:
    leads, page = [one == "L" for one in "LL--LL"], series(FIGURES, **{"page:clients-fail/shop": "1"})
    test = {
        "interval": "30s",
        "input_series": [scraped(one, leads) for one in (ACTING, FAILING, page)],
        "alert_rule_test": [no_leader_at(at, fires=False) for at in range(0, 180, 5)],
    }
    check(promtool, tmp_path, test)
