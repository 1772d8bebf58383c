"""The manual's route and Helm values, with a real Alertmanager, Prometheus and Helm."""

import asyncio
import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml
from prometheus_client import start_http_server

from failover.controller.clock import SystemClock
from failover.lab.free_ports import free_ports
from failover.model.notifier import MessageEvent, Notifier, NotifierType
from failover.model.telemetry import FIGURES, TelemetryEvent
from failover.notifiers.sender import NetworkSender
from failover.rendering.releases import render_chart
from failover.shipped import CHART
from failover.telemetry import MetricsSink
from tests.notifiers.standins import ROUTING_KEY, StandIns, running_standins
from tests.notifiers.test_sender import MESSAGE
from tests.servers.alertmanager import from_the_manual, running_alertmanager
from tests.servers.process import Process, kill_all, wait_until

PROMPT_S = 28.0
"""Less than Alertmanager's default `group_wait` and `group_interval`."""


@pytest.fixture
def standins() -> Iterator[StandIns]:
    with running_standins() as receivers:
        yield receivers


@pytest.fixture
def alertmanager(alertmanager_tier: None, standins: StandIns, tmp_path: Path) -> Iterator[str]:
    """The URL of an Alertmanager that pages the stand-in of PagerDuty."""
    (receiver,) = from_the_manual("receivers")["receivers"]
    pagerduty = receiver["pagerduty_configs"][0] | {
        "routing_key": ROUTING_KEY,
        "url": f"{standins.url}/v2/enqueue",
    }
    with running_alertmanager(tmp_path / "alertmanager", pagerduty_configs=[pagerduty]) as url:
        yield url


def test_each_page_of_the_notifier_notifies_and_ends_alone(alertmanager: str, standins: StandIns) -> None:
    notifier, now = (
        Notifier(name="alerts", type=NotifierType.ALERTMANAGER, url=alertmanager),
        datetime.now(UTC),
    )
    outage = replace(MESSAGE, began=now, since=now)
    spread = replace(outage, key=f"{outage.key}/spread")
    steps = [
        # The message, then how many pages have notified somebody, and how many are open.
        (replace(outage, key="failover/test/warning", severity="warn"), 0, 0),
        (outage, 1, 1),
        (spread, 2, 2),
        (replace(spread, event=MessageEvent.RESOLVED), 2, 1),
        (spread, 3, 2),
        (replace(spread, event=MessageEvent.RESOLVED), 3, 1),
    ]
    for message, notified, still_open in steps:
        asyncio.run(NetworkSender(SystemClock()).send(notifier, message))
        wait_until(
            lambda expected=(notified, still_open): (
                (len(standins.pages), len(standins.incidents)) == expected
            ),
            what=f"{message.event} {message.key}",
            timeout_s=PROMPT_S,
            processes=[],
        )
    assert standins.incidents == {standins.pages[0]}
    assert standins.at("/v2/enqueue")[0].body["payload"]["summary"] == outage.title


@contextmanager
def prometheus_with_the_rules(folder: Path, sink: MetricsSink, alertmanager: str) -> Iterator[None]:
    metrics, _ = start_http_server(0, "127.0.0.1", sink.registry)
    config = {
        "global": {"scrape_interval": "1s"},
        "rule_files": [str(CHART / "files/rules.yaml")],
        "scrape_configs": [
            {"job_name": "failover", "static_configs": [{"targets": [f"127.0.0.1:{metrics.server_port}"]}]}
        ],
        "alerting": {
            "alertmanagers": [{"static_configs": [{"targets": [alertmanager.removeprefix("http://")]}]}]
        },
    }
    (folder / "prometheus.yml").write_text(json.dumps(config))
    options = (
        "--config.file=prometheus.yml",
        "--storage.tsdb.path=data",
        f"--web.listen-address=127.0.0.1:{free_ports(1)[0]}",
        "--rules.alert.resend-delay=5s",
    )
    process = Process("prometheus", ["prometheus", *options], folder=folder)
    try:
        process.start()
        yield
    finally:
        kill_all([process])
        metrics.shutdown()
        metrics.server_close()


@pytest.mark.usefixtures("promtool")
def test_each_page_of_the_rules_notifies_and_ends_alone(
    alertmanager: str, standins: StandIns, tmp_path: Path
) -> None:
    sink = MetricsSink()

    def export(*pages: str) -> None:
        fields = (("acting:", "1"), *((f"page:{page}", "1") for page in pages))
        sink.emit(TelemetryEvent(name=FIGURES, at=datetime.now(UTC), sentence="", fields=fields))

    export("incident/region/north")
    with prometheus_with_the_rules(tmp_path, sink, alertmanager):
        wait_until(lambda: len(standins.pages) == 1, what="the first page", timeout_s=120, processes=[])
        export("incident/region/north", "incident/region/south", "approval/run-1")
        wait_until(
            lambda: len(standins.pages) == 3, what="the further pages", timeout_s=PROMPT_S, processes=[]
        )
        export("incident/region/north")
        # The rule keeps a page for a minute, to outlast a change of leader.
        wait_until(lambda: len(standins.incidents) == 1, what="the resolutions", timeout_s=180, processes=[])
    assert standins.incidents == {standins.pages[0]}


@pytest.mark.usefixtures("renderers")
def test_kube_prometheus_stack_selects_what_the_manuals_values_render() -> None:
    """Its templates/prometheus/prometheus.yaml selects both kinds in all namespaces, by the name of its Helm release."""
    objects = [body for body in yaml.safe_load_all(render_chart(from_the_manual("serviceMonitor"))) if body]
    selected = {
        body["kind"]: body
        for body in objects
        if body["metadata"].get("labels", {}).get("release") == "kube-prometheus-stack"
    }
    assert selected.keys() == {"ServiceMonitor", "PrometheusRule"}

    monitor = selected["ServiceMonitor"]["spec"]
    (service,) = (
        body
        for body in objects
        if body["kind"] == "Service"
        if monitor["selector"]["matchLabels"].items() <= body["metadata"]["labels"].items()
    )
    assert monitor["endpoints"][0]["port"] in [port["name"] for port in service["spec"]["ports"]]
