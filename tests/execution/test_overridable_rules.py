"""Every code that a refusal shows as overridable is one that `--override` takes, and the other way round."""

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

import failover
from failover.execution.guards.rules import RULES, RuleStrictness, override_error, refuse
from failover.model import reasons
from failover.planner.databases.situation import OVERRIDABLE

PACKAGE = Path(failover.__file__).parent

FIRM = {
    *("lease", "epoch", "journal", "doubt"),
    *("own-names", "unknown-endpoint", "never-empty", "suspended"),
    *("order", "absolute", "stale-plan", "off-plan", "hypothetical"),
    *("halted", "aborted", "no-evidence", "absence", "due-elsewhere"),
    *("one-writer", "discard", "accept-loss", "no-backup", "restore-runs", "old-data", "steps-first"),
}
"""Who leads, what is not ours, what makes a change exact, and what keeps a store's data. A step is passed by `step skip`."""


def refusals_in_the_source() -> Iterator[tuple[str, str, bool]]:
    """(place, code, overridable) of every refusal that is built outside of the table's own `refuse`, and that of a database."""
    for path in sorted(PACKAGE.rglob("*.py")):
        source = path.read_text()
        if "Refusal" not in source:
            continue
        for node in ast.walk(ast.parse(source)):
            if not isinstance(node, ast.Call) or getattr(node.func, "id", "") != "Refusal":
                continue
            given = {item.arg: item.value for item in node.keywords}
            named = getattr(reasons, ast.unparse(given["code"]), "")
            code = given["code"].value if isinstance(given["code"], ast.Constant) else named
            never = "overridable" not in given or ast.unparse(given["overridable"]) == "False"
            if path.name not in ("rules.py", "situation.py"):
                yield f"{path.relative_to(PACKAGE)}:{node.lineno}", str(code), not never


def test_what_is_shown_as_overridable_can_be_overridden() -> None:
    found = list(refusals_in_the_source())
    assert len(found) > 20
    wrong = [(place, code) for place, code, overridable in found if overridable and override_error([code])]
    assert not wrong


def test_what_a_database_shows_as_overridable_can_be_overridden() -> None:
    assert {RULES[code].firmness for code in OVERRIDABLE} == {RuleStrictness.BY_NAME}


def test_every_rule_of_the_planner_stands_in_the_table() -> None:
    """A refusal of the planner that is no rule says something about the command itself, which no override changes."""
    about_the_command = {
        "source",
        "outcome-unknown",
        "unknown-cluster",
        "nothing-to-fail-back",
        "empty-record-set",
        "unwritable",
        "no-manifests",
        "fewer-replicas",
        "refused",
        "terminating",
        "earlier-cluster",
        "no-server",
        "unproven",
        "unpromoted",
        "cron-job",
        "autoscaler",
        "workload-deleted",
        "workload-missing",
        "keep-running",
        "unchanged",
    }
    found = {code for place, code, _ in refusals_in_the_source() if place.startswith("planner/")}
    assert found - about_the_command <= set(RULES)


def test_firm_is_only_what_makes_a_change_ours_and_exact() -> None:
    assert {code for code, rule in RULES.items() if rule.firmness is RuleStrictness.FIRM} == FIRM


@pytest.mark.parametrize("code", RULES)
def test_the_flag_of_a_refusal_is_the_table_s(code: str) -> None:
    taken = not override_error([code])
    assert refuse(code, "no").overridable == (RULES[code].firmness is RuleStrictness.BY_NAME)
    assert taken == (RULES[code].firmness is not RuleStrictness.FIRM)


def test_a_wrong_name_is_answered_with_the_right_ones() -> None:
    assert "did you mean capacity-floor?" in override_error(["capacityfloor"])
    assert "still-serving" in override_error(["nothing-like-it"])
    assert "cannot be overridden by anybody" in override_error(["lease"])
    assert override_error(["frozen", "cordoned"]) == ""
