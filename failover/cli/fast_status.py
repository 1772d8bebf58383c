"""Parses plain `failover status` command lines without typer, whose import takes longer than the answer.

Everything else, also help and mistakes, goes to `commands/registry.py`.
"""

from dataclasses import dataclass
from pathlib import Path
from typing import Any

from failover.cli import render

TAKES_VALUE = {"--state": "state", "-o": "output", "--output": "output"}
SWITCHES = {"-w": "watch", "--watch": "watch", "--exit-code": "exit_code"}


@dataclass(frozen=True, slots=True, kw_only=True)
class FastStatusOptions:
    """The options of `status`."""

    state: Path | None = None
    output: render.Format = render.Format.TABLE
    watch: bool = False
    exit_code: bool = False


def parse(arguments: list[str]) -> FastStatusOptions | None:
    """The options of a `status` command line; None for another command, for help and for mistakes."""
    if not arguments or arguments[0] != "status":
        return None
    found: dict[str, Any] = {}
    rest = arguments[1:]
    while rest:
        word, rest = rest[0], rest[1:]
        if word in SWITCHES:
            found[SWITCHES[word]] = True
            continue
        name, glued, value = word.partition("=")
        if name not in TAKES_VALUE or (glued and not name.startswith("--")):
            return None
        if not glued:
            if not rest or rest[0].startswith("-"):
                return None
            value, rest = rest[0], rest[1:]
        found[TAKES_VALUE[name]] = value
    if found.get("output", "table") not in list(render.Format):
        return None
    if "state" in found:
        found["state"] = Path(found["state"])
    found["output"] = render.Format(found.get("output", "table"))
    return FastStatusOptions(**found)


def run_status(asked: FastStatusOptions) -> None:
    """Carry out the command. Raises Stop."""
    from failover.cli.actions.status import status
    from failover.cli.directories import place_of

    status(
        place_of(asked.state, only_reads=True),
        output=asked.output,
        watch=asked.watch,
        exit_code=asked.exit_code,
    )
