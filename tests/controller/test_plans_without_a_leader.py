"""A command's temporary controller makes its plan before it takes the lease."""

import pytest

from failover.controller.assembly import Host, assemble
from failover.lab.fakes.source import InMemoryPolicySource
from failover.lab.virtual import run_virtual
from failover.model.errors import Refused
from tests.controller.test_preparation import ADA, a_fleet


def test_without_a_controller_a_refused_plan_names_its_override() -> None:
    async def story() -> None:
        fleet = await a_fleet()
        assert fleet.controller is not None
        ports, request = (
            fleet.controller.ports,
            {"actor": ADA, "kind": "evacuation", "domain": "region/north"},
        )
        await fleet.crash()
        alone = assemble(ports, fleet.policy, Host(source=InMemoryPolicySource(), alone=True))
        await alone.load()
        shown = await alone.command({"verb": "plan", **request})
        assert shown["override_command"] == "failover evacuate region/north --override still-serving"
        with pytest.raises(Refused, match="lease"):
            await alone.command({"verb": "start", "overrides": ["still-serving"], **request})
        await fleet.stop()

    run_virtual(story())
