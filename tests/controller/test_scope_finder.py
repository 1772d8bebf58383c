"""The check scopes that are reused are those that would be computed anew."""

from dataclasses import replace

from failover.controller.state.check_scopes import ScopeFinder
from failover.lab.virtual import run_virtual
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet


def test_the_scopes_follow_the_zone_and_the_inventories() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        assert fleet.controller is not None
        context = fleet.controller.context
        finder, observed = ScopeFinder(context), context.observed
        usual = finder.scopes()
        assert finder.scopes() is usual
        observed.inventories.clear()
        unread = finder.scopes()
        assert usual != unread == ScopeFinder(context).scopes()
        observed.zones |= {name: replace(one, record_sets=()) for name, one in observed.zones.items()}
        assert unread != finder.scopes() == ScopeFinder(context).scopes()
        await fleet.stop()

    run_virtual(story())
