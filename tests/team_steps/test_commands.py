"""`failover step` as a person types it, in a lab: from a laptop, and without a controller."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from failover.cli import exit_codes
from failover.model import api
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


def test_a_person_decides_each_step_that_waits(shop: Shop, tmp_path: Path) -> None:
    laptop = Laptop(shop.lab.folder / "lab-admin.config", tmp_path / "laptop")
    shown = laptop.run("drain north --application ledger --yes", exit_codes.PARTIAL)
    assert "Is support told?\n  `failover step confirm ledger ask --reason TEXT`" in shown
    assert "stays open" in shown
    assert "$ failover step skip ledger ask --reason TEXT" in laptop.run("step list ledger")

    for line, code, answer in (
        ("step list leger", exit_codes.USAGE, "did you mean 'ledger'"),
        ("step skip ledger ask", exit_codes.USAGE, "--reason"),
        ("step skip leger ask --reason typo", exit_codes.USAGE, "there is no application 'leger'"),
        ("step skip ledger aks --reason typo", exit_codes.USAGE, "its steps are ask, warm"),
        ("step skip ledger ask --cluster moon --reason typo", exit_codes.REFUSED, "no decision in moon"),
        ("step retry ledger ask --reason early", exit_codes.REFUSED, "has not failed"),
    ):
        assert answer in laptop.run(line, code)

    shown = laptop.run("step confirm ledger ask --reason told", exit_codes.PARTIAL)
    assert "CronJob ledger/warm does not exist" in shown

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
