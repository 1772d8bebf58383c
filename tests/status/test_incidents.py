"""Which causes form one incident, and when it ends."""

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from failover.paging.alert import alert_for_condition
from failover.paging.page_texts import worded
from failover.status.causes import IncidentCause
from failover.status.condition import Condition, Severity
from failover.status.incident_causes import distinct_causes
from failover.status.incidents import fold_incidents


def time_of(seconds: float) -> str:
    return datetime.fromtimestamp(1_800_000_000 + seconds, UTC).isoformat()


def cause(
    key: str, *applications: str, code: str = "clients-fail", severity: Severity = Severity.PAGE
) -> IncidentCause:
    lead = Condition(code=code, subject=applications[0], severity=severity, sentence=key)
    return IncidentCause(
        key=key,
        lead=lead,
        severity=severity,
        summary=key,
        runbook="",
        applications=applications,
        regions=("north",),
    )


def failing(share: float, *, lasting: bool = True) -> dict[str, Any]:
    return {
        "service": "failing",
        "failures": [{"cluster": "north-1", "cause": "check", "since": time_of(0), "lasting": lasting}],
        "clusters": [{"cluster": "north-1", "failure": {"share": share}}],
    }


class History:
    def __init__(self) -> None:
        self.rows: list[Any] = []

    def at(self, seconds: float, *causes: IncidentCause, shop: Any = None, **more: Any) -> list[list[str]]:
        """Folds one status in, and returns the causes of each open incident."""
        status: Any = {
            "at": time_of(seconds),
            "warm_up": None,
            "runs": [],
            "clusters": [
                {"name": "north-1", "region": "north", "verdict": "HEALTHY", "hold_down_until": None}
            ],
            "applications": [{"name": "shop", "service": "serving", "clusters": [], **(shop or {})}],
        }
        self.rows = fold_incidents(self.rows, causes, status | more)
        return [[one["key"] for one in row["causes"]] for row in self.rows if not row["ended_at"]]


SHOP, BLOG = cause("application/shop", "shop"), cause("application/blog", "blog")
NORTH = cause("region/north", "blog", "shop", code="loss")


def test_causes_join_by_their_applications() -> None:
    assert History().at(0, NORTH, SHOP) == [[NORTH.key, SHOP.key]]
    assert History().at(0, BLOG, SHOP) == [[BLOG.key], [SHOP.key]]


def test_a_region_that_was_lost_long_ago_swallows_no_new_fault() -> None:
    history = History()
    history.at(0, NORTH)
    assert history.at(3600, NORTH, SHOP) == [[NORTH.key], [SHOP.key]]


@pytest.mark.parametrize(("again_s", "incidents"), [(300, 1), (1300, 2)])
def test_a_cause_that_ended_long_ago_returns_as_a_new_incident(again_s: int, incidents: int) -> None:
    history = History()
    history.at(0, NORTH)
    history.at(120, NORTH, SHOP)
    history.at(240, NORTH)
    for second in (again_s, again_s + 1):
        assert len(history.at(second, NORTH, SHOP)) == incidents
    assert [row["until"] for row in history.rows[0]["causes"]] == [
        None,
        time_of(240) if incidents > 1 else None,
    ]


def test_a_warning_neither_opens_an_incident_nor_keeps_one_open() -> None:
    history, warning = History(), cause(SHOP.key, "shop", code="uneven", severity=Severity.WARN)
    assert not history.at(0, warning)
    history.at(1, SHOP)
    assert history.at(2, warning)
    assert not history.at(22, warning)


RETRY = {"id": "r", "run_kind": "evacuation", "actor": "automation", "state": "running", "closed_at": None}


@pytest.mark.parametrize(
    "doubt",
    [
        {"runs": [RETRY | {"applications": ["shop"]}]},
        {"warm_up": {"cause": "leadership"}},
        {"shop": {"awaits_evidence": True}},
        {"shop": {"service": "unverified", "checks_passed": [["shop.example", "north-1", "valid"]]}},
    ],
)
def test_the_wait_for_the_end_begins_after_retries_and_unknown_states(doubt: dict[str, Any]) -> None:
    history = History()
    history.at(0, SHOP, shop=failing(1.0))
    assert all(history.at(seconds, **doubt) for seconds in (10, 400))
    assert all(history.at(seconds) for seconds in (410, 469))
    assert not history.at(470)


def test_rare_errors_may_be_out_of_sight_for_minutes() -> None:
    history = History()
    history.at(0, SHOP, shop=failing(0.1))
    assert all(history.at(seconds) for seconds in (10, 309))
    assert not history.at(310)


@pytest.mark.parametrize(("paged_share", "quiet_s"), [(1.0, 60), (0.1, 300)])
def test_the_share_after_a_minute_decides_the_wait_and_not_the_one_during_the_recovery(
    paged_share: float, quiet_s: int
) -> None:
    history = History()
    history.at(0, SHOP, shop=failing(1.0, lasting=False))
    history.at(60, SHOP, shop=failing(paged_share))
    history.at(95, SHOP, shop=failing(0.18))
    assert all(history.at(seconds) for seconds in (100, 99 + quiet_s))
    assert not history.at(100 + quiet_s)


def test_harmless_incidents_do_not_push_out_an_outage() -> None:
    history = History()
    for start in range(0, 3000, 100):
        history.at(start, SHOP, shop=None if start else failing(1.0))
        history.at(start + 1)
        history.at(start + 99)
    assert [bool(one["failed_from"]) for one in history.rows] == [True] + [False] * 5


API = replace(cause(NORTH.key, "shop", code="control-plane-down", severity=Severity.WARN), summary="API down")


def record(history: History) -> list[tuple[str, str, str | None]]:
    return [(one["summary"], one["since"], one["until"]) for one in distinct_causes(history.rows[0])]


def test_a_blip_lends_nothing_to_the_later_loss_of_its_region() -> None:
    history = History()
    history.at(0, SHOP)
    history.at(10, SHOP, replace(API, since=time_of(10)))
    history.at(11, SHOP)
    history.at(70, SHOP, NORTH)
    assert record(history)[1:] == [(NORTH.summary, time_of(70), None)]


@pytest.mark.parametrize("until", [60, 120])
def test_an_older_fault_that_blocks_the_move_stays_beside_a_later_loss(until: int) -> None:
    history = History()
    history.at(5, replace(API, since=time_of(0)), replace(SHOP, blocked_by=API.key))
    if until < 120:
        history.at(until, SHOP)
    history.at(120, SHOP, NORTH)
    assert record(history)[1:] == [
        ("API down", time_of(0), time_of(until)),
        (NORTH.summary, time_of(120), None),
    ]


@pytest.mark.parametrize(
    ("code", "cluster", "count"),
    [("degraded", "north-1", 1), ("degraded", "west-1", 2), ("loss", "north-1", 2)],
)
def test_errors_in_one_cluster_are_one_cause_while_its_verdict_wavers(
    code: str, cluster: str, count: int
) -> None:
    history, errors = History(), replace(SHOP, clusters=(cluster,))
    history.at(0, errors)
    history.at(20, replace(cause(NORTH.key, "shop", code=code), clusters=("north-1",)))
    history.at(40, errors)
    assert (len(record(history)), record(history)[0][1:]) == (count, (time_of(0), None))


def test_a_dead_region_is_not_recorded_by_the_verdicts_on_its_way_down_and_up() -> None:
    history = History()
    for verdict, severity in (
        ("DATA_PLANE_DOWN", Severity.WARN),
        ("DOWN", Severity.WARN),
        ("DATA_PLANE_DOWN", Severity.PAGE),
    ):
        loss = replace(NORTH, summary=verdict, severity=severity, clusters=("north-1",))
        history.at(
            0, loss, shop=failing(1.0), clusters=[{"name": "north-1", "region": "north", "verdict": verdict}]
        )
    assert record(history) == [("DOWN", time_of(0), None)]


def test_a_page_names_a_second_fault_that_has_not_paged_yet() -> None:
    history, second = History(), replace(SHOP, severity=Severity.WARN)
    history.at(0, BLOG)
    status: Any = {}
    page = worded(alert_for_condition(BLOG.lead, ()), status, history.rows[0], BLOG, [BLOG, second, API])
    assert [one for one in page.details if one.startswith("Also")] == [f"Also: {SHOP.summary}."]


def test_a_cause_is_recorded_at_its_widest() -> None:
    history = History()
    for second, clusters in enumerate(("a", "abc", "bc")):
        history.at(second, replace(SHOP, summary=clusters, clusters=tuple(clusters)), shop=failing(1.0))
    assert record(history) == [("abc", time_of(0), None)]


def test_errors_that_have_ended_do_not_date_the_later_loss_of_their_region() -> None:
    history = History()
    empty = replace(cause(NORTH.key, "shop", code="dead-address"), summary="empty", clusters=("north-1",))
    history.at(0, empty, shop=failing(1.0))
    history.at(2)
    history.at(27, API)
    history.at(28, NORTH)
    assert record(history) == [("empty", time_of(0), time_of(2)), (NORTH.summary, time_of(27), None)]
