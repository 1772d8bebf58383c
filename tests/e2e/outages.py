"""Breaks a region, brings it back, fails it back, and notes what the witnesses saw. Tests and benchmarks judge the notes."""

import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime

from tests.e2e.fleet import Fleet
from tests.e2e.rig.region import Region
from tests.e2e.rig.rig import Notification
from tests.e2e.traffic import Traffic

LEASE_S = 15.0
"""The default, and so the longest time that a takeover may need."""


@dataclass(frozen=True, kw_only=True)
class Fault:
    """`hits_leader`: whether it hits the region of the leader, or that of a standby controller."""

    begin: Callable[[Region], object]
    end: Callable[[Region], object]
    hits_leader: bool


def _scale_ingress(replicas: int) -> Callable[[Region], object]:
    return lambda region: region.kubectl(f"-n traefik scale deployment/traefik --replicas {replicas}")


FAULTS = {
    "leader-killed": Fault(begin=Region.kill, end=Region.start, hits_leader=True),
    "leader-cut-off": Fault(begin=Region.cut, end=Region.heal, hits_leader=True),
    "standby-killed": Fault(begin=Region.kill, end=Region.start, hits_leader=False),
    "ingress-dies": Fault(begin=_scale_ingress(0), end=_scale_ingress(1), hits_leader=False),
}


@dataclass(frozen=True, kw_only=True)
class Outage:
    """`traffic` runs from the fault until well after the last failure. `replicas` and `published` are of that moment.

    `allowed_s`: the detection time that `validate` predicts, plus takeover, start of pods and TTL.
    `reported_s`: the recovery time in `failover report`.
    """

    region: str
    traffic: Traffic
    replicas: dict[str, tuple[int, int]]
    published: list[str]
    allowed_s: float
    reported_s: float

    @property
    def clients_s(self) -> float:
        """From the first failed request to the last."""
        return self.traffic.failed[-1].at - self.traffic.failed[0].at


@dataclass(frozen=True, kw_only=True)
class Failback:
    """`traffic` runs from the region's return until after its failback. `pages`: all since the fault."""

    traffic: Traffic
    replicas: dict[str, tuple[int, int]]
    records: list[str]
    pages: list[Notification]


def lose_region(fleet: Fleet, fault: Fault) -> Outage:
    """Nobody types a command: the shop is in mode `auto`."""
    leader, detection_s = fleet.leader(), _predicted_detection_s(fleet)
    standbys = [name for name in fleet.regions if name != leader]
    # The regions take turns, because failover holds down a region that fails for a third of ten minutes.
    lost = leader if fault.hits_leader else min(standbys, key=lambda name: fleet.broken_at.get(name, 0.0))
    others = [name for name in fleet.regions if name != lost]
    began = fleet.broken_at[lost] = time.time()
    fault.begin(fleet.regions[lost])
    fleet.wait_for("a failed request", lambda: fleet.traffic(began).failed)
    traffic = fleet.wait_until_served(began, for_s=15)
    pods_s = max(_start_of_pods_s(fleet.regions[name], began) for name in others)
    return Outage(
        region=lost,
        traffic=traffic,
        replicas=fleet.replicas(*others),
        published=fleet.published(),
        allowed_s=detection_s + LEASE_S + pods_s + fleet.ttl_s,
        reported_s=fleet.wait_for("the report's recovery time", lambda: _reported_s(fleet, began)),
    )


def fail_back(fleet: Fleet, fault: Fault, outage: Outage) -> Failback:
    began = outage.traffic.requests[-1].at
    fault.end(fleet.regions[outage.region])
    fleet.fail_back(outage.region)
    return Failback(
        traffic=fleet.traffic(began),
        replicas=fleet.replicas(),
        records=fleet.records(),
        pages=fleet.pages(outage.traffic.since),
    )


def _predicted_detection_s(fleet: Fleet) -> float:
    said = fleet.laptop.type("failover validate")
    (seconds,) = re.findall(r"([\d.]+) s in 99 of 100 cases\) if probes time out", " ".join(said.split()))
    return float(seconds)


def _start_of_pods_s(region: Region, since: float) -> float:
    """The longest time from the creation of one of the shop's new pods until it was ready."""
    longest_s = 0.0
    for pod in region.get("-n shop pods")["items"]:
        created = datetime.fromisoformat(pod["metadata"]["creationTimestamp"]).timestamp()
        for condition in pod["status"].get("conditions", ()):
            if created >= since and (condition["type"], condition["status"]) == ("Ready", "True"):
                longest_s = max(
                    longest_s, datetime.fromisoformat(condition["lastTransitionTime"]).timestamp() - created
                )
    return longest_s


def _reported_s(fleet: Fleet, since: float) -> float | None:
    """Of the first run after the fault that moved the clients."""
    for run in fleet.laptop.read_json("failover history -o json"):
        if (
            run["run_kind"] in ("evacuation", "steering")
            and datetime.fromisoformat(run["opened_at"]).timestamp() > since
        ):
            report = fleet.laptop.read_json(f"failover report {run['id']} -o json")
            return next((promise["measured_s"] for promise in report["promises"]), None)
    return None
