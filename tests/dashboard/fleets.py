"""Stores with the status of a fleet of any size, in which north is lost."""

import asyncio
import json
from copy import deepcopy
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Any

from failover.controller.clock import SystemClock
from failover.lab.virtual import run_virtual
from failover.model.codec import to_plain
from failover.model.policy import Mode
from failover.store.processes import boot_id
from failover.store.writer import open_store
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet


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
