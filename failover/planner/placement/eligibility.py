"""Decides which clusters may take replicas, and gives the reason for each that may not."""

from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory
from failover.model.plan import RunKind
from failover.model.policy import Application, ClusterEntry
from failover.model.reasons import FAILING_CHECK, Refusal
from failover.model.service import ServiceReader
from failover.model.snapshot import Cordon
from failover.model.verdict import SignalState, VerdictKind
from failover.planner.clients.needs import clients_in
from failover.planner.fleet_view import FleetView
from failover.planner.presence import Presence, presence_in

LULL_S = 120.0
"""Probes can miss occasional errors for this long by chance."""


def target_refusals(fleet: FleetView) -> dict[ClusterName, Refusal | None]:
    """For every cluster of the fleet: None if it is eligible, else the reason why not."""
    return {
        name: Refusal(
            code="source",
            sentence=f"cluster {name} is a source of this plan",
            overridable=False,
        )
        if name in fleet.sources
        else target_refusal(fleet, entry)
        for name, entry in fleet.entries.items()
    }


def application_down_refusal(
    fleet: FleetView, application: Application, cluster: ClusterName
) -> Refusal | None:
    """Refuses a cluster in which the application runs but clients do not reach it."""
    if not fleet.application_broken(application, cluster):
        return None
    refusal = Refusal(
        code="application-down",
        sentence=f"application {application.name} runs in {cluster}, but clients do not reach it in that cluster",
        application=application.name,
        overridable=True,
    )
    return None if fleet.overridden(refusal) else refusal


def failing_clusters(fleet: FleetView, application: Application) -> dict[ClusterName, str]:
    """The clusters where the application fails its check, each with the cause.

    A check that may fail only because the database's writer is in another region, or missing, does not count.
    """
    failing = fleet.snapshot.services
    return _degraded_while_away(fleet, application) | {
        name: failure.sentence
        for name in (fleet.entries if failing else ())
        if (value := failing.get((application.name, name)))
        and (failure := value.failure_for(ServiceReader.PLAN))
        if not fleet.waits_for_writer(application, name)
    }


def _degraded_while_away(fleet: FleetView, application: Application) -> dict[ClusterName, str]:
    """A drained cluster gets no checks, so after a loss the cluster's own probe stands in for them."""
    if not (fleet.unplanned and fleet.snapshot.away) or application.name in fleet.needs_failing:
        return {}
    return {
        name: why
        for name in application.clusters
        if fleet.carries(name) and (why := _why_degraded(fleet, name))
        if presence_in(fleet, application, name) is Presence.AWAY and _is_as_drained(fleet, application, name)
    }


def _why_degraded(fleet: FleetView, name: ClusterName) -> str:
    if (verdict := fleet.verdicts.get(name)) is None:
        return ""
    limit = fleet.policy.fleet.timing.objective.errors_percent
    if verdict.kind is VerdictKind.DEGRADED or verdict.missed_percent > limit:
        return f"{verdict.missed_percent:g} % of the cluster's recent probes failed or were too slow"
    if (fleet.snapshot.now.wall - verdict.since).total_seconds() < LULL_S and any(
        name in one.plan.sources and (name, VerdictKind.DEGRADED) in one.plan.verdicts
        for one in fleet.snapshot.displacements
    ):
        return f"the cluster was DEGRADED when its clients left, and has passed its probes for under {LULL_S:g} s"
    return ""


def _is_as_drained(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    """False once a failback has started every workload there again, after which the application's own checks count."""
    if any(one.plan.keep_running and cluster in one.plan.sources for one in fleet.snapshot.displacements):
        return True
    states = (fleet.state(cluster, one.ref) for one in application.workloads)
    return any(one.wanted <= int((cluster, one.ref) in fleet.keep_one) for one in states if one)


def failing_while_away(fleet: FleetView, application: Application) -> set[ClusterName]:
    """The failing clusters that the application has left, and that the response to a loss keeps out of DNS while it can."""
    if not fleet.unplanned or FAILING_CHECK in fleet.request.overrides:
        return set()
    failing = filter(fleet.carries, failing_clusters(fleet, application))
    return {name for name in failing if presence_in(fleet, application, name) is Presence.AWAY}


def closed_to_drain(fleet: FleetView, application: Application) -> frozenset[ClusterName]:
    """The clusters that await the application's failback, if the plan is a drain. They get no replicas and no more clients.

    However healthy they look, only a failback checks their stability and version. After a loss they are better than nothing.
    """
    if fleet.request.run_kind is not RunKind.DRAIN or not fleet.snapshot.away:
        return frozenset()
    others = set(application.clusters) - fleet.sources
    return frozenset(name for name in others if presence_in(fleet, application, name) is Presence.AWAY)


def drained_since_loss(fleet: FleetView, application: Application) -> set[ClusterName]:
    """The clusters that were drained after the clients had left the lost sources. Automation does not undo that for the same loss."""
    if fleet.request.by_person or not fleet.unplanned:
        return set()
    answers = [
        one.finished_at
        for one in fleet.displacements()
        if one.plan.run_kind.answers_loss and application.name in one.moved
    ]
    drained = {
        name
        for one in (fleet.snapshot.displacements if answers else ())
        if one.plan.run_kind is RunKind.DRAIN
        and application.name in one.moved
        and one.finished_at > answers[0]
        for name in one.plan.sources
        if name not in fleet.sources and presence_in(fleet, application, name) is Presence.AWAY
    }
    return (
        drained if drained and fleet.sources.isdisjoint(clients_in(fleet, application).shares({})) else set()
    )


def last_resorts(fleet: FleetView, application: Application) -> dict[ClusterName, str]:
    """The clusters that get the application's replicas and clients last, each with the cause.

    They fail its check, have one of its steps pending, have old data, or are standby clusters whose certificate does
    not cover its DNS name.
    """
    uncovered, ledger = fleet.snapshot.uncovered_names, fleet.snapshot.step_ledgers.get(application.name)
    owing = {
        name: f"step {step.name} is pending there"
        for name in (fleet.entries if ledger else ())
        if ledger and (step := ledger.owed_before_return(name))
    }
    return (
        owing
        | {
            name: f"it has old data of {workload.ref}"
            for workload in (application.restored_workloads if fleet.snapshot.volumes else ())
            if (data := fleet.snapshot.volumes.get(workload.ref)) and not fleet.request.discards
            for name in data.old_data
        }
        | {
            name: uncovered[application.name, name]
            for name in (fleet.entries if uncovered else ())
            if (application.name, name) in uncovered
        }
        | failing_clusters(fleet, application)
    )


def target_refusal(fleet: FleetView, entry: ClusterEntry) -> Refusal | None:
    """Returns why this cluster may not take replicas, or None if it may. Ignores whether the plan moves replicas out of the
    cluster.

    A person overrides each reason by name. The cluster then counts with its last known inventory.
    """
    for check in (
        _health_refusal,
        _cordon_refusal,
        _hold_down_refusal,
        _inventory_refusal,
        _capacity_refusal,
    ):
        refusal = check(fleet, entry)
        if refusal is not None and not fleet.overridden(refusal):
            return refusal
    return None


def _health_refusal(fleet: FleetView, entry: ClusterEntry) -> Refusal | None:
    """Refuses an unhealthy cluster. After a loss, a serving cluster may take replicas even without a quorum for healthy."""
    kind = fleet.kind(entry.name)
    if kind is VerdictKind.HEALTHY or fleet.trusted_by_hand(entry.name):
        return None
    verdict = fleet.verdicts.get(entry.name)
    serves = fleet.unplanned and not kind.no_longer_serves and verdict is not None and verdict.serves
    if serves and verdict is not None and verdict.control.state is not SignalState.DOWN:
        return None
    why = ": its API server does not answer" if serves else ""
    return Refusal(
        code="not-healthy",
        sentence=f"{entry.name} is {kind}{why}",
        evidence=(f"verdict={kind}",),
        overridable=_may_accept_changes(fleet, entry.name),
    )


def _may_accept_changes(fleet: FleetView, cluster: ClusterName) -> bool:
    """Whether a change could succeed: no quorum sees the cluster fail its clients, and its API server answered recently or is not
    down.
    """
    verdict = fleet.verdicts.get(cluster)
    if verdict is None or fleet.kind(cluster).no_longer_serves:
        return False
    return fleet.fresh(cluster) or verdict.control.state is not SignalState.DOWN


def health_rank(fleet: FleetView, cluster: ClusterName) -> int:
    """Returns the order in which clusters are filled: 0 if a quorum calls the cluster healthy, 1 if too few vantages see it, 2 if
    it is degraded.
    """
    kind = fleet.kind(cluster)
    if kind is VerdictKind.HEALTHY or fleet.trusted_by_hand(cluster):
        return 0
    return 2 if kind is VerdictKind.DEGRADED else 1


def is_only_api_unreachable(refusal: Refusal | None) -> bool:
    """Whether the refusal is only for an unreachable API server. Such a cluster may still keep and receive clients."""
    return refusal is not None and refusal.code in ("not-healthy", "no-inventory", "inventory-too-old")


def _cordon_refusal(fleet: FleetView, entry: ClusterEntry) -> Refusal | None:
    cordon = cordon_of(entry, fleet.snapshot.cordons)
    if cordon is None:
        return None
    why = f": {cordon.reason}" if cordon.reason else ""
    return Refusal(
        code="cordoned",
        sentence=f"{entry.name} is cordoned ({cordon.target} by {cordon.by}{why})",
        evidence=(f"cordon={cordon.target}",),
        overridable=True,
    )


def cordon_of(entry: ClusterEntry, cordons: tuple[Cordon, ...]) -> Cordon | None:
    """The first cordon, by name, on the cluster or on a domain that contains it."""
    if not cordons:
        return None
    names = {text for domain in entry.domains() for text in (domain.name, str(domain))}
    found = [cordon for cordon in cordons if cordon.target in names]
    return min(found, key=lambda cordon: (cordon.target, cordon.by, cordon.reason), default=None)


def _hold_down_refusal(fleet: FleetView, entry: ClusterEntry) -> Refusal | None:
    until = fleet.verdicts[entry.name].hold_down_until
    if until is None or until <= fleet.snapshot.now.wall:
        return None
    return Refusal(
        code="held-down",
        sentence=f"{entry.name} flapped between up and down, so it gets no new replicas until {until:%Y-%m-%d %H:%M:%S}Z",
        evidence=(f"until={until.isoformat()}",),
        overridable=True,
    )


def _inventory_refusal(fleet: FleetView, entry: ClusterEntry) -> Refusal | None:
    age = fleet.inventory_age_s(entry.name)
    if age is None:
        return Refusal(
            code="no-inventory",
            sentence=f"there is no inventory of {entry.name} (its nodes and workloads have not been read)",
            overridable=False,
        )
    if not fleet.fresh(entry.name):
        limit = fleet.policy.fleet.timing.inventory_max_age_s
        return Refusal(
            code="inventory-too-old",
            sentence=f"the inventory of {entry.name} is {age:.0f} s old, more than the limit of {limit:g} s",
            evidence=(f"age_s={age:.0f}",),
            overridable=True,
        )
    return None


def _capacity_refusal(fleet: FleetView, entry: ClusterEntry) -> Refusal | None:
    return no_capacity(entry, fleet.inventories.get(entry.name))


def no_capacity(entry: ClusterEntry, inventory: ClusterInventory | None) -> Refusal | None:
    """Refuses a cluster without nodes, if the policy does not say what it can take."""
    if inventory is not None and inventory.capacity_unknown and entry.assumed_free is None:
        return Refusal(
            code="no-capacity",
            sentence=(
                f"{entry.name} has no nodes now, so its capacity is unknown; set assumedFree in its cluster entry"
            ),
            evidence=("nodes=0",),
            overridable=True,
        )
    return None
