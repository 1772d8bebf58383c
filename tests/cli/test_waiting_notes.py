"""Why replicas cannot start, as `status` and `explain` say it."""

import re
import time
from typing import Any

import pytest

from failover.cli import render
from failover.status.waiting import waiting_in, waiting_notes


def row(
    replicas: int = 2, reason: str = "ImagePullBackOff", message: str = 'Back-off pulling image "shop:7"'
) -> Any:
    return {
        "replicas": replicas,
        "cause": "failing",
        "since": "2026-03-01T12:00:00Z",
        "reason": reason,
        "message": message,
    }


def shop(*clusters: Any) -> list[Any]:
    return [{"name": "shop", "clusters": clusters}]


def held(name: str, *waiting: Any, serves: bool = True) -> Any:
    return {"cluster": name, "serves": serves, "waiting": waiting}


def test_one_line_for_each_reason_names_every_cluster() -> None:
    quota = row(1, "FailedCreate", "exceeded quota: few")
    found = waiting_notes(shop(held("north", row()), held("west", row(3), quota), held("east")))
    assert [*found] == [
        'shop: 5 replicas cannot start in north, west: ImagePullBackOff: Back-off pulling image "shop:7"',
        "shop: 1 replica cannot start in west: FailedCreate: exceeded quota: few",
    ]


def test_a_lost_cluster_and_a_controller_of_an_earlier_version_say_nothing() -> None:
    assert not [*waiting_notes(shop(held("north", row(), serves=False), {"cluster": "west", "serves": True}))]


def test_explain_adds_the_time() -> None:
    (text,) = waiting_in(held("north", row()), time.time())
    assert re.match(r"2 replicas .*start for \d", text)
    assert text.endswith('ImagePullBackOff: Back-off pulling image "shop:7"')


def test_no_message_steers_the_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    (text,) = waiting_notes(shop(held("north", row(message="a\x1b[2J\nb\u202ec"))))
    render.paragraph(text)
    assert capsys.readouterr().out.endswith("ImagePullBackOff: a [2J b c\n")
