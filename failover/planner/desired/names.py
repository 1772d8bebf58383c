"""Computes which clusters should get an application's clients, and from that the values that its DNS names should hold.

The answer for one cluster is its `TrafficDuty`. For example, a healthy `west` with ready replicas of `shop` is `SERVES` and
belongs in DNS. With no replica it is `EMPTY`, and with only some of the required workloads `TORN`; then it should leave DNS.

`status` asks about the present. A planner passes its plan's effects as `outlook`, to ask about the state afterwards.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import field
from enum import Enum

from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.policy import Application, Workload, WorkloadRef
from failover.model.records import RecordSet, RecordType
from failover.model.values import value_type
from failover.model.zones import DNSName
from failover.planner.desired.weak_standbys import TO_DESIRED_STATE, weak_standbys
from failover.planner.fleet_view import FleetView
from failover.planner.moves.empty_starts import closed_to_clients
from failover.planner.moves.losses import is_single_writer
from failover.planner.placement.eligibility import cordon_of
from failover.planner.records.addresses import publishable, removed_by_sync, suspended_values
from failover.planner.records.record_changes import publishes_one, values_of
from failover.planner.together.groups import groups_of, published_in, scales_to_zero

ReplicaCounts = Mapping[tuple[ClusterName, WorkloadRef], int]


class TrafficDuty(Enum):
    """Whether a cluster should get the clients of an application."""

    SERVES = "serves"
    EITHER = "either"
    """The cluster is neither added to DNS nor removed: its state is unknown, or may be deliberate."""
    EMPTY = "runs no replica of"
    UNREADY = "has no ready replica of"
    TORN = "runs only some workloads of"
    CROWDED = "has no capacity for enough replicas of"
    RESERVE = "keeps only a standby's replicas of"
    AWAY = "is awaiting failback and does not serve"
    SOURCE = "is being left by"
    """A move takes its clients away now, even from a name's last record. The move says why it refuses such a change."""

    @property
    def leaves(self) -> bool:
        return self not in (TrafficDuty.SERVES, TrafficDuty.EITHER)


@value_type
class AfterPlan:
    """A plan's effects. `replicas`: the counts afterwards. `returning`: clusters that fail back. `renewed`: clusters that get the
    desired version. `tried`: clusters that the run itself checks before it publishes them, so their earlier probes do not count.
    """

    replicas: ReplicaCounts = field(default_factory=dict)
    returning: Collection[ClusterName] = ()
    renewed: Collection[ClusterName] = ()
    tried: Collection[ClusterName] = ()


NO_PLAN = AfterPlan()
Duties = Mapping[ClusterName, TrafficDuty]


def has_current_inventory(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    """Whether the cluster was read recently, after the application's last run, and with all the application's workloads."""
    seen, changed = fleet.inventories.get(cluster), fleet.snapshot.changed_at.get(application.name)
    if seen is None or not fleet.fresh(cluster):
        return False
    if changed is not None and fleet.snapshot.now.wall_of(seen.taken_mono) < changed:
        return False
    return all(fleet.was_inspected(cluster, ref) for ref in application.workloads_at(cluster))


def serving_workloads(fleet: FleetView, application: Application) -> Sequence[Workload]:
    """The workloads that answer clients. A single writer does so only in an application that has no other workload."""
    return [one for one in application.workloads if not is_single_writer(fleet, one)] or application.workloads


def duties_of(
    fleet: FleetView,
    application: Application,
    outlook: AfterPlan = NO_PLAN,
    clusters: Collection[ClusterName] = (),
) -> Duties:
    """Return whether each cluster listed for the application's DNS names should get traffic. `clusters`: use these instead, listed
    or not.
    """
    running = [
        one
        for one in serving_workloads(fleet, application)
        if any(_count_after_plan(fleet, outlook, rule.cluster, one.ref) for rule in one.placement)
    ]
    needed = {
        ref
        for group in (
            groups_of(fleet, application, [one.ref for one in application.workloads])
            if application.together
            else ()
        )
        for ref in (
            *(ref for ref in group.carried if any(one.ref == ref for one in running)),
            *(one.ref for one in group.writers),
        )
    }
    clusters = clusters or dict.fromkeys(cluster for name in application.dns for cluster in name.clusters)
    duties = {name: _duty(fleet, application, name, running, needed, outlook) for name in clusters}
    for name in closed_to_clients(fleet, application):
        if duties.get(name) is TrafficDuty.SERVES:
            duties[name] = TrafficDuty.EITHER
    for workload in running if fleet.request.run_kind in TO_DESIRED_STATE else ():
        serving = {name for name, duty in duties.items() if duty is TrafficDuty.SERVES}
        weak = weak_standbys(fleet, application, workload, serving, outlook.replicas)
        for name in weak:
            duties[name] = (
                TrafficDuty.RESERVE if name in published_in(fleet, application) else TrafficDuty.EITHER
            )
    return duties


def _count_after_plan(fleet: FleetView, outlook: AfterPlan, cluster: ClusterName, ref: WorkloadRef) -> int:
    state = fleet.state(cluster, ref)
    return outlook.replicas.get((cluster, ref), state.wanted if state is not None else 0)


def _duty(
    fleet: FleetView,
    application: Application,
    cluster: ClusterName,
    running: list[Workload],
    needed: Collection[WorkloadRef],
    outlook: AfterPlan,
) -> TrafficDuty:
    """Decide whether one cluster should get traffic.

    `running`: the workloads that answer clients and run somewhere. `needed`: the workloads that a cluster requires to serve.
    """
    returns = cluster in outlook.returning
    away = not returns and (cluster, application.name) in fleet.snapshot.away
    if fleet.kind(cluster).no_longer_serves:
        return TrafficDuty.AWAY if away else TrafficDuty.EITHER  # its loss is a matter for an evacuation
    if not (returns or has_current_inventory(fleet, application, cluster)):
        return TrafficDuty.EITHER
    found = _duty_by_replicas(fleet, application, cluster, running, needed, outlook)
    if (
        returns
        and found is TrafficDuty.EMPTY
        and not application.together
        and not _has_old_data(fleet, application, cluster)  # then its own old pod answers the probe
        and fleet.application_serves(application.name, cluster)
    ):
        # Before the move, its clients were served by the replicas of other clusters.
        return TrafficDuty.SERVES if all(fleet.state(cluster, one.ref) for one in running) else found
    if returns:
        return TrafficDuty.SERVES if found is TrafficDuty.EITHER and running else found
    if found is not TrafficDuty.SERVES:
        return found
    if (cluster, application.name) in fleet.snapshot.drilled and not any(
        name == cluster for name, _ in outlook.replicas
    ):
        return TrafficDuty.EITHER
    starts = any(
        count and not (state and state.ready)
        for count, state in _counts_and_states(fleet, application, cluster, running, outlook).values()
    )
    starts |= fleet.gets_writer(application, cluster)  # its probe may fail on a copy
    starts |= cluster in outlook.tried
    own = fleet.application_verdicts.get((cluster, application.name))
    if own is not None and own.kind.no_longer_serves and not starts:
        return TrafficDuty.AWAY if away else TrafficDuty.EITHER
    other = fleet.snapshot.other_versions.get((cluster, application.name))
    behind = other is not None and not other.newer and cluster not in outlook.renewed
    unjudged = own is not None and not own.kind.serves and not starts
    return (
        TrafficDuty.EITHER
        if away or behind or unjudged or not _takes_clients(fleet, cluster)
        else TrafficDuty.SERVES
    )


def _has_old_data(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    states = (fleet.snapshot.volumes.get(workload.ref) for workload in application.restored_workloads)
    return any(data is not None and cluster in data.old_data for data in states)


def _counts_and_states(
    fleet: FleetView,
    application: Application,
    cluster: ClusterName,
    running: list[Workload],
    outlook: AfterPlan,
) -> dict[WorkloadRef, tuple[int, WorkloadState | None]]:
    placed = application.workloads_at(cluster)
    refs = (one.ref for one in running if one.ref in placed)
    return {ref: (_count_after_plan(fleet, outlook, cluster, ref), fleet.state(cluster, ref)) for ref in refs}


def _duty_by_replicas(
    fleet: FleetView,
    application: Application,
    cluster: ClusterName,
    running: list[Workload],
    needed: Collection[WorkloadRef],
    outlook: AfterPlan,
) -> TrafficDuty:
    """Return a cluster's duty by its replicas alone. Replicas that a plan adds or updates count as ready, because the run waits
    for them.
    """
    if not application.workloads:
        return (
            TrafficDuty.EITHER
            if (application.awaits_team_push or application.selectors) and cluster not in outlook.returning
            else TrafficDuty.SERVES
        )
    rows = _counts_and_states(fleet, application, cluster, running, outlook)
    if not rows:
        return TrafficDuty.EITHER
    if not any(count for count, _ in rows.values()):
        on_demand = any(state and scales_to_zero(state) for _, state in rows.values())
        emptied = any(state and state.wanted for _, state in rows.values())
        return TrafficDuty.EITHER if on_demand and not emptied else TrafficDuty.EMPTY
    if any(
        not _count_after_plan(fleet, outlook, cluster, ref)
        for ref in application.workloads_at(cluster)
        if ref in needed
    ):
        return TrafficDuty.TORN
    awaited = (
        cluster in outlook.returning or cluster in outlook.renewed or fleet.gets_writer(application, cluster)
    )
    ready = [
        bool(count and (awaited or state is None or count > state.wanted or state.ready))
        for count, state in rows.values()
    ]
    if not any(ready):
        return TrafficDuty.UNREADY
    failing = [ref for ref, well in zip(rows, ready, strict=True) if not well and ref in needed]
    if any(_is_ready_somewhere(fleet, application, ref) for ref in failing):
        return TrafficDuty.TORN
    return TrafficDuty.SERVES if all(ready) else TrafficDuty.EITHER


def _is_ready_somewhere(fleet: FleetView, application: Application, ref: WorkloadRef) -> bool:
    """Whether any remaining cluster has a ready replica. A workload that fails everywhere is no reason to take a cluster out of
    DNS.
    """
    return any(
        (state := fleet.state(name, ref)) and state.ready
        for name in application.clusters
        if fleet.carries(name)
    )


def _takes_clients(fleet: FleetView, cluster: ClusterName) -> bool:
    """Whether the cluster may be added to DNS: it serves, and is neither cordoned nor held down for flapping."""
    verdict, entry = fleet.verdicts.get(cluster), fleet.entries.get(cluster)
    if verdict is None or entry is None or not verdict.kind.serves:
        return False
    held = verdict.hold_down_until is not None and verdict.hold_down_until > fleet.snapshot.now.wall
    return not held and cordon_of(entry, fleet.snapshot.cordons) is None


def owners_of(fleet: FleetView, name: DNSName, value: str) -> tuple[ClusterName, ...]:
    """The clusters whose endpoint is this value."""
    return fleet.owners.get((name.record_type, value), ())


def should_leave(name: DNSName, duties: Duties, cluster: ClusterName) -> bool:
    """Whether the name should not send clients to this cluster."""
    return cluster not in name.clusters or duties[cluster].leaves


def desired_values(
    fleet: FleetView,
    name: DNSName,
    held: RecordSet | None,
    duties: Duties,
    may_leave: Collection[ClusterName] | None,
) -> frozenset[str]:
    """The values of a name without weights; see `desired_record_set`. A name that publishes one cluster ignores
    `may_leave`.
    """
    current = values_of(name, held)
    last_resort = frozenset() if TrafficDuty.SOURCE in duties.values() else current

    def stays(value: str) -> bool:
        """Whether a published value remains, because no cluster is behind it or one of its clusters is not being removed."""
        owners = owners_of(fleet, name, value)
        return not owners or not all(
            should_leave(name, duties, one) and (may_leave is None or one in may_leave) for one in owners
        )

    staying = frozenset(filter(stays, current))
    serving = [
        frozenset(values)
        for cluster in name.clusters
        if duties[cluster] is TrafficDuty.SERVES and (values := publishable(fleet, name, cluster))
    ]
    staying -= removed_by_sync(fleet, name, current, staying.union(*serving))
    if publishes_one(name):
        return _first_serving_values(fleet, name, duties, staying, serving) or last_resort
    alive = any(
        not fleet.kind(one).no_longer_serves for value in staying for one in owners_of(fleet, name, value)
    )
    return staying.union(*serving) if serving or alive or not last_resort else last_resort


def _first_serving_values(
    fleet: FleetView, name: DNSName, duties: Duties, staying: frozenset[str], serving: list[frozenset[str]]
) -> frozenset[str]:
    """The values of the first cluster that serves, unless an earlier one has the clients and may keep them."""
    foreign = frozenset(value for value in staying if not owners_of(fleet, name, value))
    if not serving or (foreign and name.record_type is RecordType.CNAME):
        return staying
    for cluster in name.clusters:
        values = frozenset(publishable(fleet, name, cluster))
        if staying.intersection(fleet.published.of(name, cluster), suspended_values(fleet, name)):
            return staying  # it is suspended in other names, and only a move replaces it in this one
        keeps = (
            duties[cluster] is TrafficDuty.EITHER
            and values & staying
            and not fleet.kind(cluster).no_longer_serves
        )
        if keeps or values == serving[0]:
            return foreign | values | staying.intersection(fleet.published.of(name, cluster))
    return staying
