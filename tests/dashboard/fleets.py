"""Stores with the status of a fleet of any size, in which north is lost."""

import asyncio
import json
from copy import deepcopy
from dataclasses import replace
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Any

from failover.controller.clock import SystemClock
from failover.controller.pace import Pace
from failover.dashboard.pages import CLOCK, overview_page
from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.codec import to_plain
from failover.model.policy import Mode, Policy
from failover.model.records import RecordSet
from failover.model.traffic_history import TrafficHistory, traffic_history_from
from failover.status.times import seconds_of
from failover.store.processes import boot_id
from failover.store.writer import open_store
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import FAST, WEB, policy


class WatchedFleet(FakeFleet):
    """Builds and stores its status as often as a real controller."""

    def __init__(self, policy: Policy) -> None:
        super().__init__(policy, VirtualClock(), seed=1)
        self._pace = replace(
            self._pace, status_every_s=Pace().status_every_s, save_every_s=Pace().save_every_s
        )

    async def serve(self) -> None:
        addresses = tuple(sorted(entry.ipv4[0] for entry in self.policy.fleet.clusters))
        for application in self.policy.applications:
            for world in self.clusters.values():
                world.add(application.workloads[0].ref, 6)
            for one in application.dns:
                records = RecordSet(name=one.name, record_type=one.record_type, ttl=one.ttl, values=addresses)
                self.zones[one.zone].set_records(records)
        self.boot()
        self.start_vantages()
        await self.clock.sleep(30)


@cache
def _recorded() -> str:
    async def story() -> str:
        fleet = await a_healthy_fleet(mode=Mode.APPROVE)
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(30)
        text = json.dumps(fleet.controller.status())
        await fleet.stop()
        return text

    return run_virtual(story())


def status_of(clusters: int) -> dict[str, Any]:
    """A controller's status of three clusters, with copies of a healthy one in regions of twenty."""
    status = json.loads(_recorded())
    (application,) = status["applications"]
    for number in range(clusters - 3):
        name = f"cluster-{number}"
        status["clusters"].append(
            deepcopy(status["clusters"][1]) | {"name": name, "region": f"region-{number // 20}"}
        )
        application["clusters"].append(application["clusters"][1] | {"cluster": name})
    return status


@cache
def _two_faults() -> str:
    async def story() -> str:
        (shop,) = policy().applications
        ledger = replace(
            shop,
            name="ledger",
            mode=Mode.APPROVE,
            workloads=(replace(shop.workloads[0], ref=replace(WEB, name="ledger")),),
            dns=(replace(shop.dns[0], name="ledger.example.test."),),
        )
        fleet = WatchedFleet(policy(applications=(shop, ledger), timing=replace(FAST, confirm_s=15.0)))
        await fleet.serve()
        await fleet.clock.sleep(45)
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(60)
        fleet.break_for_clients("shop", "west-1")
        await fleet.clock.sleep(80)
        documents = {key: json.loads(fleet.disk.documents[key][1]) for key in ("status", "traffic")}
        await fleet.stop()
        return json.dumps(documents)

    return run_virtual(story())


def two_faults(*, large: bool = False) -> tuple[dict[str, Any], TrafficHistory]:
    """North is lost, ledger's evacuation awaits approval, and shop fails in west. `large`: 40 applications in 43 clusters."""
    documents = json.loads(_two_faults())
    status, history = (
        documents["status"] | {"controller": "acting"},
        traffic_history_from(documents["traffic"]),
    )
    if not large:
        return status, history
    clusters = [f"production-eu-central-{number}" for number in range(40)]
    status["clusters"] += [status["clusters"][1] | {"name": name} for name in clusters]
    status["vantages"] += [
        status["vantages"][1] | {"name": name} for name in ("australiasoutheast", "frankfurt")
    ]
    status["applications"] += [
        status["applications"][1] | {"name": f"recommendations-{one}"} for one in range(38)
    ]
    series = {
        (row["name"], cluster["name"]): tuple(
            one._replace(traffic=one.traffic and one.traffic / 20)
            for one in history.series.get((row["name"], cluster["name"]), history.series["shop", "south-1"])
        )
        for row in status["applications"]
        for cluster in status["clusters"]
    }
    return status, replace(history, series=series)


def page_of(status: Any, history: TrafficHistory) -> str:
    page = overview_page(status, None, seconds_of(status["at"]), history=history)
    return page.html.replace(CLOCK, f'<span id="clock">{page.clock}</span>')


def store_status(state: Path, status: dict[str, Any]) -> None:
    """Stores it as that of this moment, by a controller that leads."""

    async def write() -> None:
        store = await open_store(state, SystemClock())
        holder = status["leader"]["holder"]
        await store.acquire(holder, boot_id=boot_id(), process=1, seconds=600, take_over=True)
        version, _ = await store.get("status") or (0, "")
        await store.cas("status", version, json.dumps(status | {"at": to_plain(datetime.now(UTC))}))
        await store.close()

    asyncio.run(write())
