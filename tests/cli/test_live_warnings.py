"""`validate --live` prints each cause of its warnings once, with the remedy that fits the cluster."""

from dataclasses import replace
from typing import Any

import pytest
import yaml

from failover.cli.views.validate import write_live_problems
from failover.controller.diagnostics.live_check import workload_warnings
from failover.model.codec import to_plain
from failover.model.delivery import Certainty, Delivery, Tool
from failover.model.holds import HoldAbility, ReplicaHolds
from failover.model.policy import WorkloadRef
from tests.planner.fleet import inventory, state
from tests.support.policies import policy


def rows(
    cluster: str,
    teams: int = 1,
    *,
    serves: bool | None = False,
    ability: HoldAbility = HoldAbility.OFF,
    kind: str = "Deployment",
    ignoring: tuple[str, ...] = (),
) -> Any:
    states = [
        state(
            WorkloadRef(object_kind=kind, namespace=f"team-{team}", name=f"web-{at}"),
            1,
            delivery=Delivery(tool=Tool.ARGO_CD, source=f"team-{team}-{cluster}", evidence=evidence),
        )
        for team in range(teams)
        for at, evidence in enumerate(Certainty)
    ]
    seen = replace(
        inventory(cluster, *states), holds=ReplicaHolds(ability=ability, resources=("deployments.apps",))
    )
    declared = replace(policy(), fleet=replace(policy().fleet, replicas_ignored_by=ignoring))
    return to_plain(workload_warnings(declared, seen, serves_holds=serves))


def test_forty_applications_get_one_warning_and_one_rule(capsys: pytest.CaptureFixture[str]) -> None:
    found = [row for cluster in ("east", "west", "central") for row in rows(cluster, 40)]
    assert len({(row["target"], row["sentence"]) for row in found if row["warning"]}) == 360
    write_live_problems(found)
    shown = capsys.readouterr().out
    assert [shown.count(word) for word in ("warning:", "ignoreDifferences:", "price", "120 objects")] == [
        1
    ] * 4
    assert len(shown.split()) < 160


def test_a_mixed_fleet_gets_the_rule_only_where_counts_cannot_be_held(
    capsys: pytest.CaptureFixture[str],
) -> None:
    write_live_problems([*rows("east", serves=True), *rows("west", 2, serves=None), *rows("old")])
    _, new, old = capsys.readouterr().out.split("warning: ")
    assert ("--hold-replicas" in new, "ignoreDifferences" in new) == (True, False)
    assert ("--hold-replicas" in old, "replicasIgnoredBy: [argo-cd]" in old) == (False, True)
    assert "team-0: web-0, web-1, web-2\n  team-1 in west: " in new


def test_only_a_working_hold_or_the_declaration_of_that_tool_ends_the_warning() -> None:
    assert [one for one in HoldAbility if not rows("east", serves=True, ability=one)] == [HoldAbility.WORKS]
    assert [one for one in Tool if not rows("east", ignoring=(one.value,))] == [Tool.ARGO_CD]


def test_the_rule_covers_further_kinds_and_names_no_object() -> None:
    rules = yaml.safe_load(rows("east", kind="Rollout")[0]["snippet"])["spec"]["ignoreDifferences"]
    assert rules[-1] == {"group": "argoproj.io", "kind": "Rollout", "jsonPointers": ["/spec/replicas"]}


def test_equal_warnings_without_a_cause_are_one_and_errors_come_last(
    capsys: pytest.CaptureFixture[str],
) -> None:
    write_live_problems(
        [{"target": name, "sentence": f"{name}: slow", "warning": name != "a"} for name in "abc"]
    )
    assert capsys.readouterr().out == "warning: b, c: slow\na: slow\n"
