"""What people type out of habit: `--version`, `help`, a folder as argument, and Tab."""

import json
import socket
from importlib.metadata import version
from pathlib import Path

import certifi
import pytest

from failover.cli.refusals import refusal_text
from tests.cli.running import ROOT, failover
from tests.cli.statuses import RUN, healthy_fleet, run
from tests.cli.test_command_line import a_status

COMPLETION = "failover.cli.kubectl_completion"


def test_the_version_is_printed(tmp_path: Path) -> None:
    done = failover("--version", state=tmp_path)
    assert (done.returncode, done.stdout.strip()) == (0, version("failover"))


def test_help_begins_with_examples_and_the_most_used_commands(tmp_path: Path) -> None:
    done = failover("help", state=tmp_path)
    marks = [
        "failover lab run demo",
        "Most used",
        " survivability ",
        "Try and rehearse",
        " drill ",
        "Deploy applications",
        " delete ",
    ]
    positions = [done.stdout.index(mark) for mark in marks]
    assert (done.returncode, positions) == (0, sorted(positions))


def test_help_explains_a_command(tmp_path: Path) -> None:
    explained = failover("help", "drill", "run", state=tmp_path).stdout
    assert "Run a drill now" in explained
    assert explained == failover("drill", "run", "--help", state=tmp_path).stdout
    assert failover("help", "nonsense", state=tmp_path).returncode == 64


def test_validate_takes_a_folder(tmp_path: Path) -> None:
    assert failover("validate", str(ROOT / "policies"), state=tmp_path, policies=tmp_path).returncode == 0
    assert failover("validate", str(tmp_path), state=tmp_path).returncode == 1
    assert failover("validate", "a", "--policies", "b", state=tmp_path).returncode == 64


def test_a_refusal_ends_in_no_bare_name() -> None:
    refusal = {"application": "", "code": "busy", "sentence": "too many (lost: south)", "overridable": True}
    assert refusal_text([refusal | {"evidence": ["south"]}], "").endswith("too many (lost: south)")
    assert refusal_text([refusal | {"evidence": ["west", "room=2"]}], "").endswith("evidence: west, room=2")


@pytest.fixture(scope="module")
def state(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("state")
    status = run(healthy_fleet(), "awaiting-approval")
    status["applications"].append(status["applications"][0] | {"name": "s;$(date)"})
    drill = {"name": "monthly", "how": "plan", "suspended": True, "next": None, "next_domain": "region/north"}
    drill |= {"last": None, "last_played": None, "last_success_at": None, "unplayed": 0}
    status["drills"] = {"schedule": [drill], "under_way": None, "holds_away": "", "incident": None}
    status["drills"] |= {key: [] for key in ("stranded", "recent", "promises", "too_short")}
    status["steps"] = [{"name": "prepare", "commands": []}, {"name": "promote", "commands": ["a decision"]}]
    a_status(folder, json.dumps(status))
    return folder


@pytest.mark.parametrize(
    ("line", "offered"),
    [
        ("evacuate region/", ["region/north", "region/south", "region/west"]),
        ("status sh", ["shop"]),
        ("step retry sh", ["shop"]),
        ("step retry shop pr", ["promote"]),
        ("drain north -a s", ["shop"]),
        ("approve ", [RUN, "region/south"]),
        ("runbook region-l", ["region-lost"]),
        ("evacuate north --override capacity", ["capacity-floor"]),
        ("drill run ", ["monthly"]),
        ("cordon vantage/e", ["vantage/elsewhere"]),
    ],
)
def test_names_complete(state: Path, line: str, offered: list[str]) -> None:
    done = failover(*line.split(" "), state=state, module=COMPLETION)
    assert (done.stdout.split(), done.stderr) == ([*offered, ":4"], "")


def test_completion_is_silent_without_a_status(tmp_path: Path) -> None:
    done = failover("evacuate", "", state=tmp_path, module=COMPLETION)
    assert (done.returncode, done.stdout.split(), done.stderr) == (0, [":0"], "")


def test_completion_gives_up_on_a_controller_that_never_answers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        monkeypatch.setenv("FAILOVER_CONTROLLERS", f"https://127.0.0.1:{silent.getsockname()[1]}")
        monkeypatch.setenv("FAILOVER_TOKEN", "a" * 43)
        monkeypatch.setenv("FAILOVER_CA_FILE", certifi.where())
        done = failover("evacuate", "", state=tmp_path, module=COMPLETION)
        silent.setblocking(False)
        silent.accept()[0].close()  # it was asked
    assert (done.returncode, done.stdout.split(), done.stderr) == (0, [":0"], "")


def test_a_context_does_not_hide_the_command_from_completion(tmp_path: Path) -> None:
    done = failover("--context", "prod", "runbook", "region-l", state=tmp_path, module=COMPLETION)
    assert done.stdout.split() == ["region-lost", ":4"]
