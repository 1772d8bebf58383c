"""`failover survivability` as people read it, and its exit code."""

import re
from dataclasses import replace

import pytest

from failover.cli import render
from failover.cli.views.survivability import show
from failover.controller.status.survivability import sentence_of, survivability_row
from failover.forecast import Survivability
from failover.forecast.outcome import IdleWorkload
from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import WorkloadRef
from tests.telemetry.test_sinks import FOUND, outcome


def told(found: Survivability, capsys: pytest.CaptureFixture[str]) -> tuple[int, str]:
    code = show(survivability_row(found), render.Format.WIDE)
    return code, capsys.readouterr().out


def test_a_promise_that_nobody_can_show_to_hold_does_not_hold(capsys: pytest.CaptureFixture[str]) -> None:
    unseen = outcome("west", unseen=(ClusterName("west-1"),), unshown=(ApplicationName("shop"),))
    code, text = told(Survivability(outcomes=(outcome("east"), unseen)), capsys)
    assert code == 3
    assert "unknown" in text
    assert re.search(r"could not be read[^:]*too low: west-1", text)
    assert "may not survive the loss of region/west" in text
    assert "every objective" not in text


def test_who_waits_for_a_person_is_named(capsys: pytest.CaptureFixture[str]) -> None:
    shop = ApplicationName("shop")
    code, text = told(
        Survivability(outcomes=(outcome("west", replaced=0, waiting=4, waits=(shop,), broken=(shop,)),)),
        capsys,
    )
    assert code == 3
    assert "BY OPERATOR" in text
    assert re.search(r"moved manually[^:]*: shop", text)
    assert "shop would not survive the loss of region/west" in text


def test_an_unseen_cluster_without_a_promise_is_no_alarm(capsys: pytest.CaptureFixture[str]) -> None:
    code, text = told(Survivability(outcomes=(outcome("west", unseen=(ClusterName("west-1"),)),)), capsys)
    assert code == 0
    assert "no objectives are set" in text


def test_what_runs_nowhere_keeps_no_promise(capsys: pytest.CaptureFixture[str]) -> None:
    web = WorkloadRef(object_kind="Deployment", namespace="shop", name="web")
    idle = IdleWorkload(application=ApplicationName("shop"), workload=web, promised=True)
    found = Survivability(outcomes=(outcome("east"),), idle=(idle,))
    code, text = told(found, capsys)
    assert code == 3
    assert "shop: deployment/shop/web runs in no cluster" in text
    assert "every objective" not in text
    assert "deployment/shop/web of shop runs in no cluster" in sentence_of(found)
    assert told(replace(found, idle=(replace(idle, promised=False),)), capsys)[0] == 0


def test_the_calendar_says_in_a_sentence_what_is_broken_and_what_is_unknown() -> None:
    assert re.fullmatch(r"[^:;]*are not met: shop would not survive [a-z ]*region/north", sentence_of(FOUND))
    assert re.fullmatch(
        r"[^:;]*may not be met: shop may not survive [a-z ]*region/west; \w+ west-1 could not be read \w+",
        sentence_of(Survivability(outcomes=FOUND.outcomes[::2])),
    )
    unseen = outcome("west", unseen=(ClusterName("west-1"),))
    assert re.fullmatch(
        r"[^:;]*are met; [a-z ]*region/west is unknown: \w+ west-1 could not be read \w+",
        sentence_of(Survivability(outcomes=(outcome("east"), unseen))),
    )
