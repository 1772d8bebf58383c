"""The command line as Markdown: every command with its options, from the typer application."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from enum import Enum
from pathlib import Path
from typing import Any

from tests.promises.doors import command_line

SHARED_FROM = 5
"""An option that so many commands have, with the same meaning, is described once for all of them."""
LINKED_FROM = 7
"""A description of fewer words is repeated, because a link to it would be no shorter."""
ELSEWHERE = {"simulate": "[Simulation](../development/simulation.md#options) lists its options."}
"""Commands for developers, whose options are on another page."""


def shared_options() -> str:
    """One table of the options that many commands have."""
    rows = [f"| {_names(option)} | {_meaning(option)} |" for option in _shared().values()]
    return "\n".join(["| option | meaning |", "|---|---|", *rows])


def command_tables(panel: str) -> str:
    """The commands of a panel of `failover --help`. Only the first of them that has an option describes it."""
    described_by: dict[str, str] = {}
    parts = []
    for words, command in _commands(command_line(), ()):
        if words[0] not in _panel(panel):
            continue
        name = " ".join(words)
        arguments = [_argument(parameter) for parameter in command.params if not _is_option(parameter)]
        heading = " ".join(["failover", name, *arguments])
        link = f"[`{name}`](#{re.sub(r'[^a-z -]', '', heading.lower()).replace(' ', '-')})"
        options = ELSEWHERE.get(name) or _option_list(command, link, described_by)
        parts += [f"### `{heading}`", " ".join((command.help or "").split()), options]
    return "\n\n".join(filter(None, parts))


def options_of(name: str) -> str:
    """All options of a command in `ELSEWHERE`, for its own page."""
    return "\n".join(map(_bullet, filter(_is_option, command_line().commands[name].params)))


def _option_list(command: Any, link: str, described_by: dict[str, str]) -> str:
    """A command's options. `described_by` gains its `link` for each option that it is the first to describe."""
    shared = _shared()
    lines, common, borrowed = [], [], defaultdict(list)
    for option in filter(_is_option, command.params):
        flag, line = f"`{_key(option)[0]}`", _bullet(option)
        is_short = len(_meaning(option).split()) < LINKED_FROM
        if _key(option) in shared:
            common.append(flag)
        elif is_short or described_by.setdefault(line, link) == link:
            lines.append(line)
        else:
            borrowed[described_by[line]].append(flag)
    lines += [f"* {', '.join(flags)}: as for {other}." for other, flags in borrowed.items()]
    if common:
        lines.append(f"* [Shared](#shared-options): {', '.join(common)}.")
    return "\n".join(lines)


def _bullet(option: Any) -> str:
    return f"* {_names(option)}: {_meaning(option)}".removesuffix(": ")


def _panel(name: str) -> list[str]:
    return [word for word, item in command_line().commands.items() if item.rich_help_panel == name]


def _commands(group: Any, words: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], Any]]:
    for word, command in group.commands.items():
        if hasattr(command, "commands"):
            yield from _commands(command, (*words, word))
        elif not command.hidden:
            yield (*words, word), command


def _shared() -> dict[tuple[str, str], Any]:
    found = [
        item for _, command in _commands(command_line(), ()) for item in command.params if _is_option(item)
    ]
    count = Counter(map(_key, found))
    return {_key(item): item for item in found if count[_key(item)] >= SHARED_FROM}


def _is_option(parameter: Any) -> bool:
    return bool(parameter.opts[0].startswith("-"))


def _key(option: Any) -> tuple[str, str]:
    return max(option.opts, key=len), option.help or ""


def _argument(argument: Any) -> str:
    name = str(argument.metavar or argument.name.upper())
    name = name.strip("[]")
    return (name if argument.required else f"[{name}]") + ("..." if argument.nargs == -1 else "")


def _names(option: Any) -> str:
    value = "" if option.is_flag else f" {option.metavar or _value(option)}"
    names = [*sorted(option.opts, key=len), *option.secondary_opts]
    return ", ".join(f"`{name}{value if name == names[-1] else ''}`" for name in names)


def _value(option: Any) -> str:
    """What to write for the value of an option that names none itself."""
    known = {Path: "PATH", int: "N", float: "N"}
    return known.get(option.type_descriptor.annotation) or max(option.opts, key=len).strip("-").upper()


def _meaning(option: Any) -> str:
    default = option.default.value if isinstance(option.default, Enum) else option.default
    shown = default not in (None, "", 0, False) and not option.is_flag
    text = (option.help or "").replace("|", "\\|")
    return f"{text}{f' Default: `{default}`.' if shown else ''}".strip()
