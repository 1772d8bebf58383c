"""What `status` says of a member of etcd that does not serve."""

import re

import pytest

from failover.cli import render
from failover.cli.views.status import show
from failover.status.condition import Condition
from failover.status.conditions import conditions_of
from failover.status.headline import headline_of
from failover.status.times import seconds_of
from tests.cli.statuses import Row, healthy_fleet
from tests.cli.test_status_screen import screen


def without_member(*, controller: str, api_error: str) -> Row:
    """The witness west-1 has lost its member."""
    status, names = healthy_fleet(), ("north-1", "south-1", "west-1")
    well = {"leads": False, "voters": 3, "used_bytes": 0, "quota_bytes": 0, "trouble": ""}
    status["members"] = [well | {"name": one, "address": f"{one}.test:2379"} for one in names]
    status["members"][2] |= {"voters": 0, "trouble": "refuses connections"}
    status["controllers"] = [
        {"holder": one, "vantage": one, "state": state}
        for one, state in zip(names, ("acts", "stands by", controller), strict=True)
    ]
    status["clusters"][2] |= {
        "witness": True,
        "reachable": False,
        "verdict": "UNKNOWN",
        "inventory_error": api_error,
    }
    return status


def told(status: Row) -> tuple[str, Condition]:
    found = conditions_of(status, seconds_of(status["at"]))
    return headline_of(status, found)[1], next(one for one in found if one.code == "store-member")


def test_the_first_line_names_a_lost_witness_and_its_cost() -> None:
    headline, condition = told(without_member(controller="silent", api_error="refused"))
    assert "nothing would fail over" in condition.sentence
    assert re.match(r"[\w ]*witness .*west-1 in region west is unreachable.*prevent failover", headline)


def test_a_witness_whose_pods_restart_is_not_called_lost() -> None:
    headline, member = told(without_member(controller="silent", api_error=""))
    assert ("witness" in headline, "--replace" in member.sentence) == (False, False)


def test_a_member_that_is_down_beside_its_controller_may_have_lost_its_volume() -> None:
    _, member = told(without_member(controller="stands by", api_error=""))
    assert re.search(r"If .*lost its volume.*`failover install --replace west-1`", member.sentence)


def test_a_member_behind_a_bad_network_is_not_to_be_replaced() -> None:
    _, member = told(without_member(controller="stands by", api_error="timed out"))
    assert ("network" in member.sentence, "--replace" in member.sentence) == (True, False)


@pytest.mark.parametrize("region_lost", [False, True])
def test_the_screen_says_once_why_a_member_does_not_serve_and_only_json_has_grpcs_text(
    region_lost: bool, capsys: pytest.CaptureFixture[str]
) -> None:
    status = without_member(controller="stands by", api_error="")
    status["members"][2]["error"] = "getsockopt(SO_ERROR): Connection refused"
    status["clusters"][2]["serves"] = not region_lost
    shown = "\n".join(screen(status, columns=400, wide=True))
    assert (shown.count("refuses connections"), "getsockopt" in shown) == (1, False), shown
    assert "etcd: north-1 follows, south-1 follows, west-1 unavailable" in shown
    assert "getsockopt" not in "".join(screen(status))
    show(status, render.Format.JSON)
    assert "getsockopt" in capsys.readouterr().out


def test_the_missing_endpoint_of_a_witness_is_not_shown_as_a_fault() -> None:
    status = without_member(controller="stands by", api_error="")
    status["clusters"][2]["sentence"] = "has no `endpoint`"
    shown = "\n".join(screen(status, columns=400, wide=True))
    assert ("witness: it serves no clients" in shown, "has no `endpoint`" in shown) == (True, False), shown
