"""Adds details to what `failover survivability` says about the loss of a region or cluster.

It works out which share of the clients each remaining cluster would get. It lists scheduling rules that the capacity estimate
ignores, and that may keep replacement replicas from starting. And it warns about a traffic provider whose API runs in one
region only.
"""

from collections.abc import Iterator, Mapping
from fractions import Fraction

from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import WorkloadState
from failover.model.policy import Application, Workload
from failover.model.values import replace
from failover.planner.clients.needs import clients_in
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.records.record_changes import plan_traffic

ClientShares = Mapping[ApplicationName, Mapping[ClusterName, int]]
"""The percent of each application's clients that each cluster gets."""


def client_shares(fleet: FleetView, lost: frozenset[ClusterName]) -> ClientShares:
    """Returns the client shares after the loss, for applications with clients in the lost clusters whose DNS names account for all
    clients.
    """
    found = {}
    for application in (one for one in fleet.policy.applications if not lost.isdisjoint(one.clusters)):
        clients = clients_in(fleet, application)
        replicas = {name: _replicas(fleet, application, name) for name in application.clusters}
        if not clients.known or lost.isdisjoint(before := clients.shares(replicas)):
            continue
        shares = {name: share for name, share in before.items() if name not in lost}
        shares = shares or _standby_shares(fleet, application, lost)
        if whole := sum(shares.values()):
            found[application.name] = {name: round(100 * one / whole) for name, one in sorted(shares.items())}
    return found


def _replicas(fleet: FleetView, application: Application, cluster: ClusterName) -> int:
    return sum(
        state.wanted for ref in application.workloads_at(cluster) if (state := fleet.state(cluster, ref))
    )


def _standby_shares(
    fleet: FleetView, application: Application, lost: frozenset[ClusterName]
) -> dict[ClusterName, Fraction]:
    """Returns the shares of the next placement group, which takes over when every cluster with clients is lost."""
    rules = [rule for one in application.workloads for rule in one.placement]
    rules = [
        rule for rule in rules if rule.cluster not in lost and rule.weight and fleet.carries(rule.cluster)
    ]
    first = min((rule.group for rule in rules), default=0)
    taking = frozenset(rule.cluster for rule in rules if rule.group == first)
    request = replace(fleet.request, sources=tuple(sorted(lost)), assume_down=tuple(sorted(lost)))
    without = replace(fleet, request=request, sources=lost, overrides_used=set())
    changes = plan_traffic(without, application, taking, taking.__contains__, bool).changes
    shares = clients_in(fleet, application).after(changes).shares({})
    return {name: share for name, share in shares.items() if name not in lost}


SchedulingRisks = list[tuple[frozenset[ClusterName], ClusterName, str]]
"""Each entry is (the clusters that run a workload, a cluster that could take its replicas, why they may not start there)."""


def uncounted_rules(fleet: FleetView) -> SchedulingRisks:
    """Returns the scheduling rules that capacity counts ignore and that may keep replicas from starting.

    Single writers are skipped, because only a person moves them.
    """
    found: SchedulingRisks = []
    for workload in (one for application in fleet.policy.applications for one in application.workloads):
        states = {
            rule.cluster: one
            for rule in workload.placement
            if (one := fleet.state(rule.cluster, workload.ref))
        }
        if not any(one.uncounted or one.admission_adds_rules or one.single_writer for one in states.values()):
            continue
        running = frozenset(name for name, state in states.items() if state.wanted)
        for name in states if not is_single_writer(fleet, workload) else ():
            found += ((running, name, why) for why in _scheduling_risks(fleet, workload, name, states))
    return found


def _scheduling_risks(
    fleet: FleetView, workload: Workload, cluster: ClusterName, states: Mapping[ClusterName, WorkloadState]
) -> Iterator[str]:
    state, seen = states[cluster], fleet.inventories.get(cluster)
    if state.uncounted:
        yield f"{workload.ref} has a required {state.uncounted}, which the capacity estimate does not take into account"
    if (
        state.single_writer
        and (state.claims or state.claim_templates)
        and seen is not None
        and seen.zones > 1
    ):
        yield f"the volumes of {workload.ref} may tie its pods to one of the {seen.zones} zones of {cluster}"
    if not state.pods and (
        others := sorted(name for name, one in states.items() if one.admission_adds_rules)
    ):
        yield (
            f"an admission controller adds scheduling rules to the pods of {workload.ref} in "
            f"cluster {others[0]}; whether cluster {cluster} also adds rules is unknown, "
            "because it has no pod of this workload to inspect"
        )


def risks_for_loss(doubts: SchedulingRisks, lost: frozenset[ClusterName]) -> tuple[str, ...]:
    """The reasons why the replicas of the lost clusters may not start in the others."""
    return tuple(
        dict.fromkeys(why for running, target, why in doubts if target not in lost and running & lost)
    )


def provider_notes(fleet: FleetView) -> Iterator[str]:
    """Yields a warning for each used Global Accelerator zone, whose API runs in one region only, whether or not a cluster is
    there.
    """
    used = {name.zone for one in fleet.policy.applications for name in one.dns}
    for zone in (
        one for one in fleet.policy.zones if one.provider == "global-accelerator" and one.name in used
    ):
        yield (
            f"zone {zone.name}: Global Accelerator's API runs only in us-west-2. If that region is lost, "
            "failover still replaces replicas, but cannot change traffic dials. Only the accelerator's "
            "own health checks then move new connections, even to a region whose dial is 0. A cluster "
            "that passes those checks keeps its traffic"
        )
