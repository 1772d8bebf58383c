"""`status` and `explain` show whether an application serves its clients, and in which clusters."""

from contextlib import redirect_stdout
from typing import Any

import pytest

from failover.cli import render
from failover.cli.views.explain import explain
from tests.cli.statuses import healthy_fleet
from tests.cli.test_status_screen import screen

Row = dict[str, Any]
REMEDY_LABEL = "verification requires:"
NOT_FOUND = "shop.lab.test: HTTP 404, while north-1 passes"


def with_services(
    status: Row, *, shop: str, clusters: tuple[str | None, ...], reason: str = NOT_FOUND
) -> Row:
    """All other applications serve everywhere."""
    for application in status["applications"]:
        for row in (application, *application["clusters"]):
            row |= {"service": "serving", "service_reason": "the check passes"}
    last = status["applications"][-1]
    for row, state in zip((last, *last["clusters"]), (shop, *clusters), strict=True):
        row |= {} if state == "serving" else {"service": state, "service_reason": reason if state else ""}
    return status


def failing() -> Row:
    return with_services(healthy_fleet(), shop="failing", clusters=("serving", "failing", None))


def row_of(name: str, lines: list[str]) -> str:
    table = lines[next(at for at, line in enumerate(lines) if line.startswith("APPLICATION")) :]
    return next(" ".join(line.split()) for line in table if line.startswith(f"{name} "))


def explained(status: Row) -> str:
    with redirect_stdout(render.TextPage(render.Screen(columns=200, rows=None, colours=False))) as page:
        explain(status, "shop", render.Format.TABLE)
    return " ".join(page.getvalue().split())


def test_the_table_names_the_clusters_that_differ() -> None:
    lines = screen(failing(), wide=True)
    assert row_of("shop", lines).startswith("shop auto 6/6 failing south-1 failing; west-1 empty; 1 serving")
    assert row_of("ledger", lines).startswith("ledger auto 6/6 serving 3 serving ledger.lab.test.")
    narrow = screen(failing())
    assert row_of("shop", narrow) == "shop failing 6/6 ready FAILS ready"
    assert max(map(len, narrow)) <= 80


def test_a_low_screen_never_leaves_out_a_failing_application() -> None:
    status = healthy_fleet()
    status["applications"][:0] = [status["applications"][0] | {"name": f"app-{n}"} for n in range(40)]
    lines = screen(with_services(status, shop="failing", clusters=("serving", "failing", "serving")))
    assert len(lines) < 24
    assert "failing" in row_of("shop", lines)


def test_the_status_of_an_earlier_release_is_unverified() -> None:
    assert "unverified 6/6" in row_of("shop", screen(healthy_fleet(), columns=140))
    assert f"unverified {REMEDY_LABEL} upgrading the controller" in explained(healthy_fleet())


def test_explain_gives_the_state_of_each_cluster() -> None:
    said = explained(failing())
    assert f"shop: 6 of 6 replicas ready failing: {NOT_FOUND}" in said
    assert (
        "north-1 2/2 ready serving: the check passes south-1 2/2 ready failing west-1 2/2 ready empty" in said
    )
    assert REMEDY_LABEL not in said


@pytest.mark.parametrize(
    ("named", "remedy"), [(True, "a `probe` that gets status 200"), (False, "under `dns`")]
)
def test_explain_says_what_would_verify_an_application(named: bool, remedy: str) -> None:
    status = with_services(
        healthy_fleet(), shop="unverified", clusters=("unverified",) * 3, reason="HTTP 401"
    )
    status["applications"][-1]["records"] *= named
    assert remedy in explained(status).partition(f"unverified: HTTP 401 {REMEDY_LABEL}")[2]
