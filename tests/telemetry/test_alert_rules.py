"""The shipped alert rules, judged by Prometheus' own `promtool test rules` on series that the metrics sink has made."""

import json
import subprocess
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from prometheus_client import generate_latest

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
            ("failover_condition", "failover_page{", "failover_acting", "failover_leader_known")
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
    (tmp_path / "test.yaml").write_text(
        json.dumps({"rule_files": [str(RULES)], "tests": [test, beside_a_standby]})
    )
    done = subprocess.run(
        [promtool, "test", "rules", tmp_path / "test.yaml"], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


def test_a_controller_that_dies_again_and_again_pages_and_a_single_gap_does_not(
    promtool: str, tmp_path: Path
) -> None:
    """No controller acts from 200 s to 250 s, and again from 260 s."""
    firing = ({"severity": "page"}, "no controller is the leader", "See runbooks/controller-dead.md.")
    test = {
        "interval": "5s",
        "input_series": [{"series": series(FIGURES, **{"acting:": "1"}), "values": "1x39 0x9 1x1 0x9"}],
        "alert_rule_test": [
            alerts(0, "FailoverNoActingController") | {"eval_time": "245s"},
            alerts(0, "FailoverNoActingController", firing) | {"eval_time": "290s"},
        ],
    }
    tests = {"rule_files": [str(RULES)], "evaluation_interval": "5s", "tests": [test]}
    (tmp_path / "test.yaml").write_text(json.dumps(tests))
    done = subprocess.run(
        [promtool, "test", "rules", tmp_path / "test.yaml"], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
