"""Simulated faults that disturb `failover prune`, which deletes objects that are no longer in an application's manifests.

Simulated operators deploy a second namespace, called the "annex", with the object `NOTES` in it, and then prune both.
Meanwhile, other Kubernetes clients create objects there or block the deletion. Only fleets with manifests use these faults.
"""

import asyncio
from collections.abc import Callable
from random import Random
from typing import Any

from failover.lab.fakes.objects import ApiPath
from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.manifest_folder import ANNEX, NOTES, SHOP
from failover.lab.simulation.simulated_operators import end_of_run
from failover.lab.simulation.simulated_targets import SimCluster, key_of
from failover.lab.simulation.world import SimulatedWorld

from .manifests import OTHER_FIELD_MANAGER, folder_of, write_as_other
from .people import retry_command
from .registry import fault

RawObject = dict[str, Any]
FINALIZER = "example.com/cleanup"


@fault("others-in-our-namespace", "manifests", drawn=False)
def others_in_our_namespace(world: SimulatedWorld) -> None:
    """Other clients create objects in a managed namespace that is being pruned.

    This happens before the prune, or right after the operators have seen its plan.
    """
    dice = Random(world.random.random())  # noqa: S311 - reproducible, not secret
    late = dice.random() < 0.3

    def move_in() -> None:
        for cluster in _clusters_with_annex(world):
            dice.choice(_FOREIGN_OBJECT_CREATORS)(cluster, f"theirs-{len(cluster.foreign)}")

    _build_and_prune(world, before=move_in if not late else None, during=move_in if late else None)


@fault("deletion-held", "manifests", longest_s=100, drawn=False)
def deletion_held(world: SimulatedWorld) -> Undo:
    """A finalizer or webhook blocks the deletion of a pruned object.

    Operators prune again afterwards.
    """
    dice = Random(world.random.random())  # noqa: S311 - reproducible, not secret
    held: list[SimCluster] = []
    over: list[bool] = []
    ref = dice.choice((NOTES, ANNEX))

    def hold() -> None:
        held.extend(cluster for cluster in _clusters_with_annex(world) if not over and dice.random() < 0.6)
        for cluster in held:
            if dice.random() < 0.3:
                cluster.objects.refused[key_of(NOTES)] = "it is protected"
            else:
                write_as_other(cluster, ref, "PATCH", {"metadata": {"finalizers": [FINALIZER]}})

    def undo() -> None:
        over.append(True)
        for cluster in held:
            cluster.objects.refused.pop(key_of(NOTES), None)
            if cluster.objects.find(key_of(ref)) is not None:
                write_as_other(cluster, ref, "PATCH", {"metadata": {"finalizers": None}})
        if held:
            world.background_tasks.append(asyncio.ensure_future(_command(world, "prune")))

    _build_and_prune(world, before=hold)
    return undo


def _build_and_prune(
    world: SimulatedWorld, *, before: Callable[[], None] | None, during: Callable[[], None] | None = None
) -> None:
    """Deploy the annex, remove it from the manifests, call `before`, start the prune, and call `during`."""
    folder = folder_of(world)

    async def story() -> None:
        folder.missing -= {ANNEX, NOTES}
        await _command(world, "deploy")
        folder.missing |= {ANNEX, NOTES}
        await _command(world, "deploy")
        if before is not None:
            before()
            await world.clock.sleep(0.5)  # a change at the instant of a command excuses its result
        await retry_command(world, "start", kind="prune", applications=[SHOP], reason="the annex")
        if during is not None:
            during()

    world.background_tasks.append(asyncio.ensure_future(story()))


async def _command(world: SimulatedWorld, kind: str) -> None:
    if run := await retry_command(world, "start", kind=kind, applications=[SHOP], reason="the annex"):
        await end_of_run(world, run)


def _clusters_with_annex(world: SimulatedWorld) -> list[SimCluster]:
    return [
        cluster
        for name, cluster in world.clusters.items()
        if not world.is_dead(name)
        and cluster.objects.find(key_of(NOTES)) is not None
        and key_of(NOTES) not in cluster.objects.refused
    ]


def _create(
    cluster: SimCluster, group: str, plural: str, metadata: RawObject, *, foreign: bool = True
) -> RawObject:
    """Create an object as another Kubernetes client. `foreign` records it as one that `failover` must not delete."""
    namespace = "" if plural == "clusterroles" else ANNEX.name
    address = ApiPath(group, plural, namespace, "", {"fieldManager": OTHER_FIELD_MANAGER})
    body = {"metadata": {**metadata, "namespace": namespace} if namespace else metadata}
    made = cluster.objects.write(address, "POST", "application/json", body)
    cluster.note_external_change()
    if foreign:
        cluster.foreign[made["metadata"]["uid"]] = cluster.disturbed_at
    return made


def _owned_by(name: str, *owners: RawObject | None) -> RawObject:
    references = [
        {
            "apiVersion": one["apiVersion"],
            "kind": one["kind"],
            "name": one["metadata"]["name"],
            "uid": one["metadata"]["uid"],
        }
        for one in owners
        if one is not None
    ]
    return {"name": name, "ownerReferences": references}


def _create_cluster_role(cluster: SimCluster, name: str) -> RawObject:
    return _create(cluster, "rbac.authorization.k8s.io", "clusterroles", {"name": name})


def _notes(cluster: SimCluster) -> RawObject | None:
    return cluster.objects.find(key_of(NOTES))


def _create_terminating_secret(cluster: SimCluster, name: str) -> None:
    _create(cluster, "", "secrets", {"name": name, "finalizers": [FINALIZER]})
    cluster.objects.delete(ApiPath("", "secrets", ANNEX.name, name, {}), {})


_FOREIGN_OBJECT_CREATORS: tuple[Callable[[SimCluster, str], object], ...] = (
    lambda cluster, name: _create(cluster, "", "configmaps", {"name": name}),
    lambda cluster, name: _create(cluster, "coordination.k8s.io", "leases", {"name": name}),
    lambda cluster, name: _create(
        cluster, "", "secrets", _owned_by(name, _create_cluster_role(cluster, name))
    ),
    lambda cluster, name: _create(
        cluster, "", "secrets", _owned_by(name, _create_cluster_role(cluster, name), _notes(cluster))
    ),
    lambda cluster, name: _create(cluster, "", "persistentvolumeclaims", _owned_by(name, _notes(cluster))),
    _create_terminating_secret,
    lambda cluster, name: _create(
        cluster, "", "secrets", _owned_by(f"{name}-{cluster.disturbed_at}", _notes(cluster)), foreign=False
    ),
)
"""Ways to create an object in the annex. Only the last object may be deleted: it holds no data, and its only owner is a managed
object.
"""
