"""`failover step` as a person types it, in a lab: from a laptop, and without a controller."""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import yaml

from failover.cli import exit_codes
from failover.model import api
from tests.cli.running import failover
from tests.cli.test_habits import COMPLETION
from tests.remote.laptops import Laptop, ask
from tests.support.shop import Shop


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    """`ledger` asks a question, and then has a step whose CronJob does not exist."""
    made = Shop(tmp_path / "lab", remote=True)
    try:
        file = made.lab.policies / "applications.yaml"
        applications = list(yaml.safe_load_all(file.read_text()))
        applications[-1]["spec"]["steps"] = [
            {"name": "ask", "at": "before", "confirm": "Is support told?"},
            {"name": "warm", "at": "before", "job": "ledger/warm"},
        ]
        file.write_text(yaml.safe_dump_all(applications))
        made.open()
        yield made
    finally:
        made.lab.stop()


def on_terminal(shop: Shop, line: str, answer: str) -> tuple[int, str]:
    """The exit code and messages of a command whose question a person answers."""
    keyboard, terminal = os.openpty()
    command = [sys.executable, "-m", "failover", *line.split()]
    environment = shop.environment | {"COLUMNS": "500", "NO_COLOR": "1"}
    with open(keyboard, "r+b", buffering=0) as screen:
        process = subprocess.Popen(command, env=environment, stdin=terminal, stdout=terminal, stderr=terminal)
        os.close(terminal)
        screen.write(f"{answer}\n".encode())
        shown = b""
        with suppress(OSError):  # Linux reports the end of a terminal's output as an error
            while chunk := screen.read(4096):
                shown += chunk
    return process.wait(120), shown.decode()


def test_a_person_decides_each_step_that_waits(shop: Shop, tmp_path: Path) -> None:
    laptop = Laptop(shop.lab.folder / "lab-admin.config", tmp_path / "laptop")
    shown = laptop.run("drain north --application ledger --override step-unready --yes", exit_codes.PARTIAL)
    assert "Is support told?\n  `failover step confirm ledger ask --reason TEXT`" in shown
    assert "stays open" in shown
    assert "$ failover step skip ledger ask --reason TEXT" in laptop.run("step list ledger")
    completed = failover("step", "skip", "ledger", "", state=shop.lab.state, module=COMPLETION)
    assert completed.stdout.split() == ["ask", ":4"], "only the step that waits"

    for line, code, answer in (
        ("step list leger", exit_codes.USAGE, "did you mean 'ledger'"),
        ("step skip ledger ask", exit_codes.USAGE, "--reason"),
        ("step skip leger ask --reason typo", exit_codes.USAGE, "there is no application 'leger'"),
        ("step skip ledger aks --reason typo", exit_codes.USAGE, "its steps are ask, warm"),
        ("step skip ledger ask --cluster moon --reason typo", exit_codes.REFUSED, "no decision in moon"),
        ("step retry ledger ask --reason early", exit_codes.REFUSED, "has not failed"),
    ):
        assert answer in laptop.run(line, code)

    code, shown = on_terminal(shop, "step skip ledger ask --reason unsure", "no")
    assert (code != exit_codes.DONE, "Is support told?" in shown, "is skipped" in shown) == (
        True,
        True,
        False,
    )
    other = Path(shutil.copytree(shop.lab.policies, tmp_path / "other"))
    (other / "applications.yaml").write_text(
        (other / "applications.yaml").read_text().replace("told?", "awake?")
    )
    code, shown = on_terminal(shop, f"step confirm ledger ask --reason told --policies {other}", "ask")
    assert shown.count(f"using the controller's policy, not the one in {other}") == 1, shown
    assert (code, "CronJob ledger/warm does not exist" in shown) == (exit_codes.PARTIAL, True), shown

    # The retry fails too, so a request that took effect twice would make a third attempt.
    retry = {"application": "ledger", "step": "warm", "decision": "retry", "reason": "once"}
    first = ask(shop, laptop.token, api.DECIDE_STEP, retry, Failover_Request="the-retry")
    shop.until(lambda status: (status["steps"][1]["attempt"], status["steps"][1]["state"]) == (2, "failed"))
    assert ask(shop, laptop.token, api.DECIDE_STEP, retry, Failover_Request="the-retry") == first

    shop.lab.kill("controller")
    done = shop.failover(
        "step", "skip", "ledger", "warm", "--reason", "cold is fine", "--take-over", "-o", "json"
    )
    assert done.returncode == exit_codes.DONE, done.stderr
    assert [(step["state"], step["attempt"]) for step in json.loads(done.stdout)] == [
        ("confirmed", 1),
        ("skipped", 2),
    ]
