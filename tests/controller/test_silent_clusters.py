"""Each request to a hung cluster times out after ten seconds, so commands skip a cluster that has just timed out."""

from typing import Any

import pytest

from failover.lab.fakes.cluster import InMemoryCluster
from failover.lab.virtual import run_virtual
from failover.model.errors import Unavailable
from tests.support.manifests import a_site

TIMEOUT_S = 10.0


def test_commands_do_not_wait_for_a_cluster_that_was_silent_a_moment_ago(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    hung: set[str] = set()

    def hanging(name: str) -> Any:
        real = getattr(InMemoryCluster, name)

        async def asked(self: InMemoryCluster, *arguments: object, **options: object) -> object:
            if self.name in hung:
                await self._world.clock.sleep(TIMEOUT_S)
                raise Unavailable("no answer", target=self.name)
            return await real(self, *arguments, **options)

        return asked

    for name in ("inventory", "find_objects", "compare_objects"):
        monkeypatch.setattr(InMemoryCluster, name, hanging(name))

    async def story() -> None:
        site = await a_site()
        await site.deploy()
        hung.add("north-1")
        await site.fleet.clock.sleep(2 * TIMEOUT_S)
        began = site.fleet.clock.now().mono
        shown = await site.command(verb="plan", kind="deletion")
        assert site.fleet.clock.now().mono - began < 3
        assert "north-1 cannot be read now" in str(shown["plan"])
        hung.clear()
        await site.fleet.clock.sleep(2 * TIMEOUT_S)
        shown = await site.command(verb="plan", kind="deletion")
        assert "cannot be read" not in str(shown["plan"]), "it answers again"
        await site.fleet.stop()

    run_virtual(story())
