"""An application that cannot be read in a cluster is told, with its remedy, and costs the other applications nothing."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from failover.controller.watches.object_watch import ALL_EVERY_S, read_objects
from failover.kube.connection.responses import MissingPermission, NoAnswer
from failover.lab.virtual import run_virtual
from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import ClusterInventory, missing_permission
from failover.model.objects import Hook, JobScope, Manifests, ObjectSyncStatus, Traits
from failover.model.policy import WorkloadRef
from failover.planner.objects.comparison import rows_of
from failover.status.of_fleet import blind_spot_conditions
from tests.controller.test_blindness import alert, alerts, told
from tests.controller.test_deletions import _reader
from tests.support.manifests import NGINX, PAGES, PERSON, SiteFleet, a_site, manifest, manifests
from tests.support.policies import WEB

SOUTH, READER = ClusterName("south-1"), ApplicationName("reader")
RIGHT = "get deployments.apps in namespace site"


def hide_nginx(site: SiteFleet) -> None:
    port: Any = site.fleet.controller.context.ports.clusters[SOUTH]
    whole = port.inventory

    async def inventory(refs: Sequence[WorkloadRef], **_: float) -> ClusterInventory:
        seen = await whole([ref for ref in refs if ref != NGINX])
        return replace(seen, unread=((NGINX, missing_permission(RIGHT)),), forbidden=((NGINX, RIGHT),))

    port.inventory = inventory


@pytest.mark.parametrize("deployed", [True, False])
def test_unread_workloads_are_in_the_status_at_once_and_page_if_they_were_deployed(deployed: bool) -> None:
    async def story() -> None:
        site = await a_site()
        fleet = site.fleet
        if deployed:
            await site.deploy()
        hide_nginx(site)
        await fleet.until(lambda: "application-unreadable" in alerts(fleet), seconds=15)
        status = fleet.controller.status()
        (found,) = blind_spot_conditions(status)
        assert found.summary.startswith("application site@south-1 cannot be read")
        assert RIGHT in found.sentence
        assert found.commands == ("failover deploy site --grant",)
        rows = next(one for one in status["applications"] if one["name"] == "site")["clusters"]
        signal = next(row["workloads"] for row in rows if row["cluster"] == SOUTH)
        assert (signal["outcome"], RIGHT in signal["detail"]) == ("local", True)
        assert [row["ready"] for row in rows if row["cluster"] == SOUTH] == [None]
        assert not told(fleet)
        await fleet.clock.sleep(30)
        assert (len(told(fleet)), alert(fleet, "application-unreadable")["page"]) == (1, deployed)
        del fleet.controller.context.ports.clusters[SOUTH].inventory
        await fleet.until(lambda: not alerts(fleet), seconds=15)
        await fleet.stop()

    run_virtual(story())


async def two_applications(error: Exception, after_s: float) -> SiteFleet:
    """`reader` and `site` are deployed. Then the objects of `reader`, which come first, cannot be read in the south."""
    site = await a_site(others=(_reader(READER),))
    theirs = manifest("Deployment", "reader", {"spec": {"template": {}}}, version="apps/v1", replicas=3)
    more = Manifests(application=READER, objects=(theirs,), clusters=site.clusters)
    await site.fleet.controller.in_force.use_manifests({**manifests(site.clusters), READER: more})
    await site.deploy()
    await site.deploy(applications=["reader"])
    port: Any = site.fleet.controller.context.ports.clusters[SOUTH]
    whole = port.compare_objects

    async def compare(application: ApplicationName, *more: Any) -> Any:
        if application == READER:
            await site.fleet.clock.sleep(after_s)
            raise error
        return await whole(application, *more)

    port.compare_objects = compare
    return site


@pytest.mark.parametrize(
    ("error", "after_s", "standing"),
    [
        (MissingPermission("403", right=RIGHT), 0, ObjectSyncStatus.REFUSED),
        (NoAnswer("no answer"), 10, ObjectSyncStatus.UNKNOWN),
    ],
)
def test_objects_of_one_application_that_cannot_be_read_hide_no_others(
    error: Exception, after_s: float, standing: ObjectSyncStatus
) -> None:
    async def story() -> None:
        site = await two_applications(error, after_s)
        context = site.fleet.controller.context
        reader, ours = releases = context.releases.in_force()
        (seen,) = await read_objects(context, releases, [SOUTH])
        assert {row.standing for row in rows_of(ours.application, ours.clusters[SOUTH], seen)} == {
            ObjectSyncStatus.SAME
        }
        (row,) = rows_of(READER, reader.clusters[SOUTH], seen)
        assert row.standing is standing
        if standing is ObjectSyncStatus.REFUSED:
            assert f"{RIGHT}; `failover deploy reader --grant` or `failover join`" in row.detail
        await site.fleet.clock.sleep(45)
        assert alerts(site.fleet) == {"application-unreadable": ["reader@south-1"]}
        del context.ports.clusters[SOUTH].compare_objects
        await site.fleet.until(lambda: not alerts(site.fleet), seconds=30)
        await site.fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    ("traits", "lacks"),
    [(Traits(), True), (Traits(job=JobScope.EACH), False), (Traits(hook=Hook(before=True)), False)],
)
def test_a_job_or_hook_that_has_cleaned_itself_up_is_not_lacking(traits: Traits, lacks: bool) -> None:
    async def story() -> None:
        site = await a_site()
        await site.deploy()
        site.fleet.clusters[SOUTH].objects.remove(PAGES)
        controller = site.fleet.controller
        await site.fleet.until(
            lambda: (
                (seen := controller.context.seen_objects.get(SOUTH)) is not None
                and not all(state.exists for state in seen.states)
            ),
            seconds=ALL_EVERY_S + 15,
        )
        (release,) = controller.context.releases.in_force()
        wanted = tuple(
            replace(one, traits=traits) if one.ref.kind == "ConfigMap" else one
            for one in release.clusters[SOUTH]
        )
        assert controller._objects._lacks(replace(release, clusters={SOUTH: wanted}), SOUTH) is lacks
        await site.fleet.stop()

    run_virtual(story())


def test_a_right_that_goes_during_an_evacuation_holds_up_no_other_application() -> None:
    async def story() -> None:
        site = await a_site()
        fleet = site.fleet
        await site.deploy()
        port: Any = fleet.controller.context.ports.clusters[SOUTH]
        whole = port.read_workloads

        async def read(refs: Sequence[WorkloadRef]) -> Any:
            if NGINX in refs:
                raise MissingPermission("403", right=RIGHT)
            return await whole(refs)

        await fleet.controller.command({**PERSON, "verb": "pause", "reason": "by hand"})
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(20)
        port.read_workloads = read
        await fleet.controller.command({**PERSON, "verb": "start", "kind": "evacuation", "domain": "north"})
        hide_nginx(site)
        await fleet.until(lambda: fleet.replicas(WEB)[SOUTH] == (9, 9), seconds=60)
        assert site.replicas[SOUTH] == 2
        await fleet.stop()

    run_virtual(story())
