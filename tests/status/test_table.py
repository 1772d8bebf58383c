"""The table of conditions agrees with the code that raises them, with the runbooks and with the docs."""

import ast
import importlib
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from string import Formatter

from failover.controller.watches.cause import Cause
from failover.model.verdict import VerdictKind
from failover.status.condition import Condition, Rank, Severity, Shown
from failover.status.of_fleet import VERDICT_CODES
from failover.status.table import NOTICES, TABLE, UNLISTED

ROOT = Path(__file__).parents[2]
CONSTRUCTORS = (
    "Condition.of",
    "Condition",
    "Cause",
    "AccessWarning",
    "_AlertDraft",
    "_step_condition",
    "DatabaseFinding",
    "DriftItem",
)
"""Calls whose first argument, or `code=`, becomes the code of a condition. So do `difference()` and `notice()`."""
PACKAGES = (
    "cli",
    "controller",
    "health",
    "kube",
    "paging",
    "planner/databases",
    "planner/desired",
    "status",
    "web",
)
COMPUTED = {
    *(kind.lower().replace("_", "-") for kind in VerdictKind if kind is not VerdictKind.HEALTHY),
    *VERDICT_CODES.values(),
    *("vantage-twice", "cluster-twice", "dns.silent"),
    *("too-few-replicas", "surplus-replicas", "stuck-replicas", "served-without-replicas"),
}
"""Codes that reach their constructor in a way that `raised()` does not follow."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Raised:
    """One place in the source that raises a code."""

    code: str
    constructor: str
    keywords: dict[str | None, ast.expr]
    place: str


@cache
def raised() -> tuple[Raised, ...]:
    paths = (path for package in PACKAGES for path in sorted((ROOT / "failover" / package).rglob("*.py")))
    return tuple(one for path in paths for one in _raised_in(path.relative_to(ROOT)))


def _raised_in(path: Path) -> Iterator[Raised]:
    text = (ROOT / path).read_text()
    if not any(f"{name}(" in text for name in (*CONSTRUCTORS, "difference", "notice")):
        return
    tree = ast.parse(text)
    for call in (node for node in ast.walk(tree) if isinstance(node, ast.Call)):
        name = ast.unparse(call.func)
        if name not in CONSTRUCTORS:
            name = name.rpartition(".")[2]
            if name not in ("difference", "notice"):
                continue
        keywords = {one.arg: one.value for one in call.keywords}
        if (argument := keywords.get("code", call.args[0] if call.args else None)) is not None:
            for code in _strings(argument, tree, path):
                yield Raised(code=code, constructor=name, keywords=keywords, place=f"{path}:{call.lineno}")


def _strings(node: ast.expr, tree: ast.Module, path: Path) -> Iterator[str]:
    """The values of a literal, of `a if x else b`, of a constant, or of a variable that is assigned these."""
    match node:
        case ast.Constant(value=str(value)):
            yield value
        case ast.IfExp(body=first, orelse=second):
            yield from (*_strings(first, tree, path), *_strings(second, tree, path))
        case ast.Name(id=name) if name.isupper():
            yield getattr(importlib.import_module(".".join(path.with_suffix("").parts)), name)
        case ast.Name(id=name):
            for one in ast.walk(tree):
                if isinstance(one, ast.Assign) and ast.unparse(one.targets[0]) == name:
                    yield from _strings(one.value, tree, path)


def test_every_code_that_the_source_raises_has_a_row() -> None:
    assert [(one.code, one.place) for one in raised() if one.code not in TABLE] == []
    assert COMPUTED - TABLE.keys() == set()


def test_every_row_is_raised_somewhere() -> None:
    """This also fails for a new way to raise a code, which the test above would miss: add it to CONSTRUCTORS."""
    assert TABLE.keys() - {one.code for one in raised()} - COMPUTED == set()


def test_every_runbook_exists() -> None:
    runbooks = {kind.runbook for kind in (UNLISTED, *TABLE.values())}
    assert runbooks - {path.stem for path in (ROOT / "runbooks").glob("*.md")} == set()


def test_every_notice_is_marked_as_one() -> None:
    """A standby controller would not report it otherwise."""
    assert {one.code for one in raised() if one.constructor == "notice"} - NOTICES == set()


def test_detectors_pass_the_values_that_the_summary_needs() -> None:
    """A missing value would break `failover status` only when that rare condition holds."""
    missing = [
        (one.place, field)
        for one in raised()
        if one.constructor == "Condition.of" and not isinstance(one.keywords.get("summary"), ast.Constant)
        for _, field, _, _ in Formatter().parse(TABLE[one.code].summary)
        if field not in (None, "subject", *one.keywords) and None not in one.keywords
    ]
    assert missing == []


def test_alerts_and_database_findings_that_always_page_have_that_severity() -> None:
    """The health detector and the planner lie below the table, so they cannot read it."""
    paging = {
        one.code
        for one in raised()
        if one.constructor in ("_AlertDraft", "DatabaseFinding")
        and any(ast.unparse(one.keywords[key]) == "True" for key in ("page", "pages") if key in one.keywords)
    }
    assert paging >= {"frozen", "no-writer"}
    # A verdict with this code only warns. Its alert pages once the disagreement has lasted.
    assert {code for code in paging if TABLE[code].severity is not Severity.PAGE} <= {"path-problem"}


def test_the_docs_give_the_severity_of_the_table() -> None:
    row = re.compile(r"^\| `([a-z.-]+)` \| (page|warn|info)s? \|", re.MULTILINE)
    pages = (*(ROOT / "docs").rglob("*.md"), *(ROOT / "runbooks").glob("*.md"))
    stated = [found for page in pages for found in row.findall(page.read_text())]
    assert ("no-writer", "page") in stated
    assert [(code, word) for code, word in stated if TABLE[code].severity != word] == []


def test_a_detector_overrides_only_what_it_names() -> None:
    usual = Condition.of("not-ready", "shop", ready=1, wanted=3)
    assert usual.sentence == usual.summary == "shop has 1 of 3 replicas ready"
    assert (usual.severity, usual.rank, usual.shown) == (Severity.WARN, Rank.REPLICAS, Shown.NOWHERE)
    worse = Condition.of("not-ready", "shop", rank=Rank.OUTAGE, ready=0, wanted=3)
    assert (worse.severity, worse.rank, worse.shown) == (Severity.WARN, Rank.OUTAGE, Shown.NOWHERE)


def test_a_code_of_a_newer_controller_is_still_shown_and_counts() -> None:
    found = Condition.of("from-a-newer-release", "shop", sentence="Something new is wrong.")
    assert (found.severity, found.shown, found.kind.present) == (Severity.WARN, Shown.TASK, True)
    assert found.row()["runbook"] == "runbooks/something-unseen.md"


def test_a_blind_spot_pages_as_its_row_says_unless_the_case_decides() -> None:
    assert Cause(code="fence-missing", subject="north-1", sentence="").pages
    assert not Cause(code="fence-missing", subject="north-1", sentence="", page=False).pages
    assert not Cause(code="cluster-unreadable", subject="north-1", sentence="").pages
    assert Cause(code="cluster-unreadable", subject="north-1", sentence="", page=True).pages
