"""The decisions about rises, and their judgement."""

import pytest

from failover.model.values import replace
from failover.planner.overload.judging import judge_rise
from failover.planner.overload.rising import decide_rises
from failover.planner.overload.situation import (
    Errors,
    OverloadPlace,
    OverloadSituation,
    PlaceReplicas,
    Rise,
    RiseOutcome,
)
from tests.support.policies import WEB

NOW = 1000.0
ERRORS = Errors(share=0.3, since_mono=NOW - 200)
RISE = Rise(run="prepa-1", opened_mono=NOW - 150, before={WEB: 4}, after={WEB: 8}, ready_before={WEB: 4})


def place(cluster="north", *, asked=4, ready=None, replicas={}, **fields) -> OverloadPlace:  # noqa: B006
    counts = {"asked": asked, "ready": asked if ready is None else ready, "baseline": 4, "for_clients": 4}
    return OverloadPlace(cluster=cluster, replicas={WEB: PlaceReplicas(**counts | replicas)}, **fields)


def judged(outcome, ago_s=0.0) -> Rise:
    return replace(RISE, outcome=outcome, ready_mono=NOW - 100, judged_mono=NOW - ago_s)


def decide(*places) -> tuple[dict, dict]:
    decision = decide_rises(OverloadSituation(places=places, now_mono=NOW))
    return tuple(
        {name: counts[WEB] for name, counts in side.items()} for side in (decision.rises, decision.take_backs)
    )


@pytest.mark.parametrize(
    ("failing", "count"),
    [
        (place(errors=ERRORS), 8),
        (place(errors=ERRORS, ready=2), 8),
        (place(errors=ERRORS, replicas={"most": 6}), 6),
        (place(errors=ERRORS, replicas={"for_rate": 10}), 10),
        (place(errors=ERRORS, has_extra_clients=True, replicas={"for_clients": 6}), 6),
        (place(errors=ERRORS, asked=6, rise=judged(RiseOutcome.HELPED), replicas={"before_step": 8}), 8),
        (place(errors=ERRORS, asked=8, rise=judged(RiseOutcome.HELPED_PARTLY)), 16),
        (place(errors=ERRORS, asked=16, rise=judged(RiseOutcome.HELPED_PARTLY)), None),
        (place(errors=ERRORS, asked=8, rise=RISE), None),
        (place(errors=ERRORS, taken_back_mono=NOW - 50), None),
        (place(errors=ERRORS, taken_back_mono=NOW - 500), 8),
        (place(errors=ERRORS, replicas={"has_room": False}), None),
        (place(errors=ERRORS, is_lossy=True), None),
        (place(errors=ERRORS, is_claimed=True), None),
        (place(errors=ERRORS, has_clients=False), None),
        (place(errors=replace(ERRORS, recent=False)), None),
        (place(errors=replace(ERRORS, share=1.0)), 8),
        (place(errors=replace(ERRORS, share=1.0), ready=0), None),
        (place(errors=Errors(share=1.0, since_mono=NOW - 5)), None),
        (place(has_clients=False, is_suspended=True, has_relapsed=True), 8),
        (place(has_clients=False, is_suspended=True), None),
    ],
)
def test_the_count_of_a_rise(failing, count) -> None:
    assert decide(failing, place("south"))[0].get("north") == count


def test_clusters_that_fail_alike_try_one_first() -> None:
    south, west = place("south", errors=ERRORS), place("west", errors=ERRORS)
    assert decide(place(errors=replace(ERRORS, share=0.4)), south, west)[0] == {"north": 8}
    assert decide(place(errors=ERRORS, asked=8, rise=RISE), south, west)[0] == {}
    assert decide(place(errors=ERRORS, taken_back_mono=NOW - 10), south, west)[0] == {}
    assert decide(place(asked=8, rise=judged(RiseOutcome.HELPED)), south, west)[0] == {"south": 8, "west": 8}


def test_a_full_cluster_leaves_the_trial_to_another() -> None:
    full = place(errors=replace(ERRORS, share=0.4), replicas={"has_room": False})
    assert decide(full, place("south", errors=ERRORS))[0] == {"south": 8}


@pytest.mark.parametrize(
    ("rise", "fields", "is_taken_back"),
    [
        (judged(RiseOutcome.STILL_FAILS, 60), {}, True),
        (judged(RiseOutcome.STILL_FAILS, 10), {}, False),
        (judged(RiseOutcome.STILL_FAILS, 60), {"has_extra_clients": True}, False),
        (RISE, {"is_claimed": True}, True),
        (judged(RiseOutcome.HELPED), {"is_claimed": True}, False),
    ],
)
def test_a_rise_is_taken_back(rise, fields, is_taken_back) -> None:
    assert decide(place(errors=ERRORS, asked=8, rise=rise, **fields))[1] == (
        {"north": 4} if is_taken_back else {}
    )


@pytest.mark.parametrize(
    ("seconds", "outcome"),
    [
        ([(0, 4, ERRORS), (100, 4, ERRORS)], RiseOutcome.STARTING),
        ([(0, 8, ERRORS), (5, 8, ERRORS)], RiseOutcome.WATCHING),
        ([(0, 8, ERRORS), (20, 8, replace(ERRORS, recent=False))], RiseOutcome.WATCHING),
        ([(0, 8, ERRORS), (25, 8, None)], RiseOutcome.HELPED),
        ([(0, 4, ERRORS), (60, 8, None)], RiseOutcome.NEEDLESS),
        ([(0, 8, ERRORS), (20, 8, ERRORS)], RiseOutcome.STILL_FAILS),
        ([(0, 8, ERRORS), (50, 8, ERRORS), (70, 8, None)], RiseOutcome.NEEDLESS),
        ([(0, 8, ERRORS), (40, 8, replace(ERRORS, share_since_ready=0.1))], RiseOutcome.HELPED_PARTLY),
        ([(0, 8, replace(ERRORS, share=1.0)), (40, 8, replace(ERRORS, share=1.0))], RiseOutcome.WATCHING),
    ],
)
def test_a_rise_is_judged_by_the_errors_after_its_pods_were_ready(seconds, outcome) -> None:
    rise = replace(RISE, opened_mono=NOW)
    for second, ready, errors in seconds:
        north = place(asked=8, ready=ready, errors=errors)
        rise = judge_rise(OverloadSituation(places=(north,), now_mono=NOW + second), north, rise)
    assert rise.outcome is outcome
