"""What a command without a controller leaves in the status when its run has ended."""

import json
from collections.abc import Callable

from failover.cli.without_controller import update_status
from failover.controller.app import Controller
from failover.controller.status.document import STATUS_KEY
from failover.lab.fakes.store import InMemoryStore, StoreDisk
from failover.lab.virtual import run_virtual
from failover.model.ids import Epoch
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet


class OvertakenStore(InMemoryStore):
    """Once, an older status lands just before the one that is being written."""

    late = ""

    async def cas(self, key: str, expected_version: int, value: str, *, epoch: Epoch | None = None) -> int:
        if key == STATUS_KEY and self.late:
            late, self.late = self.late, ""
            await super().cas(key, expected_version, late, epoch=epoch)
        return await super().cas(key, expected_version, value, epoch=epoch)


class LostLease(InMemoryStore):
    """Another controller takes over while the fleet is read for the last status, and ours notices (`lose`)."""

    lose: Callable[[str], None]

    async def get(self, key: str) -> tuple[int, str] | None:
        if key == STATUS_KEY:
            self.lose("another controller leads")
            held = self._disk.lease
            assert held is not None
            held.epoch = Epoch(held.epoch + 1)
        return await super().get(key)


async def a_leader(kind: type[InMemoryStore]) -> tuple[Controller, InMemoryStore, StoreDisk]:
    """A controller that leads a healthy fleet, from now on with this kind of store, and the store's contents."""
    fleet = await a_healthy_fleet()
    assert fleet.controller is not None
    fleet.controller.context.ports.store = store = kind(fleet.disk, fleet.clock)
    return fleet.controller, store, fleet.disk


def test_who_has_lost_the_lease_writes_over_nobodys_status() -> None:
    async def story() -> None:
        controller, store, disk = await a_leader(LostLease)
        store.lose = controller.context.leadership.lose
        before = disk.documents[STATUS_KEY]
        await update_status(controller)
        assert disk.documents[STATUS_KEY] == before

    run_virtual(story())


def test_a_status_that_is_written_late_does_not_hide_how_the_run_ended() -> None:
    async def story() -> None:
        controller, store, disk = await a_leader(OvertakenStore)
        store.late = disk.documents[STATUS_KEY][1]
        await update_status(controller)
        assert not store.late
        assert json.loads(disk.documents[STATUS_KEY][1])["looked_at"] == controller.status()["at"]

    run_virtual(story())
