"""The Grafana dashboard asks only for metrics that a controller serves, in PromQL that Prometheus reads."""

import json
import re
import subprocess
from datetime import UTC, datetime
from pathlib import Path

from failover.model.telemetry import TelemetryEvent
from failover.telemetry import MetricsSink

TEXT = (Path(__file__).parents[2] / "deploy/grafana/failover.json").read_text()


def test_each_metric_exists() -> None:
    sink = MetricsSink()
    fields = tuple(dict.fromkeys(("broken", "unshown", "headroom_percent"), "0").items())
    sink.emit(TelemetryEvent(name="survivability", at=datetime.now(UTC), sentence="", fields=fields))
    served = {one.name + "_total" * (one.type == "counter") for one in sink.registry.collect()}
    named = set(re.findall(r"failover_\w+", TEXT))
    assert len(named) > 5
    assert named <= served


def test_each_query_is_promql(promtool: str, tmp_path: Path) -> None:
    queries = [target["expr"] for panel in json.loads(TEXT)["panels"] for target in panel["targets"]]
    rules = [{"record": f"query{number}", "expr": one} for number, one in enumerate(queries)]
    (tmp_path / "rules.yaml").write_text(json.dumps({"groups": [{"name": "dashboard", "rules": rules}]}))
    done = subprocess.run(
        [promtool, "check", "rules", tmp_path / "rules.yaml"], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


def test_it_shows_both_shares_and_the_database_lag() -> None:
    assert set(re.findall(r"failover_\w+", TEXT)) >= {
        "failover_application_cluster_traffic_ratio",
        "failover_application_cluster_failing_ratio",
        "failover_database_safe_until_timestamp_seconds",
    }
