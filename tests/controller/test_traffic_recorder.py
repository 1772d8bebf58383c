"""The leader records both shares, stores them, and serves them as metrics."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import pytest

from failover.controller.state.shares import dns_shares, share_points
from failover.controller.state.traffic_recorder import INCIDENT_SLOTS, TrafficRecorder
from failover.lab.virtual import run_virtual
from failover.model.endpoints import PublishedValues
from failover.model.time import Now
from failover.model.traffic_history import point_at
from failover.store.traffic_reading import incident_traffic, recent_traffic
from failover.telemetry import MetricsSink
from tests.dashboard.fleets import WatchedFleet, status_of
from tests.support.policies import NAME, policy

NORTH, SOUTH = ("shop", "north-1"), ("shop", "south-1")


@dataclass
class Documents:
    stored: Mapping[str, tuple[int, str]]

    def document(self, key: str) -> Any:
        return json.loads(self.stored.get(key, (0, "null"))[1])


def moment(seconds: float, jump_s: float = 0.0) -> Now:
    return Now(wall=datetime.fromtimestamp(2e9 + seconds + jump_s, UTC), mono=seconds)


def north_in(sink: MetricsSink) -> tuple[float | None, float | None]:
    labels, value = {"application": "shop", "cluster": "north-1"}, sink.registry.get_sample_value
    return (
        value("failover_application_cluster_traffic_ratio", labels | {"source": "dns"}),
        value("failover_application_cluster_failing_ratio", labels),
    )


def test_a_lost_region_is_recorded_and_a_new_leader_continues_after_a_gap() -> None:
    async def story() -> None:
        fleet = WatchedFleet(policy())
        await fleet.serve()
        sink = fleet.controller.ports.telemetry = MetricsSink()
        lost_at = fleet.clock.now().wall.timestamp()
        fleet.kill_cluster("north-1")
        moved_s = await fleet.until(lambda: north_in(sink) == (0.3333, 1.0), seconds=60)
        moved_s += await fleet.until(
            lambda: len(fleet.addresses(next(iter(fleet.zones)), NAME)) == 2, seconds=90
        )
        await fleet.clock.sleep(30)
        assert north_in(sink) == (0.0, 1.0)
        await fleet.crash()
        crashed_at = fleet.clock.now().wall.timestamp()
        await fleet.clock.sleep(20)
        fleet.boot()
        await fleet.clock.sleep(40)
        await fleet.stop()

        history = recent_traffic(Documents(fleet.disk.documents))
        north, south = history.series[NORTH], history.series[SOUTH]
        assert [point_at(north, lost_at + by)[1:3] for by in (-1, 3)] == [(0.3333, 0.0), (0.3333, 1.0)]
        assert [point_at(north, lost_at + moved_s + by).traffic for by in (-1, 3)] == [0.3333, 0.0]
        assert [point_at(south, crashed_at + by)[1:3] for by in (10, 60)] == [(None, None), (0.5, 0.0)]
        texts = [one.text for one in history.marks]
        for text in ("north-1 is DOWN", "north-1 seen out of DNS", "evacuation of region/north: done"):
            assert texts.count(text) == 1, texts

    run_virtual(story())


def test_dns_shares_follow_weights_and_leave_a_foreign_address_its_part() -> None:
    (shop,), clusters = policy().applications, policy().fleet.clusters
    shares = {clusters[0].ipv4[0]: 70, clusters[1].ipv4[0]: 0, "203.0.113.99": 30}
    row = {"known": True, "values": list(shares), "shares": shares}
    assert dns_shares(shop, [row], PublishedValues(clusters)) == {"north-1": 0.7}
    assert dns_shares(shop, [row | {"known": False}], PublishedValues(clusters)) is None


@pytest.mark.parametrize(
    ("south", "expected"),
    [
        ({"total_per_s": 10, "failed_per_s": 0}, [(0.75, 0.1, True), (0.25, 0.0, True)]),
        ({"unknown": "no data", "idle": True}, [(0.5, 0.1, False), (0.5, None, False)]),
    ],
)
def test_request_rates_count_only_while_every_cluster_in_dns_has_them(south: Any, expected: Any) -> None:
    rates = {"north-1": {"total_per_s": 30, "failed_per_s": 3}, "south-1": south}
    places = [{"cluster": name, "published": True, "metrics": one} for name, one in rates.items()]
    points = share_points({"clusters": places, "records": [{}]}, dict.fromkeys(rates, 0.5), 0)
    assert [one[1:] for one in points.values()] == expected


def test_ended_incidents_outlive_the_recent_history_in_a_bounded_number_of_documents() -> None:
    recorder, status, fleet, stored = TrafficRecorder(), status_of(3) | {"incidents": []}, policy(), {}
    for seconds in range(0, 15_000, 20):
        now = moment(seconds)
        if seconds % 600 == 400:
            times = {"began_at": moment(seconds - 100).wall.isoformat(), "ended_at": now.wall.isoformat()}
            status["incidents"].append({"id": str(seconds), "applications": ["shop"], "hurts": False} | times)
        recorder.observe(status, fleet, now)
        if due := recorder.due(now):
            stored[due[0]] = (1, json.dumps(due[1].to_document()))
            recorder.note_stored(*due, now)
    assert len(stored) == INCIDENT_SLOTS + 1
    assert recorder.history.until - recorder.history.series[NORTH][0].at < 4000
    assert not incident_traffic(Documents(stored), status["incidents"][0]).series
    for incident in status["incidents"][-INCIDENT_SLOTS:]:
        part, end = incident_traffic(Documents(stored), incident), 2e9 + int(incident["id"])
        assert (part.series[NORTH][0].at, part.until) == (end - 160, end + 60)


@pytest.mark.parametrize("jump_s", [-7200, 7200])
def test_the_history_follows_a_jump_of_the_clock(jump_s: float) -> None:
    recorder = TrafficRecorder()
    for now in (moment(0), moment(10, jump_s)):
        recorder.observe(status_of(3), policy(), now)
    assert (recorder.history.series[SOUTH][0].at, recorder.history.until) == (2e9 + jump_s, 2e9 + jump_s + 10)
