"""When an address leaves DNS, when that is undone, and when it returns. Three clusters have four replicas each, and a TTL of 60 s."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from failover.model.inventory import Autoscaler, WorkloadState
from failover.model.service import FailureCause, FailureEvidence, ServiceHealth, ServiceState, Strength
from failover.model.suspensions import AddressReason, SuspendedName, Suspension
from failover.model.time import Now
from failover.planner.suspensions.decision import ShiftStarts, decide_addresses
from failover.planner.suspensions.load import head_start_s
from failover.planner.suspensions.situation import AddressPlace, AddressSituation, ShiftStart, WorkloadSupply
from tests.support.policies import WEB, policy

NOW = Now(wall=datetime(2030, 1, 1, tzinfo=UTC), mono=0.0)
DEAD, OUTLIER, UNDO = AddressReason.DEAD, AddressReason.OUTLIER, AddressReason.UNDO
Fields = dict[str, Any]


def passes(for_s: float = 9000) -> Fields:
    return {"health": ServiceHealth(state=ServiceState.SERVING, sentence="", passing_since_mono=-for_s)}


def fails(share: float, for_s: float = 5, *, suspends: bool = True) -> Fields:
    found = FailureEvidence(
        cause=FailureCause.SERVER_ERROR,
        strength=Strength.MEASURED,
        sentence="",
        share=share,
        dead=share == 1,
        suspends=suspends,
    )
    health = ServiceHealth(state=ServiceState.FAILING, sentence="", since_mono=-for_s, failures=(found,))
    return {"health": health, "answers": share < 1}


def suspended(
    cause: AddressReason, ago_s: float, *, weights: bool = False, percent: int = 0, **fields: Any
) -> Fields:
    at, name = (
        NOW.wall - timedelta(seconds=ago_s),
        SuspendedName(key=("zone", "shop.", "A"), values=(), has_weights=weights, percent=percent),
    )
    made = Suspension(
        application="shop",
        cluster="north",
        cause=cause,
        since=at,
        percent=percent,
        reason=cause,
        changed_at=at,
        run="run",
        failing_share=1 if cause is DEAD else 0.3,
        names=(name,) if percent < 100 else (),
    )
    return {"suspension": replace(made, **fields)}


def fleet(
    *given: Fields, ready: tuple[int, ...] = (4, 6, 6), floor: int = 100, **state: Any
) -> AddressSituation:
    """`given`: the fields of north, south and west. A cluster that is left out passes."""
    fields = dict(zip(("north", "south", "west"), (*given, {}, {}), strict=False))
    weights = {
        name: one["suspension"].percent if "suspension" in one else 100 for name, one in fields.items()
    }
    places = (
        AddressPlace(
            cluster=name, clients=weights[name] / sum(weights.values()), usual_clients=1 / 3, **passes() | one
        )
        for name, one in fields.items()
    )
    states = {
        name: WorkloadState(ref=WEB, exists=True, wanted=12, ready=count, **state)
        for name, count in zip(fields, ready, strict=True)
    }
    return AddressSituation(
        application=replace(policy().applications[0], floor=floor),
        places=tuple(places),
        workloads=(WorkloadSupply(demand=12, baseline=dict.fromkeys(fields, 4), states=states),),
        ttl_s=60,
        now=NOW,
    )


def decided(situation: AddressSituation, cluster: str = "north", known: ShiftStarts | None = None) -> str:
    found = decide_addresses(situation, known or {})
    if cluster in found.waits:
        return found.waits[cluster].cause
    return next(f"{one.reason} {one.percent}" for one in found.orders if one.cluster == cluster)


def using(share: float) -> Autoscaler:
    return Autoscaler(name="web", min_replicas=1, max_replicas=9, resource_version="1", utilisation=share)


SHORT, STRAINED = (4, 4, 4), {"strained": True}
DEAD_OUT, OUTLIER_OUT = fails(1, 40) | suspended(DEAD, 30), fails(0.3, 90) | suspended(OUTLIER, 30)
DEAD_UNDONE = fails(1, 60) | suspended(DEAD, 20, percent=100, reason=UNDO)
CASES = {
    "dead": (fleet(fails(1), ready=SHORT), "dead 0"),
    "dead beside a lossy cluster": (fleet(fails(1), fails(0.8)), "dead 0"),
    "dead with slow pods": (fleet(fails(1), ready=SHORT, longest_start_s=60), "replicas"),
    "outlier": (fleet(fails(0.3)), "outlier 0"),
    "outlier beside a dead address that stays": (
        fleet(fails(0.3), fails(1, suspends=False)),
        "no-better-cluster",
    ),
    "the milder of two outliers": (fleet(fails(0.2), fails(0.6)), "outlier 0"),
    "failed before it took over": (fleet(fails(0.3, 90), DEAD_OUT, ready=(4, 0, 12)), "outlier 0"),
    "not compared": (fleet(fails(0.3, suspends=False)), "comparing"),
    "alike everywhere": (fleet(fails(0.3), fails(0.25), fails(0.3)), "no-better-cluster"),
    "first signs of overload": (fleet(DEAD_OUT, STRAINED, STRAINED, ready=SHORT), "undo 100"),
    "signs in the busiest cluster": (fleet(DEAD_OUT, STRAINED, ready=(4, 4, 5)), "undo 100"),
    "one lossy network": (fleet(DEAD_OUT, STRAINED | fails(0.1), ready=SHORT), "still-failing"),
    "one cluster collapses": (fleet(DEAD_OUT, STRAINED | fails(0.8), ready=SHORT), "undo 100"),
    "signs with all replicas": (fleet(DEAD_OUT, STRAINED, STRAINED), "still-failing"),
    "undone before": (
        fleet(fails(1) | suspended(DEAD, 30, undone_at=NOW.wall), STRAINED, STRAINED, ready=SHORT),
        "still-failing",
    ),
    "shedding after the shift": (
        fleet(fails(1) | suspended(DEAD, 70), fails(0.17), fails(0.17), ready=SHORT),
        "still-failing",
    ),
    "collapse after the shift": (
        fleet(fails(1) | suspended(DEAD, 70), fails(1), fails(1), ready=SHORT),
        "undo 100",
    ),
    "undone, pods start": (fleet(DEAD_UNDONE, ready=SHORT), "replicas"),
    "undone, pods ready": (fleet(DEAD_UNDONE), "dead 0"),
    "errors follow": (fleet(OUTLIER_OUT, fails(0.15), fails(0.15)), "undo 100"),
    "older errors": (fleet(OUTLIER_OUT, fails(0.15, 90), fails(0.15, 90)), "still-failing"),
    "one cluster's own errors": (fleet(OUTLIER_OUT, fails(0.3)), "still-failing"),
    "one cluster's overload": (fleet(OUTLIER_OUT, fails(0.3), ready=(4, 4, 8)), "undo 100"),
    "no second try": (fleet(fails(0.3, 9000) | suspended(OUTLIER, 8000, percent=100, reason=UNDO)), "undone"),
    "a new failure": (fleet(fails(0.3) | suspended(OUTLIER, 8000, percent=100, reason=UNDO)), "outlier 0"),
    "59 s": (fleet(passes(59) | suspended(DEAD, 900)), "proving"),
    "60 s": (fleet(passes(60) | suspended(DEAD, 900)), "recovered 100"),
    "passes from before": (fleet(suspended(OUTLIER, 59)), "proving"),
    "two relapses, 239 s": (fleet(passes(239) | suspended(DEAD, 900, relapses=2)), "proving"),
    "two relapses, 240 s": (fleet(passes(240) | suspended(DEAD, 900, relapses=2)), "recovered 100"),
    "scaled down": (fleet(suspended(DEAD, 900), ready=(1, 6, 6)), "not-ready"),
    "old version": (fleet(suspended(DEAD, 900) | {"other_version": "web:1"}), "not-ready"),
    "old version, needed": (
        fleet(suspended(DEAD, 900) | {"other_version": "web:1"}, fails(0.2)),
        "needed 100",
    ),
    "first stage": (fleet(suspended(DEAD, 900, weights=True)), "stage 10"),
    "a stage lasts": (fleet(suspended(DEAD, 80, weights=True, percent=10)), "proving"),
    "last stage": (fleet(suspended(DEAD, 90, weights=True, percent=50)), "recovered 100"),
    "a stage fails": (fleet(fails(0.3) | suspended(OUTLIER, 40, weights=True, percent=10)), "outlier 0"),
    "needed": (fleet(passes(1) | suspended(DEAD, 900), fails(0.2)), "needed 100"),
    "revived during an overload": (
        fleet(passes(1) | suspended(DEAD, 30), STRAINED, ready=SHORT),
        "needed 100",
    ),
    "the lesser evil": (fleet(fails(0.3) | suspended(OUTLIER, 900), fails(1), fails(1)), "needed 100"),
    "passes only while idle": (fleet(passes(9) | suspended(OUTLIER, 900, relapses=1), fails(0.2)), "proving"),
}


@pytest.mark.parametrize("case", CASES)
def test_the_decision_about_north(case: str) -> None:
    situation, expected = CASES[case]
    assert decided(situation) == expected


@pytest.mark.parametrize(
    ("fields", "wait_s"),
    [
        ({}, 0),
        ({"longest_start_s": 20}, 0),
        ({"longest_start_s": 60}, 36),
        ({"longest_start_s": 600}, 90),
        ({"longest_start_s": 60, "floor": 66}, 0),
        ({"longest_start_s": 60, "autoscaler": using(0.6)}, 0),
        ({"longest_start_s": 60, "autoscaler": using(1.2)}, 60),
    ],
)
def test_slow_pods_get_a_head_start(fields: Fields, wait_s: int) -> None:
    situation = fleet(fails(1), ready=SHORT, **fields)
    assert round(head_start_s(situation, situation.places[0])) == wait_s


def test_lost_readiness_stops_the_shift_unless_the_new_pods_are_due() -> None:
    known = {"north": ShiftStart(found_mono=-30, ready={"south": 4, "west": 4})}
    assert decided(fleet(DEAD_OUT, ready=(4, 3, 4)), known=known) == "undo 100"
    assert decided(fleet(DEAD_OUT, ready=(4, 3, 4), longest_start_s=35), known=known) == "still-failing"


@pytest.mark.parametrize("share", [0.3, 1])
def test_an_overloaded_survivor_stays_until_its_errors_have_faded(share: float) -> None:
    overloaded = fleet(fails(1) | suspended(DEAD, 900), fails(share), ready=(0, 4, 12))
    assert decided(overloaded, "south") == "overloaded"
    known, relieved = decide_addresses(overloaded, {}).starts, fleet({}, fails(share))
    assert decided(relieved, "south", known) == "overloaded"
    assert decided(replace(relieved, now=replace(NOW, mono=120)), "south", known).endswith(" 0")


@pytest.mark.parametrize(
    ("dead_s", "ready", "expected"), [(40, 12, "dead 0"), (20, 12, "overloaded"), (40, 8, "overloaded")]
)
def test_a_cluster_that_died_before_it_took_over_leaves_once_it_is_replaced(
    dead_s: float, ready: int, expected: str
) -> None:
    """South has had errors for 90 s, and the clients of north for 30 s."""
    south = fails(1, 90)
    found = replace(south["health"].failures[0], since_mono=-dead_s)
    south["health"] = replace(south["health"], failures=(found,))
    assert decided(fleet(DEAD_OUT, south, ready=(0, 4, ready)), "south") == expected


def test_a_second_lost_cluster_is_not_taken_for_overloaded() -> None:
    assert decided(fleet(DEAD_OUT, fails(1) | {"lost": True}, ready=(0, 4, 12)), "south") == "dead 0"


@pytest.mark.parametrize(("failing_s", "expected"), [(5, "dead 0"), (30, "overloaded")])
def test_a_failure_after_anothers_recovery_is_not_taken_for_overload(failing_s: float, expected: str) -> None:
    returned = NOW.wall - timedelta(seconds=20)
    back = suspended(DEAD, 100, percent=100, reason=AddressReason.RECOVERED, changed_at=returned)
    assert decided(fleet(back, fails(1, failing_s), ready=SHORT), "south") == expected


@pytest.mark.parametrize(
    ("ready", "south", "expected"),
    [
        (3, DEAD_OUT, "not-ready"),
        (4, DEAD_OUT, "recovered 100"),
        (3, suspended(DEAD, 500), "recovered 100"),
    ],
)
def test_a_return_counts_the_clients_of_addresses_that_stay_suspended(
    ready: int, south: Fields, expected: str
) -> None:
    assert decided(fleet(suspended(DEAD, 500), south, ready=(ready, 3, 12))) == expected


@pytest.mark.parametrize("field", ["workloads", "other_workloads"])
@pytest.mark.parametrize(("west", "expected"), [(12, "not-ready"), (4, "recovered 100")])
def test_a_return_counts_the_clients_of_an_evacuated_cluster(field: str, west: int, expected: str) -> None:
    situation = fleet(suspended(DEAD, 500), DEAD_OUT, ready=(3, 0, west))
    north, south, last = situation.places
    evacuated = replace(situation, places=(north, replace(south, suspension=None), last), workloads=())
    assert decided(replace(evacuated, **{field: situation.workloads})) == expected


@pytest.mark.parametrize(
    ("count", "usual", "relapses", "passing_s", "expected"),
    [
        (1, 1, 1, 800, "not-ready"),
        (3, 3, 1, 800, "recovered 100"),
        (3, 4, 1, 800, "not-ready"),
        (4, 6, 1, 800, "recovered 100"),
        (1, 4, 0, 800, "recovered 100"),
        (1, 4, 1, 200, "recovered 100"),
    ],
)
def test_a_cluster_that_was_scaled_too_low_gets_one_try(
    count: int, usual: int, relapses: int, passing_s: int, expected: str
) -> None:
    situation = fleet(passes(passing_s) | suspended(OUTLIER, 900, relapses=relapses))
    (web,) = situation.workloads
    scaled = WorkloadSupply(
        demand=8 + count,
        usual={"north": usual},
        baseline={**web.baseline, "north": count},
        states={**web.states, "north": replace(web.states["north"], wanted=count, ready=count)},
    )
    assert decided(replace(situation, workloads=(scaled,))) == expected
