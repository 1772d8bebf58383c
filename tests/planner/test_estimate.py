"""The estimate: its worked example, its properties, and the sources of the load."""

from dataclasses import replace
from datetime import timedelta
from fractions import Fraction
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.model.ids import ClusterName, RunId
from failover.model.inventory import Autoscaler
from failover.model.suspensions import RELAPSE_WINDOW_S, AddressReason, Suspension
from failover.model.traffic import StatedLoad
from failover.planner.clients.estimate import Estimate, Shares, Supply, divisions_by_location, estimate
from failover.planner.clients.load_sources import UNSTATED, WorkloadFacts, replica_loads
from failover.planner.clients.replica_load import LoadSource, ReplicaLoad
from failover.planner.clients.service import Need, service_at
from failover.planner.fleet_view import published_values
from failover.planner.records.clients import Clients, clients_of
from tests.planner.fleet import (
    EAST,
    NORTH,
    THREE,
    WEST,
    ZONE,
    World,
    address,
    application,
    entry,
    records,
    ref,
    state,
)

Ready = dict[ClusterName, int]
THIRDS = dict.fromkeys(THREE, Fraction(1, 3))
HALVES = {EAST: Fraction(1, 2), NORTH: Fraction(1, 2)}
FOUR_EACH = dict.fromkeys(THREE, 4)
WEST_IS_DEAD = {WEST: Fraction(1)}
NOW = World().snapshot.now


def predicted(shares: Shares, ready: Ready, load: ReplicaLoad, errors: Shares = WEST_IS_DEAD) -> Estimate:
    return estimate([shares], [Supply(demand=Fraction(12), load=load, ready=ready)], errors)


def test_the_worked_example() -> None:
    load = ReplicaLoad(utilisation=Fraction(4, 5))
    assert predicted(THIRDS, FOUR_EACH, load).failing == Fraction(1, 3)
    moved = predicted(HALVES, FOUR_EACH, load)
    assert (moved.clusters[EAST].load, moved.failing) == (Fraction(6, 5), Fraction(1, 6))
    collapsing = replace(load, collapses=True)
    assert predicted(HALVES, FOUR_EACH, collapsing).failing == 1
    grown = predicted(HALVES, dict.fromkeys(THREE, 5), collapsing)
    assert (grown.clusters[EAST].load, grown.failing) == (Fraction(24, 25), 0)


def test_unknown_replicas_are_neither_missing_nor_idle() -> None:
    clusters = predicted(HALVES, {NORTH: 0}, ReplicaLoad()).clusters
    assert (clusters[EAST].load, clusters[EAST].failing, clusters[NORTH].failing) == (None, 0, 1)


def test_by_location_either_neighbour_may_get_all_absent_clients() -> None:
    supply = Supply(demand=Fraction(12), load=ReplicaLoad(utilisation=Fraction(3, 5)), ready=FOUR_EACH)
    worst = estimate(divisions_by_location(HALVES, THIRDS), [supply], {})
    assert [cluster.load for cluster in worst.clusters.values()] == [Fraction(6, 5)] * 2
    assert worst.failing == Fraction(2, 3) * Fraction(1, 6), "only one of them is overloaded at a time"


def test_a_cluster_is_starved_if_it_gets_worse_at_its_peak_share() -> None:
    need = Need(
        demand=12, resting=FOUR_EACH, follows_names=True, load=ReplicaLoad(utilisation=Fraction(9, 10))
    )
    before = service_at(three_addresses(), need, FOUR_EACH, THIRDS, floor=100)
    after = service_at(three_addresses(), need, {EAST: 6, NORTH: 6}, HALVES, floor=100)
    assert after.starved(before) == {}
    by_location = replace(after, divisions=divisions_by_location(HALVES, THIRDS))
    assert by_location.starved(before) == {EAST: 8, NORTH: 8}  # 2/3 * 12 * 0.9 = 7.2


def by_cluster(values: st.SearchStrategy[Any]) -> st.SearchStrategy[dict[ClusterName, Any]]:
    return st.fixed_dictionaries(dict.fromkeys(THREE, values))


def scaled_to_one(weights: Shares) -> Shares:
    return {cluster: Fraction(weight) / sum(weights.values()) for cluster, weight in weights.items()}


UTILISATIONS = st.integers(1, 150).map(lambda percent: Fraction(percent, 100))
LOADS = st.builds(ReplicaLoad, utilisation=UTILISATIONS, collapses=st.sampled_from([None, False, True]))
SHARES = by_cluster(st.integers(1, 9)).map(scaled_to_one)
READY = by_cluster(st.integers(0, 12))
ERRORS = by_cluster(st.integers(0, 10).map(lambda tenths: Fraction(tenths, 10)))


@given(SHARES, READY, LOADS, ERRORS, st.sampled_from(THREE))
def test_more_ready_replicas_never_fail_more(
    shares: Shares, ready: Ready, load: ReplicaLoad, errors: Shares, cluster: ClusterName
) -> None:
    more = ready | {cluster: ready[cluster] + 1}
    assert (
        0
        <= predicted(shares, more, load, errors).failing
        <= predicted(shares, ready, load, errors).failing
        <= 1
    )


@given(SHARES, READY, LOADS, ERRORS)
def test_neither_a_higher_load_nor_a_collapse_fails_less(
    shares: Shares, ready: Ready, load: ReplicaLoad, errors: Shares
) -> None:
    for worse in (replace(load, utilisation=load.utilisation * 2), replace(load, collapses=True)):
        assert (
            predicted(shares, ready, worse, errors).failing >= predicted(shares, ready, load, errors).failing
        )


@given(SHARES, READY, UTILISATIONS, ERRORS)
def test_without_collapse_the_removal_of_a_dead_address_never_fails_more(
    shares: Shares, ready: Ready, utilisation: Fraction, errors: Shares
) -> None:
    load, errors = ReplicaLoad(utilisation=utilisation), {**errors, **WEST_IS_DEAD}
    without = scaled_to_one({cluster: shares[cluster] for cluster in (EAST, NORTH)})
    assert predicted(without, ready, load, errors).failing <= predicted(shares, ready, load, errors).failing


def three_addresses() -> Clients:
    held = records(*map(address, THREE))
    return clients_of(application(), {(ZONE, *held.key): held}, published_values(map(entry, THREE)), THREE)


def load_from(
    stated: StatedLoad = UNSTATED,
    *,
    rates: dict[ClusterName, float] | None = None,
    cpu: float | None = None,
    undone_s_ago: float | None = None,
    failing: ClusterName | None = None,
) -> tuple[LoadSource, int]:
    """The source and the percentage, for three clusters with four replicas each."""
    shop = application(load=stated)
    scaler = Autoscaler(name="web", min_replicas=1, max_replicas=9, resource_version="1", utilisation=cpu)
    states = dict.fromkeys(THREE, state(ref(), 4, autoscaler=scaler))
    suspensions = {}
    if undone_s_ago is not None:
        at = NOW.wall - timedelta(seconds=undone_s_ago)
        suspensions[shop.name, WEST] = Suspension(
            application=shop.name,
            cluster=WEST,
            cause=AddressReason.DEAD,
            since=at,
            percent=100,
            reason=AddressReason.RECOVERED,
            changed_at=at,
            run=RunId("run-1"),
            undone_at=at,
        )
    (load,) = replica_loads(
        shop,
        three_addresses(),
        {ref(): WorkloadFacts(demand=12, baseline=FOUR_EACH, states=states)},
        fails=lambda cluster: cluster == failing,
        requests_per_s={(shop.name, cluster): rate for cluster, rate in (rates or {}).items()},
        suspensions=suspensions,
        now=NOW,
    ).values()
    return load.source, round(100 * load.utilisation)


def test_the_first_available_source_counts() -> None:
    stated, rates = StatedLoad(utilisation=0.4, requests_per_replica=100), dict.fromkeys(THREE, 120.0)
    assert load_from(stated, rates=rates, cpu=0.7, undone_s_ago=60) == (LoadSource.OVERLOAD, 100)
    assert load_from(stated, rates=rates, cpu=0.7, undone_s_ago=RELAPSE_WINDOW_S) == (LoadSource.REQUESTS, 30)
    assert load_from(stated, cpu=0.7) == (LoadSource.POLICY, 40)
    assert load_from(rates=rates, cpu=0.7) == (LoadSource.AUTOSCALER, 70)
    assert load_from(rates=rates) == (LoadSource.ASSUMED, 67)


@pytest.mark.parametrize(("cpu", "percent"), [(0.05, 50), (1.8, 100)])
def test_cpu_proves_room_for_at_most_double_and_no_overload(cpu: float, percent: int) -> None:
    assert load_from(cpu=cpu) == (LoadSource.AUTOSCALER, percent)


def test_the_rate_of_a_failing_or_silent_cluster_is_extrapolated_from_the_others() -> None:
    stated = StatedLoad(requests_per_replica=100)
    assert load_from(stated, rates={EAST: 120, WEST: 3}, failing=WEST) == (LoadSource.REQUESTS, 30)
