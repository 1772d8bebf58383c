"""Collects the text that people read, for test_wording.py and for random samples.

    python -m tests.project.wording paragraphs|messages|files SEED

prints a sample. Give it to a reader who does not know the project, and count the items that are clear at first reading.
A paragraph is read within its page, and must also be free of needless repetition.
"""

import argparse
import ast
import random
import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parents[2]
SOURCES = sorted((ROOT / "failover").rglob("*.py"))
PAGES = [
    ROOT / "README.md",
    *sorted((ROOT / "docs").rglob("*.md")),
    *sorted((ROOT / "runbooks").glob("*.md")),
]
SAMPLE_WORDS_MIN = 8
PARAGRAPH_WORDS_MIN = 30


class Passage(NamedTuple):
    path: str
    line: int
    text: str
    is_docstring: bool = False


def _template(node: ast.expr) -> str:
    """The text of a string literal. A value that is filled in appears as its expression, in ⟨⟩."""
    match node:
        case ast.JoinedStr(values=values):
            return "".join(map(_template, values))
        case ast.FormattedValue(value=value):
            return f"⟨{ast.unparse(value)}⟩"
    return str(ast.literal_eval(node))


def strings(node: ast.AST, path: str) -> Iterator[Passage]:
    """All string literals below `node`, including those that are nested in an f-string."""
    children = list(ast.iter_child_nodes(node))
    match node:
        case ast.Expr(value=ast.Constant(value=str(text))):
            yield Passage(path, node.lineno, text, is_docstring=True)
            return
        case ast.JoinedStr() | ast.Constant(value=str()):
            yield Passage(path, node.lineno, _template(node))
            children = [child.value for child in children if isinstance(child, ast.FormattedValue)]
    for child in children:
        yield from strings(child, path)


def product_strings() -> Iterator[Passage]:
    for path in SOURCES:
        yield from strings(ast.parse(path.read_text()), str(path.relative_to(ROOT)))


def lines(path: Path) -> Iterator[Passage]:
    for number, text in enumerate(path.read_text().splitlines(), start=1):
        yield Passage(str(path.relative_to(ROOT)), number, text)


def paragraphs(page: Path) -> Iterator[str]:
    """The longer paragraphs and list items of a page, outside of tables, code blocks and generated parts."""
    skipped = r"(?ms)<!-- generated.*?<!-- end -->|^ *```.*?^ *```|^ *[|#][^\n]*|<!--.*?-->"
    for paragraph in re.split(r"\n\s*\n|\n *(?:[*-]|\d+\.) ", re.sub(skipped, "", page.read_text())):
        if len(words := paragraph.split()) >= PARAGRAPH_WORDS_MIN:
            yield f"[{page.relative_to(ROOT)}] {' '.join(words)}"


def population(kind: str) -> list[str]:
    if kind == "paragraphs":
        return [one for page in PAGES if page.parent.name != "development" for one in paragraphs(page)]
    if kind == "files":
        return [str(path.relative_to(ROOT)) for path in SOURCES if path.name != "__init__.py"]
    return [
        f"[{one.path}:{one.line}] {one.text!r}"
        for one in product_strings()
        if not one.is_docstring and len(re.sub("⟨.*?⟩", "X", one.text).split()) >= SAMPLE_WORDS_MIN
    ]


def main() -> None:
    sizes = {"paragraphs": 20, "messages": 40, "files": 30}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("kind", choices=sizes)
    parser.add_argument("seed", type=int)
    options = parser.parse_args()
    items = population(options.kind)
    print(f"{sizes[options.kind]} of {len(items)} {options.kind}")
    for number, item in enumerate(random.Random(options.seed).sample(items, sizes[options.kind]), start=1):
        print(f"{number}. {item}")


if __name__ == "__main__":
    main()
