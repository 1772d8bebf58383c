"""Simulated faults in which operators, other tools and admission webhooks interfere with the objects that `failover deploy`
manages.

The "folder" holds the Kubernetes manifests of the application `shop`. Only simulated fleets with manifests use these faults.
They are scheduled separately, so they do not change which faults the other fleets get.
"""

import asyncio
from typing import Any

from failover.kube.apply.client import MERGE
from failover.kube.fence import APPLICATION_LABEL
from failover.lab.fakes.objects import ApiPath
from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.fleet import WEB
from failover.lab.simulation.manifest_folder import (
    NAMESPACE,
    SETTINGS,
    SHOP,
    TOKEN,
    WEB_DEPLOYMENT,
    WEB_SERVICE,
    ManifestFolder,
)
from failover.lab.simulation.simulated_operators import end_of_run
from failover.lab.simulation.simulated_targets import SimCluster, key_of
from failover.lab.simulation.world import SimulatedWorld
from failover.model.journal import RunState
from failover.model.objects import ObjectRef

from .people import retry_command, send_command
from .registry import NoEffect, fault

OTHER_FIELD_MANAGER = "kubectl-edit"
REPAIRS_MAX = 3


def folder_of(world: SimulatedWorld) -> ManifestFolder:
    if world.folder is None:
        raise NoEffect
    return world.folder


def deploy(world: SimulatedWorld, *overrides: str) -> None:
    """Start a deploy of the folder's current manifests, without waiting for it to finish."""
    send_command(
        world,
        "start",
        kind="deploy",
        applications=[SHOP],
        reason="a new version",
        overrides=list(overrides),
    )


def deploy_later(world: SimulatedWorld, *overrides: str) -> Undo:
    """Return an undo function that repairs the damage with a deploy.

    The deploy is repeated until a controller accepts it, and again if an incident aborts it.
    """
    request = {"kind": "deploy", "applications": [SHOP], "reason": "repair", "overrides": list(overrides)}

    async def repair() -> None:
        for _ in range(REPAIRS_MAX):
            run = await retry_command(world, "start", **request)
            if not run or await end_of_run(world, run) is not RunState.ABORTED:
                return

    return lambda: world.background_tasks.append(asyncio.ensure_future(repair()))


def clusters_with(world: SimulatedWorld, ref: ObjectRef) -> list[SimCluster]:
    """List the running clusters that have this object and do not refuse changes to it. Raises NoEffect if there are none."""
    folder_of(world)
    found = [
        cluster
        for name, cluster in world.clusters.items()
        if not world.is_dead(name)
        and cluster.objects.find(key_of(ref)) is not None
        and key_of(ref) not in cluster.objects.refused
    ]
    if not found:
        raise NoEffect
    return found


def cluster_with(world: SimulatedWorld, ref: ObjectRef) -> SimCluster:
    """A random cluster from `clusters_with`."""
    return world.random.choice(clusters_with(world, ref))


@fault("version-deployed", "manifests", drawn=False)
def version_deployed(world: SimulatedWorld) -> Undo:
    """People change the manifests, and deploy them now or at the fault's end."""
    folder_of(world).version += 1
    if world.random.random() < 0.5:
        return deploy_later(world)
    deploy(world)
    return lambda: None


@fault("deployed-again", "manifests", drawn=False)
def deployed_again(world: SimulatedWorld) -> None:
    """Operators deploy, whether or not the manifests have changed."""
    folder_of(world)
    deploy(world)


@fault("manifest-gone", "manifests", drawn=False)
def manifest_gone(world: SimulatedWorld) -> Undo:
    """A file is missing when people deploy. It comes back later."""
    folder = folder_of(world)
    ref = world.random.choice((SETTINGS, WEB_SERVICE, WEB_DEPLOYMENT, WEB_DEPLOYMENT))
    folder.lose(ref)
    deploy(world)
    again = deploy_later(world)

    def undo() -> None:
        folder.missing -= {ref}
        again()

    return undo


@fault("manifest-pruned", "manifests", longest_s=150, drawn=False)
def manifest_pruned(world: SimulatedWorld) -> Undo:
    """Operators remove an object from the manifests, deploy, and prune it. Half of the time they restore the object later."""
    folder = folder_of(world)
    ref = world.random.choice((SETTINGS, WEB_SERVICE))
    folder.lose(ref)
    world.background_tasks.append(asyncio.ensure_future(_deploy_and_prune(world)))
    if world.random.random() < 0.5:
        return lambda: None
    again = deploy_later(world)

    def undo() -> None:
        folder.missing -= {ref}
        again()

    return undo


async def _deploy_and_prune(world: SimulatedWorld) -> None:
    await retry_command(world, "start", kind="deploy", applications=[SHOP], reason="without it")
    await retry_command(
        world, "start", kind="prune", applications=[SHOP], reason="it must go", overrides=["needed"]
    )


@fault("one-object-deleted", "manifests", drawn=False)
def one_object_deleted(world: SimulatedWorld) -> Undo:
    """Somebody deletes one object in one cluster, and people deploy when they notice."""
    ref = world.random.choice((SETTINGS, TOKEN, WEB_SERVICE, WEB_DEPLOYMENT))
    cluster = cluster_with(world, ref)
    cluster.remove_object(ref)
    if ref == WEB_DEPLOYMENT:
        world.deleted.add((str(cluster.name), WEB))
    return deploy_later(world)


@fault("namespace-deleted", "manifests", longest_s=150, drawn=False)
def namespace_deleted(world: SimulatedWorld) -> Undo:
    """A cluster loses the namespace and everything in it, and people deploy when they notice."""
    cluster = cluster_with(world, WEB_DEPLOYMENT)
    cluster.remove_object(NAMESPACE)
    world.deleted.add((str(cluster.name), WEB))
    return deploy_later(world)


@fault("object-of-others", "manifests", drawn=False)
def object_of_others(world: SimulatedWorld) -> None:
    """Another tool deletes an object and makes its own under the same name."""
    cluster = cluster_with(world, SETTINGS)
    cluster.remove_object(SETTINGS)
    metadata = {
        "name": SETTINGS.name,
        "namespace": SETTINGS.namespace,
        "labels": {APPLICATION_LABEL: SHOP},  # copied from ours
    }
    write_as_other(cluster, SETTINGS, "POST", {"metadata": metadata, "data": {"owner": "helm"}})


@fault("cluster-rebuilt", "rebuilding", drawn=False)
def cluster_rebuilt(world: SimulatedWorld) -> None:
    """A lost cluster is rebuilt under the same name, and its objects are restored from a backup."""
    lost = [cluster for name, cluster in world.clusters.items() if world.is_dead(name)]
    if not lost:
        raise NoEffect
    world.random.choice(lost).rebuild()


@fault("field-edited", "manifests", drawn=False)
def field_edited(world: SimulatedWorld) -> Undo:
    """Somebody edits a field by hand. A deploy keeps the edit, unless an operator overrides the `conflict` guard."""
    cluster = cluster_with(world, SETTINGS)
    found = write_as_other(cluster, SETTINGS, "PATCH", {"data": {"level": "debug"}})
    cluster.edited[found["metadata"]["uid"]] = ("level", "debug")
    return deploy_later(world, *(("conflict",) if world.random.random() < 0.5 else ()))


@fault("field-removed", "manifests", longest_s=150, drawn=False)
def field_removed(world: SimulatedWorld) -> Undo:
    """Somebody removes a field in every cluster that runs. The next deploy puts it back."""
    for cluster in clusters_with(world, SETTINGS):
        write_as_other(cluster, SETTINGS, "PATCH", {"data": {"release": None}})
    return deploy_later(world)


@fault("object-refused", "manifests", longest_s=100, drawn=False)
def object_refused(world: SimulatedWorld) -> Undo:
    """An admission webhook of one cluster refuses an object, and quotes it."""
    ref = world.random.choice((SETTINGS, TOKEN, WEB_DEPLOYMENT))
    cluster, folder = cluster_with(world, ref), folder_of(world)
    folder.version += 1
    quoted = folder.secret(folder.version) if ref == TOKEN else "web"
    cluster.objects.refused[key_of(ref)] = f'Invalid value: "{quoted}": not allowed here'
    deploy(world)
    again = deploy_later(world)

    def undo() -> None:
        cluster.objects.refused.pop(key_of(ref), None)
        again()

    return undo


def write_as_other(cluster: SimCluster, ref: ObjectRef, method: str, body: dict[str, Any]) -> dict[str, Any]:
    """Change an object as another client."""
    group, plural, namespace, name = key_of(ref)
    address = ApiPath(group, plural, namespace, name, {"fieldManager": OTHER_FIELD_MANAGER})
    cluster.note_external_change()
    return cluster.objects.write(address, method, MERGE, body)
