"""Writes a command's output: data to stdout in the chosen format, messages to stderr.

On a terminal, tables and sentences fit its width and important words have a colour. Elsewhere nothing is cut or coloured.
"""

import io
import json
import os
import re
import signal
import sys
import textwrap
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any, TextIO

from failover.cli.advice import with_target, with_targets
from failover.model.text import one_line

GAP = "  "
LAST_COLUMN_MIN, LAST_COLUMN_PREFERRED = 12, 40
"""The last column's minimum width, and the width that it must have before optional columns are shown."""
ENTER_SCREEN, LEAVE_SCREEN = "\x1b[?1049h\x1b[?25l", "\x1b[?25h\x1b[?1049l"
"""Escape codes that enter and leave the terminal's alternate screen, hiding the cursor meanwhile."""
_COMMAND = re.compile(r"`(?:failover|kubectl) [^`]+`|(?<=: )failover [^`]* --[^`]*$")
"""A command in backticks, or one with options that ends a line after a colon."""
HOME, CLEAR_LINE, CLEAR_BELOW = "\x1b[H", "\x1b[K", "\x1b[J"


class Format(StrEnum):
    """The values of `-o`."""

    TABLE = "table"
    WIDE = "wide"
    JSON = "json"
    YAML = "yaml"


class Colour(StrEnum):
    """Colours of a terminal, as its escape codes name them."""

    RED = "1;31"
    YELLOW = "33"
    GREEN = "32"
    BOLD = "1"


class Coloured(str):
    """Text that is coloured if the terminal supports it. The meaning must be clear without the colour."""

    colour: Colour

    def __new__(cls, text: str, colour: Colour) -> Coloured:
        made = super().__new__(cls, text)
        made.colour = colour
        return made


@dataclass(frozen=True, slots=True, kw_only=True)
class Screen:
    """The terminal or stream that receives the output. `columns`, `rows`: None where it is not a terminal, and nothing has to fit."""

    columns: int | None = None
    rows: int | None = None
    colours: bool = False


class TextPage(io.StringIO):
    """Output that is collected first, and laid out for the screen that it will be written to."""

    def __init__(self, screen: Screen) -> None:
        super().__init__()
        self.screen = screen

    def getvalue(self) -> str:
        """Return the text with terminal escape codes in place of colour marks."""
        return terminal_text(self.collected())

    def collected(self) -> str:
        """The text with its colour marks."""
        return super().getvalue()


def screen(stream: TextIO | None = None) -> Screen:
    """The screen that a stream goes to, stdout by default."""
    stream = stream or sys.stdout
    if isinstance(stream, TextPage):
        return stream.screen
    try:
        if not stream.isatty():
            return Screen()
        size = os.get_terminal_size(stream.fileno())
    except OSError, ValueError:
        return Screen()
    colours = not os.environ.get("NO_COLOR") and os.environ.get("TERM", "dumb") != "dumb"
    return Screen(columns=size.columns or None, rows=size.lines or None, colours=colours)


def is_machine_format(output: Format) -> bool:
    """Whether the format is JSON or YAML."""
    return output in (Format.JSON, Format.YAML)


def data(value: Any, output: Format) -> bool:
    """Print `value` and return True if `output` is JSON or YAML. Otherwise return False, so that the caller prints a table."""
    if is_machine_format(output):
        block(_document(value, output, indent=2))
    return is_machine_format(output)


def _document(value: Any, output: Format, indent: int | None = None) -> str:
    """JSON or YAML. Escapes characters that a terminal cannot show, so that a program still reads the exact value."""
    if output is Format.JSON:
        text = json.dumps(value, indent=indent, ensure_ascii=False)
        return text if _is_printable(text) else json.dumps(value, indent=indent)
    import yaml

    text = str(yaml.safe_dump(value, sort_keys=False, allow_unicode=True))
    return text if _is_printable(text) else str(yaml.safe_dump(value, sort_keys=False))


def stream_document(value: Any, output: Format) -> str:
    """One document in a stream of them: JSON on a line of its own, YAML after a `---`; "" for tables."""
    if not is_machine_format(output):
        return ""
    text = _document(value, output)
    return f"{text}\n" if output is Format.JSON else f"---\n{text}"


def table(
    headings: Sequence[str],
    rows: Iterable[Sequence[object]],
    *,
    optional: Sequence[str] = (),
    indent: str = "",
    wide: bool = False,
) -> None:
    """Write aligned columns without frames, as kubectl does, so that they paste and grep well.

    On a terminal that is too narrow, `optional` columns are left out, the first named first; then the last column is cut.
    `wide`: show everything all the same.
    """
    shown = screen()
    columns = None if wide or shown.columns is None else shown.columns - len(indent)
    for text in table_lines(headings, rows, optional=optional, to=replace(shown, columns=columns)):
        line(indent + text)


def table_lines(
    headings: Sequence[str], rows: Iterable[Sequence[object]], *, optional: Sequence[str] = (), to: Screen
) -> list[str]:
    """The lines of a table, headings first."""
    cells = [[*headings], *([_cell(item) for item in row] for row in rows)]
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    shown = list(range(len(headings)))
    if to.columns is not None:
        for name in optional:
            if (
                sum(widths[at] + len(GAP) for at in shown[:-1])
                + min(widths[shown[-1]], LAST_COLUMN_PREFERRED)
                > to.columns
            ):
                shown.remove(headings.index(name))
        fixed = sum(widths[at] + len(GAP) for at in shown[:-1])
        widths[shown[-1]] = min(widths[shown[-1]], max(LAST_COLUMN_MIN, to.columns - fixed))
    return [GAP.join(_fit_cell(row[at], widths[at], to) for at in shown).rstrip() for row in cells]


def _fit_cell(text: str, width: int, to: Screen) -> str:
    """A cell, cut or padded to its width."""
    cut = text if len(text) <= width else f"{text[: width - 1]}…"
    return (
        paint(cut, text.colour, to) + " " * (width - len(cut))
        if isinstance(text, Coloured)
        else cut.ljust(width)
    )


def _cell(item: object) -> str:
    if item is None or item == "":
        return "-"
    return with_targets(one_line(", ".join(map(str, item)) if isinstance(item, list | tuple) else item))


_PRIVATE = 0xF0000 + int.from_bytes(os.urandom(2)) % 0xFF00
_COLOUR_MARKS = {colour: chr(_PRIVATE + number) for number, colour in enumerate(Colour, start=1)}
_RESET_MARK = chr(_PRIVATE)
"""Placeholders for escape codes until the text is written. They are random per process, so untrusted text cannot forge them."""
_CODES = {_RESET_MARK: "\x1b[0m", **{mark: f"\x1b[{colour}m" for colour, mark in _COLOUR_MARKS.items()}}


def paint(text: str, colour: Colour, to: Screen | None = None) -> str:
    """Return the text marked with a colour, if the screen `to` supports colours. The default screen is stdout's."""
    to = to or screen()
    return f"{_COLOUR_MARKS[colour]}{text}{_RESET_MARK}" if to.colours else text


def _is_printable(text: str) -> bool:
    return all(item.isprintable() for item in text.split("\n"))


def terminal_text(text: str) -> str:
    """Make text safe for a terminal: replace control characters with spaces, except newlines and failover's own colours."""
    if _is_printable(text):
        return text
    return "".join([one if one.isprintable() or one == "\n" else _CODES.get(one, " ") for one in text])


def paragraph(text: str, *, indent: str = "", hanging: str = "  ") -> None:
    """Write text, word-wrapped on a terminal. `hanging`: the extra indent of continuation lines."""
    shown = screen()
    for item in _wrapped(text, indent, hanging, shown):
        line(paint(item, text.colour, shown) if isinstance(text, Coloured) else item)


def _wrapped(text: str, indent: str, hanging: str, to: Screen) -> list[str]:
    text = with_targets(one_line(text))
    if to.columns is None or len(indent) + len(text) <= to.columns:
        return [indent + text]
    # A command stays on one line: pasted in two parts, its first part would run without the options that choose its target.
    lines = textwrap.wrap(
        _COMMAND.sub(lambda match: match[0].replace(" ", "\0"), text),
        width=max(to.columns, 2 * LAST_COLUMN_MIN),
        initial_indent=indent,
        subsequent_indent=indent + hanging,
        break_long_words=False,
        break_on_hyphens=False,
    )
    return [wrapped.replace("\0", " ") for wrapped in lines]


def command(text: str, *, indent: str = "    ") -> None:
    """Write a suggested command on a line of its own."""
    line(indent + with_target(text))


def line(text: str = "") -> None:
    """Write one line of data. Leading newlines give empty lines; other newlines are untrusted and become spaces."""
    bare = text.lstrip("\n")
    out(text[: len(text) - len(bare)] + bare.replace("\n", " ") + "\n")


def block(text: str) -> None:
    """Write trusted multi-line text, keeping its line breaks."""
    out(text.strip("\n") + "\n")


def out(text: str) -> None:
    """Write data that has its line ends already. A `TextPage` keeps the colour marks, because its text is written again later."""
    _write(text if isinstance(sys.stdout, TextPage) else terminal_text(text))


def _write(text: str) -> None:
    sys.stdout.write(text)
    sys.stdout.flush()


@contextmanager
def full_screen() -> Iterator[Callable[[str], None]]:
    """Take over the whole terminal, and yield a function that redraws it with new text, without flicker.

    The shell's screen comes back at the end, with the last text on it.
    """
    shown = ""

    def draw(text: str) -> None:
        nonlocal shown
        shown = terminal_text(text)
        lines = shown.splitlines()
        rows = screen().rows or len(lines)
        if len(lines) > rows:
            lines = [*lines[: rows - 1], f"… {len(lines) - rows + 1} more lines"]
        _write(HOME + "\n".join(f"{item}{CLEAR_LINE}" for item in lines) + CLEAR_BELOW)

    def stop(number: int, frame: object) -> None:
        sys.exit(128 + number)

    before = signal.signal(signal.SIGTERM, stop)
    _write(ENTER_SCREEN)
    try:
        yield draw
    finally:
        _write(LEAVE_SCREEN + shown)
        signal.signal(signal.SIGTERM, before)


def print_message(text: str) -> None:
    """Write a message for the person to stderr, never data. Its lines are wrapped on a terminal."""
    shown = screen(sys.stderr)
    for item in text.split("\n"):
        bare = item.lstrip()
        sys.stderr.write("\n".join(_wrapped(bare, item.removesuffix(bare), "  ", shown)) + "\n")
    sys.stderr.flush()


def discard_output() -> None:
    """Discard all further output, even at exit, after the pipe's reader has closed it (`| head`)."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
