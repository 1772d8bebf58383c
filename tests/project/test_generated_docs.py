"""The reference pages say what the code does: their tables are generated from it, and `validate` accepts their examples."""

import re
import shutil
from collections import Counter
from pathlib import Path

import pytest

from failover.policy import load
from failover.policy.documents import KINDS
from tests.project.generated_docs import DOCS, TABLES, filled
from tests.project.policy_tables import SCHEMA, USUAL, kind_of, page_of, spec_of, title

PAGES = sorted(DOCS.rglob("*.md"))
POLICIES = DOCS.parent / "policies"


def examples_of(page: Path) -> list[str]:
    """The YAML blocks of a page that are whole policy documents."""
    return re.findall(r"^```yaml\n(apiVersion: .*?)^```$", page.read_text(), re.MULTILINE | re.DOTALL)


@pytest.mark.parametrize("page", PAGES, ids=lambda path: path.name)
def test_generated_tables_are_current(page: Path) -> None:
    assert filled(page.read_text()) == page.read_text(), "run `make schema`"


def test_every_table_stands_on_one_page() -> None:
    marks = [name for page in PAGES for name in re.findall(r"<!-- generated: (\S+) -->", page.read_text())]
    assert sorted(marks) == sorted(TABLES)


@pytest.mark.parametrize(
    "page",
    [page for page in (*PAGES, DOCS.parent / "README.md") if examples_of(page)],
    ids=lambda path: path.name,
)
def test_the_examples_of_a_page_are_one_valid_policy(page: Path, tmp_path: Path) -> None:
    """A page that shows no fleet, or no zone, means those of the example policies."""
    examples = examples_of(page)
    for kind, file in (("Fleet", "fleet.yaml"), ("DNSZone", "dns.yaml")):
        if not any(f"kind: {kind}\n" in text for text in examples):
            shutil.copy(POLICIES / file, tmp_path)
    (tmp_path / "page.yaml").write_text("---\n".join(examples))
    assert load(tmp_path).warnings == ()


def test_every_policy_field_has_a_description() -> None:
    shared = {"apiVersion", "kind", "metadata", "spec"}
    missing = [
        f"{name}.{key}"
        for name, schema in SCHEMA.items()
        for key, field in schema["properties"].items()
        if not field.get("description")
        and not (name.endswith("Document") and shared <= set(schema["properties"]))
    ]
    assert missing == []


def test_every_policy_field_is_on_the_page_of_its_kind() -> None:
    """As a row of its object's table, or among the fields that this object shares with another."""
    documents = {"Metadata", *(document.__name__ for document in KINDS.values())}
    for name in SCHEMA.keys() - documents:
        kind = kind_of(name)
        page = (DOCS / "reference/policy" / page_of(kind)).read_text()
        headings = ("Usual fields", "Other fields") if name == spec_of(kind) else (title(name),)
        text = "".join(page.split(f"\n## {heading}\n")[1].split("\n## ")[0] for heading in headings)
        listed = " ".join(re.findall(r"^(?:\| `\w+`|It also has .*)", text, re.MULTILINE))
        assert sorted(re.findall(r"`(\w+)`", listed)) == sorted(SCHEMA[name]["properties"]), name


@pytest.mark.parametrize("kind", KINDS)
def test_a_kind_has_an_anchor_in_the_index_and_begins_with_what_it_requires(kind: str) -> None:
    assert kind.lower() in anchors_of(DOCS / "reference/policy.md")
    before_tables = (DOCS / "reference/policy" / page_of(kind)).read_text().partition("<!-- generated")[0]
    assert f"\nkind: {kind}\n" in before_tables
    assert set(SCHEMA[spec_of(kind)].get("required", ())) <= set(USUAL[spec_of(kind)].split())


def test_every_invariant_that_is_cited_is_defined() -> None:
    """Each has one line on its page, from I1 to the last."""
    page = (DOCS / "development/invariants.md").read_text()
    defined = [int(number) for number in re.findall(r"^\| I(\d+) \| .+\. \|$", page, re.MULTILINE)]
    assert defined == list(range(1, len(defined) + 1))
    for folder in ("failover", "tests", "docs", "runbooks"):
        for path in (DOCS.parent / folder).rglob("*"):
            if path.suffix in (".py", ".md", ".yaml"):
                cited = {int(number) for number in re.findall(r"\bI([1-9]\d?)\b", path.read_text())}
                assert cited <= set(defined), path


def anchors_of(page: Path) -> set[str]:
    """What links can name after `#`: the headings, as GitHub writes them. It numbers those that come again."""
    headings = re.findall(r"^#+ (.+)$", page.read_text(), re.MULTILINE)
    counts = Counter(re.sub(r"[^\w\- ]", "", one).strip().lower().replace(" ", "-") for one in headings)
    return {f"{name}-{again}" if again else name for name, count in counts.items() for again in range(count)}


@pytest.mark.parametrize(
    "page",
    [*PAGES, *sorted(DOCS.parent.glob("*.md")), *sorted(DOCS.parent.glob("runbooks/*.md"))],
    ids=lambda path: path.name,
)
def test_every_link_leads_somewhere(page: Path) -> None:
    for link in re.findall(r"\]\(([^)\s]+)\)", page.read_text()):
        if "://" in link:
            continue
        target, _, anchor = link.partition("#")
        found = (page.parent / target).resolve() if target else page
        assert found.exists(), link
        assert not anchor or anchor in anchors_of(found), link


@pytest.mark.parametrize("page", PAGES, ids=lambda path: path.name)
def test_every_source_file_that_a_page_names_is_there(page: Path) -> None:
    """Paths are those of the repository, or of its package `failover`."""
    root = DOCS.parent
    for path in re.findall(r"`((?:[a-z0-9_*]+/)+(?:[a-z0-9_]+\.py)?)`", page.read_text()):
        assert any([*root.glob(path), *(root / "failover").glob(path)]), f"there is no {path}"


def test_the_architecture_page_names_what_the_source_has() -> None:
    """Classes, tables and functions, so that `How to add` does not outlive a renaming."""
    names = set(
        re.findall(r"`([A-Z][A-Za-z_]+|_[a-z_]+)`", (DOCS / "development/architecture.md").read_text())
    )
    source = "\n".join(path.read_text() for path in (DOCS.parent / "failover").rglob("*.py"))
    assert len(names) > 10
    assert {name for name in names if not re.search(rf"\b{name}\b", source)} == set()
