"""A simulation check ("oracle") that DNS records and deployed versions are correct again after all faults (invariant I44).

A simulated operator first runs the commands that `status` suggests (`typed`). The fleet must then match a fresh installation:
each DNS name points to the clusters that run its application, and all clusters have the same version of each object.
"""

from collections.abc import Collection, Iterator, Sequence

from failover.kube.fence import DIGEST_ANNOTATION
from failover.lab.simulation import trace
from failover.lab.simulation.autoscalers import MANAGER
from failover.lab.simulation.fleet import BATCH, LARGE, LARGE_PER_NODE, MAIN_WORKLOADS, ZONE
from failover.lab.simulation.manifest_folder import SETTINGS, TOKEN, WEB_DEPLOYMENT
from failover.lab.simulation.simulated_targets import key_of
from failover.lab.simulation.world import PERSON, SimulatedWorld
from failover.model.ids import ClusterName
from failover.model.journal import RunClosed, RunOpened, RunState
from failover.model.objects import ObjectRef
from failover.model.plan import RunKind
from failover.model.policy import Application

from .base import Oracle, Runs


def published(world: SimulatedWorld, application: Application) -> set[ClusterName]:
    """The clusters to which the application's name sends clients."""
    zone = world.zones[ZONE]
    held = zone.answers(zone.current).get((application.dns[0].name, "A"))
    return {name for value in (held.values if held else ()) if (name := world.cluster_at(value)) is not None}


class Settling(Oracle):
    invariant, about = (
        "I44",
        (
            "once all faults have ended, the commands that `status` suggests must make the DNS records and "
            "deployed versions match a fresh installation. This may take at most ten commands"
        ),
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.deploys: dict[str, frozenset[ObjectRef]] = {}
        """The objects that each deploy omitted, starting with the last successful deploy. They have no desired version (I36)."""

    def see(self, event: trace.Event) -> None:
        """Track which objects were missing from the manifests at each deploy by a person."""
        folder = self.world.folder
        if folder is None or not isinstance(event, trace.Journaled):
            return
        run, entry = event.entry.run, event.entry.entry
        if isinstance(entry, RunOpened) and entry.plan.run_kind is RunKind.DEPLOY and entry.actor == PERSON:
            self.deploys[run] = folder.missed_by.get(event.holder, folder.missing)
        elif isinstance(entry, RunClosed) and entry.state is RunState.DONE and run in self.deploys:
            self.deploys = {run: self.deploys[run]}

    def unsettled(self) -> list[str]:
        return list(_describe_drift(self.world, frozenset().union(*self.deploys.values())))

    def settled(self, typed: Sequence[str]) -> None:
        self.checked += 1
        for sentence in self.unsettled():
            self.violated(self.world.mono, f"{sentence}, {after_commands(typed)}")


def after_commands(typed: Sequence[str]) -> str:
    return f"after the operator ran {', '.join(f'`{one}`' for one in typed) or 'no command'}"


def _describe_drift(world: SimulatedWorld, left_out: Collection[ObjectRef]) -> Iterator[str]:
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
        if outgrown := _over_capacity_clusters(world):
            whole, found = whole - (outgrown - found), found & listed
        if any(
            _is_full(world, name, world.demand(ref) / len(whole) - world.wanted(name, ref)) for name in whole
        ):
            found &= listed  # the clients of an unlisted cluster fit nowhere else
        if whole and found != whole:
            yield f"the DNS name of {application.name} points to the clusters {sorted(found)}, but should point to {sorted(whole)}"
    for one in (SETTINGS, TOKEN, WEB_DEPLOYMENT) if world.folder is not None else ():
        versions = {_version(world, name, one) for name in world.clusters} - {""}
        if len(versions) > 1 and one not in left_out:
            yield f"the clusters have {len(versions)} versions of object {one}, but should all have the same version"


def _is_full(world: SimulatedWorld, name: ClusterName, more: float) -> bool:
    """Whether the cluster lacks the capacity for this many further replicas."""
    cluster = world.clusters[name]
    large = sum(one.wanted for one in cluster.workloads.values() if one.requests == LARGE)
    return BATCH in cluster.workloads and more > max(0, LARGE_PER_NODE * cluster.nodes - large)


def _over_capacity_clusters(world: SimulatedWorld) -> set[ClusterName]:
    """Return all clusters of the regions in which people have set more replicas than one of the clusters can run.

    The failback of such a region needs an override. Until then, the capacity floor may keep a cluster in DNS that the policy no
    longer lists.
    """
    regions = set()
    for name, cluster in world.clusters.items():
        numbers = {ref: world.initial_replicas(name, ref) for ref in MAIN_WORKLOADS.values()}
        for _, ref, number, manager in cluster.scaled_by:
            if ref in numbers and not manager.startswith(("failover", MANAGER)):
                numbers[ref] = number
        if BATCH in cluster.workloads and sum(numbers.values()) >= LARGE_PER_NODE * cluster.nodes:
            regions.add(world.region_of(name))
    return {name for name in world.clusters if world.region_of(name) in regions}


def _version(world: SimulatedWorld, cluster: ClusterName, ref: ObjectRef) -> str:
    """The digest of the manifest that was applied last; "" for an object that is missing or not managed by failover."""
    found = world.clusters[cluster].objects.find(key_of(ref))
    return str((found["metadata"].get("annotations") or {}).get(DIGEST_ANNOTATION, "")) if found else ""


DESIRED_STATE_ORACLES = (Settling,)
