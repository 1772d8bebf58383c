"""The Kubernetes Events that tell who scaled a workload."""

import pytest

from failover.controller.runs.kubernetes_events import EventWriter
from failover.lab.fakes.cluster import InMemoryCluster
from failover.lab.virtual import run_virtual
from failover.model.changes import Intent, ScaleChange
from failover.model.permit import Permit
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet


def test_events_queued_before_a_stop_are_never_written(monkeypatch: pytest.MonkeyPatch) -> None:
    queued: list[tuple[Intent, ScaleChange, Permit]] = []
    written: list[str] = []

    async def record(self: InMemoryCluster, permit: Permit, change: ScaleChange, message: str) -> None:
        written.append(message)

    monkeypatch.setattr(InMemoryCluster, "record_event", record)

    async def story() -> None:
        fleet = await a_healthy_fleet()
        with monkeypatch.context() as patch:
            patch.setattr(EventWriter, "put", lambda self, *event: queued.append(event))
            fleet.kill_cluster("north-1")
            await fleet.until(lambda: queued, seconds=60)
            await fleet.clock.sleep(5)
        writer = EventWriter(fleet.controller.context)
        writer.put(*queued[0])
        await writer.stop()
        writer.put(*queued[0])
        await fleet.clock.sleep(5)
        assert len(written) == 1
        await fleet.stop()

    run_virtual(story())
