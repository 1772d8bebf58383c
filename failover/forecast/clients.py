"""Works out where a dry run's plan leaves an application's clients, and asks the estimate how the replicas bear them."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import field
from fractions import Fraction
from math import inf

from failover.forecast.outcome import Obstacle
from failover.model.ids import ClusterName
from failover.model.plan import ApplicationPlan
from failover.model.policy import Application, WorkloadRef
from failover.model.text import join_abbreviated
from failover.model.values import value_type
from failover.planner.clients.estimate import Shares
from failover.planner.clients.needs import outlook_of
from failover.planner.clients.replica_load import LoadSource
from failover.planner.fleet_view import FleetView
from failover.planner.placement.eligibility import last_resorts

KNOWN_LOADS = (LoadSource.POLICY, LoadSource.REQUESTS)
ROUNDING = Fraction(9, 8)
"""Replicas come whole: of nine in two clusters, four bear this multiple of their usual load."""
PLANNED_PEAK = Fraction(6, 5)
"""Under routing by location, the planner sizes each cluster for this multiple in the worst case, that all moved clients come to it."""
STATED_LOAD_TRUSTED = Fraction(3, 4)
"""A stated load may be a quarter too low, so a prediction above this share may really be an overload."""


@value_type
class ClientsAfter:
    """`percents`: each remaining cluster's share. `load_percent`: of the busiest. `doubt`: why they may not all be served."""

    percents: Mapping[ClusterName, int] = field(default_factory=dict)
    load_percent: int | None = None
    load_assumed: bool = False
    obstacles: tuple[Obstacle, ...] = ()
    doubt: str = ""


def has_clients_in(fleet: FleetView, application: Application, lost: Collection[ClusterName]) -> bool:
    return not fleet.once(outlook_of, application).shares.keys().isdisjoint(lost)


def clients_after(
    fleet: FleetView,
    application: Application,
    part: ApplicationPlan,
    lost: Collection[ClusterName],
    shed: Mapping[tuple[ClusterName, WorkloadRef], int],
) -> ClientsAfter:
    """The clients once `part` is carried out. `shed`: the replicas that shedding leaves."""
    if not application.dns:
        return ClientsAfter(doubt=_unmanaged_clients(fleet, application))
    outlook = fleet.once(outlook_of, application)
    changed = outlook.clients.after(zip(part.record_zones, part.records, strict=False))
    shares = changed.shares(outlook.baseline)
    obstacles = tuple(_misdirected(fleet, application, shares, lost))
    if outlook.clients.known and not changed.known:
        sentence = f"a DNS name of {application.name} would have nothing left but records that failover does not probe"
        obstacles += (Obstacle(application=application.name, sentence=sentence, certain=False),)
    if not changed.known or not shares.keys().isdisjoint(lost):
        return ClientsAfter(obstacles=obstacles)
    planned = {(row.cluster, row.workload): row.after for row in part.placements if row.after > row.before}
    ready = {place: count for place, count in {**outlook.ready, **planned}.items() if place[0] not in lost}
    ready |= {place: min(count, ready[place]) for place, count in shed.items() if place in ready}
    clusters = outlook.with_shares(shares, ready).clusters
    name, busiest = max(clusters.items(), key=lambda pair: pair[1].load or 0, default=("", None))
    percents = {cluster: round(100 * share) for cluster, share in sorted(shares.items())}
    if busiest is None or busiest.load is None or busiest.busiest is None:
        return ClientsAfter(percents=percents, obstacles=obstacles)
    doubt, source = "", busiest.busiest.load.source
    load = f"no replica of {busiest.busiest.ref} would be ready in {name}"
    if busiest.load != inf:
        load = f"{name} would get {float(busiest.load):.0%} of what its replicas of {busiest.busiest.ref} can serve"
    if busiest.overloaded and (busiest.load == inf or (source in KNOWN_LOADS and not changed.by_location)):
        obstacles += (Obstacle(application=application.name, sentence=load, certain=True),)
    elif busiest.overloaded and source is not LoadSource.ASSUMED:
        doubt = f"at worst, {load}"
    elif busiest.load > (PLANNED_PEAK if changed.by_location else ROUNDING) * max(
        (one.load or 0 for one in outlook.now().clusters.values()), default=0
    ):
        # No replica bears this much today, so only the figure for its load says whether it can.
        if source is LoadSource.ASSUMED:
            doubt = (
                f"by an assumed load, {load}, more than any cluster gets now: state the application's `load`"
            )
        elif source is LoadSource.POLICY and busiest.load > STATED_LOAD_TRUSTED:
            doubt = f"by the stated `load`, {load}, which leaves no margin for an error in that figure"
    return ClientsAfter(
        percents=percents,
        load_percent=None if busiest.load == inf else round(100 * busiest.load),
        load_assumed=source is LoadSource.ASSUMED,
        obstacles=obstacles,
        doubt=doubt,
    )


def _misdirected(
    fleet: FleetView, application: Application, shares: Shares, lost: Collection[ClusterName]
) -> Iterator[Obstacle]:
    """The clusters that DNS would still send clients to, although they cannot serve them."""
    if stranded := sorted(shares.keys() & set(lost)):
        sentence = f"DNS would keep sending clients of {application.name} to {join_abbreviated(stranded)}"
        yield Obstacle(application=application.name, sentence=sentence, certain=True)
    elif has_clients_in(fleet, application, lost):
        failing = {name: f"it is {fleet.kind(name)}" for name in shares if fleet.kind(name).no_longer_serves}
        for cluster, cause in (last_resorts(fleet, application) | failing).items():
            if cluster in shares:
                sentence = (
                    f"clients of application {application.name} would go to cluster {cluster}, "
                    f"which cannot serve them: {cause}"
                )
                yield Obstacle(application=application.name, sentence=sentence, certain=True)


def _unmanaged_clients(fleet: FleetView, application: Application) -> str:
    """An application without DNS names is served again by its replicas alone, unless it has clients outside its clusters."""
    states = (fleet.state(rule.cluster, one.ref) for one in application.workloads for rule in one.placement)
    if application.data_probe is None and not any(state and state.addresses for state in states):
        return ""
    return f"{application.name} has no `dns` in the policy, so failover would replace its replicas, but move no client"
