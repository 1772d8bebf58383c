"""Fleets in virtual time whose policy has notifiers."""

from dataclasses import replace
from typing import Any

from failover.lab.virtual import VirtualClock
from failover.model.ids import ApplicationName
from failover.model.notifier import Notifier, NotifierType
from failover.model.policy import Mode, Workload
from failover.model.records import RecordSet, RecordType
from failover.model.timing import Timing
from tests.controller.test_region_loss_in_virtual_time import PERSON, a_healthy_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import FAST, WEB, policy

PAGER = Notifier(name="pager", type=NotifierType.PAGERDUTY)
CHAT = Notifier(name="chat", type=NotifierType.SLACK, severities=())
INCIDENT = "incident/north"


async def a_told_fleet(*notifiers: Notifier, **changes: Any) -> FakeFleet:
    return await a_healthy_fleet(notifiers=notifiers or (PAGER,), **changes)


async def many_applications(count: int, mode: Mode, timing: Timing = FAST) -> FakeFleet:
    """Each has a workload and a name of its own."""
    base = policy(mode=mode, timing=timing)
    (shop,) = base.applications
    applications = tuple(
        replace(
            shop,
            name=ApplicationName(f"app-{number}"),
            workloads=(
                Workload(ref=replace(WEB, name=f"web-{number}"), placement=shop.workloads[0].placement),
            ),
            dns=(replace(shop.dns[0], name=f"app-{number}.example.test."),),
        )
        for number in range(count)
    )
    fleet = FakeFleet(replace(base, applications=applications, notifiers=(PAGER,)), VirtualClock(), seed=1)
    addresses = tuple(sorted(entry.ipv4[0] for entry in base.fleet.clusters))
    for one in applications:
        for world in fleet.clusters.values():
            world.add(one.workloads[0].ref, 1)
        for zone in fleet.zones.values():
            zone.set_records(
                RecordSet(name=one.dns[0].name, record_type=RecordType.A, ttl=5, values=addresses)
            )
    fleet.boot()
    fleet.start_vantages()
    await fleet.clock.sleep(60)
    return fleet


async def flap_three_times(fleet: FakeFleet, *, down_s: float, up_s: float) -> int:
    """North fails and returns; a person approves each run that waits. Returns the number of these decisions."""
    controller, decisions = fleet.controller, 0
    assert controller is not None
    for _ in range(3):
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(down_s)
        for run in controller.context.open_runs():
            if run.state.value == "awaiting-approval":
                await controller.command({**PERSON, "verb": "approve", "run": run.id})
                decisions += 1
                await fleet.clock.sleep(down_s)
        fleet.revive_cluster("north-1")
        await fleet.clock.sleep(up_s)
    return decisions
