"""Asks the estimate for the loads that `plan` and `explain` show. They follow wavering readings, so no plan stores them."""

from collections.abc import Collection, Mapping, Sequence
from fractions import Fraction
from math import inf

from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.overloads import FailedCount
from failover.model.plan import ApplicationPlan, Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, Policy
from failover.model.snapshot import Snapshot
from failover.model.steps import ChangeRecordsStep, Step, WaitReadyStep
from failover.model.values import replace, value_type
from failover.planner.clients.estimate import Shares
from failover.planner.clients.needs import outlook_of
from failover.planner.clients.outlook import Outlook, ReplicaCounts
from failover.planner.clients.replica_load import LoadSource
from failover.planner.fleet_view import FleetView, view_fleet


@value_type
class ClusterLoad:
    """The load of a cluster that has clients, in percent of what its ready replicas carry.

    `percent` is None if the replicas are unknown, and so is `source` then. It is also None, and the cluster `overloaded`, if
    no replica is ready. `at_worst`: clients go to the nearest cluster, and this is the load if all absent clusters' come here.
    """

    percent: int | None
    overloaded: bool
    source: LoadSource | None
    at_worst: bool


Loads = Mapping[ClusterName, ClusterLoad]
"""A cluster without clients has no entry."""


@value_type
class PlannedLoads:
    """`after`: at the last DNS change, with the replicas that the plan waits for. `settled`: once all its replicas are ready."""

    before: Loads
    after: Loads
    settled: Loads


@value_type
class PresentLoads:
    """`without`: the loads if a failing cluster left DNS now. `with_return`: if an absent one returned now."""

    now: Loads
    without: Mapping[ClusterName, Loads]
    with_return: Mapping[ClusterName, Loads]
    failed: Mapping[ClusterName, Mapping[str, FailedCount]]
    """By workload, the replica counts that are remembered to have been too few."""


def planned_loads(snapshot: Snapshot, policy: Policy, plan: Plan) -> dict[ApplicationName, PlannedLoads]:
    """The loads of each application whose clients the plan moves."""
    known = {application.name for application in policy.applications}
    parts = [part for part in plan.applications if part.records and part.application in known]
    if not parts:
        return {}
    domain = Domain(kind=DomainKind.FLEET, name=policy.fleet.name)
    fleet = view_fleet(snapshot, policy, PlanRequest(run_kind=RunKind.SYNC, domain=domain, sources=()))
    steps: dict[ApplicationName, list[Step]] = {}
    for step in plan.steps:
        steps.setdefault(step.application, []).append(step)
    found = {}
    for part in parts:
        outlook = _read_outlook(fleet, fleet.policy.application(part.application))
        if loads := _loads_of_part(outlook, part, steps.get(part.application, [])):
            found[part.application] = loads
    return found


def _loads_of_part(outlook: Outlook, part: ApplicationPlan, steps: Sequence[Step]) -> PlannedLoads | None:
    changed = outlook.clients.after(zip(part.record_zones, part.records, strict=False))
    shares = changed.shares(outlook.baseline)
    if not (outlook.needs and changed.known) or shares == outlook.shares:
        return None
    planned = {(row.cluster, row.workload): row.after for row in part.placements}
    return PlannedLoads(
        before=_loads(outlook, outlook.shares),
        after=_loads(outlook, shares, _ready_at_dns_change(outlook.ready, steps)),
        settled=_loads(outlook, shares, {**outlook.ready, **planned}),
    )


def _ready_at_dns_change(ready_now: ReplicaCounts, steps: Sequence[Step]) -> ReplicaCounts:
    """The replicas that are ready when the waits before the DNS changes end. Clusters are taken to start them equally fast.

    For example, two clusters go from 4 to 6 replicas each, and the wait is for 10 in all. Then each has 5.
    """
    awaited = {step.id for step in steps if isinstance(step, ChangeRecordsStep)}
    for step in reversed(steps):  # a step comes after those that it needs
        if step.id in awaited:
            awaited.update(step.needs)
    ready = dict(ready_now)
    for step in steps:
        if not isinstance(step, WaitReadyStep) or step.id not in awaited:
            continue
        wanted = {(cluster, ref): count for cluster, ref, count in step.targets}
        starting = {place: max(0, count - ready.get(place, 0)) for place, count in wanted.items()}
        all_wanted, all_starting = sum(wanted.values()), sum(starting.values())
        missing = step.threshold(all_wanted) - (all_wanted - all_starting)
        for place, count in starting.items() if missing > 0 else ():
            ready[place] = ready.get(place, 0) + count * missing // all_starting
    return ready


def present_loads(fleet: FleetView, application: Application) -> PresentLoads | None:
    """None unless DNS tells where the clients go, and the application has workloads other than single writers."""
    outlook = _read_outlook(fleet, application)
    if not (outlook.needs and outlook.clients.known):
        return None
    shares, without = outlook.shares, {}
    failing = {
        name
        for name in outlook.clients.clusters
        if outlook.errors.get(name) or fleet.kind(name).no_longer_serves
    }
    for cluster in sorted(failing & shares.keys()):
        if moved := outlook.without([cluster]) or _standby_shares(outlook, application, failing):
            without[cluster] = _loads(outlook, moved)
    absent = sorted(outlook.usual_shares.keys() - shares.keys())
    failed: dict[ClusterName, dict[str, FailedCount]] = {}
    for (name, cluster, ref), count in fleet.snapshot.failed_counts.items():
        if name == application.name:
            failed.setdefault(cluster, {})[str(ref)] = count
    return PresentLoads(
        now=_loads(outlook, shares),
        without=without,
        with_return={cluster: _loads(outlook, outlook.with_returned({cluster: 100})) for cluster in absent},
        failed=failed,
    )


def _standby_shares(outlook: Outlook, application: Application, failing: Collection[ClusterName]) -> Shares:
    """All clients go to the first listed cluster that does not fail."""
    listed = (cluster for name in application.dns for cluster in name.clusters)
    return next(({cluster: Fraction(1)} for cluster in listed if cluster not in failing), {})


def _read_outlook(fleet: FleetView, application: Application) -> Outlook:
    """The outlook without the replicas of lost or unread clusters, whose load is unknown."""
    outlook = outlook_of(fleet, application)
    read = {cluster for cluster in application.clusters if fleet.fresh(cluster)}
    return replace(
        outlook, ready={place: count for place, count in outlook.ready.items() if place[0] in read}
    )


def _loads(outlook: Outlook, shares: Shares, ready: ReplicaCounts | None = None) -> Loads:
    loads = {}
    for name, cluster in sorted(outlook.with_shares(shares, ready).clusters.items()):
        loads[name] = ClusterLoad(
            percent=None if cluster.load is None or cluster.load == inf else round(100 * cluster.load),
            overloaded=cluster.overloaded,
            source=cluster.busiest.load.source if cluster.busiest else None,
            at_worst=len(outlook.clients.divisions(shares, outlook.usual_shares)) > 1,
        )
    return loads
