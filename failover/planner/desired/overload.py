"""Finds the clusters that get more clients than their ready replicas can carry, whatever the cause.

It also finds the usual replicas, from which `clients/usual_demand.py` infers the demand. Suppose that two clusters get half of the
clients each. With 10 and 2 replicas from the start, neither is overloaded. If they ran 6 and 6 before, the second one is.
"""

from collections.abc import Collection, Iterator, Mapping
from math import ceil

from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.policy import Application, WorkloadRef
from failover.model.ratios import product
from failover.model.values import replace, value_type
from failover.model.verdict import SignalState
from failover.planner.clients.estimate import Shares, Supply
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.service import Ready, service
from failover.planner.clients.sizing import PROVEN_LOAD
from failover.planner.clients.usual_demand import usual_demand
from failover.planner.desired.names import has_current_inventory
from failover.planner.desired.replica_drift import OverloadedCluster, baseline_reflects_load, may_be_rolling
from failover.planner.fleet_view import FleetView
from failover.planner.target.target import Target, Targets


@value_type
class Load:
    """The clusters where one workload is overloaded, and its `usual` replicas by cluster, to remember for the next comparison."""

    overloaded: tuple[OverloadedCluster, ...]
    usual: Mapping[ClusterName, int]
    unproven: Mapping[ClusterName, int] | None = None
    """Replicas that are in order, but imply another load than the usual ones. They become usual only if they last."""


def loads_of(fleet: FleetView, application: Application, targets: Targets) -> dict[WorkloadRef, Load]:
    """The load of each workload whose clients DNS divides among the clusters. There is none while a zone cannot be read."""
    found = ((ref, _load(fleet, application, target)) for ref, target in targets.items())
    return {ref: load for ref, load in found if load is not None}


def _load(fleet: FleetView, application: Application, target: Target) -> Load | None:
    """Compute one workload's `Load`. Its usual replicas are updated only while replicas and traffic are as in normal operation."""
    clients, baseline = clients_in(fleet, application), target.replicas.resting
    ready = dict(_ready_replicas(fleet, application, target))
    need = need_of(fleet, application, target.workload, resting=baseline)
    found = service(clients, need, ready, floor=application.floor)
    if not found.needed:
        return None
    serving = {
        name: number for name, count in found.ready.items() if (number := min(count, baseline.get(name, 0)))
    }
    # Neither a new cluster nor a baseline that grows, as by a deploy during a loss, proves more clients.
    remembered = fleet.snapshot.usual.get((application.name, target.ref), {})
    usual = remembered or serving
    demand, baseline_shares = usual_demand(clients, need, found, usual), clients.baseline_shares(baseline)
    counts = ready | dict(_unread_replicas(fleet, target, found.shares, baseline_shares))
    supply = Supply(demand=demand, load=need.load, ready=counts)
    overloaded = tuple(_overloaded(fleet, target, supply, clients.observed.shares(baseline), read=ready))
    if not remembered:
        return Load(
            overloaded=overloaded,
            usual=_first_usual(fleet, application, target, {**baseline_shares, **found.shares}, serving),
        )
    in_order = (
        not overloaded
        and not any(_requests_fail(fleet, application, name) for name in baseline_shares)
        and target.at_rest
        and found.shares == baseline_shares
        and all(serving.get(name) == baseline[name] for name in baseline_shares)
    )
    if not in_order or serving == usual:
        return Load(overloaded=overloaded, usual=usual)
    # Counts that give some replica more clients than before have to prove themselves, whatever load is stated.
    at_limit = replace(need, load=PROVEN_LOAD)
    proven_before, proven_now = (
        usual_demand(clients, at_limit, found, counts) for counts in (usual, serving)
    )
    same_load = sum(serving.values()) == sum(usual.values()) and proven_now >= proven_before
    if same_load or need.autoscaled or _scaled_everywhere(usual, serving):
        return Load(overloaded=(), usual=serving)
    return Load(overloaded=(), usual=usual, unproven=serving)


def _requests_fail(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    health = fleet.snapshot.services.get((application.name, cluster))
    return health is not None and bool(health.measured_share)


def _overloaded(
    fleet: FleetView, target: Target, supply: Supply, shares: Shares, *, read: Collection[ClusterName]
) -> Iterator[OverloadedCluster]:
    """The clusters that the estimate finds overloaded. `read`: those whose replicas were counted, and not guessed."""
    for name, share in sorted(shares.items()) if baseline_reflects_load(target) else ():
        ready, least = supply.ready.get(name, 0), ceil(supply.replicas_to_carry(name, share))
        # A cluster without any ready replica has a condition of its own.
        if not 0 < ready < least:
            continue
        needed, state = product(share, supply.demand), fleet.state(name, target.ref)
        if (
            name in read
            and state is not None
            and (_can_scale_itself(state) or may_be_rolling(target, name, state, least=least, needed=needed))
        ):
            continue
        yield OverloadedCluster(
            cluster=name, ready=ready, needed=max(least, ceil(needed)), stuck=name in target.stuck
        )


def _first_usual(
    fleet: FleetView, application: Application, target: Target, shares: Shares, serving: Ready
) -> Ready:
    """The first replicas to remember. There are none while a cluster with clients was never read, or its replicas still start."""
    baseline = target.replicas.resting
    placed = [rule.cluster for rule in target.workload.placement if rule.cluster in shares]
    if any(
        name not in baseline or (fleet.credited(name) and _is_starting(fleet, target, name))
        for name in placed
    ):
        return {}
    usual = dict(serving)
    for name in placed:
        # A cluster that is lost, out of DNS, or asks for fewer replicas, as after a deletion, still has its usual clients.
        state = fleet.state(name, target.ref)
        is_disturbed = (
            not fleet.credited(name)
            or name in fleet.suspended(application)
            or (state and state.wanted < baseline[name])
        )
        if is_disturbed and baseline[name]:
            usual[name] = baseline[name]
    return usual


def _scaled_everywhere(usual: Ready, serving: Ready) -> bool:
    """Whether all clusters have grown, or all have shrunk. That follows the clients; a change to some may have any reason."""
    return usual.keys() == serving.keys() and (
        all(serving[name] > count for name, count in usual.items())
        or all(serving[name] < count for name, count in usual.items())
    )


def _is_starting(fleet: FleetView, target: Target, cluster: ClusterName) -> bool:
    state = fleet.state(cluster, target.ref)
    return state is not None and state.ready + target.stuck.get(cluster, 0) < state.wanted


def _unread_replicas(
    fleet: FleetView, target: Target, shares: Shares, baseline_shares: Shares
) -> Iterator[tuple[ClusterName, int]]:
    """The replicas that were last asked of each cluster that has taken over clients, and has no recent inventory.

    An autoscaler may have reached its maximum since, unless the vantages see the control plane down.
    """
    for name, share in shares.items():
        if fleet.fresh(name) or not fleet.carries(name) or share <= baseline_shares.get(name, 0):
            continue
        state, verdict = fleet.state(name, target.ref), fleet.verdicts.get(name)
        if state is None:
            continue
        record = fleet.moves.records.get(target.ref, {}).get(name)
        frozen = verdict is not None and verdict.control.state is SignalState.DOWN
        most = state.wanted if frozen or state.autoscaler is None else state.autoscaler.max_replicas
        yield name, max(most, record.standing if record else 0)


def _ready_replicas(
    fleet: FleetView, application: Application, target: Target
) -> Iterator[tuple[ClusterName, int]]:
    """The ready replicas of the clusters that are read and not lost. Replicas that are still starting serve nobody.

    A run may end without waiting for the replicas that it has added. Their number is then unknown until the next inventory.
    """
    busy = any(name == application.name for name, _ in fleet.snapshot.busy)
    for name in (rule.cluster for rule in target.workload.placement):
        if (state := fleet.state(name, target.ref)) is None or not (
            fleet.carries(name) and fleet.fresh(name)
        ):
            continue
        if busy or not _is_starting(fleet, target, name) or has_current_inventory(fleet, application, name):
            yield name, state.ready


def _can_scale_itself(state: WorkloadState) -> bool:
    """Whether the cluster's autoscaler is below its maximum and has all its replicas ready. It measures the real load, so those
    replicas are enough.
    """
    return state.autoscaler is not None and state.wanted <= state.ready < state.autoscaler.max_replicas
