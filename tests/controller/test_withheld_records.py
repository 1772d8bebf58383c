"""A DNS provider's own health checks send clients elsewhere than the weights say. The fake zone and clusters are the witnesses."""

import pytest

from failover.lab.virtual import run_virtual
from failover.model.journal import RunState
from tests.controller.test_intended_state import start, told, wanted
from tests.controller.test_steered_names import ended, run_by_hand, sentence_of
from tests.controller.test_suspended_addresses import virtual
from tests.support.steered_fleet import Records, a_steered_fleet, latency, weighted


@pytest.mark.parametrize("records", [weighted(10, 10, 10), latency()], ids=["weighted", "latency"])
def test_withheld_records_warn_and_page_only_if_the_others_are_overloaded(records: Records) -> None:
    async def story() -> None:
        fleet = await a_steered_fleet(records)
        await fleet.clock.sleep(15)
        fleet.zone.unhealthy = {"west"}
        await fleet.clock.sleep(45)
        assert told(fleet)[1] == {"withheld": "warn"}
        assert "west-1" in sentence_of(fleet, "withheld")
        fleet.zone.unhealthy = {"south", "west"}
        await fleet.until(lambda: told(fleet)[1].get("clients-fail") == "page", seconds=75, step=2)
        fleet.zone.unhealthy = set()
        await fleet.until(lambda: told(fleet) == ("OK", {}), seconds=90, step=5)
        await fleet.stop()

    run_virtual(story())


@virtual
async def test_replicas_follow_redirected_clients_for_as_long_as_the_provider_redirects_them() -> None:
    fleet = await a_steered_fleet(weighted(20, 10, 10), replicas=(6, 3, 3), prescales=True)
    fleet.zone.unhealthy = {"west"}
    await fleet.until(lambda: wanted(fleet) == [8, 4, 3], seconds=50, step=1)
    await fleet.clock.sleep(660)
    assert (wanted(fleet), told(fleet)[1]) == ([8, 4, 3], {"withheld": "warn"})
    assert fleet.holds(weighted(20, 10, 10))
    fleet.zone.unhealthy = set()
    await fleet.until(lambda: wanted(fleet) == [6, 3, 3], seconds=660, step=5)
    await fleet.stop()


@virtual
async def test_a_failback_keeps_the_replicas_to_which_the_provider_sends_all_clients() -> None:
    fleet = await a_steered_fleet(weighted(10, 10, 10))
    await run_by_hand(fleet, "drain", "north")
    fleet.zone.unhealthy = {"north", "west"}
    await start(fleet, "failback", domain="region/north")
    await fleet.until(lambda: wanted(fleet)[2] == 6, seconds=400, step=1)
    await fleet.clock.sleep(20)
    assert (fleet.answered, wanted(fleet)) == ({"south"}, [6, 9, 6])
    fleet.zone.unhealthy = set()
    assert (await ended(fleet, 2)).state is RunState.DONE
    assert wanted(fleet) == [6, 6, 6]
    await fleet.stop()
