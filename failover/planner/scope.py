"""Says which applications a request concerns, and why no plan can be made for it at all."""

from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Application
from failover.model.reasons import SOURCE_UNREACHABLE, Refusal, if_rebuilt
from failover.model.values import replace
from failover.model.verdict import VerdictKind
from failover.planner.fleet_view import FleetView
from failover.planner.moves.failing_source import (
    moves_only_clients,
    unreachable_sources,
)
from failover.planner.placement.eligibility import target_refusal
from failover.planner.records.record_changes import clusters_behind
from failover.planner.together.groups import published_in


def affected_applications(fleet: FleetView) -> tuple[Application, ...]:
    """Applications that run or are published in a source, in the policy's order. A rebalancing and a deploy have no
    source: they concern all, or those that were named.
    """
    asked = set(fleet.request.applications)
    return tuple(
        application
        for application in fleet.policy.applications
        if (not asked or application.name in asked)
        and not _never_served(fleet, application)
        and (
            fleet.sources.intersection(application.clusters)
            or (fleet.request.run_kind is RunKind.REBALANCE and application.workloads)
            or fleet.request.run_kind in (RunKind.DEPLOY, RunKind.SYNC)
            or _still_publishes(fleet, application)
        )
    )


def _still_publishes(fleet: FleetView, application: Application) -> bool:
    """Whether DNS still points to a source. A cluster removed from the placement stays protected until it leaves DNS too."""
    known = (name for name in application.dns if name.zone in fleet.zones)
    return bool(fleet.sources) and any(clusters_behind(fleet, name) & fleet.sources for name in known)


def _never_served(fleet: FleetView, application: Application) -> bool:
    """Whether automation would steer away from clusters in which the application's probe fails only because it has not served yet.

    Either a run has just started the application there, or a workload did not start. The move that added the cluster then
    places those replicas again.
    """
    request = fleet.request
    if request.run_kind is not RunKind.STEERING or not request.applications or request.by_person:
        return False

    def did_not_start(name: ClusterName) -> bool:
        had_clients = (
            name in published_in(fleet, application) or (name, application.name) in fleet.snapshot.away
        )
        started = fleet.started_at(application, name) is not None
        return started and not had_clients and not fleet.application_broken(application, name)

    return all(
        not fleet.kind(name).no_longer_serves
        and (fleet.just_started(application, name) or did_not_start(name))
        for name in fleet.sources
    )


def run_refusals(fleet: FleetView) -> tuple[Refusal, ...]:
    """Reasons why no plan can be made at all."""
    unknown = sorted(fleet.sources - set(fleet.entries))
    if unknown:
        return (
            Refusal(
                code="unknown-cluster",
                sentence=f"the policy has no cluster {', '.join(unknown)}",
                overridable=False,
            ),
        )
    if fleet.request.run_kind is RunKind.DRAIN:
        return _refuse_unreachable_sources(fleet)
    if fleet.request.run_kind is RunKind.FAILBACK:
        return tuple(
            refusal
            if fleet.fresh(name) and fleet.kind(name) is not VerdictKind.CONTROL_PLANE_DOWN
            else replace(refusal, sentence=f"{refusal.sentence}; {if_rebuilt(name)}")
            for name in sorted(fleet.sources)
            if (refusal := target_refusal(fleet, fleet.entries[name]))
        )
    return ()


def _refuse_unreachable_sources(fleet: FleetView) -> tuple[Refusal, ...]:
    silent = unreachable_sources(fleet)
    if not silent or moves_only_clients(fleet):
        return ()
    refusal = Refusal(
        code=SOURCE_UNREACHABLE,
        sentence=(
            f"cannot drain {', '.join(silent)}: the API server there does not answer, or the workloads have "
            "not been read recently; `failover evacuate` works without the API server"
        ),
        evidence=tuple(f"{cluster}={fleet.kind(cluster)}" for cluster in silent),
        overridable=True,
    )
    return () if fleet.overridden(refusal) else (refusal,)
