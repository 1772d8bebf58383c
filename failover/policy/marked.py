"""Holds a YAML document as plain data, "marked" with each value's position ("spot") so that errors can name line and column."""

import re
from bisect import bisect_right
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

from failover.model.reasons import Problem
from failover.policy.lookalikes import LINE_LENGTH_MAX, MISLEADING_TEXT, is_misleading, lookalike_note

Path_ = tuple[str | int, ...]
Spot = tuple[int, int, "dict[str, Spot] | list[Spot] | None"]
"""The text offsets of a value and of its key (equal outside mappings), and the spots of its children."""

_BREAK = re.compile("\r\n|[\n\r\x85\u2028\u2029]")
_WORD = re.compile(r"(?:&\S+\s+)?([-+.\w]+)")
"""An unquoted number or boolean, after its anchor if it has one."""


class Source:
    """The text of a file, with conversion from character offsets to lines and columns."""

    def __init__(self, file: str, text: str = "") -> None:
        self.file, self.text = file, text
        self.elsewhere = False
        """True if the files that this source refers to are on another machine, so checks must not open them."""
        self.pushed = False
        """True if this source came in a pushed bundle and has no folder on disk."""

    @cached_property
    def folder(self) -> Path:
        """The base folder for the file's relative paths.

        Follows symlinks, except into a mounted ConfigMap's versioned folder, which disappears at the next update.
        """
        path = Path(self.file)
        if path.is_symlink() and path.readlink().parts[0] == "..data":
            return path.parent.resolve()
        return path.resolve().parent

    @cached_property
    def _lines(self) -> list[int]:
        """Where each line begins, as YAML counts them."""
        return [0, *(match.end() for match in _BREAK.finditer(self.text))]

    def place(self, index: int) -> tuple[int, int]:
        """Line and column, from 1, of a character."""
        line = bisect_right(self._lines, index)
        return line, index - self._lines[line - 1] + 1

    def note(self, line: int) -> str:
        """Names a character in that line that is not what it looks like; "" if there is none."""
        if not line or self.text.isascii():
            return ""
        start = self._lines[line - 1]
        return lookalike_note(_BREAK.split(self.text[start : start + LINE_LENGTH_MAX + 1])[0])


def _child_spot(spot: Spot, name: str | int) -> Spot | None:
    """The spot of one part; None where there is no such part."""
    parts: Any = spot[2]
    found: Spot | None = None
    if isinstance(parts, dict):
        found = parts.get(name)
    elif isinstance(parts, list) and isinstance(name, int) and name < len(parts):
        found = parts[name]
    return found


@dataclass(slots=True)
class MarkedDocument:
    """Holds one YAML document as plain data. `spot` is its position in the source, or None if it was unreadable.

    Three fields keep one mistake from being reported several times. `holes` has the paths of rejected values, which are read as
    empty; an unreadable document is a single hole. `partial` has the paths of mappings with a rejected entry. `echoes` collects
    the problems that only follow from such rejections, and are not reported.
    """

    source: Source
    data: Any = None
    spot: Spot | None = None
    holes: set[Path_] = field(default_factory=set)
    partial: set[Path_] = field(default_factory=set)
    echoes: set[Problem] = field(default_factory=set)

    @property
    def file(self) -> str:
        """The file's name."""
        return self.source.file

    def place(self, path: Path_, *, key: bool = False) -> tuple[int, int]:
        """Returns the 1-based line and column of the value at `path`, or of its nearest existing parent. `key` selects its key
        instead.
        """
        if self.spot is None:
            return 1, 1
        spot, whole = self.spot, True
        for name in path:
            below = _child_spot(spot, name)
            if below is None:
                whole = False
                break
            spot = below
        return self.source.place(spot[1] if key and whole else spot[0])

    def typed(self, path: Path_) -> str:
        """Returns the number or boolean at `path` as it was typed, such as `1.10` for 1.1; "" if the path does not exist."""
        spot = self.spot
        for name in path:
            spot = spot and _child_spot(spot, name)
        match = spot and _WORD.match(self.source.text, spot[0])
        return match[1] if match else ""

    def problem(self, path: Path_, sentence: str, *, key: bool = False, warning: bool = False) -> Problem:
        """Builds a problem located at the value of `path`, or with `key` at its key. Adds it to `echoes` if a hole caused it."""
        line, column = self.place(path, key=key)
        made = Problem(
            file=self.file,
            line=line,
            column=column,
            path=dotted(path),
            sentence=sentence + self.source.note(line),
            warning=warning,
        )
        below = (hole for hole in self.holes if hole[: len(path)] == path and len(hole) > len(path))
        if self.follows(path) or any(str(hole[-1]) in sentence for hole in below):
            self.echoes.add(made)
        return made

    def get(self, *path: str) -> Any:
        """The value at a path of keys, None where there is none."""
        return value_at(self.data, *path)

    def follows(self, path: Path_, *, missing: bool = False) -> bool:
        """Whether a problem at this path is only a consequence of a value that was rejected while reading."""
        if missing and path[:-1] in self.partial:
            return True
        return bool(self.holes) and any(path[:length] in self.holes for length in range(len(path) + 1))


def lookalike_warnings(marked: MarkedDocument) -> Iterator[Problem]:
    """Warns of each unquoted value that is not what it looks like."""
    text = marked.source.text

    def below(value: Any, spot: Spot | None, path: Path_) -> Iterator[Problem]:
        if spot is None:
            return
        if isinstance(value, dict | list):
            for name, item in value.items() if isinstance(value, dict) else enumerate(value):
                yield from below(item, _child_spot(spot, name), (*path, name))
        elif isinstance(value, str) and is_misleading(value) and text[spot[0]] not in "\"'|>":
            yield marked.problem(path, MISLEADING_TEXT, warning=True)

    if not text.isascii():
        yield from below(marked.data, marked.spot, ())


def value_at(value: Any, *path: str) -> Any:
    """The value at a path of keys; None where there is none."""
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value


def dotted(path: Path_) -> str:
    """Formats a path, for example as `spec.vantages[2].name`."""
    text = ""
    for part in path:
        text += f"[{part}]" if isinstance(part, int) else f".{part}" if text else part
    return text


def unreadable_document(source: Source) -> MarkedDocument:
    """Returns a placeholder for a document that could not be read: all its fields are unknown."""
    return MarkedDocument(source=source, holes={()})
