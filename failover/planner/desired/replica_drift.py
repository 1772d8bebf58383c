"""Finds replica drift for `status`: workloads with too few, too many or misplaced replicas, compared with their `Target`.

A `Target` holds the replica count that each cluster should have now. The baseline (`resting`) is the count in normal operation.
The file also finds clusters that lack replicas for the clients that DNS sends them: a starved cluster has too few ready now,
and an undersized one has too small a baseline.
"""

from collections.abc import Iterable, Iterator
from fractions import Fraction
from math import ceil

from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.policy import Application
from failover.model.text import counted, join_abbreviated
from failover.model.values import value_type
from failover.model.volumes import RETAIN_CLAIMS
from failover.planner.clients.delisted import delisted_clusters
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.service import service
from failover.planner.clients.sizing import replicas_needed
from failover.planner.desired.difference import DriftItem
from failover.planner.desired.names import Duties, TrafficDuty
from failover.planner.fleet_view import FleetView
from failover.planner.moves.claim_retention import keeps_its_replicas
from failover.planner.target.changes import changes_of
from failover.planner.target.late_starts import awaits_start
from failover.planner.target.lost_moves import stranded_writers
from failover.planner.target.target import Target, Targets, clusters_crowded_by
from failover.planner.target.whole_groups import partially_running_now
from failover.planner.together.partially_running import describe_partial_clusters

NOT_STARTED = "workload-not-started"
READY_DURING_ROLLOUT = Fraction(2, 3)
"""A rollout or a node upgrade stops a quarter of the replicas by default, or one of three."""


@value_type
class OverloadedCluster:
    """A cluster with too few ready replicas of a workload for its clients. `stuck`: replicas there cannot start."""

    cluster: ClusterName
    ready: int
    needed: int
    stuck: bool


def baseline_reflects_load(target: Target) -> bool:
    """Whether the baseline replicas indicate the load. One replica per cluster does not, because it is needed however few clients
    there are.
    """
    return any(count > 1 for count in target.replicas.resting.values())


def may_be_rolling(
    target: Target, cluster: ClusterName, state: WorkloadState, *, least: int, needed: Fraction
) -> bool:
    """Whether the cluster asks for the `least` replicas, and lacks no more of the `needed` ones than in a rollout.

    Busy replicas are overloaded in every rollout, by the estimate. Only the checks can tell whether that harms clients.
    """
    can_start = state.wanted - target.stuck.get(cluster, 0)
    return can_start >= least and state.ready >= READY_DURING_ROLLOUT * needed


def starved_clusters(
    fleet: FleetView, application: Application, targets: Targets
) -> Iterator[OverloadedCluster]:
    """Yield the clusters with too few ready replicas for their clients.

    This applies only while a cluster awaits failback, or replicas are stuck or lack capacity. Otherwise the missing replicas
    are just starting. During a run, starting replicas count as ready.
    """
    busy = any(name == application.name for name, _ in fleet.snapshot.busy)
    for target in (one for one in targets.values() if one.has_absent_baseline or one.stuck or one.no_room):
        states = {
            name: state
            for name in target.goal
            if fleet.credited(name) and (state := fleet.state(name, target.ref))
        }
        ready = {
            name: max(state.ready, state.wanted - target.stuck.get(name, 0) if busy else 0)
            for name, state in states.items()
        }
        need = need_of(fleet, application, target.workload, resting=target.replicas.resting)
        found = service(clients_in(fleet, application), need, ready, floor=application.floor)
        usual = fleet.snapshot.usual.get((application.name, target.ref), {})
        for name, least in sorted(found.starved().items()):
            needed = found.needed_at_peak[name]
            if name not in states or may_be_rolling(target, name, states[name], least=least, needed=needed):
                continue
            # Clients have never needed the part of a new baseline that finds no capacity. `loads_of` notices if they become more.
            as_usual = name in usual and ready[name] >= usual[name]
            if ready[name] and not baseline_reflects_load(target):
                continue
            if (
                target.has_absent_baseline
                or (name in target.stuck and (need.autoscaled or not as_usual))
                or (name in target.no_room and not as_usual)
            ):
                yield OverloadedCluster(
                    cluster=name,
                    ready=ready[name],
                    needed=max(least, ceil(found.needed[name])),
                    stuck=name in target.stuck,
                )


def undersized_clusters(
    fleet: FleetView, application: Application, targets: Targets
) -> Iterator[OverloadedCluster]:
    """Yield the clusters whose baseline cannot carry their share of the clients.

    A shortfall from rounding is ignored unless another cluster has a replica to spare.
    """
    clients = clients_in(fleet, application)
    for target in (one for one in targets.values() if clients.known and one.at_rest):
        baseline = target.replicas.resting
        need = need_of(fleet, application, target.workload, target.replicas.total, baseline)
        if need.autoscaled or not need.follows_names:
            continue
        needs = service(clients, need, baseline, floor=application.floor).needed
        spare = any(baseline.get(name, 0) > ceil(needed) for name, needed in needs.items())
        for name, needed in needs.items():
            least = replicas_needed(application, needed)
            if 0 < baseline.get(name, 0) < (least if spare else min(least, int(needed))):
                yield OverloadedCluster(cluster=name, ready=baseline[name], needed=ceil(needed), stuck=False)


def unclear_replicas(targets: Targets) -> Iterator[str]:
    """Describes each replica count that may or may not be a person's decision, and that therefore changes no baseline."""
    for ref, target in targets.items():
        for name, one in target.replicas.clusters.items():
            if one.unclear and one.current != one.resting:
                yield (
                    f"workload {ref} has {counted(one.current, 'replica')} in cluster {name}, but failover cannot tell "
                    "whether a person chose that number. The baseline (normal replica count) therefore stays "
                    f"{one.resting}; to change the baseline, set another number with `kubectl scale`"
                )


def replica_drift(fleet: FleetView, application: Application, targets: Targets) -> Iterator[DriftItem]:
    """Yield an application's replica drift. `targets`: the replica counts that a `sync` would reach."""
    name, sync = application.name, f"failover sync {application.name}"
    incomplete = partially_running_now(fleet, application) if name not in fleet.unproven else {}
    late = [ref for ref, one in targets.items() if awaits_start(fleet, one) and any(one.goal.values())]
    if late:
        sentence = (
            f"no serving cluster runs {join_abbreviated(map(str, late), 3)}; {name} has moved without it"
        )
        yield DriftItem(code=NOT_STARTED, subject=name, application=name, sentence=sentence, command=sync)
    for ref, target in targets.items():
        mended = ref in late or any(ref in refs for refs in incomplete.values())
        if not mended and (found := _workload_drift(fleet, application, target)) is not None:
            yield DriftItem(
                code=found[0], subject=str(ref), application=name, sentence=found[1], command=sync
            )
    yield from _uncreatable_drift(fleet, application, targets)
    for ref, cluster in stranded_writers(fleet, application):
        if targets[ref].counted:
            yield DriftItem(
                code="misplaced-replicas",
                subject=str(ref),
                application=name,
                sentence=f"the single-writer workload {ref} does not run in cluster {cluster}, where it normally runs",
                command=f"failover failback cluster/{cluster}",
            )
    if incomplete:
        command = f"failover deploy {name}" if application.predates_together else sync
        sentence = describe_partial_clusters(application, incomplete)
        yield DriftItem(code="torn", subject=name, application=name, sentence=sentence, command=command)


def overloaded_standby_drift(
    fleet: FleetView,
    application: Application,
    targets: Targets,
    overloaded: Iterable[OverloadedCluster],
    duties: Duties,
) -> Iterator[DriftItem]:
    """Report an overloaded standby that a `sync` would empty, once the usual clusters serve again.

    Its replicas count as pre-scaled, but automation removes none while clients fail, and takes no standby out of DNS.
    """
    name, parts = application.name, targets.values()
    if name not in fleet.snapshot.suspected or not all(one.counted for one in parts):
        return
    usual = {cluster for one in parts for cluster, count in one.replicas.resting.items() if count}
    kept = usual | {cluster for one in parts for cluster, count in one.goal.items() if count}
    unneeded = sorted({one.cluster for one in overloaded if one.ready} - kept)
    if unneeded and all(duties[cluster] is TrafficDuty.SERVES for cluster in usual & duties.keys()):
        yield DriftItem(
            code="misplaced-replicas",
            subject=name,
            application=name,
            sentence=f"the standby {join_abbreviated(unneeded)} still gets clients of application {name} and has too "
            "few replicas for them, although the usual clusters serve again",
            command=f"failover sync {name}",
        )


def _uncreatable_drift(fleet: FleetView, application: Application, targets: Targets) -> Iterator[DriftItem]:
    """Report a cluster that has baseline replicas, but in which `sync` cannot create the workload. Only a deploy can take objects
    over.
    """
    name = application.name
    for target in (one for one in targets.values() if one.counted and name not in fleet.unproven):
        for cluster in target.goal:
            why = fleet.creations.impossible.get((cluster, name))
            if why and target.replicas.at(cluster).resting and fleet.state(cluster, target.ref) is None:
                yield DriftItem(
                    code="misplaced-replicas",
                    subject=f"{name}@{cluster}",
                    application=name,
                    sentence=f"workload {target.ref} is missing from cluster {cluster} and cannot be created: {why}",
                    command=f"failover deploy {name}",
                )
                return


def _workload_drift(fleet: FleetView, application: Application, target: Target) -> tuple[str, str] | None:
    """Return the code and sentence of a workload's drift, or None. Pre-scaled replicas are not drift, because automation removes
    them.
    """
    name, ref, changes = application.name, target.ref, list(changes_of(fleet, target))
    if not target.counted:
        return None
    more = {one.cluster: one.added for one in changes if one.added > 0}
    fewer = {one.cluster: -one.added for one in changes if one.shrinks}
    if (stuck := fewer.keys() & target.stuck.keys()) and more:
        what = counted(sum(target.stuck[one] for one in stuck), "replica")
        return (
            "stuck-replicas",
            (
                f"application {name} has {what} of {ref} that cannot start in "
                f"{join_abbreviated(sorted(stuck))}; {join_abbreviated(more)} can run those replicas "
                "instead"
            ),
        )
    total = target.replicas.total
    if (missing := sum(more.values()) - sum(fewer.values()) + target.unplaced) > 0:
        if delisted_clusters(fleet, application, target.workload):
            total = max(total, sum(target.goal.values()))
        running = min(total - missing, sum(target.goal.values()) - sum(one.added for one in changes))
        return (
            "too-few-replicas",
            f"application {name} has only {running} of {counted(total, 'replica')} of {ref}",
        )
    if more:
        what = counted(sum(more.values()), "replica")
        return (
            "misplaced-replicas",
            (
                f"application {name} runs {what} of {ref} in the wrong cluster: in "
                f"{join_abbreviated(fewer)} instead of {join_abbreviated(more)}"
            ),
        )
    if fewer and name not in fleet.snapshot.suspected:
        what = (
            counted(sum(fewer.values()), "replica") if any(fewer.values()) else "a raised autoscaler minimum"
        )
        sentence = (
            f"application {name} has {what} of {ref} left over in "
            f"{join_abbreviated(fewer)}, no longer needed for any evacuation or drain"
        )
        if keeps_its_replicas(fleet, target.workload):
            sentence += f". A scale-down would delete volume claims. {RETAIN_CLAIMS} before the `sync`"
        return "surplus-replicas", sentence
    # A failback frees the capacity, unless it waits for the capacity of these replicas in turn.
    awaits_failback = fleet.snapshot.away and not clusters_crowded_by(fleet, target)
    if target.no_room and not awaits_failback and not target.replicas.derived:
        what = counted(sum(target.no_room.values()), "replica")
        return (
            "misplaced-replicas",
            (
                f"{join_abbreviated(target.no_room)} has no free capacity for {what} of {ref}, "
                f"so application {name} uses other clusters instead"
            ),
        )
    return None
