"""1,000 objects of one application in 100 clusters: the first deploy, a comparison, one changed object, and memory.

The clusters are fakes in the controller's own process, and answer at once: what is measured is our own work. The store is the
real one, on disk.
"""

import asyncio
import json
import multiprocessing
import resource
import tempfile
import time
from collections import Counter
from dataclasses import replace
from pathlib import Path
from statistics import quantiles

from failover.cli import render
from failover.cli.memory_tuning import collect_garbage_rarely, return_freed_memory
from failover.controller.clock import SystemClock
from failover.model.guard_settings import GuardSettings
from failover.model.ids import ApplicationName, ClusterName
from failover.model.journal import RunState, StepState
from failover.model.objects import Manifests, ObjectRef
from failover.model.policy import Application, OnShortage, PlacementRule, Policy, Workload, WorkloadRef
from failover.model.timing import Timing
from failover.model.verdict import VerdictKind
from failover.store.sqlite import SQLiteStore
from tests.benchmarks.figures import Figure
from tests.benchmarks.peak_memory import peak_mib
from tests.controller.test_region_loss_in_virtual_time import PERSON, a_healthy_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.manifests import SITE, manifest
from tests.support.policies import policy

CLUSTERS = 100
OBJECTS = 1000
DEPLOYMENTS = 20
CHANGED = "settings-0"
PATIENCE_S = 1800.0
FRESH_S = 15.0


def measure() -> list[Figure]:
    """Play it in a process of its own, and the fakes alone in another one."""
    context = multiprocessing.get_context("spawn")
    with context.Pool(1, maxtasksperchild=1) as pool:
        found = pool.apply(_played)
        fakes = pool.apply(_fakes_alone)
    return [
        _figure(f"{OBJECTS:,} objects in {CLUSTERS} clusters: first deploy", "s", 500, found["deploy"]),
        _figure("the same: `diff` without a change", "s", 20, found["diff"]),
        _figure("the same: resident after it, without the fakes", "MiB", 300, found["memory"] - fakes),
        _figure("the same: highest while it runs, without the fakes", "MiB", 800, found["highest"] - fakes),
        _figure(f"one changed ConfigMap at {CLUSTERS} clusters, p99", "s", 1.3, found["change"]),
    ]


def _figure(what: str, unit: str, limit: float, value: float) -> Figure:
    return Figure(benchmark="many objects", what=what, unit=unit, limit=limit, values=(value,))


def _played() -> dict[str, float]:
    """With the memory settings of `failover run`."""
    return_freed_memory()
    collect_garbage_rarely()
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        return asyncio.run(_play(Path(folder)))


async def _play(folder: Path) -> dict[str, float]:
    fleet_policy, clock = _large(), SystemClock()
    changes = {"fleet": fleet_policy.fleet, "applications": fleet_policy.applications}
    store = await SQLiteStore.open(folder, clock)
    fleet = await a_healthy_fleet(
        clock=clock, store=store, timing=Timing(), guards=GuardSettings(), **changes
    )
    assert fleet.controller is not None
    await fleet.controller.in_force.use_manifests(_manifests(fleet_policy))
    found = {"deploy": await _deploy(fleet)}
    await _calm(fleet)
    found["memory"], found["highest"] = _resident_mib(), peak_mib()
    began = time.monotonic()
    answer = await fleet.controller.command(
        {**PERSON, "kind": "deploy", "applications": [SITE], "verb": "plan"}
    )
    found["diff"] = time.monotonic() - began
    assert answer["empty"], answer
    render.print_message(", ".join(f"{name} {value:.1f}" for name, value in found.items()))
    await _calm(fleet)
    await fleet.controller.in_force.use_manifests(_manifests(fleet_policy, greeting="good evening"))
    await _deploy(fleet)
    found["change"] = _last_of_hundred(fleet)
    await fleet.stop()
    await store.close()
    return found


async def _calm(fleet: FakeFleet) -> None:
    """Wait until every cluster was looked at lately and is healthy."""
    controller = fleet.controller
    assert controller is not None

    def is_calm() -> bool:
        seen = controller.context.observed.inventories.values()
        oldest = min(one.taken_mono for one in seen)
        healthy = all(one.kind is VerdictKind.HEALTHY for one in controller.context.judgement.verdicts)
        return healthy and fleet.clock.now().mono - oldest < FRESH_S

    await fleet.until(is_calm, seconds=PATIENCE_S, step=0.5)


async def _deploy(fleet: FakeFleet) -> float:
    """Seconds from the command to the end of its run."""
    assert fleet.controller is not None
    began = time.monotonic()
    answer = await fleet.controller.command(
        {
            **PERSON,
            "kind": "deploy",
            "applications": [SITE],
            "verb": "start",
            "brief": True,
            "overrides": ["soak"],
        }
    )
    assert answer["run"], (answer.get("refusals"), fleet.controller.context.observed.object_troubles)
    run = fleet.controller.context.runs
    await fleet.until(lambda: run[answer["run"]].state.final, seconds=PATIENCE_S, step=0.1)
    ended = run[answer["run"]]
    notes = Counter(one.note for one in ended.steps.values() if one.state is not StepState.DONE)
    assert ended.state is RunState.DONE, (ended.sentence, notes.most_common(5))
    return time.monotonic() - began


def _last_of_hundred(fleet: FakeFleet) -> float:
    """Seconds after which the latest run had changed 99 % of the clusters."""
    assert fleet.controller is not None
    run = list(fleet.controller.context.runs.values())[-1]
    assert run.opened_at is not None
    took = [(progress.since - run.opened_at).total_seconds() for progress in run.steps.values()]
    assert len(took) == CLUSTERS, len(took)
    return quantiles(took, n=100)[-1]


def _fakes_alone() -> float:
    """Resident memory of a process that holds the same objects, without a controller."""
    return_freed_memory()
    fleet_policy = _large()
    fleet = FakeFleet(fleet_policy, SystemClock(), seed=1)
    (manifests,) = _manifests(fleet_policy).values()
    from failover.lab.fakes.objects import parse_api_path

    for world in fleet.clusters.values():
        for one in manifests.objects:
            body = json.loads(one.body)
            if one.replicas is not None:
                body["spec"]["replicas"] = 0
            world.objects.write(parse_api_path(_path(one.ref)), "PATCH", "application/apply-patch+yaml", body)
    return _resident_mib()


def _path(ref: ObjectRef) -> str:
    group = f"/apis/{ref.group}/v1" if ref.group else "/api/v1"
    place = f"/namespaces/{ref.namespace}" if ref.namespace else ""
    return f"{group}{place}/{ref.kind.lower()}s/{ref.name}?fieldManager=failover"


def _resident_mib() -> float:
    pages = int(Path("/proc/self/statm").read_text().split()[1])
    return pages * resource.getpagesize() / 2**20


def _large() -> Policy:
    base = policy(clusters_per_region=CLUSTERS // 3 + 1)
    clusters = tuple(
        replace(entry, ipv4=(f"198.51.100.{number + 1}",))
        for number, entry in enumerate(base.fleet.clusters[:CLUSTERS])
    )
    names = tuple(entry.name for entry in clusters)
    placement = tuple(PlacementRule(cluster=name) for name in names)
    site = Application(
        name=SITE,
        workloads=tuple(
            Workload(ref=_workload(number), placement=placement) for number in range(DEPLOYMENTS)
        ),
        on_shortage=OnShortage.PARTIAL,
    )
    return replace(base, fleet=replace(base.fleet, clusters=clusters, timing=Timing()), applications=(site,))


def _workload(number: int) -> WorkloadRef:
    return WorkloadRef(object_kind="Deployment", namespace="site", name=f"web-{number}")


def _manifests(fleet_policy: Policy, greeting: str = "hello") -> dict[ApplicationName, Manifests]:
    clusters: tuple[ClusterName, ...] = tuple(entry.name for entry in fleet_policy.fleet.clusters)
    settings = [
        manifest(
            "ConfigMap", f"settings-{number}", {"data": {"greeting": greeting if number == 0 else "hello"}}
        )
        for number in range(OBJECTS - DEPLOYMENTS - 1)
    ]
    template = {
        "metadata": {"labels": {"app": "web"}},
        "spec": {"containers": [{"name": "web", "image": "web:1"}]},
    }
    spec = {"selector": {"matchLabels": {"app": "web"}}, "template": template}
    deployments = [
        manifest("Deployment", _workload(number).name, {"spec": spec}, version="apps/v1", replicas=CLUSTERS)
        for number in range(DEPLOYMENTS)
    ]
    objects = (manifest("Namespace", "site", {}), *settings, *deployments)
    return {SITE: Manifests(application=SITE, objects=objects, clusters=clusters)}
