"""A suggested command reaches the same target as the command that suggested it, and a suggested value keeps its text."""

import re
import shlex
from collections.abc import Iterator
from contextlib import redirect_stdout
from pathlib import Path
from typing import Any

import pytest

from failover.cli import advice, render
from failover.cli.membership.context_names import join_command
from failover.cli.refusals import refusal_text
from failover.policy.yaml_reader import read_text
from failover.policy.yaml_writer import block_yaml, flow_yaml
from tests.cli.running import failover
from tests.cli.statuses import healthy_fleet, lose
from tests.cli.test_status_screen import screen
from tests.promises.doors import command_line

LOCAL = "--state '/my state' --policies=mine --kubeconfig west.conf"


def commands(group: Any, *names: str) -> Iterator[tuple[str, set[str]]]:
    for name, command in group.commands.items():
        if hasattr(command, "commands"):
            yield from commands(command, *names, name)
        else:
            yield " ".join((*names, name)), {option for given in command.params for option in given.opts}


def test_each_command_gets_exactly_the_target_options_that_it_takes() -> None:
    with advice.target_of(shlex.split(LOCAL)):
        for name, options in commands(command_line()):
            suggested = f"failover {name} --grant" if name == "deploy" else f"failover {name}"
            added = set(shlex.split(advice.with_target(suggested))) - set(suggested.split())
            taken = options & {"--state", "--policies", "--kubeconfig"}
            assert {word for word in added if word.startswith("--")} == taken, name


@pytest.mark.parametrize(
    ("typed", "suggested", "printed"),
    [
        ("status", "failover drain east", "failover drain east"),
        ("--context prod status", "failover drain east", "failover drain east --context prod"),
        ("status --context=prod", "failover runbook drill", "failover runbook drill"),
        ("status --context prod", "failover sync --state x", "failover sync --state x"),
        (LOCAL, "failover deploy web", "failover deploy web --state '/my state' --policies mine"),
        (LOCAL, "failover policy push --yes", "failover policy push mine --yes --state '/my state'"),
        (LOCAL, "failover policy push other", "failover policy push other --state '/my state'"),
        (LOCAL, "failover rbac | kubectl apply -f -", "failover rbac --policies mine | kubectl apply -f -"),
        (
            "--context prod",
            "failover pause --reason 'a | b'",
            "failover pause --reason 'a | b' --context prod",
        ),
        (LOCAL, "kubectl --context a get pods", "kubectl --kubeconfig west.conf --context a get pods"),
        ("--kubeconfig a:b", "kubectl --context a get pods", "KUBECONFIG=a:b kubectl --context a get pods"),
        ("run --policies store:", "failover validate", "failover validate"),
    ],
)
def test_a_suggestion_is_completed_once(typed: str, suggested: str, printed: str) -> None:
    with advice.target_of(shlex.split(typed)):
        assert advice.with_target(suggested) == printed
        assert advice.with_target(printed) == printed


@pytest.mark.parametrize("wide", [False, True])
def test_status_offers_commands_for_the_fleet_that_it_shows(wide: bool) -> None:
    with advice.target_of(["status", "--context", "prod"]):
        shown = "\n".join(screen(lose(healthy_fleet(), "north"), columns=200, rows=100, wide=wide))
    offered = re.findall(r"failover (?:evacuate|status|explain)[^`\n]*", shown)
    assert any("evacuate" in command for command in offered)
    assert [command for command in offered if "--context prod" not in command] == []


def test_a_narrow_terminal_does_not_cut_the_options_off_a_command() -> None:
    refusal = {
        "application": "",
        "code": "x",
        "sentence": "run `failover sync`",
        "evidence": [],
        "overridable": True,
    }
    with (
        advice.target_of(["--context", "production"]),
        redirect_stdout(render.TextPage(render.Screen(columns=30))) as page,
    ):
        for line in refusal_text([refusal], "failover drain east --override x").splitlines():
            render.paragraph(line)
    assert "`failover sync --context production`" in page.getvalue()
    assert "failover drain east --override x --context production\n" in page.getvalue()


def test_an_error_names_the_folder_that_was_given(tmp_path: Path) -> None:
    folder = str(tmp_path / "my policies")
    told = failover("join", "east", "--policies", folder, state=tmp_path).stderr
    assert f"`failover init CONTEXT --policies '{folder}'`" in told


def test_join_names_the_cluster_unless_its_context_does() -> None:
    assert join_command("gke_shop_europe_east", "east") == "failover join gke_shop_europe_east"
    assert join_command("an admin", "west", "--rebuilt") == "failover join 'an admin' --name west --rebuilt"


@pytest.mark.parametrize(
    "text",
    ["1.10", "010", "1e3", "1E+3", "no", "y", "True", "null", "2030-01-31", "12:30", "*.a", "a, b", ""],
)
def test_written_text_is_read_back_as_the_same_text(text: str) -> None:
    for written in (flow_yaml({"name": text}), block_yaml({"name": text})):
        (document,), problems = read_text("file", written)
        assert (document.data, problems) == ({"name": text}, [])
