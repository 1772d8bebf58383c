"""A warning about a zone goes soon after a change that ends it, and costs the provider few requests."""

from collections.abc import Sequence

import pytest

from failover.controller.state.zone_health import HEALTH_AGAIN_S, HEALTH_EVERY_S
from failover.lab.fakes.zone import InMemoryZone
from failover.lab.virtual import run_virtual
from failover.model.ids import ZoneName
from failover.model.inventory import PermissionProblem
from failover.model.records import CAPABILITIES
from tests.controller.test_two_providers import started
from tests.support.policies import policy

ZONE = ZoneName("example-test")
WARNING = "198.51.100.11 has no health check that matches its probe"


def test_a_zone_with_a_warning_is_checked_again_after_a_change(monkeypatch: pytest.MonkeyPatch) -> None:
    problems = [PermissionProblem(target=ZONE, sentence=WARNING, warning=True)]
    checks = 0

    async def check(self: InMemoryZone, names: Sequence[tuple[str, str]]) -> tuple[PermissionProblem, ...]:
        nonlocal checks
        checks += 1
        return tuple(problems)

    monkeypatch.setattr(InMemoryZone, "check", check)
    monkeypatch.setattr(InMemoryZone, "capabilities", property(lambda self: CAPABILITIES["route53"]))

    async def story() -> None:
        fleet = await started(policy())
        controller = fleet.controller
        assert controller is not None
        began = fleet.clock.now().mono

        async def checks_in(seconds: float, *, changes: int) -> int:
            """How often the zone is checked in this time, which begins with these changes, ten seconds apart."""
            before = checks
            for _ in range(changes):
                controller.context.observed.zones_changed([ZONE])
                await fleet.clock.sleep(10)
            await fleet.clock.sleep(seconds - 10 * changes)
            return checks - before

        await fleet.clock.sleep(HEALTH_AGAIN_S + 20)  # a new leader counts as a change
        assert await checks_in(HEALTH_AGAIN_S + 20, changes=0) == 0, "a warning alone costs no requests"
        assert await checks_in(HEALTH_AGAIN_S, changes=6) == 1, "many changes cost one check a minute"
        await fleet.clock.sleep(2 * HEALTH_AGAIN_S + 20)
        assert WARNING in controller.status()["zones"][0]["warnings"]
        problems.clear()
        assert await checks_in(20, changes=1) == 1
        assert WARNING not in controller.status()["zones"][0]["warnings"]
        assert await checks_in(HEALTH_AGAIN_S + 20, changes=1) == 0, "without a warning there is no hurry"
        assert fleet.clock.now().mono - began < HEALTH_EVERY_S
        await fleet.stop()

    run_virtual(story())
