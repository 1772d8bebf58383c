"""What a person on call reads first in `failover status`, and that it fits the terminal."""

import contextlib
import fcntl
import io
import json
import os
import pty
import re
import signal
import struct
import subprocess
import sys
import termios
import time
from contextlib import redirect_stdout
from pathlib import Path
from typing import Any

import pytest

from failover.cli import render
from failover.cli.views.status import show
from failover.controller.clock import SystemClock
from failover.status.condition import Condition, Shown
from failover.status.conditions import conditions_of
from failover.store.sqlite import SQLiteStore
from tests.cli.statuses import RUN, at, blind, healthy_fleet, leave, lose, lose_zone, refuse, run

Row = dict[str, Any]


def tasks(status: Any) -> list[Condition]:
    return [one for one in conditions_of(status, time.time()) if one.shown is Shown.TASK]


def screen(
    status: Row, *, columns: int = 80, rows: int = 24, colours: bool = False, wide: bool = False
) -> list[str]:
    """The lines that a terminal of this size gets."""
    size = render.Screen(columns=columns, rows=rows, colours=colours)
    with redirect_stdout(render.TextPage(size)) as page:
        show(status, render.Format.WIDE if wide else render.Format.TABLE)
    return page.getvalue().splitlines()


def paused(status: Row) -> Row:
    return status | {"pause": {"by": "ada@desk", "at": at(60), "reason": "drill"}}


def serving(status: Row) -> Row:
    return status | {"applications": [one | {"service": "serving"} for one in status["applications"]]}


def returned(status: Row) -> Row:
    status["clusters"][1]["duplicates"] = [{"run": RUN, "replicas": 4, "domain": "region/south"}]
    return status


def without_clients(status: Row) -> Row:
    status["clusters"][1]["not_returned"] = [{"domain": "region/south", "applications": ["shop"]}]
    return status


def flapping(status: Row) -> Row:
    status["alerts"].append(
        {
            "code": "intermittent",
            "subject": "south-1",
            "sentence": "south-1 failed 48 % of the time in the last 10 min, seen by 4 of 5 vantages",
            "since": at(60),
            "page": True,
        }
    )
    return status


def recommended(status: Row) -> Row:
    refusal = {
        "code": "mode",
        "sentence": "mode recommend",
        "evidence": [],
        "application": "shop",
        "overridable": False,
    }
    plan = {
        "run_kind": "evacuation",
        "domain": "region/south",
        "plan": "d",
        "applications": ["shop"],
        "reasons": [],
    }
    return status | {"refusals": [refusal], "recommendations": [plan]}


def in_mode_recommend(status: Row) -> Row:
    return status | {"applications": [one | {"mode": "recommend"} for one in status["applications"]]}


def with_second_provider(status: Row) -> Row:
    status["clusters"][2]["provider"] = "beta"
    return status


STORIES = [
    pytest.param(
        recommended(lose(healthy_fleet())),
        "OUTAGE: region south is DOWN. Automation only recommends",
        "failover evacuate region/south",
        id="mode recommend",
    ),
    pytest.param(
        in_mode_recommend(lose(healthy_fleet(), confirmed=False)),
        "OUTAGE: region south is DOWN. Automation only recommends",
        "failover evacuate region/south",
        id="mode recommend, not confirmed yet",
    ),
    pytest.param(
        with_second_provider(lose(lose(healthy_fleet(), "north")))
        | {"freeze": {"sentence": "2 regions look wrong", "regions": [], "since": at()}},
        "OUTAGE: 1. provider alpha (north, south) is DOWN. Automation is frozen,",
        "failover evacuate provider/alpha",
        id="a provider died",
    ),
    pytest.param(
        lose(lose(healthy_fleet(), "north"))
        | {"freeze": {"sentence": "2 regions look wrong", "regions": [], "since": at()}},
        "OUTAGE: 1. … is DOWN. Automation is frozen, … 2. … is DOWN.",
        "failover evacuate region/north",
        id="two regions died",
    ),
    pytest.param(
        with_second_provider(lose(lose(healthy_fleet(), "north")))
        | {"freeze": {"sentence": "2 regions look wrong", "regions": [], "since": at()}}
        | {
            "preparations": [
                {"domain": f"region/{name}", "replicas": 2, "ready": 2} for name in ("north", "south")
            ]
        },
        "OUTAGE: 1. provider … frozen, so no traffic is moved; 4 replacement replicas are ready elsewhere.",
        "failover evacuate provider/alpha",
        id="replacements were started before a freeze",
    ),
    pytest.param(healthy_fleet(), "OK: all 3 clusters are healthy", "", id="all is well"),
    pytest.param(
        lose(healthy_fleet(), confirmed=False),
        "OUTAGE: region south is DOWN. Nothing is moved … confirmed.",
        "failover evacuate region/south",
        id="a region just died",
    ),
    pytest.param(
        lose(healthy_fleet(), confirmed=False)
        | {"preparations": [{"domain": "region/south", "replicas": 4, "ready": 0}]},
        "OUTAGE: region south is DOWN. Nothing is moved … confirmed; 4 … prepared",
        "failover evacuate region/south",
        id="replacements start before a loss is confirmed",
    ),
    pytest.param(
        run(lose(healthy_fleet()), "running"),
        "OUTAGE: region south is DOWN. The evacuation is running: 8 of 10 changes done.",
        "",
        id="a run is under way",
    ),
    pytest.param(
        serving(run(lose(healthy_fleet()), "done")),
        "OK: Clients are served. 1. region south is DOWN and was evacuated",
        "",
        id="moved away",
    ),
    pytest.param(
        lose_zone(run(lose(healthy_fleet()), "done")),
        "OUTAGE: region south is DOWN. … DNS … as soon as their zone can be read",
        "failover validate --live",
        id="replicas moved, names wait for DNS",
    ),
    pytest.param(
        run(lose(healthy_fleet()), "awaiting-approval"),
        "OUTAGE: region south is DOWN. The evacuation … waits for approval; `failover plan --run",
        f"failover approve {RUN}",
        id="waits for approval",
    ),
    pytest.param(
        run(lose(healthy_fleet()), "halted"),
        "OUTAGE: region south is DOWN. The evacuation … is halted: automation is frozen.",
        f"failover resume-run {RUN}",
        id="halted",
    ),
    pytest.param(
        refuse(lose(healthy_fleet())),
        "OUTAGE: region south is DOWN. … blocked by rule `rate`.",
        "failover evacuate region/south",
        id="a rule stops automation",
    ),
    pytest.param(
        paused(lose(healthy_fleet())),
        "OUTAGE: region south is DOWN. Automation is paused, so no … moved.",
        "failover evacuate region/south",
        id="lost while paused",
    ),
    pytest.param(paused(healthy_fleet()), "PAUSED: by ada@desk", "failover resume", id="paused"),
    pytest.param(
        returned(run(healthy_fleet(), "done")),
        "OK: all 3 clusters are healthy",
        "failover failback region/south",
        id="a region came back",
    ),
    pytest.param(
        without_clients(run(healthy_fleet(), "done", kind="steering")),
        "OK: all 3 clusters are healthy",
        "failover failback region/south",
        id="a region came back and kept its replicas",
    ),
    pytest.param(flapping(healthy_fleet()), "WARNING: south-1 fails again and again.", "", id="one flaps"),
    pytest.param(
        blind(healthy_fleet(), "north-1", "west-1"),
        "WARNING: north-1 has not been read … west-1",
        "failover validate --live",
        id="credentials revoked",
    ),
    pytest.param(
        leave(run(lose(healthy_fleet()), "running")),
        "STALE: this status is ",
        f"failover resume-run {RUN}",
        id="the controller is dead",
    ),
]


@pytest.mark.parametrize(("status", "first", "command"), STORIES)
def test_the_screen_says_what_is_wrong_and_what_is_done_about_it(
    status: Row, first: str, command: str
) -> None:
    """In `first`, … stands for any words."""
    shown = screen(status)
    word, _, story = first.partition(" ")
    assert shown[0].startswith(word)
    assert re.search(".*".join(map(re.escape, story.split("…"))), " ".join(" ".join(shown).split())), shown
    typed = [line.strip() for line in shown if line.startswith("   failover ")]
    assert command in typed if command else all(one.split()[1] in ("runbook", "explain") for one in typed)
    assert command in " ".join(screen(status, columns=400, wide=True))


def test_what_cannot_be_seen_is_one_task_for_each_kind() -> None:
    shown = " ".join(" ".join(screen(blind(healthy_fleet(), "north-1", "west-1"), wide=True)).split())
    assert shown.count("401 Unauthorized") == 1
    assert "Also look at west-1. Mend what it names" in shown


@pytest.mark.parametrize(
    ("verdict", "seconds", "said"),
    [
        ("UNKNOWN", 5, r"Too few vantages .*north-1.*automation waits"),
        ("UNKNOWN", 40, r"Too few vantages .*north-1.*no action for region north"),
        ("PATH_PROBLEM", 5, r"disagree .*north-1.*no action for region north"),
    ],
)
def test_a_region_without_a_verdict_is_a_task_from_the_first_second(
    verdict: str, seconds: float, said: str
) -> None:
    status = healthy_fleet()
    status["clusters"][0] |= {"verdict": verdict, "since": at(seconds)}
    status["warm_up"] = {"since": at(seconds), "cause": "policy", "vantages_ready": 0, "quorum": 3}
    (task,) = tasks(status)
    assert re.search(said, task.sentence)
    assert task.commands == ("failover probe",)


def test_the_command_names_the_rules_that_would_refuse_a_person_too() -> None:
    status = refuse(lose(healthy_fleet(), "north"))
    status["refusals"].append(status["refusals"][0] | {"code": "regions-at-once"})
    assert ("failover evacuate region/north --override regions-at-once",) in [
        task.commands for task in tasks(status)
    ]


def test_each_of_two_outages_is_told_with_its_own_rule() -> None:
    status = refuse(lose(lose(healthy_fleet(), "north"), "south"))
    (rate,) = status["refusals"]
    status["refusals"] = [
        rate | {"about": "south", "code": "regions-at-once"},
        rate | {"about": "north/shop"},
        rate | {"about": "zone/lab-test", "code": "journal"},
    ]
    assert re.search(r"north is DOWN\. [^.]*blocked by rule `rate`\.", " ".join(screen(status, columns=200)))
    north, south, zone = tasks(status)
    assert north.commands == ("failover evacuate region/north",)
    assert south.commands == ("failover evacuate region/south --override regions-at-once",)
    assert "rule `journal`" in zone.sentence


def test_a_journal_that_cannot_be_written_is_told_before_a_slow_cluster() -> None:
    status = healthy_fleet()
    status["clusters"][0]["verdict"] = "DEGRADED"
    status["leader"]["trouble"] = "disk I/O error"
    assert screen(status)[2].startswith("1. The journal cannot be written")


def test_a_cluster_with_too_few_replicas_for_its_clients_is_named() -> None:
    status = healthy_fleet()
    shop = next(item for item in status["applications"] if item["name"] == "shop")
    shop["intended"] = {"own": {"north-1": 8, "south-1": 4, "west-1": 4}}
    assert not tasks(status)
    shop["intended"]["starved"] = [{"cluster": "south-1", "ready": 4, "needed": 8, "stuck": False}]
    (task,) = tasks(status)
    assert "shop has too few ready replicas" in task.sentence
    assert "south-1 (4 of 8)" in task.sentence


def test_an_alert_without_a_remedy_waits_for_nobody() -> None:
    status = blind(healthy_fleet(), "north-1")
    status["alerts"][0] |= {"remedy": "", "commands": []}
    shown = "\n".join(screen(status, columns=200, wide=True))
    assert "WAITING FOR YOU" not in shown
    assert "! cluster north-1 has not been read" in shown


@pytest.mark.parametrize("columns", [80, 120])
@pytest.mark.parametrize(("status", "first", "command"), STORIES)
def test_it_fits_the_terminal(status: Row, first: str, command: str, columns: int) -> None:
    del first, command
    shown = screen(status, columns=columns)
    assert max(map(len, shown)) <= columns
    assert len(shown) < 24


def test_a_stale_status_repeats_what_was_known_with_its_age() -> None:
    shown = " ".join(screen(leave(lose(healthy_fleet())), columns=200, wide=True))
    assert "3 min ago: OUTAGE: region south is DOWN." in shown
    assert "south-1 south DOWN 3 min 0/4" in " ".join(shown.split())


def test_colour_repeats_what_a_word_says() -> None:
    status = lose(healthy_fleet())
    plain, coloured = screen(status), screen(status, colours=True)
    assert "\x1b[1;31mOUTAGE: " in " ".join(coloured)
    assert "\x1b" not in "".join(plain)
    bare = "\n".join(coloured)
    for code in (*render.Colour, 0):
        bare = bare.replace(f"\x1b[{code}m", "")
    assert bare.splitlines() == plain


def test_nothing_is_cut_where_stdout_is_no_terminal() -> None:
    status = lose(healthy_fleet())
    status["cordons"] = [
        {"target": "region/north", "by": "ada@desk", "reason": "maintenance, " * 20 + "done"}
    ]
    with redirect_stdout(io.StringIO()) as out:
        show(status, render.Format.TABLE)
    assert "maintenance, " * 20 + "done" in out.getvalue()
    assert "…" not in out.getvalue()


def test_what_a_server_answered_cannot_move_the_cursor() -> None:
    status = healthy_fleet()
    status["zones"][0]["error"] = "refused:\x1b[2J\nOK: all is well"
    text = "\n".join(screen(status))
    assert "\x1b" not in text
    assert "\nOK" not in text


# -- a watch -----------------------------------------------------------------------------------------------------------


def watched(state: Path, **environment: str) -> tuple[int, str]:
    """Exit code of `failover status -w` on a terminal of 80 x 24 after Ctrl-C, and all that it wrote."""
    keyboard, terminal = pty.openpty()
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 24, 80, 0, 0))
    process = subprocess.Popen(
        [sys.executable, "-m", "failover", "status", "-w", "--state", str(state)],
        stdin=terminal,
        stdout=terminal,
        stderr=terminal,
        env={**os.environ, "TERM": "xterm", **environment},
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
    )
    os.close(terminal)
    written = b""
    deadline = time.monotonic() + 60
    while written.count(b"\x1b[H") < 2 and time.monotonic() < deadline:
        written += os.read(keyboard, 65536)
    process.send_signal(signal.SIGINT)
    with contextlib.suppress(OSError):  # EIO: the program has gone
        while chunk := os.read(keyboard, 65536):
            written += chunk
    os.close(keyboard)
    return process.wait(timeout=30), written.decode()


async def test_a_watch_redraws_in_place_and_leaves_the_last_status_on_the_screen(tmp_path: Path) -> None:
    store = await SQLiteStore.open(tmp_path, SystemClock())
    await store.cas("status", 0, json.dumps(lose(healthy_fleet())))
    await store.close()
    code, written = watched(tmp_path, NO_COLOR="1")
    assert code == 130
    entered, left = written.index("\x1b[?1049h"), written.index("\x1b[?1049l")
    assert "\x1b[2J" not in written, "clearing the whole screen before each status would flicker"
    assert written[entered:left].count("\x1b[HSTALE: ") >= 2
    last = written[left:].replace("\r\n", "\n")
    assert "region south is DOWN." in last
    assert "\x1b[1;31m" not in written


def test_clients_of_a_degraded_cluster_are_left_to_a_person_where_others_are_healthy() -> None:
    status = healthy_fleet()
    for row in next(item for item in status["applications"] if item["name"] == "shop")["clusters"]:
        row["published"] = True
    for cluster in status["clusters"]:
        cluster["verdict"] = "DEGRADED"
    assert not tasks(status), "nobody serves better"
    status["clusters"][1]["verdict"] = "HEALTHY"
    status["clusters"][2]["verdict"] = "HEALTHY"
    (task,) = tasks(status)
    assert task.commands == ("failover drain cluster/north-1",)
    status = run(status, "running")
    status["runs"][0]["domain"] = "region/north"
    assert task not in tasks(status), "its clients are moving"


def test_an_application_that_is_slow_in_one_cluster_alone_is_moved_alone() -> None:
    status = healthy_fleet()
    for item in status["applications"]:
        for row in item["clusters"]:
            row["published"] = True
    slow = {"code": "degraded", "page": False, "sentence": "12 % of recent probes failed"}
    status["alerts"] = [{**slow, "subject": "shop@north-1"}]
    (task,) = tasks(status)
    assert task.commands == ("failover drain cluster/north-1 --application shop",)
    status["alerts"] = [{**slow, "subject": f"shop@{one['name']}"} for one in status["clusters"]]
    assert not tasks(status), "it is slow everywhere"


@pytest.mark.parametrize(("seconds_ago", "advised"), [(10, False), (130, True)])
def test_no_drain_is_advised_right_after_a_failback(seconds_ago: int, advised: bool) -> None:
    status = run(healthy_fleet(), "done", kind="failback", region="north")
    status["runs"][0]["closed_at"] = at(seconds_ago)
    for row in status["applications"][0]["clusters"]:
        row["published"] = True
    subject = f"{status['applications'][0]['name']}@north-1"
    status["alerts"] = [{"code": "degraded", "page": False, "sentence": "8 % failed", "subject": subject}]
    assert bool(tasks(status)) == advised


def test_replicas_that_were_set_back_after_an_earlier_loss_or_in_the_lost_cluster_are_no_task() -> None:
    sentence = f"helm set deployment/shop/web back to 2 after run {RUN} had set 3"
    earlier = run(run(lose(healthy_fleet()), "done", region="west"), "done", kind="failback", region="west")
    earlier["runs"][1]["id"] = "failb-2"
    earlier["clusters"][0]["taken_back"] = [sentence]
    lost = run(lose(healthy_fleet()), "done")
    next(one for one in lost["clusters"] if not one["serves"])["taken_back"] = [sentence]
    for status in (earlier, lost):
        assert not [one for one in tasks(status) if sentence in one.sentence]


def test_replicas_that_another_manager_took_away_after_a_loss_are_a_task() -> None:
    status = run(lose(healthy_fleet()), "done")
    status["clusters"][0]["taken_back"] = [
        f"argocd set deployment/shop/web in north-1 back to 4 after run {RUN}"
    ]
    (task,) = tasks(status)
    assert task.sentence.startswith(f"{status['clusters'][0]['taken_back'][0]}. ")
    assert "`kubectl scale`" in task.sentence
    whole = healthy_fleet()
    whole["clusters"][0]["taken_back"] = status["clusters"][0]["taken_back"]
    assert not tasks(whole)
    assert "argocd set deployment/shop/web" in " ".join(screen(whole, columns=200))


@pytest.mark.parametrize(
    ("cause", "epoch", "head", "told"),
    [("start", None, 0, 0), ("leadership", 1, 1, 0), ("start", None, 7, 1), ("leadership", 2, 7, 1), ("stall", 1, 1, 1)],
)  # fmt: skip
def test_a_controller_that_starts_again_tells_people_not_to_wait_for_it(
    cause: str, epoch: int | None, head: int, told: int
) -> None:
    status = healthy_fleet()
    for cluster in status["clusters"]:
        cluster |= {"verdict": "UNKNOWN", "since": at(5)}
    status["leader"] |= {"epoch": epoch, "journal_head": head}
    status["warm_up"] = {"since": at(5), "cause": cause, "vantages_ready": 0, "quorum": 3}
    assert [task.commands for task in tasks(status)] == [("failover probe",)] * told


def test_a_stale_status_does_not_claim_to_know_where_a_run_stopped() -> None:
    status: Any = leave(run(lose(healthy_fleet()), "running"))
    (told,) = (one for one in conditions_of(status, time.time()) if one.code == "run-stopped")
    assert re.search(r"was last seen at \d+ of \d+ changes", told.sentence)
