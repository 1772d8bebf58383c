"""The first screen of `failover status` says each fault once, in plain words, with a command that runs."""

import re
from dataclasses import replace

import pytest

from failover.cli.commands.install import runbook
from failover.cli.render import Format
from failover.cli.views.explain import explain
from failover.controller.decisions.offered_commands import dry_run, request_of_command
from failover.model.policy import DataProbe, Mode, Policy
from failover.model.probe_options import ProbeOptions
from failover.status.table import TABLE
from failover.status.times import seconds_of
from tests.cli.statuses import Row, at, blind, leave, lose_zone, run
from tests.cli.test_status_screen import screen
from tests.status.test_causes import CLUSTERS, causes, fail, served, south_lost
from tests.support.database_fleet import NORTH, SOUTH, DatabaseFleet, database_policy, play
from tests.support.policies import SLOW_PROBES, policy


def text(status: Row) -> str:
    return "\n".join(screen(status))


def probed_policy(mode: Mode) -> Policy:
    made = policy()
    return replace(
        made,
        databases=database_policy().databases,
        fleet=replace(made.fleet, timing=replace(SLOW_PROBES, confirm_s=20.0)),
        applications=(replace(made.applications[0], mode=mode, data_probe=DataProbe(path="/healthz")),),
    )


def current(fleet: DatabaseFleet) -> Row:
    return fleet.controller.conditions.fresh_status() | {"controller": "acting", "age_s": 0.0}


@pytest.mark.parametrize("verdict", ["UNKNOWN", "PATH_PROBLEM"])
def test_votes_are_left_out_only_where_a_cause_reports_the_place(verdict: str) -> None:
    status = fail(served(), "shop", *CLUSTERS)
    for one in status["applications"]:
        one["clusters"][0] |= {"verdict": verdict, "sentence": "0 voted up"}
    (note,) = (one for one in screen(status, columns=200) if one.startswith("*"))
    assert "ledger in north-1" in note


def test_a_partial_failure_is_its_error_and_its_share() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.paths.application_errors["shop", NORTH] = 0.4
        said = r"^1\. shop fails in north-1: server-error for \d\d % of requests\.$"
        await fleet.until(lambda: re.search(said, text(current(fleet)), re.MULTILINE), seconds=90, step=2.0)

    play(story, probed_policy(Mode.RECOMMEND))


@pytest.mark.parametrize(
    ("verdict", "said"), [("DATA_PLANE_DOWN", "its ingress fails"), ("ISOLATED", "cut off")]
)
def test_a_verdict_is_said_in_plain_words(verdict: str, said: str) -> None:
    status = south_lost()
    status["clusters"][1]["verdict"] = verdict
    assert said in text(status)
    assert verdict not in text(status)


def test_a_lost_writer_fails_writes_since_its_last_answer() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        began = fleet.clock.now().wall.timestamp()
        fleet.faults(NORTH).crashed = True
        await fleet.until(lambda: "has no writer" in text(current(fleet)), seconds=120, step=2.0)
        status = current(fleet)
        assert text(status).startswith("OUTAGE: Writes of shop fail. Began ")
        assert "the last was north-1" in text(status)
        assert re.search("shop +no writes", text(status))
        assert began - 10 <= seconds_of(causes(status, seconds_of(status["at"]))[0].since) <= began

    play(story, database_policy())


def test_a_refused_move_takes_one_line_and_names_the_cause_that_blocks_it(
    capsys: pytest.CaptureFixture[str],
) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.clusters[NORTH].faults.revoked = True
        fleet.paths.application_errors["shop", "west-1"] = 1.0
        await fleet.until(lambda: "its mode" in text(current(fleet)), seconds=180, step=5.0)
        shown = screen(current(fleet))
        assert shown[8:11] == [
            "   Automation is not allowed to move shop: its mode is `recommend`.",
            "   `drain` is refused (too little known capacity elsewhere): see cause 1.",
            "   failover explain shop",
        ]
        assert shown[2].startswith("1. Cluster north-1 has not been read")
        explain(current(fleet), "shop", Format.TABLE)
        (command,) = re.findall(r"Only if you accept the risk .*:\n +(.*)", capsys.readouterr().out)
        assert not dry_run(fleet.controller.context, request_of_command(command))

    play(story, probed_policy(Mode.RECOMMEND))


def test_an_api_server_adds_only_the_rows_of_applications_that_lack_something() -> None:
    status = blind(fail(served(), "shop", "west-1"), "north-1")
    assert "\nledger " not in text(status)
    status["applications"][0]["ready"] -= 1
    assert "\nledger " in text(status)


def test_an_unreadable_zone_comes_before_the_loss_that_it_blocks() -> None:
    assert [one.key for one in causes(lose_zone(south_lost()))] == ["zone/lab-test", "region/south"]


def test_a_dead_controller_is_not_restarted_without_its_options() -> None:
    assert "`--listen`.\n   failover runbook controller-dead\n" in text(leave(served()))


def test_a_command_that_only_prints_is_not_tried_as_a_change() -> None:
    rejoin = "failover database rejoin orders --member north-1 --discard"
    assert request_of_command(rejoin)
    assert not request_of_command(f"{rejoin} --print-commands")


def test_the_only_application_of_a_cluster_gets_one_drain() -> None:
    status = fail(served(), "ledger", "west-1")
    status["applications"][1]["clusters"][2]["published"] = False
    assert text(status).count("failover drain") == 1


def test_a_drained_cluster_that_fails_clients_again_says_how_it_got_them() -> None:
    status = fail(served(), "ledger", "west-1")
    move = {
        "applications": ["ledger"],
        "clusters": ["west-1"],
        "domain": "cluster/west-1",
        "run_kind": "drain",
    }
    status["moves"] = [move | {"since": status["at"], "had_failed": False, "used_again": True}]
    assert "A later run has put the drained west-1 back into DNS." in text(status)


def test_every_runbook_that_a_cause_may_offer_is_printed(capsys: pytest.CaptureFixture[str]) -> None:
    for name in {one.runbook for one in TABLE.values()}:
        runbook(name)
        assert capsys.readouterr().out.startswith("# ")


def test_a_standby_behind_an_unreadable_api_server_is_its_symptom() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.clusters[SOUTH].faults.revoked = fleet.faults(SOUTH).unreachable = True
        await fleet.until(
            lambda: {"copy-behind", "cluster-unreadable"} <= fleet.conditions().keys(), seconds=180, step=5.0
        )
        status = current(fleet)
        assert [one.key for one in causes(status, seconds_of(status["at"]))] == ["region/south"]
        assert "cannot be read" in fleet.conditions()["copy-behind"].summary

    play(story, database_policy())


@pytest.mark.parametrize("columns", [68, 56])
def test_the_table_cuts_no_state_or_cluster_name(columns: int) -> None:
    status = fail(south_lost(), "ledger", "west-1")
    (row,) = (one for one in screen(status, columns=columns) if one.startswith("ledger "))
    assert row.endswith("DOWN, in DNS: south-1; …")


def test_the_table_shortens_a_state_before_it_leaves_a_cluster_out() -> None:
    status = fail(south_lost(moved=True), "ledger", "west-1")
    move = {"applications": ["ledger"], "clusters": ["south-1"], "domain": "region/south"}
    status["moves"] = [move | {"run_kind": "steering", "since": status["at"], "had_failed": True}]
    assert "FAILS, in DNS: west-1; DOWN: south-1\n" in text(status)


@pytest.mark.parametrize(("first", "word"), [("none", "WARNING"), ("moved", "OUTAGE"), ("ended", "OUTAGE")])
def test_a_second_fault_continues_the_outage_before_it_pages(first: str, word: str) -> None:
    status = fail(south_lost(moved=True) if first == "moved" else served(), "ledger", "west-1")
    ledger = status["applications"][0]
    ledger["failures"][0] |= {"lasting": False, "since": at(20)}
    ledger["failing_since"] = at(40 if first == "ended" else 20)
    assert text(status).startswith(f"{word}: Clients of ledger fail.")
    ledger["failures"][0]["cause"] = "old-answers"
    assert text(status).startswith("WARNING")


def test_a_refused_drain_does_not_repeat_a_cause() -> None:
    status = fail(served(), "ledger", "west-1")
    status["applications"][0]["clusters"][2]["failure"]["since"] = at(1)
    (drain,) = re.findall("failover drain .*", text(status))
    assert "\n*" not in text(status | {"refused_commands": {drain: "no capacity"}})


def test_missing_votes_are_one_note() -> None:
    status = served()
    for place in status["applications"][0]["clusters"]:
        place |= {"verdict": "UNKNOWN", "sentence": "too few votes"}
        status["alerts"].append(
            {
                "code": "unknown",
                "subject": f"ledger@{place['cluster']}",
                "sentence": "too few votes",
                "page": False,
            }
        )
    assert re.findall(r"\n\* +(.*)", text(status)) == ["too few votes (and 2 more like it)."]


@pytest.mark.parametrize(
    ("ages_s", "named", "rollback"),
    [
        ((900, 95), True, True),
        ((95,), True, False),
        ((2000, 900), False, False),
        ((900, 95, 10), False, False),
    ],
)
def test_a_failure_everywhere_names_the_deploy_just_before_it(
    ages_s: tuple[int, ...], named: bool, rollback: bool
) -> None:
    status = fail(served(), "shop", *CLUSTERS)
    for age_s in ages_s:
        run(status, "done", kind="deploy")["runs"][-1] |= {"opened_at": at(age_s), "closed_at": at(age_s - 1)}
    assert ("started a deploy" in text(status), "deploy shop --previous" in text(status)) == (named, rollback)


def test_explain_offers_no_evacuation_for_a_failure_everywhere(capsys: pytest.CaptureFixture[str]) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        for cluster in CLUSTERS:
            fleet.paths.application_errors["shop", cluster] = 1.0
        await fleet.until(lambda: "no-target" in str(current(fleet)["refusals"]), seconds=120, step=5.0)
        explain(current(fleet), "shop", Format.TABLE)
        shown = capsys.readouterr().out
        assert (shown.count("no-target:"), shown.count("failover evacuate")) == (1, 0)

    play(story, probed_policy(Mode.AUTO))


def test_the_wide_status_announces_no_command_that_it_has_already_shown() -> None:
    lines = screen(fail(served(), "ledger", "south-1"), columns=400, wide=True)
    (index,) = (number for number, one in enumerate(lines) if "slowly or with errors" in one)
    assert "failover drain" in "".join(lines[: index + 2])
    assert not lines[index].endswith(":") or "failover drain" in "".join(lines[index + 1 : index + 2])


def test_a_probe_of_two_paths_is_not_called_a_request() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.paths.application_errors["shop", NORTH] = 0.4
        await fleet.until(lambda: "server-error for" in text(current(fleet)), seconds=90, step=2.0)
        assert "% of 2-path probes." in text(current(fleet))

    made, probe = probed_policy(Mode.RECOMMEND), DataProbe(options=ProbeOptions(more_paths=("/checkout",)))
    play(story, replace(made, applications=(replace(made.applications[0], data_probe=probe),)))


def test_a_step_names_its_run_while_another_awaits_approval() -> None:
    status = run(run(south_lost(), "awaiting-approval"), "running")
    status["runs"][-1] |= {"id": "evacu-2", "waits_for": "changes zone lab-test"}
    assert "Run evacu-2: changes zone lab-test." in text(status)
