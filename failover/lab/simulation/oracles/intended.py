"""The oracle of I44 for names and versions: the commands of `status` lead back to a fresh installation."""

from collections.abc import Iterator, Sequence

from failover.kube.fence import DIGEST_ANNOTATION
from failover.lab.simulation.autoscalers import MANAGER
from failover.lab.simulation.fleet import BATCH, MAIN_WORKLOADS, REPLICAS, WEIGHTED, ZONE
from failover.lab.simulation.manifest_folder import SERVER, SETTINGS, TOKEN
from failover.lab.simulation.simulated_targets import key_of
from failover.lab.simulation.world import SimulatedWorld
from failover.model.ids import ClusterName
from failover.model.objects import ObjectRef
from failover.model.policy import Application

from .base import Oracle


def published(world: SimulatedWorld, application: Application) -> set[ClusterName]:
    """The clusters to which the application's name sends clients."""
    zone = world.zones[ZONE]
    held = zone.answers(zone.current).get((application.dns[0].name, "A"))
    return {name for value in (held.values if held else ()) if (name := world.cluster_at(value)) is not None}


class Settling(Oracle):
    invariant, about = (
        "I44",
        "once all faults have ended, ten commands that `status` offers give the names and versions of a fresh installation",
    )

    def unsettled(self) -> list[str]:
        return list(_unsettled(self.world))

    def settled(self, typed: Sequence[str]) -> None:
        self.checked += 1
        for sentence in self.unsettled():
            self.violated(self.world.mono, f"{sentence}, {after_commands(typed)}")


def after_commands(typed: Sequence[str]) -> str:
    return f"after {', '.join(f'`{one}`' for one in typed) or 'no command'}"


def _unsettled(world: SimulatedWorld) -> Iterator[str]:
    """How the true world differs from a fresh installation of its policy."""
    for application in world.policy.applications:
        ref, listed = MAIN_WORKLOADS[application.name], set(application.dns[0].clusters)
        running = {name for name in world.clusters if world.wanted(name, ref)}
        whole = {
            name
            for name in running & listed
            if ref not in world.parts or all(world.wanted(name, one) for one in world.parts)
        }
        found = published(world, application)
        if application.dns[0].steered:  # members that the policy does not list are their owner's
            standbys = world.standbys(application.name)
            whole, found = whole - standbys, found & listed
        if whole and found != whole and not (found & listed <= whole and _outgrown(world)):
            yield f"the name of {application.name} holds {sorted(found)}, not {sorted(whole)}"
    for one in (SETTINGS, TOKEN, SERVER) if world.folder is not None else ():
        if len(versions := {_version(world, name, one) for name in world.clusters} - {""}) > 1:
            yield f"the clusters have {len(versions)} versions of {one}"


def _outgrown(world: SimulatedWorld) -> bool:
    """Whether people's numbers or weights ask for more than a crowded fleet has room for.

    A failback to such a cluster needs an override, and the floor may keep another one in the name.
    """
    clusters = world.clusters.values()
    by_people = any(
        number > REPLICAS and not manager.startswith(("failover", MANAGER))
        for cluster in clusters
        for _, _, number, manager in cluster.scaled_by
    )
    return any(BATCH in cluster.workloads for cluster in clusters) and (
        by_people or divided_by_weights(world)
    )


def divided_by_weights(world: SimulatedWorld) -> bool:
    """Whether an edit of the placement may have divided `shop` anew, by unequal weights."""
    return world.trait == WEIGHTED and any(name == "shop" for name, _ in world.ever_edited)


def _version(world: SimulatedWorld, cluster: ClusterName, ref: ObjectRef) -> str:
    """The digest of the manifest that was applied last; "" for an object that is missing, not ours, or that a deploy may have left out (I36)."""
    assert world.folder is not None
    found = (
        world.clusters[cluster].objects.find(key_of(ref)) if ref not in world.folder.ever_missing else None
    )
    return str((found["metadata"].get("annotations") or {}).get(DIGEST_ANNOTATION, "")) if found else ""


INTENDED = (Settling,)
