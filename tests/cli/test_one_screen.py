"""`failover status` fits 24 lines of 80 columns however large the fleet is, says each thing once, and cuts no command."""

import re
import shlex
from copy import deepcopy
from typing import Any

import pytest

from failover.cli import render
from failover.cli.views.status_entries import ScreenEntry, wrap_text
from failover.status.of_etcd import etcd_conditions
from tests.cli.statuses import at, blind, healthy_fleet, leave, lose, run
from tests.cli.test_service_screens import explained
from tests.cli.test_status_screen import paused, screen, serving
from tests.support.database_fleet import NORTH, DatabaseFleet, database_policy, play

Row = dict[str, Any]
LONG = "production-europe-west-payments-and-billing-"


def forty_applications(regions: tuple[str, ...], *, lost: int, prefix: str = "app-") -> Row:
    status = healthy_fleet(regions)
    for region in regions[:lost]:
        lose(status, region)
    model = status["applications"][0] | {"service": "failing"}
    for place in model["clusters"]:
        place["published"] = True
    status["applications"] = [deepcopy(model) | {"name": f"{prefix}{number}"} for number in range(40)]
    return status


def fitted(status: Row) -> str:
    lines = screen(status)
    assert (len(lines) < 24, max(map(len, lines)) <= 80) == (True, True), "\n".join(lines)
    print(*lines, sep="\n")
    return re.sub(" +", " ", "\n".join(lines).replace("\\\n", ""))


def test_two_faults_and_forty_applications() -> None:
    status = blind(forty_applications(("north", "south", "west"), lost=1), "west-1")
    incident = {"began_at": at(180), "failed_from": at(180), "ended_at": None, "applications": ["app-0"]}
    shown = fitted(status | {"incidents": [incident | {"hurts": True, "moved": False, "causes": []}]})
    assert re.match(r"OUTAGE: .*40 of 40 applications fail\..* Began 3 min ago", shown)
    assert re.search(r"(?s)\n1\. region north is DOWN.*\n2\. .*401", shown)
    assert re.findall(r"\n (failover .*)", shown) == [
        "failover evacuate region/north",
        "failover validate --live",
    ]
    assert "north-1 south-1 west-1\napp-0 +39 failing 160/240 #1,#2 DOWN, in DNS in DNS in DNS\n" in shown


@pytest.mark.parametrize("lost", [5, 30])
def test_a_hundred_clusters_with_long_names_and_all_that_is_left_out_is_counted(lost: int) -> None:
    status = forty_applications(tuple(f"{LONG}{n}" for n in range(100)), lost=lost, prefix=LONG)
    for number, application in enumerate(status["applications"]):
        application["clusters"][50 + number]["service"] = "failing"
    shown = fitted(status)
    commands = re.findall(rf"\n failover evacuate region/{LONG}\d+(?: --override \S+)*\n", shown)
    more = {noun: int(count) for count, noun in re.findall(r"(\d+) more (\w+?)s?\b", shown.splitlines()[-1])}
    assert len(commands) >= 5
    assert re.search(rf"billing-0 failing .*DOWN, in DNS: \S+-0-1 \+{lost - 1}", shown)
    assert len(commands) + more.get("cause", 0) == lost
    assert shown.count(" failing ") + more["application"] == 40
    assert fitted(leave(paused(status))).startswith("STALE: ")


def test_a_lost_writer_and_a_refusing_name_server_are_each_told_once() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.zones["example-test"].primary.faults.refuse_updates = True
        fleet.kill(NORTH)
        await fleet.clock.sleep(45)
        status = fleet.controller.status() | {"controller": "acting", "age_s": 0.0}
        shown, wide = fitted(status), " ".join(screen(status, wide=True))
        assert [shown.count(one) for one in ("REFUSED", "north is DOWN", "no writer")] == [1, 1, 1]
        assert wide.count("REFUSED") == 1, wide
        for text in (shown, explained(status)):
            assert "failover database promote orders --to south-1 --accept-loss" in text
        assert not re.search(r"\b(acting|copy)\b", shown + wide)

    play(story, database_policy(beside=False))


def test_a_calm_fleet_and_a_drain_need_half_a_screen() -> None:
    status = serving(forty_applications(("north", "south", "west"), lost=0))
    assert len(screen(status)) == 9
    shown = fitted(run(status, "running", kind="drain"))
    assert shown.startswith("RUNNING: Clients are served.\n\n* drain of region/south, 8 of 10 changes done.")
    assert shown.count("\n") < 12


def test_a_stale_status_promises_nothing_that_only_a_leader_would_do() -> None:
    shown = fitted(leave(run(lose(healthy_fleet()), "running")))
    assert shown.startswith("STALE: this status is 3 min old. What clients get now is unknown.")
    assert "is running" not in shown


def test_without_a_quorum_the_screen_says_so_and_offers_the_way_out() -> None:
    status = leave(lose(healthy_fleet())) | {"controller": "no word from any leader without etcd"}
    status["leader"]["copy"] = {"trouble": "etcd has no quorum", "quorum": False}
    shown = " ".join(fitted(status).split())
    assert re.search("etcd has no quorum.*other controllers are dead.* failover store detach", shown)


def test_a_long_command_can_be_pasted_and_one_in_a_text_is_whole_or_absent() -> None:
    command = f"failover drain cluster/{LONG}1 --application {LONG}2 --reason 'it is  slow'"
    _, *lines = ScreenEntry(mark="1.", text="why " * 99, command=command).lines(render.Screen(columns=80), 1)
    assert max(map(len, lines)) <= 80
    assert shlex.split("\n".join(lines).replace("\\\n", "")) == shlex.split(command)
    assert wrap_text(f"To move it, run `{command}`.", 80, 1) == ["To move it, run …"]


@pytest.mark.parametrize("pod", ["", "failover-controller-0"])
def test_a_dead_controller_in_kubernetes_is_not_started_by_hand(pod: str) -> None:
    status = leave(healthy_fleet())
    status["leader"]["pod"] = pod
    shown = " ".join(fitted(status).split())
    assert bool(re.search(r"failover run\b", shown)) is not bool(pod)
    assert not pod or "failover runbook controller-dead" in shown


@pytest.mark.parametrize(
    "copy", [{"trouble": "any words", "left_behind": True}, {"trouble": "this controller was left behind by"}]
)
def test_a_controller_that_a_detach_left_behind_is_not_told_to_detach(copy: Row) -> None:
    status = leave(healthy_fleet()) | {"controller": "no word from any leader without etcd"}
    status["leader"]["copy"] = {"quorum": True, **copy}
    assert [one.code for one in etcd_conditions(status, 0.0)] == ["left-by-detach"]


@pytest.mark.parametrize(("kind", "word"), [("preparation", "pre-scaling"), ("switch", "switchover")])
def test_a_run_is_named_as_in_the_manual(kind: str, word: str) -> None:
    status = run(healthy_fleet(), "halted", kind=kind)
    shown = " ".join((*screen(status), *screen(status, wide=True)))
    assert word in shown
    assert not re.search(rf"\b{kind}\b", shown)


def test_a_leader_with_an_old_status_is_not_called_acting() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        old = {"controller": "acting, but its last status is 40 s old", "age_s": 40.0}
        status = fleet.controller.status() | old
        for text in (fitted(status), " ".join(screen(status, wide=True)), explained(status)):
            assert "acting" not in text
        assert "active, but" in explained(status)

    play(story, database_policy(beside=False))
