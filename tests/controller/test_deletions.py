"""`delete` and `prune`: only by a person's word, in the opposite order of creation, and everywhere in the end."""

import re
from typing import Any

import pytest

from failover.execution.runs import step_gate
from failover.lab.fakes.cluster import InMemoryCluster
from failover.lab.fakes.objects import parse_api_path
from failover.lab.virtual import run_virtual
from failover.model.errors import OutcomeUnknown, Refused, UsageError
from failover.model.ids import ApplicationName, ClusterName
from failover.model.journal import RunState
from failover.model.objects import Manifests
from failover.model.permit import Permit
from failover.model.plan import RunKind
from failover.model.policy import Application, OnShortage, PlacementRule, Workload, WorkloadRef
from tests.controller.test_region_loss_in_virtual_time import runs
from tests.support.manifests import PAGES, SITE, SiteFleet, a_site, manifest, manifests
from tests.support.policies import SLOW_PROBES, policy

NAMESPACE = ("", "namespaces", "", "site")
CLAIM = ("", "persistentvolumeclaims", "site", "disk")


async def deployed(**values: Any) -> SiteFleet:
    site = await a_site(changes={"timing": SLOW_PROBES}, **values)
    await site.deploy()
    return site


def gone(site: SiteFleet, *clusters: str) -> bool:
    """Nothing of it is left in these clusters."""
    return all(site.holds(name, key) is None for name in clusters for key in (NAMESPACE, PAGES))


def owed(site: SiteFleet) -> list[str]:
    assert site.fleet.controller is not None
    return [row["sentence"] for row in site.fleet.controller.status()["owed"]]


def deleted(site: SiteFleet, cluster: str) -> list[str]:
    """What our requests deleted there, in order."""
    return [
        path.rpartition("/")[0].rpartition("/")[2]
        for path in site.fleet.clusters[ClusterName(cluster)].objects.deleted
    ]


def staying(answer: dict[str, Any]) -> dict[str, str]:
    """Why objects stay by the plan, by cluster and name."""
    rows = [row for part in answer["plan"]["applications"] for row in part["objects"]]
    return {f"{row['cluster']} {row['object']['name']}": row["detail"] for row in rows if not row["applied"]}


def test_a_deletion_goes_backwards_and_stays_done() -> None:
    async def story() -> None:
        site = await deployed()
        answer = await site.deploy(kind="deletion")
        assert runs(site.fleet)[-1].state is RunState.DONE, runs(site.fleet)[-1].sentence
        assert gone(site, "north-1", "south-1", "west-1")
        assert deleted(site, "north-1") == ["deployments", "secrets", "configmaps", "namespaces"]
        assert site.replicas == {}
        assert answer["plan"]["run_kind"] == "deletion"
        site.fleet.kill_cluster("north-1")
        await site.fleet.clock.sleep(300)
        assert gone(site, "south-1", "west-1"), "no incident brings back what a person has deleted"
        assert owed(site) == []
        await site.fleet.stop()

    run_virtual(story())


def test_a_cluster_that_is_away_loses_the_objects_once_it_is_back_and_stable() -> None:
    async def story() -> None:
        site = await deployed()
        site.fleet.kill_cluster("north-1")
        await site.fleet.clock.sleep(60)
        await site.deploy(kind="deletion")
        assert gone(site, "south-1", "west-1")
        assert site.holds("north-1") is not None
        (sentence,) = owed(site)
        assert re.search(r"north-1 .* 4 objects .*site to remove: .* DOWN", sentence)
        await site.fleet.crash()
        site.fleet.boot()
        await site.fleet.clock.sleep(30)
        await site.write()
        site.fleet.revive_cluster("north-1")
        await site.fleet.until(lambda: gone(site, "north-1"), seconds=300)
        await site.fleet.until(lambda: runs(site.fleet)[-1].state.final, seconds=30)
        paid = runs(site.fleet)[-1]
        assert (paid.actor, paid.plan.run_kind, paid.state) == ("automation", RunKind.DELETION, RunState.DONE)
        assert "ada@desk requested the deletion of site" in paid.reason
        assert owed(site) == []
        await site.fleet.stop()

    run_virtual(story())


def test_a_later_deploy_takes_the_order_back() -> None:
    async def story() -> None:
        site = await deployed()
        site.fleet.kill_cluster("north-1")
        await site.fleet.clock.sleep(60)
        await site.deploy(kind="deletion")
        await site.deploy()
        site.fleet.revive_cluster("north-1")
        await site.fleet.clock.sleep(300)
        assert site.holds("north-1") is not None
        assert not gone(site, "south-1", "west-1")
        await site.fleet.stop()

    run_virtual(story())


def test_a_deploy_without_any_change_takes_the_order_back_too() -> None:
    async def story() -> None:
        site = await deployed()
        for name in site.clusters:
            site.fleet.kill_cluster(name)
        await site.fleet.clock.sleep(60)
        answer = await site.deploy(kind="deletion")
        assert (answer["run"], answer["owes_more"]) == (None, True)
        assert len(owed(site)) == 3
        answer = await site.deploy()
        assert (answer["run"], answer["owes_more"]) == (None, True)
        assert owed(site) == []
        for name in site.clusters:
            site.fleet.revive_cluster(name)
        await site.fleet.clock.sleep(300)
        assert not gone(site, *site.clusters)
        await site.fleet.stop()

    run_virtual(story())


def test_after_an_abort_automation_deletes_nothing_more() -> None:
    async def story() -> None:
        site = await deployed()
        site.fleet.clusters[ClusterName("north-1")].objects.refused[PAGES] = "not now"
        started = await site.command(verb="start", kind="deletion")
        await site.fleet.clock.sleep(0.1)
        await site.command(verb="abort", run=started["run"])
        await site.fleet.until(lambda: runs(site.fleet)[-1].state.final, seconds=60)
        count = len(runs(site.fleet))
        await site.fleet.clock.sleep(600)
        assert len(runs(site.fleet)) == count
        assert owed(site) == []
        await site.fleet.stop()

    run_virtual(story())


def test_a_rebuilt_cluster_loses_nothing() -> None:
    async def story() -> None:
        site = await deployed()
        site.fleet.kill_cluster("north-1")
        await site.fleet.clock.sleep(60)
        await site.deploy(kind="deletion")
        site.fleet.clusters[ClusterName("north-1")].uid = "another"
        site.fleet.revive_cluster("north-1")
        await site.fleet.clock.sleep(120)
        assert site.fleet.controller is not None
        ack = {"verb": "ack", "target": "cluster/north-1", "identity": True, "actor": "ada@desk"}
        await site.fleet.controller.command(ack)
        await site.fleet.clock.sleep(300)
        assert site.holds("north-1") is not None
        assert owed(site) == []
        await site.fleet.stop()

    run_virtual(story())


def test_a_prune_removes_what_no_manifest_names() -> None:
    async def story() -> None:
        site = await deployed()
        await site.write(without="ConfigMap")
        await site.fleet.clock.sleep(120)
        assert site.holds("north-1") is not None, "a file that is gone deletes nothing"
        with pytest.raises(
            UsageError, match="`failover deploy site` first"
        ):  # else the next incident would bring it back
            await site.command(verb="plan", kind="prune")
        await site.deploy()
        await site.deploy(kind="prune")
        assert [deleted(site, name) for name in site.clusters] == [["configmaps"]] * 3
        assert site.holds("north-1", NAMESPACE) is not None
        assert (await site.command(verb="plan", kind="prune"))["empty"]
        await site.fleet.stop()

    run_virtual(story())


def test_what_a_leaving_cluster_has_goes_from_there_alone() -> None:
    async def story() -> None:
        site = await deployed()
        await site.deploy(kind="prune", domain="cluster/west-1")
        assert runs(site.fleet)[-1].state is RunState.DONE, runs(site.fleet)[-1].sentence
        assert gone(site, "west-1")
        assert deleted(site, "north-1") == deleted(site, "south-1") == []
        with pytest.raises(UsageError, match="region/north is not a cluster"):
            await site.command(verb="plan", kind="prune", domain="region/north")
        await site.fleet.stop()

    run_virtual(story())


def test_a_cluster_that_cannot_be_asked_is_not_emptied() -> None:
    async def story() -> None:
        site = await deployed()
        asked = {"verb": "leave", "cluster": "west-1", "cascade": True}
        assert "`--gone`" not in " ".join((await site.command(**asked))["needed"])
        site.fleet.kill_cluster("west-1")
        await site.fleet.clock.sleep(120)
        assert "`--gone`" in " ".join((await site.command(**asked))["needed"])
        await site.fleet.stop()

    run_virtual(story())


def test_a_handover_leaves_everything_as_it_is() -> None:
    async def story() -> None:
        site = await deployed()
        before = site.replicas
        await site.deploy(kind="handover")
        assert runs(site.fleet)[-1].state is RunState.DONE, runs(site.fleet)[-1].sentence
        found = site.holds("north-1")
        assert found["data"] == {"greeting": "hello"}
        assert not found["metadata"].get("labels")
        assert not any(
            entry["manager"] == "failover" for entry in found["metadata"].get("managedFields", ()) if entry
        )
        assert site.replicas == before
        with pytest.raises(UsageError, match="no objects for 'site'"):
            await site.command(verb="plan", kind="deletion")
        await site.fleet.stop()

    run_virtual(story())


def test_a_namespace_stays_while_somebody_else_uses_it() -> None:
    async def story() -> None:
        site = await deployed()
        objects = site.fleet.clusters[ClusterName("north-1")].objects
        others = {"metadata": {"name": "theirs", "namespace": "site"}, "data": {}}
        objects.write(
            parse_api_path("/api/v1/namespaces/site/configmaps"), "POST", "application/json", others
        )
        answer = await site.deploy(kind="deletion")
        assert site.holds("north-1") is None
        assert site.holds("north-1", NAMESPACE) is not None
        assert gone(site, "south-1", "west-1")
        assert staying(answer) == {"north-1 site": "it still contains ConfigMap/site/theirs"}
        assert runs(site.fleet)[-1].state is RunState.DONE
        assert owed(site) == []
        await site.fleet.stop()

    run_virtual(story())


def test_what_another_application_needs_is_not_deleted() -> None:
    """`reader` mounts a ConfigMap of `site`."""
    reader = ApplicationName("reader")

    async def story() -> None:
        site = await a_site(others=(_reader(reader),))
        ours = manifests(site.clusters)
        pod = {"volumes": [{"name": "pages", "configMap": {"name": "pages"}}]}
        spec = {"selector": {}, "template": {"spec": pod}}
        theirs = manifest("Deployment", "reader", {"spec": spec}, version="apps/v1", replicas=3)
        more = Manifests(application=reader, objects=(theirs,), clusters=site.clusters)
        assert site.fleet.controller is not None
        await site.fleet.controller.in_force.use_manifests({**ours, reader: more})
        await site.deploy(applications=[SITE, reader])
        with pytest.raises(
            Refused, match="needed: Deployment/site/reader of reader needs ConfigMap/site/pages"
        ):
            await site.deploy(kind="deletion")
        assert not gone(site, "north-1")
        await site.deploy(kind="deletion", applications=[SITE, reader])
        assert gone(site, "north-1", "south-1", "west-1"), "both may go together"
        await site.fleet.stop()

    run_virtual(story())


def _reader(name: ApplicationName) -> Application:
    ref = WorkloadRef(object_kind="Deployment", namespace="site", name="reader")
    rules = tuple(PlacementRule(cluster=entry.name) for entry in policy().fleet.clusters)
    return Application(
        name=name, workloads=(Workload(ref=ref, placement=rules),), on_shortage=OnShortage.PARTIAL
    )


async def deployed_without_an_answer(monkeypatch: pytest.MonkeyPatch, *, created: bool) -> SiteFleet:
    """north-1 falls silent while its ConfigMap is created, and the deploy gives up. Then the ConfigMap leaves the manifests."""
    site = await a_site(changes={"timing": SLOW_PROBES})
    north, execute = site.fleet.clusters[ClusterName("north-1")], InMemoryCluster._execute

    def falls_silent(twin: InMemoryCluster, permit: Permit, method: str, path: str, *rest: Any) -> Any:
        if twin.name != "north-1" or "configmaps" not in path:
            return execute(twin, permit, method, path, *rest)
        if created:
            execute(twin, permit, method, path, *rest)
        north.faults.down = True
        raise OutcomeUnknown("the connection broke", target=twin.name)

    with monkeypatch.context() as patched:
        patched.setattr(InMemoryCluster, "_execute", falls_silent)
        patched.setattr(step_gate, "SILENCE_MAX_S", 20.0)
        await site.deploy()
    assert (site.holds("north-1") is not None) == created
    await site.write(without="ConfigMap")
    await site.deploy()
    return site


@pytest.mark.parametrize("created", [True, False])
def test_a_prune_is_done_only_once_an_unanswered_creation_was_read_back(
    monkeypatch: pytest.MonkeyPatch, created: bool
) -> None:
    async def story() -> None:
        site = await deployed_without_an_answer(monkeypatch, created=created)
        outcome = (await site.deploy(kind="prune"))["expected_outcome"]
        assert outcome["state"] != "done"
        assert "pages in north-1 may exist" in str(outcome["missing"])
        site.fleet.clusters[ClusterName("north-1")].faults.down = False
        assert site.fleet.controller is not None
        ledger = site.fleet.controller.context.ledger
        await site.fleet.until(lambda: not ledger.unanswered, seconds=60, step=1.0)
        await site.deploy()
        assert (await site.deploy(kind="prune"))["expected_outcome"]["state"] == "done"
        assert [site.holds(name) for name in site.clusters] == [None] * 3
        await site.fleet.stop()

    run_virtual(story())
