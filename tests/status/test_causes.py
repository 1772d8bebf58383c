"""One fault gives one cause, which names its evidence and the right command."""

import time
from typing import Any

import pytest

from failover.status.causes import IncidentCause, causes_of
from failover.status.condition import Condition, Severity
from failover.status.conditions import conditions_of
from failover.status.headline import headline_of
from failover.status.table import TABLE
from tests.cli.statuses import RUN, Row, at, blind, healthy_fleet, lose, refuse, run

CLUSTERS = ("north-1", "south-1", "west-1")


def causes(status: Any, now: float | None = None) -> list[IncidentCause]:
    conditions = conditions_of(status, now or time.time())
    found = causes_of(status, conditions)
    grouped = sorted(one.key for cause in found for one in cause.conditions)
    assert grouped == sorted(one.key for one in conditions if one.severity is not Severity.INFO)
    return found


def headline(status: Any) -> str:
    return ": ".join(headline_of(status, conditions_of(status, time.time())))


def served() -> Row:
    status = healthy_fleet()
    for one in status["applications"]:
        one["service"] = "serving"
        for place in one["clusters"]:
            place |= {"published": True, "service": "serving"}
    return status


def south_lost(*, moved: bool = False) -> Row:
    status = lose(served())
    for one in status["applications"]:
        one["clusters"][1] |= {"serves": False, "published": not moved}
    return run(status, "done") if moved else status


def fail(status: Row, name: str, *clusters: str, cause: str = "server-error", how: str = "HTTP 500") -> Row:
    row = next(one for one in status["applications"] if one["name"] == name)
    row["service"] = "failing"
    row["failures"] = [
        {"cluster": one, "cause": "check", "sentence": how, "since": at(90), "lasting": True}
        for one in clusters
    ]
    for place in (one for one in row["clusters"] if one["cluster"] in clusters):
        place["service"] = "failing"
        place["failure"] = {
            "cause": cause,
            "share": 0.5,
            "since": at(90),
            "evidence": "measured",
            "outlier": len(clusters) == 1,
        }
    return status


def test_a_lost_region_explains_its_vantage_controller_etcd_member_and_replicas() -> None:
    status = south_lost()
    status["controllers"] = [{"vantage": "south", "holder": "pod", "state": "silent"}]
    status["members"] = [
        {
            "name": "south-1",
            "address": "etcd:2379",
            "trouble": "no answer",
            "voters": 0,
            "size_bytes": 0,
            "quota_bytes": 0,
        }
    ]
    status["alerts"].append(
        {
            "code": "vantage-silent",
            "subject": "south",
            "sentence": "silent",
            "page": False,
            "remedy": "Start it.",
        }
    )
    (cause,) = causes(status)
    assert (cause.key, cause.summary, cause.decision) == ("region/south", "region south is DOWN", "")
    assert {one.code for one in cause.symptoms} >= {"standby", "store-member", "vantage-silent", "not-ready"}


def test_a_rule_or_an_approval_is_a_decision_about_the_same_cause() -> None:
    (ruled,), (waiting,) = causes(refuse(south_lost())), causes(run(south_lost(), "awaiting-approval"))
    assert ruled.key == waiting.key
    assert len({"", ruled.decision, waiting.decision}) == 3
    assert (ruled.command, waiting.command) == ("failover evacuate region/south", f"failover approve {RUN}")
    assert (
        headline(refuse(south_lost()))
        == "OUTAGE: region south is DOWN. 2 of 2 applications fail. Failover is BLOCKED."
    )


@pytest.mark.parametrize("verdicts", range(4))
def test_a_bad_release_names_its_error_and_offers_no_drain(verdicts: int) -> None:
    status = fail(served(), "shop", *CLUSTERS)
    for place in status["applications"][1]["clusters"][:verdicts]:
        place |= {"verdict": "DATA_PLANE_DOWN", "serves": False, "probe_failure": "HTTP 500"}
    (cause,) = causes(status)
    assert (cause.summary, cause.command) == (
        "shop fails in every cluster: HTTP 500",
        "failover explain shop",
    )
    assert (cause.decision, cause.runbook) == ("repair/application/shop", "clients-fail")


def test_one_application_in_one_cluster_is_drained_alone() -> None:
    (cause,) = causes(fail(served(), "ledger", "west-1"))
    assert cause.summary == "ledger fails in west-1: HTTP 500"
    assert cause.command == "failover drain cluster/west-1 --application ledger"


def test_a_lossy_region_is_one_cause_for_all_its_applications() -> None:
    status = served()
    for name in ("ledger", "shop"):
        fail(status, name, "west-1", cause="no-answer", how="timeout")
    (cause,) = causes(status)
    assert (cause.key, cause.summary) == ("region/west", "requests to west-1 fail: timeout")
    assert cause.command == "failover drain cluster/west-1"


def test_overloaded_survivors_belong_to_the_loss_but_a_bad_release_does_not() -> None:
    status = fail(south_lost(moved=True), "shop", "north-1", "west-1")
    assert [one.key for one in causes(status)] == ["application/shop", "region/south"]
    status["applications"][1]["ready"] = 4
    status["clusters"][0]["verdict"] = "DEGRADED"
    fail(status, "ledger", "north-1", "west-1", cause="slow")
    (cause,) = causes(status)
    assert "overloaded" in cause.summary
    assert (cause.key, cause.runbook, cause.command) == (
        "region/south",
        "not-enough-room",
        "failover explain ledger",
    )


@pytest.mark.parametrize(("outcome", "keys"), [("timeout", 1), ("tls", 2)])
def test_overload_does_not_explain_a_survivors_bad_certificate(outcome: str, keys: int) -> None:
    status = lose(south_lost(moved=True), "west")
    status["clusters"][2]["verdict"] = "DATA_PLANE_DOWN"
    for vote in status["clusters"][2]["signals"][0]["votes"]:
        vote["outcome"] = outcome
    for one in status["applications"]:
        one["clusters"][0]["published"] = False
        one["clusters"][2]["serves"] = False
    assert sorted(one.key for one in causes(status)) == ["region/south", "region/west"][:keys]


def test_a_lost_cluster_does_not_explain_a_failure_in_its_neighbour() -> None:
    status = fail(south_lost(moved=True), "shop", "west-1")
    status["clusters"][2]["region"] = "south"
    assert [one.key for one in causes(status)] == ["application/shop", "region/south"]


def test_a_region_without_a_verdict_is_a_symptom_only_while_its_checks_pass() -> None:
    status = south_lost(moved=True)
    status["clusters"][2]["verdict"] = "UNKNOWN"
    assert [one.key for one in causes(status)] == ["region/south"]
    status["applications"][0]["clusters"][2]["service"] = "unverified"
    assert [one.key for one in causes(status)] == ["region/west", "region/south"]


def test_a_second_lost_region_is_never_a_symptom() -> None:
    assert [one.key for one in causes(lose(south_lost(moved=True), "west"))] == [
        "region/west",
        "region/south",
    ]


def test_an_api_server_leads_before_an_old_drain_and_explains_no_failed_request() -> None:
    status = blind(served(), "south-1")
    status["alerts"][0] |= {"page": False, "sentence": "cluster south-1 does not answer"}
    status["clusters"][1]["verdict"] = "CONTROL_PLANE_DOWN"
    status["moves"] = [
        {
            "domain": "cluster/west-1",
            "run_kind": "drain",
            "clusters": ["west-1"],
            "applications": ["ledger"],
            "since": at(1000),
        }
    ]
    assert headline(status) == "WARNING: the API server of south-1 is down. Clients are served."
    assert [one.key for one in causes(fail(status, "shop", "south-1"))] == [
        "application/shop",
        "region/south",
    ]


@pytest.mark.parametrize("subject", ["", "south-1", "shop", "shop@south-1", "lab-test", "gone@away", RUN])
def test_every_code_has_exactly_one_cause_whatever_it_names(subject: str) -> None:
    status: Any = south_lost(moved=True)
    for code in (*TABLE, "from-a-newer-release"):
        one = Condition(
            code=code,
            subject=subject,
            severity=Severity.PAGE,
            sentence="Wrong.",
            commands=("failover status",),
        )
        (cause,) = causes_of(status, [one])
        assert (cause.conditions, cause.summary) == ((one,), "Wrong")
