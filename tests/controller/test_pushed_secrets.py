"""A pushed policy has only digests of Secrets. Their values live in the leader's memory, and go with it."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

from failover.lab.virtual import run_virtual
from failover.model.journal import RunState
from failover.policy.bundle import bundle_of
from tests.controller.test_region_loss_in_virtual_time import PERSON
from tests.support.manifests import PAGES, SITE, TOKEN, a_site, manifests


def test_a_deploy_that_loses_the_values_halts_before_any_change_until_they_come_again() -> None:
    async def story() -> None:
        site = await a_site()
        fleet, written = site.fleet, manifests(site.clusters)
        loaded: Any = SimpleNamespace(policy=fleet.policy, manifests=written, left_out=(), texts={})
        values = [one.body for one in written[SITE].objects if one.secret]
        assert fleet.controller is not None
        pushed = {SITE: bundle_of(loaded, Path(), fleet.controller.context.releases.key).manifests[0]}
        await fleet.controller.in_force.use_manifests(pushed)
        name = (await site.command(verb="start", secrets=values))["run"]
        await fleet.crash()
        controller = fleet.boot()
        await controller.in_force.use_manifests(pushed)

        def state() -> RunState | None:
            return run.state if (run := controller.context.runs.get(name)) else None

        await fleet.until(lambda: state() is RunState.HALTED, seconds=120)
        await fleet.clock.sleep(60)
        assert f"failover resume-run {name}" in controller.status()["runs"][-1]["halted"]["sentence"]
        assert not any(site.holds(cluster, PAGES) for cluster in site.clusters)
        await controller.command({**PERSON, "verb": "resume-run", "run": name, "secrets": values})
        await fleet.until(lambda: state() is RunState.DONE, seconds=600)
        assert {site.holds(cluster, TOKEN)["data"]["token"] for cluster in site.clusters} == {"c2VjcmV0"}
        await fleet.stop()

    run_virtual(story())
