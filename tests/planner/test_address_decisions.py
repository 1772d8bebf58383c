"""When an address leaves DNS, when that is undone, and when it returns. Three clusters have four replicas each, and a TTL of 60 s."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from fractions import Fraction
from itertools import pairwise
from typing import Any

import pytest

from failover.model.records import BaselineWeight
from failover.model.service import FailureCause, FailureEvidence, ServiceHealth, ServiceState, Strength
from failover.model.suspensions import AddressReason, SuspendedName, Suspension
from failover.model.time import Now
from failover.model.verdict import VerdictKind
from failover.planner.clients.outlook import Outlook
from failover.planner.clients.replica_load import LoadSource, ReplicaLoad
from failover.planner.clients.service import Need
from failover.planner.fleet_view import published_values
from failover.planner.records.clients import clients_of
from failover.planner.suspensions.absence import absence_of
from failover.planner.suspensions.decision import TimesByCluster, decide_addresses
from failover.planner.suspensions.leaving import head_start_s
from failover.planner.suspensions.returning import decide_return
from failover.planner.suspensions.situation import AddressPlace, AddressSituation
from tests.planner.fleet import ZONE, World, address, application, dns, entry, records, verdict
from tests.support.policies import WEB

NAMES = ("north", "south", "west")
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
    *given: Fields,
    ready: tuple[int, ...] = (4, 6, 6),
    floor: int = 100,
    start_s: float | None = None,
    **need: Any,
) -> AddressSituation:
    """`given`: the fields of north, south and west. A cluster that is left out passes. `lost`: its API server is down too."""
    fields = {name: passes() | own for name, own in zip(NAMES, (*given, {}, {}), strict=False)}
    lost = [verdict(name, VerdictKind.DOWN) for name in NAMES if fields[name].pop("lost", False)]
    weights = {}
    for name, own in fields.items():
        last = own["suspension"] = own.get("suspension") and replace(own["suspension"], cluster=name)
        own.setdefault("absence", absence_of(last, relapses=last.relapses) if last and last.active else None)
        weights[name] = own["absence"].percent if own["absence"] else 100
    shop = application(floor=floor, dns=(replace(dns(clusters=NAMES), weighted=True),))
    addresses = sorted(NAMES, key=address)
    held = replace(
        records(*map(address, addresses)),
        weights=tuple(weights[name] for name in addresses),
        resting=tuple(BaselineWeight(value=address(name), weight=100) for name in addresses),
    )
    outlook = Outlook(
        clients=clients_of(
            shop, {(ZONE, *held.key): held}, published_values([entry(name) for name in NAMES]), NAMES
        ),
        needs={WEB: Need(**{"demand": 12, "resting": dict.fromkeys(NAMES, 4), "follows_names": True} | need)},
        ready={(name, WEB): count for name, count in zip(NAMES, ready, strict=True)},
    ).measured(
        {name: own["health"] for name, own in fields.items()},
        replace(World().snapshot.judgement, verdicts=tuple(lost)),
        [own["suspension"] for own in fields.values() if own["suspension"]],
        NOW,
    )
    places = (
        AddressPlace(cluster=name, clients=weights[name] / sum(weights.values()), usual_clients=1 / 3, **own)
        for name, own in fields.items()
    )
    return AddressSituation(
        application=shop,
        places=tuple(places),
        outlook=outlook,
        ttl_s=60,
        now=NOW,
        pod_start_s={} if start_s is None else {WEB: start_s},
    )


def with_weights_of(situation: AddressSituation, weight: int) -> AddressSituation:
    """Each cluster's record has this baseline weight, and the suspension of north names its record."""
    north, *others = situation.places
    ((name, held),) = situation.outlook.clients.names.items()
    held = replace(
        held,
        weights=tuple(-(-weight * percent // 100) for percent in held.weights),
        resting=tuple(replace(one, weight=weight) for one in held.resting),
    )
    own = SuspendedName(key=(ZONE, *held.key), values=((address("north"), 0),), has_weights=True)
    last = replace(north.suspension, names=(replace(own, percent=north.absence.percent),))
    return replace(
        situation,
        places=(replace(north, absence=replace(north.absence, suspension=last), suspension=last), *others),
        outlook=replace(situation.outlook, clients=replace(situation.outlook.clients, names={name: held})),
    )


def decided(situation: AddressSituation, cluster: str = "north", known: TimesByCluster | None = None) -> str:
    found = decide_addresses(situation, known or {})
    if cluster in found.waits:
        return found.waits[cluster].cause
    return next(f"{one.reason} {one.percent}" for one in found.orders if one.cluster == cluster)


def stated(percent: int, *, collapses: bool) -> ReplicaLoad:
    return ReplicaLoad(utilisation=Fraction(percent, 100), source=LoadSource.POLICY, collapses=collapses)


def measured(percent: int) -> ReplicaLoad:
    return ReplicaLoad(utilisation=Fraction(percent, 100), source=LoadSource.AUTOSCALER)


def evacuated(fields: Fields) -> Fields:
    """The same absence after an evacuation has taken the suspension over."""
    last = replace(fields["suspension"], reason=AddressReason.MOVED, names=())
    return fields | {
        "suspension": replace(last, percent=100),
        "absence": absence_of(last, relapses=last.relapses, is_moved=True),
    }


def back_for(seconds: float) -> Fields:
    """A cluster that was suspended for 40 s, and has had its clients again for this long."""
    returned_at = NOW.wall - timedelta(seconds=seconds)
    last = suspended(DEAD, seconds + 40, percent=100, reason=AddressReason.NEEDED, changed_at=returned_at)
    return last | {"returned_at": returned_at}


SHORT = (4, 4, 4)
DEAD_OUT, OUTLIER_OUT = fails(1, 40) | suspended(DEAD, 30), fails(0.3, 90) | suspended(OUTLIER, 30)
DEAD_UNDONE = fails(1, 60) | suspended(DEAD, 20, percent=100, reason=UNDO)
CASES = {
    "dead": (fleet(fails(1), ready=SHORT), "dead 0"),
    "dead beside a lossy cluster": (fleet(fails(1), fails(0.8)), "dead 0"),
    "dead with slow pods": (fleet(fails(1), ready=SHORT, start_s=60), "replicas"),
    "outlier": (fleet(fails(0.3)), "outlier 0"),
    "outlier beside a dead address that stays": (
        fleet(fails(0.3), fails(1, suspends=False)),
        "no-better-cluster",
    ),
    "the milder of two outliers": (fleet(fails(0.2), fails(0.6), ready=(6, 4, 12)), "outlier 0"),
    "failed before it took over": (fleet(fails(0.3, 90), DEAD_OUT, ready=(4, 0, 12)), "outlier 0"),
    "not compared": (fleet(fails(0.3, suspends=False)), "comparing"),
    "alike everywhere": (fleet(fails(0.3), fails(0.25), fails(0.3)), "no-better-cluster"),
    "an outlier waits for pods that might be needed": (fleet(fails(0.3), ready=SHORT), "replicas"),
    "an outlier beside idle replicas": (
        fleet(fails(0.3), ready=SHORT, load=stated(30, collapses=True)),
        "outlier 0",
    ),
    "a pod restarts, and nothing fails": (fleet(DEAD_OUT, ready=(4, 3, 4)), "still-failing"),
    "one lossy network": (fleet(DEAD_OUT, fails(0.1), ready=SHORT), "still-failing"),
    "the busiest cluster collapses": (fleet(DEAD_OUT, fails(1), ready=(4, 4, 5)), "undo 100"),
    "the busiest cluster was lost for a moment": (
        fleet(DEAD_OUT, fails(1) | {"was_lost": True}, ready=(4, 4, 5)),
        "still-failing",
    ),
    "a second cluster dies, and its peer bears as much": (
        fleet(DEAD_OUT, fails(1), ready=SHORT),
        "still-failing",
    ),
    "a collapse costs pods their readiness": (
        fleet(DEAD_OUT, fails(1), fails(1), ready=(4, 0, 1), placed=dict.fromkeys(NAMES, 6)),
        "undo 100",
    ),
    "clusters that have lost nodes fail either way": (
        fleet(DEAD_OUT, fails(0.7), fails(0.7), ready=(4, 2, 2), placed=dict.fromkeys(NAMES, 2)),
        "still-failing",
    ),
    "a cluster answers nobody, while its peer is merely overloaded": (
        fleet(DEAD_OUT, fails(1), fails(0.2), ready=SHORT),
        "still-failing",
    ),
    "a collapse after the loss of pods, beside full clusters": (
        fleet(fails(1), ready=(2, 4, 4)),
        "help-coming",
    ),
    "the same beside clusters with room": (fleet(fails(1), ready=(2, 6, 6)), "dead 0"),
    "all are dead, and one tries a rise": (
        fleet(fails(1), fails(1) | {"awaits_rise": True}, fails(1), ready=SHORT),
        "help-coming",
    ),
    "a collapse under clients who are returning": (
        fleet(fails(1, 30), back_for(10), ready=(8, 8, 8)),
        "help-coming",
    ),
    "the same once they should have left": (fleet(fails(1, 130), back_for(100), ready=(8, 8, 8)), "dead 0"),
    "no stages while the others may be too small": (
        with_weights_of(fleet(passes(70) | suspended(DEAD, 100, weights=True), ready=SHORT), 100),
        "recovered 100",
    ),
    "errors with all replicas": (fleet(DEAD_OUT, fails(0.8), fails(0.8)), "still-failing"),
    "collapse after an evacuation": (fleet(evacuated(DEAD_OUT), fails(1), fails(1), ready=SHORT), "undo 100"),
    "collapse long after the shift": (
        fleet(fails(1) | suspended(DEAD, 900), fails(1), fails(1), ready=SHORT),
        "still-failing",
    ),
    "undone before": (
        fleet(fails(1) | suspended(DEAD, 30, undone_at=NOW.wall), fails(1), fails(1), ready=SHORT),
        "still-failing",
    ),
    "cordoned": (fleet(suspended(DEAD, 900) | {"cordoned": True}), "refused"),
    "cordoned, needed": (fleet(suspended(DEAD, 900) | {"cordoned": True}, fails(0.5)), "refused"),
    "shedding after the shift": (
        fleet(fails(1) | suspended(DEAD, 70), fails(0.17), fails(0.17), ready=SHORT),
        "still-failing",
    ),
    "collapse after the shift": (
        fleet(fails(1) | suspended(DEAD, 70), fails(1), fails(1), ready=SHORT),
        "undo 100",
    ),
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
        fleet(passes(1) | suspended(DEAD, 30), fails(0.2), fails(0.2), ready=SHORT),
        "needed 100",
    ),
    "the lesser evil": (fleet(fails(0.3) | suspended(OUTLIER, 900), fails(1), fails(1)), "needed 100"),
    "passes only while idle": (fleet(passes(9) | suspended(OUTLIER, 900, relapses=1), fails(0.2)), "proving"),
}


@pytest.mark.parametrize(("passing_s", "percent"), [(5, None), (60, 100)])
def test_a_return_beside_a_single_writer_waits_for_the_proof(passing_s: float, percent: int | None) -> None:
    situation = replace(fleet(passes(passing_s) | evacuated(suspended(DEAD, 900))), adaptive=False)
    north = situation.places[0]
    assert getattr(decide_return(situation, north, north.absence), "percent", None) == percent


@pytest.mark.parametrize("case", CASES)
def test_the_decision_about_north(case: str) -> None:
    situation, expected = CASES[case]
    assert decided(situation) == expected


@pytest.mark.parametrize(
    ("fields", "wait_s"),
    [
        ({}, 0),
        ({"start_s": 20}, 2),
        ({"start_s": 60}, 45),
        ({"start_s": 600}, 90),
        ({"start_s": 60, "floor": 66}, 0),
        ({"start_s": 60, "load": measured(60)}, 0),
        ({"start_s": 60, "load": measured(100)}, 72),
        ({"start_s": 60, "load": stated(80, collapses=False)}, 0),
        ({"start_s": 50, "load": stated(64, collapses=True)}, 28),
    ],
)
def test_slow_pods_get_a_head_start(fields: Fields, wait_s: int) -> None:
    assert round(head_start_s(fleet(fails(1), ready=SHORT, **fields), {"north"}, dead=True)) == wait_s


@pytest.mark.parametrize("share", [0.3, 1])
def test_an_overloaded_survivor_stays_until_its_errors_have_faded(share: float) -> None:
    overloaded = fleet(fails(1) | suspended(DEAD, 900), fails(share), ready=(0, 4, 8))
    assert decided(overloaded, "south") == "overloaded"
    known, relieved = decide_addresses(overloaded, {}).times, fleet({}, fails(share))
    assert decided(relieved, "south", known) == "overloaded"
    assert decided(replace(relieved, now=replace(NOW, mono=120)), "south", known).endswith(" 0")


@pytest.mark.parametrize(
    ("dead_s", "ready", "expected"), [(40, 12, "dead 0"), (20, 8, "overloaded"), (40, 8, "dead 0")]
)
def test_a_cluster_that_died_before_it_took_over_is_not_taken_for_overloaded(
    dead_s: float, ready: int, expected: str
) -> None:
    """South has had errors for 90 s, and the clients of north for 30 s."""
    south = fails(1, 90)
    found = replace(south["health"].failures[0], since_mono=-dead_s)
    south["health"] = replace(south["health"], failures=(found,))
    assert decided(fleet(DEAD_OUT, south, ready=(0, 4, ready)), "south") == expected


def test_a_collapsed_survivor_gets_relief_once_another_cluster_carries_all_clients() -> None:
    assert decided(fleet(fails(1) | suspended(DEAD, 900), fails(1), ready=(0, 4, 12)), "south") == "dead 0"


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
        (4, DEAD_OUT, "not-ready"),
        (5, DEAD_OUT, "recovered 100"),
        (4, suspended(DEAD, 500), "recovered 100"),
    ],
)
def test_a_return_counts_the_clients_of_addresses_that_stay_suspended(
    ready: int, south: Fields, expected: str
) -> None:
    assert decided(fleet(suspended(DEAD, 500), south, ready=(ready, 4, 12))) == expected


@pytest.mark.parametrize(("west", "expected"), [(12, "not-ready"), (4, "recovered 100")])
def test_a_return_counts_the_clients_of_an_evacuated_cluster(west: int, expected: str) -> None:
    assert decided(fleet(suspended(DEAD, 500), evacuated(DEAD_OUT), ready=(3, 0, west))) == expected


@pytest.mark.parametrize(
    ("count", "usual", "percent", "expected"),
    [
        (1, 4, 67, "not-ready"),
        (1, 1, 67, "recovered 100"),
        (1, 4, 30, "recovered 100"),
        (3, 4, 67, "recovered 100"),
        (3, 4, 90, "not-ready"),
    ],
)
def test_a_cluster_that_was_scaled_down_returns_only_if_it_carries_its_share(
    count: int, usual: int, percent: int, expected: str
) -> None:
    situation = fleet(
        suspended(OUTLIER, 900),
        ready=(count, 6, 6),
        demand=8 + count,
        resting={"north": count, "south": 4, "west": 4},
        usual={"north": usual},
        load=stated(percent, collapses=False),
    )
    assert decided(situation) == expected


@pytest.mark.parametrize(
    ("weight", "stages"),
    [
        (100, [10, 50, 100]),
        (255, [10, 50, 100]),
        (15, [7, 47, 100]),
        (5, [20, 40, 100]),
        (3, [34, 100]),
        (1, [100]),
    ],
)
def test_a_stage_is_named_for_the_share_that_whole_weights_give(weight: int, stages: list[int]) -> None:
    for percent, following in pairwise([0, *stages]):
        situation = with_weights_of(fleet(suspended(DEAD, 600, weights=True, percent=percent)), weight)
        assert decided(situation) == ("recovered 100" if following == 100 else f"stage {following}")


@pytest.mark.parametrize(("weight", "expected"), [(100, "stage 10"), (1, "not-ready")])
def test_a_weight_of_one_returns_only_when_the_cluster_carries_its_whole_share(
    weight: int, expected: str
) -> None:
    situation = fleet(suspended(DEAD, 600, weights=True), ready=(1, 6, 6))
    assert decided(with_weights_of(situation, weight)) == expected


def test_a_collapse_is_remembered_once_the_lost_pods_are_back() -> None:
    """With a short TTL and slow pods, a move is worth trying, unless the replicas are known to collapse."""
    collapsed, refilled = (
        replace(fleet(fails(1), ready=(ready, 4, 4), start_s=80), ttl_s=5) for ready in (2, 4)
    )
    assert decided(refilled) == "dead 0"
    assert decided(refilled, known=decide_addresses(collapsed, {}).times) == "help-coming"
