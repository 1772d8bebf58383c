"""`--connection-drain` and `--keep-running` reach the controller, and an older controller cannot ignore them."""

import re
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner, Result

from failover.cli import exit_codes, run_plan
from failover.cli.commands.registry import app
from failover.cli.exit_codes import Stop
from failover.model import api
from tests.cli.test_plans import drain_plan, shown

Sent = list[tuple[str, dict[str, Any]]]


@pytest.fixture(scope="module")
def plain_plan() -> dict[str, Any]:
    return drain_plan()


@pytest.fixture
def sent(plain_plan: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> Sent:
    """The requests to a controller that skips unknown fields, as an older one does on its local socket."""
    requests: Sent = []

    def command(place: Any, route: api.Route[Any], request: api.Request, **_: Any) -> dict[str, Any]:
        requests.append((route.name, vars(request)))
        return plain_plan

    monkeypatch.setattr(run_plan, "command", command)
    return requests


def typed(line: str, folder: Path) -> Result:
    return CliRunner().invoke(app, [*line.split(), "--state", str(folder), "--policies", str(folder)])


@pytest.mark.parametrize(
    ("line", "field", "value"),
    [
        ("drain north --yes --connection-drain 1m30s", "connection_drain_s", 90),
        ("drain north --yes --connection-drain 0s", "connection_drain_s", 0),
        ("drain north --yes --connection-drain 0", "connection_drain_s", 0),
        ("failback north --yes --connection-drain 25s", "connection_drain_s", 25),
        ("rebalance --yes --connection-drain 25s", "connection_drain_s", 25),
        ("sync --yes --connection-drain 25s", "connection_drain_s", 25),
        ("plan north --kind drain --connection-drain 25s", "connection_drain_s", 25),
        ("drain north --yes --keep-running", "keep_running", True),
        ("plan north --kind drain --keep-running", "keep_running", True),
    ],
)
def test_nothing_starts_if_the_controller_skips_the_flag(
    line: str, field: str, value: object, sent: Sent, tmp_path: Path
) -> None:
    stop = typed(line, tmp_path).exception
    assert [(route, fields[field]) for route, fields in sent] == [("plan", value)]
    assert isinstance(stop, Stop)
    assert (stop.code, "the controller is older" in str(stop)) == (exit_codes.USAGE, True)


def test_without_the_flags_an_older_controller_gets_no_new_field(sent: Sent, tmp_path: Path) -> None:
    typed("drain north --dry-run", tmp_path)
    ((_, fields),) = sent
    assert not {"connection_drain_s", "keep_running"} & fields.keys()


def test_a_duration_needs_its_unit(sent: Sent, tmp_path: Path) -> None:
    assert "not a valid duration" in typed("drain north --connection-drain 25", tmp_path).output
    assert not sent


def test_the_plan_says_what_happens_to_open_connections(plain_plan: dict[str, Any]) -> None:
    text = shown(plain_plan)
    assert re.search(r"last replicas [\w ]*shop [\w ]*north-1 stop once the ingress has closed", text)
    assert "they keep running" in text
