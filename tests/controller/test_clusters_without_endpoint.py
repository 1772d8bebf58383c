"""A cluster that no client can reach yet: a person deploys there, automation gives it nothing, and it is no outage."""

from dataclasses import replace

from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.policy import Mode, Writers
from failover.model.verdict import VerdictKind
from tests.controller.test_region_loss_in_virtual_time import runs
from tests.support.fake_fleet import FakeFleet
from tests.support.manifests import SiteFleet, site
from tests.support.policies import policy


async def without_west(mode: Mode) -> SiteFleet:
    """West has no endpoint, and no record names one."""
    base = policy()
    clusters = tuple(
        replace(entry, ipv4=(), hostname="") if entry.region == "west" else entry
        for entry in base.fleet.clusters
    )
    names = tuple(entry.name for entry in clusters)
    made = replace(
        base, fleet=replace(base.fleet, clusters=clusters), applications=(site(names, mode, Writers.MANY),)
    )
    found = SiteFleet(FakeFleet(made, VirtualClock(), seed=1))
    controller = found.fleet.boot()
    found.fleet.start_vantages()
    await found.fleet.until(lambda: controller.context.judgement.warm_up is None, seconds=60)
    await found.fleet.until(lambda: len(controller.context.observed.inventories) == 3, seconds=30)
    await found.fleet.clock.sleep(30)
    await found.write(replicas=9)
    return found


def test_a_person_deploys_there_and_automation_does_not() -> None:
    async def story() -> None:
        site = await without_west(Mode.AUTO)
        assert site.fleet.controller is not None
        kinds = {v.subject.cluster: v.kind for v in site.fleet.controller.context.judgement.verdicts}
        assert kinds["west-1"] is VerdictKind.UNKNOWN
        await site.deploy()
        assert site.replicas == {"north-1": 3, "south-1": 3, "west-1": 3}
        site.fleet.kill_cluster("north-1")
        await site.fleet.until(
            lambda: len(runs(site.fleet)) > 1 and runs(site.fleet)[-1].state.final, seconds=120
        )
        assert site.replicas["west-1"] == 3
        assert site.replicas["south-1"] == 6
        await site.fleet.stop()

    run_virtual(story())


def test_status_says_why_nobody_judges_it() -> None:
    async def story() -> None:
        site = await without_west(Mode.AUTO)
        assert site.fleet.controller is not None
        status = site.fleet.controller.status()
        row = next(item for item in status["clusters"] if item["name"] == "west-1")
        assert "no `endpoint`" in row["sentence"]
        assert status["alerts"] == []
        await site.fleet.stop()

    run_virtual(story())
