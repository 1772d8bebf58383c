"""A schedule with `job: deploy` restores what was deployed last."""

import pytest

from failover.controller.schedule.jobs import run_job
from failover.lab.virtual import run_virtual
from failover.model.errors import UsageError
from failover.model.ids import ScheduleName
from failover.model.schedule import JobKind, Schedule
from tests.controller.test_region_loss_in_virtual_time import runs
from tests.support.manifests import NGINX, PAGES, SiteFleet, a_site

NIGHTLY = Schedule(name=ScheduleName("nightly"), cron="0 3 * * *", job=JobKind.DEPLOY)


async def restore(site: SiteFleet) -> str:
    async def validate() -> str:
        return ""

    told = await run_job(site.fleet.controller.context, NIGHTLY, site.fleet.controller.execute, validate)
    await site.fleet.until(lambda: all(run.state.final for run in runs(site.fleet)), seconds=60)
    return told


def test_drift_is_put_right_and_nothing_new_ships() -> None:
    async def story() -> None:
        site = await a_site()
        with pytest.raises(UsageError, match="nothing has been deployed yet"):
            await restore(site)
        await site.deploy()
        site.fleet.clusters["north-1"].objects.remove(PAGES)
        site.fleet.clusters["south-1"].set_replicas(NGINX, 5, "kubectl")
        await site.write(greeting="not yet deployed", replicas=12)
        assert "opened" in await restore(site)
        assert site.holds("north-1")["data"] == {"greeting": "hello"}
        assert sum(site.replicas.values()) == 6
        assert site.fleet.controller.context.releases.deployed["site"].by == "ada@desk"
        assert await restore(site) == "nothing to do"
        await site.fleet.stop()

    run_virtual(story())
