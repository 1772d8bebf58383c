"""The command line as Markdown: every command with its options, from the typer application."""

from collections import Counter
from collections.abc import Iterator
from enum import Enum
from pathlib import Path
from typing import Any

from tests.promises.doors import command_line

SHARED_FROM = 5
"""An option that so many commands have, with the same meaning, is described once for all of them."""


def shared_options() -> str:
    """One table of the options that many commands have."""
    return _table(option for option in _shared().values())


def command_tables(panel: str) -> str:
    """The commands of a panel of `failover --help`, each with the options that are its own."""
    shared = _shared()
    parts = []
    for words, command in _commands(command_line(), ()):
        if words[0] not in _panel(panel):
            continue
        arguments = " ".join(_argument(item) for item in command.params if not _is_option(item))
        options = [item for item in command.params if _is_option(item)]
        own = [item for item in options if _key(item) not in shared]
        common = ", ".join(f"`{max(item.opts, key=len)}`" for item in options if _key(item) in shared)
        told = " ".join((command.help or "").split())
        parts.append(f"### `failover {' '.join(words)}{' ' if arguments else ''}{arguments}`\n\n{told}")
        if own:
            parts.append(_table(own))
        if common:
            parts.append(f"This command accepts these [shared options](#shared-options): {common}.")
    return "\n\n".join(parts)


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
    return (name if argument.required else f"[{name}]") + ("..." if argument.nargs == -1 else "")


def _table(options: Any) -> str:
    rows = [f"| {_names(item)} | {_meaning(item)} |" for item in options]
    return "\n".join(["| option | meaning |", "|---|---|", *rows])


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
