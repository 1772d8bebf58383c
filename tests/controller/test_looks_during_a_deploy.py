"""How often objects are compared while a deploy brings them: each comparison is a request for each of them."""

from collections import Counter
from dataclasses import replace
from typing import Any

import pytest

from failover.lab.fakes.cluster import InMemoryCluster
from failover.lab.virtual import run_virtual
from failover.model.guard_settings import AddReplicas, GuardSettings
from failover.model.ids import ClusterName
from failover.model.journal import RunState
from failover.model.plan import RunKind
from failover.model.policy import Mode
from failover.model.timing import Timing
from tests.controller.test_region_loss_in_virtual_time import runs
from tests.support.manifests import PAGES, SITE, SiteFleet, a_site, manifest, manifests

GUARDS = GuardSettings(changes_per_second=100.0, add_replicas=AddReplicas.ON_SUSPICION)
SLOWLY = 0.1
"""Changes a second, so that the deploy takes a minute."""


@pytest.fixture
def compared(monkeypatch: pytest.MonkeyPatch) -> Counter[ClusterName]:
    """How often the objects of each cluster were compared."""
    compared: Counter[ClusterName] = Counter()
    compare = InMemoryCluster.compare_objects

    async def counted(self: InMemoryCluster, *arguments: object) -> object:
        compared[self.name] += 1
        return await compare(self, *arguments)  # type: ignore[arg-type]

    monkeypatch.setattr(InMemoryCluster, "compare_objects", counted)

    return compared


def test_a_cluster_that_a_deploy_fills_is_not_compared_all_the_time(compared: Counter[ClusterName]) -> None:
    async def story() -> None:
        site = await a_site()
        context = site.fleet.controller.context
        context.use_policy(
            replace(context.policy, guards=replace(context.policy.guards, changes_per_second=SLOWLY))
        )
        began = site.fleet.clock.now().mono
        await site.deploy()
        assert site.fleet.clock.now().mono - began > 20
        assert max(compared.values()) <= 4
        site.fleet.clusters["north-1"].objects.remove(PAGES)
        compared.clear()
        await site.fleet.clock.sleep(70)
        assert compared["north-1"], "later it is looked at again"
        await site.fleet.stop()

    run_virtual(story())


def test_starting_a_fresh_plan_does_not_compare_objects_again(compared: Counter[ClusterName]) -> None:
    async def story() -> None:
        site = await a_site()
        shown = await site.command(verb="plan")
        assert set(compared.values()) == {1}
        await site.command(verb="start", hash=shown["hash"])
        assert set(compared.values()) == {1}
        await site.fleet.until(lambda: runs(site.fleet)[-1].state.final, seconds=600)
        compared.clear()
        again = await site.command(verb="plan")
        assert again["empty"]
        assert min(compared.values()) == 1, "another plan looks again"
        await site.fleet.stop()

    run_virtual(story())


def test_what_a_preparation_has_created_is_not_created_again() -> None:
    """The evacuation follows within seconds, and knows the objects from an older look."""

    async def story() -> None:
        site = await a_site(mode=Mode.AUTO, changes={"timing": Timing(stable_s=10.0), "guards": GUARDS})
        await site.deploy()
        world = site.fleet.clusters[ClusterName("west-1")]
        world.objects.remove(("", "namespaces", "", "site"))
        await site.fleet.until(lambda: _lacks(site), seconds=120)
        world.objects.applied.clear()
        site.fleet.kill_cluster("north-1")
        await site.fleet.until(lambda: runs(site.fleet)[-1].plan.run_kind is RunKind.PREPARATION, seconds=90)
        await site.fleet.until(lambda: site.holds("west-1") is not None, seconds=30)
        assert site.fleet.controller is not None
        found = site.fleet.controller.context.snapshot().objects
        assert [
            state.ref.name
            for seen in found
            for state in seen.states
            if not state.exists and state.ref.name == "site"
        ] == []
        await site.fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("confirm_s", [1.0, 2.0, 3.0])
def test_an_evacuation_uses_the_workload_that_its_preparation_has_just_created(confirm_s: float) -> None:
    """The API server of west-1 takes a second to list workloads, so its inventory is older than the creation."""

    async def story() -> None:
        timing = Timing(interval_s=1.0, timeout_s=1.0, confirm_s=confirm_s, stable_s=10.0)
        site = await a_site(mode=Mode.AUTO, changes={"timing": timing, "guards": GUARDS})
        await site.deploy()
        site.fleet.clusters[ClusterName("west-1")].objects.remove(("", "namespaces", "", "site"))
        await site.fleet.until(lambda: _lacks(site), seconds=120)
        assert site.fleet.controller is not None
        port = site.fleet.controller.context.ports.clusters[ClusterName("west-1")]

        def slowly(read: Any) -> Any:
            async def late(*arguments: Any, **options: Any) -> Any:
                found = await read(*arguments, **options)
                await site.fleet.clock.sleep(1.0)
                return found

            return late

        port.inventory, port.read_workloads = slowly(port.inventory), slowly(port.read_workloads)  # type: ignore[method-assign]
        site.fleet.kill_cluster("north-1")
        await site.fleet.until(lambda: runs(site.fleet)[-1].plan.run_kind.answers_loss, seconds=90)
        await site.fleet.until(lambda: runs(site.fleet)[-1].state.final, seconds=90)
        south, west = (site.replicas[name] for name in ("south-1", "west-1"))
        assert abs(south - west) <= 1
        await site.fleet.stop()

    run_virtual(story())


def _lacks(site: SiteFleet) -> bool:
    assert site.fleet.controller is not None
    found = site.fleet.controller.context.seen_objects.get(ClusterName("west-1"))
    return found is not None and not all(state.exists for state in found.states)


def test_a_reading_from_before_a_deploy_names_nothing_as_lacking() -> None:
    async def story() -> None:
        site = await a_site()
        await site.deploy()
        controller, objects = site.fleet.controller, site.fleet.clusters[ClusterName("west-1")].objects
        assert controller is not None
        objects.remove(PAGES)
        await site.fleet.until(lambda: _lacks(site) and controller.status()["differences"], seconds=120)
        older = dict(controller.context.seen_objects)
        await site.deploy()
        await site.fleet.clock.sleep(1)
        controller.context.seen_objects = older
        assert not controller.status()["differences"]
        await site.fleet.stop()

    run_virtual(story())


def test_a_slow_dry_run_of_many_objects_gets_the_time_to_finish() -> None:
    async def story() -> None:
        site = await a_site()
        controller, files = site.fleet.controller, manifests(site.clusters)[SITE]
        assert controller is not None
        more = (manifest("ConfigMap", f"page-{number}", {}) for number in range(100))
        await controller.in_force.use_manifests({SITE: replace(files, objects=(*files.objects, *more))})
        port = controller.context.ports.clusters[ClusterName("west-1")]
        compare = port.compare_objects

        async def slowly(application: Any, wanted: Any, owned: Any) -> Any:
            await site.fleet.clock.sleep(0.4 * len(wanted))
            return await compare(application, wanted, owned)

        await site.command(verb="start")
        port.compare_objects = slowly  # type: ignore[method-assign, assignment]
        await site.fleet.until(lambda: runs(site.fleet)[-1].state.final, seconds=900)
        assert runs(site.fleet)[-1].state is RunState.DONE, runs(site.fleet)[-1].sentence
        assert site.replicas["west-1"] == 2
        await site.fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    ("objects", "read_s", "serving"),
    [(400, 36, {"north-1", "south-1", "west-1"}), (0, 600, {"north-1", "south-1"})],
    ids=["many objects", "no answer"],
)
def test_a_deploy_places_its_replicas_although_a_cluster_is_slow_to_read(
    objects: int, read_s: float, serving: set[str]
) -> None:
    async def story() -> None:
        site = await a_site()
        controller, files = site.fleet.controller, manifests(site.clusters)[SITE]
        assert controller is not None
        more = (manifest("ConfigMap", f"page-{number}", {}) for number in range(objects))
        await controller.in_force.use_manifests({SITE: replace(files, objects=(*files.objects, *more))})
        port = controller.context.ports.clusters[ClusterName("west-1")]
        compare = port.compare_objects

        async def slowly(application: Any, wanted: Any, owned: Any) -> Any:
            try:
                await site.fleet.clock.sleep(read_s)
            finally:
                await site.fleet.clock.sleep(0.01)  # a real timeout never ends on the dot
            return await compare(application, wanted, owned)

        port.compare_objects = slowly  # type: ignore[method-assign, assignment]
        await site.command(verb="start")
        await site.fleet.until(lambda: runs(site.fleet)[-1].state.final, seconds=900)
        assert {name for name, count in site.replicas.items() if count} == serving
        assert sum(site.replicas[name] for name in serving) == 6
        await site.fleet.stop()

    run_virtual(story())
