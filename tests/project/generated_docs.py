"""Fills the generated tables of docs/ from the code. `python -m tests.project.generated_docs` writes them, `--check` compares.

A page marks each table with `<!-- generated: NAME -->` and `<!-- end -->`. Everything outside the marks is written by hand.
"""

import re
import sys
from collections import defaultdict
from collections.abc import Callable
from functools import partial
from pathlib import Path

from failover.execution.guards.rules import RULES, RuleStrictness
from failover.lab.simulation.faults import FAULTS
from failover.lab.simulation.judge.rules import RULES as JUDGES_RULES
from failover.lab.simulation.oracles import DATABASE_ORACLES, ORACLES, VOLUME_ORACLES
from failover.lab.simulation.scenario_file import known_scripts
from failover.model.records import CAPABILITIES, ZoneCapabilities
from failover.policy.documents import KINDS
from tests.project.command_tables import command_tables, options_of, shared_options
from tests.project.openapi import openapi_text
from tests.project.policy_tables import field_tables
from tests.simulation.mutants.catalog import ADAPTIVE_MUTANTS, MUTANTS

DOCS = Path(__file__).parents[2] / "docs"
RULE_HEADINGS = {
    RuleStrictness.BY_NAME: "Rules that you can override",
    RuleStrictness.AUTOMATION: "Rules that bind only automation",
    RuleStrictness.FIRM: "Rules that nobody can override",
}


def rules_tables() -> str:
    """Every safety rule, grouped by whom it binds."""
    lines = []
    for firmness, heading in RULE_HEADINGS.items():
        lines += ["", f"## {heading}", "", "| rule | what it ensures |", "|---|---|"]
        lines += [
            f"| `{rule.code}` | {rule.about[:1].upper()}{rule.about[1:]} |"
            for rule in RULES.values()
            if rule.firmness is firmness
        ]
    return "\n".join(lines)


def enforcement_table() -> str:
    """The safety rules that enforce each invariant."""
    codes = defaultdict(list)
    for rule in RULES.values():
        if rule.invariant.startswith("I"):
            codes[int(rule.invariant[1:])].append(f"`{rule.code}`")
    rows = [f"| {', '.join(codes[number])} | I{number} |" for number in sorted(codes)]
    return "\n".join(["| rules | invariant |", "|---|---|", *rows])


def providers_table() -> str:
    """What each DNS provider can hold, from the table that policies are checked against."""
    able = [one for one in CAPABILITIES.values() if not one.switch]
    rows = {
        "weight of a record": [f"0 to {one.weight_max}" if one.weights else "none" for one in able],
        "addresses under one name": [_at_most(one.values_max, one) for one in able],
        "weighted records under one name": [
            _at_most(one.weighted_max, one) if one.weights else "none" for one in able
        ],
        "names in one change, of one address each": [str(one.atomic_names) for one in able],
        "records with health checks (`prepare: true`)": [
            "yes" if one.health_checked else "no" for one in able
        ],
    }
    head = f"| | {' | '.join(f'`{one.provider}`' for one in able)} |\n|---|{'---|' * len(able)}\n"
    return head + "\n".join(f"| {what} | {' | '.join(cells)} |" for what, cells in rows.items())


def simulation_table() -> str:
    """How much the simulation can break and check."""
    rows = {
        "kinds of faults": len(FAULTS),
        "rules of the judge": len(JUDGES_RULES),
        "oracles": len({*ORACLES, *DATABASE_ORACLES, *VOLUME_ORACLES}),
        "mutants, each caught by the invariants that it names": len(MUTANTS) + len(ADAPTIVE_MUTANTS),
        "replayed post-mortems": len(known_scripts()),
    }
    return "| what | number |\n|---|---|\n" + "\n".join(
        f"| {what} | {number} |" for what, number in rows.items()
    )


def _at_most(most: int, able: ZoneCapabilities) -> str:
    if not most:
        return "no limit"
    return f"{most}, or the project's quota" if able.raisable else str(most)


TABLES: dict[str, Callable[[], str]] = {
    **{kind: partial(field_tables, kind) for kind in KINDS},
    "rules": rules_tables,
    "enforcement": enforcement_table,
    "shared-options": shared_options,
    "most-used": lambda: command_tables("Most used"),
    "try": lambda: command_tables("Try and rehearse"),
    "deploy": lambda: command_tables("Deploy applications"),
    "look": lambda: command_tables("Look"),
    "move": lambda: command_tables("Move"),
    "hold-back": lambda: command_tables("Hold back and release"),
    "set-up": lambda: command_tables("Set up and run"),
    "simulate-options": lambda: options_of("simulate"),
    "providers": providers_table,
    "simulation": simulation_table,
}
"""By the name in the mark."""

_MARKED = re.compile(r"(<!-- generated: (\S+) -->\n).*?(<!-- end -->)", re.DOTALL)


def filled(text: str) -> str:
    """A page with its tables as the code has them now. Raises KeyError for a table that is not in TABLES."""
    return _MARKED.sub(lambda match: f"{match[1]}\n{TABLES[match[2]]().strip()}\n\n{match[3]}", text)


def main(arguments: list[str]) -> int:
    """Write the pages, or name those that are not current; returns the exit code."""
    if arguments not in ([], ["--check"]):
        sys.stderr.write("usage: python -m tests.project.generated_docs [--check]\n")
        return 64
    stale = [path for path in sorted(DOCS.rglob("*.md")) if filled(path.read_text()) != path.read_text()]
    for path in stale:
        if arguments:
            sys.stderr.write(f"{path.relative_to(DOCS.parent)} is not current: make schema\n")
        else:
            path.write_text(filled(path.read_text()))
    description = DOCS / "openapi.json"
    if not arguments:
        description.write_text(openapi_text())
    elif description.read_text() != openapi_text():
        sys.stderr.write("docs/openapi.json is not current: make schema\n")
        return 1
    return 1 if arguments and stale else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
