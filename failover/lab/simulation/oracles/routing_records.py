"""Checks in a simulated fleet that failover respects DNS routing records whose owner is another tool, such as Terraform.

In a DNS name with `steer: true`, failover may change only weights or health checks, and must later restore the owner's values
(I46 in docs/development/invariants.md). For example, the weight of `east` goes from 30 to 0 in an outage, and back to 30 at
failback. Each class is an oracle, which watches the simulation's events and compares the zone's raw records.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import fields, replace

from failover.dnszones.steering.routing_records import RoutingRecord
from failover.lab.fakes.routed_name import OFF_CHECK
from failover.lab.simulation import trace
from failover.lab.simulation.fleet import MAIN_WORKLOADS, ZONE
from failover.lab.simulation.steered_name import SteeredName
from failover.lab.simulation.world import SimulatedWorld
from failover.model.ids import ClusterName
from failover.model.journal import RunClosed
from failover.model.plan import RunKind

from .base import Oracle, Runs, TrackedRun


class OnlyTheSteeredField(Oracle):
    invariant, about = (
        "I46",
        (
            "in a DNS name with `steer: true`, failover changes only the weights or "
            "health checks of the clusters' routing records"
        ),
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.routed = world.zones[ZONE].current.routed

    def see(self, event: trace.Event) -> None:
        """When a controller changes the zone, compare each routing record with its previous version."""
        steered = self.world.steered
        if steered is None or not isinstance(event, trace.Published):
            return
        before, self.routed = self.routed[steered.name].records, event.routed
        after = event.routed[steered.name].records
        if event.by:
            same = [one.key for one in before] == [one.key for one in after]
            self.must(
                same,
                event.at,
                f"{event.by} created, renamed or deleted a routing record of {steered.name}, but may "
                "change only the weights and health checks of those records",
            )
            for old, new, own in zip(before, after, steered.records, strict=False):
                self.must(
                    new in _allowed_versions(steered, old, new, own),
                    event.at,
                    f"{event.by} made a forbidden change: {_describe_changed_fields(new, old)}",
                )


def _allowed_versions(
    steered: SteeredName, old: RoutingRecord, new: RoutingRecord, own: RoutingRecord
) -> list[RoutingRecord]:
    """The versions of a record that a controller may write. `own` is the record as its owner wrote it."""
    if steered.cluster_of(old) is None:
        return [old]
    if steered.is_weighted:
        return [replace(old, weight=new.weight)]
    return [replace(old, check=check) for check in (own.check, OFF_CHECK)]


class OwnersRecordsReturn(Oracle):
    """Checks that routing records get their owner's values back.

    After a failback, this covers the returning clusters. At the end, it covers all records, and the TXT record in which
    failover saved the original values must be gone.
    """

    invariant, about = (
        "I46",
        (
            "after all failbacks, routing records that another tool owns (`steer: "
            "true`) must again have the values which that tool set"
        ),
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.edited_at = float("-inf")
        """When the owner last wrote a record."""
        self.routed = world.zones[ZONE].current.routed

    def see(self, event: trace.Event) -> None:
        """Remember when the owner edits records, and check each failback that is done."""
        steered = self.world.steered
        if steered is None:
            return
        if isinstance(event, trace.Published):
            self.edited_at = event.at if not event.by and event.routed != self.routed else self.edited_at
            self.routed = event.routed
        if isinstance(event, trace.Journaled) and isinstance(event.entry.entry, RunClosed):
            run = self.runs.by_id.get(event.entry.run)
            if run is not None and run.plan.run_kind is RunKind.FAILBACK and run.closed == "done":
                self._check_failback(steered, run, event.at)

    def _check_failback(self, steered: SteeredName, run: TrackedRun, at: float) -> None:
        """Check that a failback restored the owner's records.

        Exempt are standby clusters, which may still replace another cluster, and an application that is reported as partial for
        lack of capacity.
        """
        returned = any(
            part.application == steered.application
            and part.left_out is None
            and not (part.unplaced or part.held_back)
            for part in run.plan.applications
        )
        if not returned or run.plan.ends_preparation or self.edited_at >= run.at:
            return
        edited = {cluster for name, cluster in self.world.ever_edited if name == steered.application}
        home = set(run.plan.sources) - edited - (steered.standbys if steered.is_weighted else set())
        wrong = list(_describe_changed_records(self.world, steered, home))
        self.must(not wrong, at, f"the failback {run.id} is marked done, but {'; '.join(wrong)}")

    def settled(self, typed: Sequence[str]) -> None:
        """Check that all records are restored after the operator has run the commands `typed`, which `status` suggested."""
        if self.world.steered is not None:
            after = ", ".join(f"`{one}`" for one in typed) or "no command"
            wrong = list(drift_from_owner(self.world))
            self.must(
                not wrong,
                self.world.mono,
                f"routing records are still not restored after the operator ran {after}: {'; '.join(wrong)}",
            )


def drift_from_owner(world: SimulatedWorld) -> Iterator[str]:
    """Describe how the steered DNS name differs from the owner's records.

    Standby records may differ while another record stays disabled because its cluster has no replicas.
    """
    steered = world.steered
    if steered is None:
        return
    held = world.zones[ZONE].current.routed[steered.name]
    yield from _describe_changed_records(
        world,
        steered,
        steered.members
        - (steered.standbys if _incomplete_clusters(world, steered) - steered.standbys else set()),
    )
    if held.remembered and held.records == steered.records:
        yield (
            "the routing records are restored, but failover's backup of their original values "
            f"was not removed from the zone: {', '.join(held.remembered)}"
        )


def _describe_changed_records(
    world: SimulatedWorld, steered: SteeredName, clusters: Collection[ClusterName]
) -> Iterator[str]:
    """Describe these clusters' routing records that differ from the owner's. The record of a cluster without replicas may be
    disabled.
    """
    held, empty = world.zones[ZONE].current.routed[steered.name], _incomplete_clusters(world, steered)
    weights = steered.switches(held)
    for one, own in zip(held.records, steered.records, strict=False):
        cluster = steered.cluster_of(own)
        earlier = replace(own, weight=steered.treated_as_managed.get(own.key, own.weight))
        if (
            one not in (own, earlier)
            and cluster in clusters
            and not (cluster in empty and not weights[cluster])
        ):
            yield f"{_describe_changed_fields(one, own)} as set by the record's owner"


def _describe_changed_fields(record: RoutingRecord, other: RoutingRecord) -> str:
    """Describe how two records differ. For example: `routing record to-north-a1 A has weight 100, not 30`."""
    pairs = ((one.name, getattr(record, one.name), getattr(other, one.name)) for one in fields(record))
    told = "; ".join(f"{name} {new!r}, not {old!r}" for name, new, old in pairs if new != old)
    return f"routing record {other.identifier} {other.record_type} has {told}"


def _incomplete_clusters(world: SimulatedWorld, steered: SteeredName) -> set[ClusterName]:
    """The clusters that have a routing record, but lack one or more of the application's workloads."""
    main = MAIN_WORKLOADS[steered.application]
    refs = world.parts if main in world.parts else (main,)
    return {name for name in steered.members if not all(world.wanted(name, ref) for ref in refs)}


ROUTING_RECORD_ORACLES = (OnlyTheSteeredField, OwnersRecordsReturn)
