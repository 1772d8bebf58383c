"""`policy diff` counts an objective as lost if the change removes or weakens it."""

from pathlib import Path

import pytest

from failover.cli.views.objectives import objective_changes, show_objectives, stated_rpos
from failover.model.api import Data
from failover.model.values import replace
from failover.policy import load
from tests.policy.test_changed_defaults import RECOVERY, WEB, shop, write_policy
from tests.support.database_fleet import database_policy


def rows(objective: str, value: str | None, state: str = "met") -> list[Data]:
    row = {
        "application": "shop",
        "objective": objective,
        "value": value,
        "state": state,
        "needs_person": False,
        "why": "",
    }
    return [row] if value else []


@pytest.mark.parametrize(
    ("objective", "before", "after", "is_lost"),
    [
        ("survives", "region", "cluster", True),
        ("survives", "provider", "region", True),
        ("survives", "datacenter", "region", False),
        ("survives", "region", "region", False),
        ("rto", "3m", "24h", True),
        ("rto", "90s", "2m", True),
        ("rto", "2m", "90s", False),
        ("rto", "3m", None, True),
    ],
)
@pytest.mark.parametrize("state_before", ["met", "missed"])
def test_a_weaker_value_is_lost(
    objective: str, before: str, after: str | None, is_lost: bool, state_before: str
) -> None:
    (change,) = objective_changes(rows(objective, before, state_before), rows(objective, after))
    assert change["lost"] is is_lost


def test_a_longer_rpo_of_volumes_is_lost(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    def rpos(rpo: str) -> list[Data]:
        workload = WEB | {"volumes": "restored", "recovery": RECOVERY | {"rpo": rpo}}
        return stated_rpos(load(write_policy(tmp_path, shop(workloads=[workload])), elsewhere=True).policy)

    assert [change["lost"] for change in objective_changes(rpos("15m"), rpos("5m"))] == [False]
    assert [change["lost"] for change in objective_changes([], rpos("5m"))] == [False]
    show_objectives(objective_changes(rpos("15m"), rpos("1h")), wide=True)
    assert "shop/web`: 1h is weaker than 15m" in " ".join(capsys.readouterr().out.split())


@pytest.mark.parametrize(("after_s", "is_lost"), [(0.0, False), (5.0, False), (60.0, True), (None, True)])
def test_a_longer_or_removed_rpo_of_a_database_is_lost(after_s: float | None, is_lost: bool) -> None:
    def rpos(rpo_s: float | None) -> list[Data]:
        policy = database_policy()
        return stated_rpos(replace(policy, databases=(replace(policy.databases[0], rpo_s=rpo_s),)))

    assert [change["lost"] for change in objective_changes(rpos(5.0), rpos(after_s))] == [is_lost]
