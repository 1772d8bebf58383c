"""The one place that checks wording: messages, help, docstrings, the live page and the manual use the glossary's words.

Other tests assert codes and facts. A name that programs rely on, such as the JSON key `owed`, may appear in backticks.
"""

import ast
import re
from collections.abc import Iterable

import pytest

from tests.project.wording import PAGES, ROOT, SOURCES, Passage, lines, product_strings, strings

PLAIN_WORDS = {
    r"resting": "baseline",
    r"substitutes": "replacement replicas",
    r"room": "capacity",
    r"torn": "partially running",
    r"owe[ds]?|debts?": "pending",
    r"in doubt": "the journal is unverified",
    r"open loss(es)?": "ongoing outage",
    r"open moves?": "awaiting failback",
    r"intended state": "desired state",
    r"printed time": "recovery point",
    r"promise[ds]?": "objective",
    r"acting controller|no controller acts": "leader",
    r"rights": "permissions",
    r"ours": "managed by failover",
    r"(at|back|go|goes|going|went|get|turns?|turned) home": "fail back",
    r"twins?|stand-ins?": "fake",
    r"distrusts itself": "failed its own network check",
}
AVOIDED = re.compile(rf"(?<![-\w/.=])(?:{'|'.join(PLAIN_WORDS)})(?![-\w/=])", re.IGNORECASE)
NOT_PROSE = re.compile(r"`[^`]*`|⟨.*?⟩|\{\{.*?\}\}|\{%.*?%\}|<[^>]*>|\]\([^)]*\)")
STABLE_VALUES = {"not ours"}
"""Values in the JSON output, which programs compare."""


def findings(passages: Iterable[Passage]) -> list[str]:
    return [
        f"{one.path}:{one.line}: write {plain!r}, not {found[0]!r}"
        for one in passages
        if " " in one.text and one.text not in STABLE_VALUES
        for found in AVOIDED.finditer(NOT_PROSE.sub("", " ".join(one.text.split())))
        for pattern, plain in PLAIN_WORDS.items()
        if re.fullmatch(pattern, found[0], re.IGNORECASE)
    ]


def test_messages_help_and_docstrings() -> None:
    assert findings(product_strings()) == []


def test_the_manual_the_live_page_and_shipped_files() -> None:
    patterns = ("failover/**/*.html", "failover/lab/**/*.yaml", "policies/**/*.yaml", "deploy/helm/**/*.yaml")
    paths = [*PAGES, *(path for pattern in patterns for path in ROOT.glob(pattern))]
    assert findings(line for path in paths for line in lines(path)) == []


def test_names_of_modules() -> None:
    paths = (str(path.relative_to(ROOT)) for path in SOURCES)
    assert findings(Passage(path, 1, re.sub("[/_.]", " ", path)) for path in paths) == []


@pytest.mark.parametrize(
    ("source", "count"),
    [
        ('fail(f"{cluster} is owed a fence")', 1),
        ("""fail(f"{name}: {'no room' if full else ''}")""", 1),
        ('fail("the acting " "controller")', 1),
        ('"""Returns the resting replicas."""', 1),
        ('fail(f"{room} is in `owed`: run get --owed", row["owed"])', 0),
    ],
)
def test_the_check_finds_words_in_prose_only(source: str, count: int) -> None:
    assert len(findings(strings(ast.parse(source), "example.py"))) == count
