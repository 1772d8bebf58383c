"""A cluster was away while 1,000 objects were deployed: how long it takes to get them, once it is back and stable.

The clusters are fakes in the controller's own process, and answer at once. The store is the real one, on disk.
"""

import asyncio
import tempfile
from dataclasses import replace
from pathlib import Path

from failover.controller.clock import SystemClock
from failover.model.guard_settings import GuardSettings
from failover.model.ids import ClusterName
from failover.model.journal import Run, RunState
from failover.model.objects import Manifests
from failover.model.plan import RunKind
from failover.model.policy import Application, OnShortage, PlacementRule, Workload
from failover.model.timing import Timing
from failover.store.sqlite import SQLiteStore
from tests.benchmarks.figures import Figure
from tests.controller.test_region_loss_in_virtual_time import PERSON, a_healthy_fleet, runs
from tests.support.fake_fleet import FakeFleet
from tests.support.manifests import NGINX, SITE, manifest
from tests.support.policies import policy

AWAY = ClusterName("north-1")
OBJECTS = 1000
TIMING = Timing(stable_s=5.0)
PATIENCE_S = 300.0


def measure() -> list[Figure]:
    """From the beginning of the run that pays the debt to its end."""
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        took = asyncio.run(_play(Path(folder)))
    what = f"{OBJECTS:,} objects that a cluster is owed"
    return [Figure(benchmark="owed objects", what=what, unit="s", limit=30, values=(took,))]


async def _play(folder: Path) -> float:
    clock, base = SystemClock(), policy()
    clusters = tuple(entry.name for entry in base.fleet.clusters)
    rules = tuple(PlacementRule(cluster=name) for name in clusters)
    site = Application(
        name=SITE, workloads=(Workload(ref=NGINX, placement=rules),), on_shortage=OnShortage.PARTIAL
    )
    store = await SQLiteStore.open(folder, clock)
    applications = (*base.applications, site)
    fleet = await a_healthy_fleet(
        clock=clock, store=store, timing=TIMING, guards=GuardSettings(), applications=applications
    )
    assert fleet.controller is not None
    await fleet.controller.in_force.use_manifests({SITE: _manifests(clusters)})
    fleet.kill_cluster(AWAY)
    await fleet.until(lambda: _over(fleet, RunKind.EVACUATION), seconds=PATIENCE_S)
    answer = await fleet.controller.command(
        {**PERSON, "kind": "deploy", "applications": [SITE], "verb": "start"}
    )
    assert answer["run"], answer["expected_outcome"]
    await fleet.until(lambda: fleet.controller.context.runs[answer["run"]].state.final, seconds=PATIENCE_S)
    fleet.revive_cluster(AWAY)
    await fleet.until(lambda: len(_over(fleet, RunKind.DEPLOY)) == 2, seconds=PATIENCE_S)
    paid = _over(fleet, RunKind.DEPLOY)[-1]
    assert paid.state is RunState.DONE, paid.sentence
    assert len(paid.plan.steps) >= OBJECTS
    assert paid.opened_at is not None
    assert paid.closed_at is not None
    await fleet.stop()
    await store.close()
    return (paid.closed_at - paid.opened_at).total_seconds()


def _over(fleet: FakeFleet, kind: RunKind) -> list[Run]:
    """Runs of this kind that have ended."""
    return [run for run in runs(fleet) if run.plan.run_kind is kind and run.state.final]


def _manifests(clusters: tuple[ClusterName, ...]) -> Manifests:
    settings = [manifest("ConfigMap", f"settings-{number}", {"data": {}}) for number in range(OBJECTS)]
    template = {
        "metadata": {"labels": {"app": "web"}},
        "spec": {"containers": [{"name": "web", "image": "web:1"}]},
    }
    spec = {"selector": {"matchLabels": {"app": "web"}}, "template": template}
    web = replace(manifest("Deployment", "nginx", {"spec": spec}, version="apps/v1"), replicas=6)
    objects = (manifest("Namespace", "site", {}), *settings, web)
    return Manifests(application=SITE, objects=objects, clusters=clusters)
