"""Completes names in a shell: domains, applications, runs, runbooks, rules and so on.

A parameter's metavar says which names it takes, so a new command needs no code here. The fleet's names come from the status.
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from functools import partial
from typing import Any

from failover.cli.directories import CONTEXT_VARIABLE
from failover.status.document import Status
from failover.status.outages import UNFINISHED_STATES, domains_of

STATUS_WITHIN_S = 2.0
"""The longest that a shell waits for the fleet's names."""
KINDS_OF = {
    ("runbook", "name"): "RUNBOOK",
    ("report", "run"): "RUN|INCIDENT",
    ("approve", "run"): "WAITING_RUN",
    ("abort", "run"): "OPEN_RUN",
    ("resume-run", "run"): "OPEN_RUN",
    ("drill run", "name"): "DRILL",
    ("drill report", "drill"): "DRILL|PLAYED_DRILL",
    ("lab fault", "target"): "DOMAIN",
    ("notify test", "name"): "NOTIFIER",
    ("prune", "cluster"): "CLUSTER",
}
"""By command and parameter, the kinds of name where the metavar does not tell them."""
_CONTEXT_OPTION = re.compile(r"\s--context(?:\s*=\s*|\s+)(\S+)(?=\s)")
_PLAIN_NAME = re.compile(r"[\w./-]+")


def take_typed_words() -> list[str]:
    """Return the words after the program's name. Applies and removes `--context NAME`, which typer does not know."""
    variable = (
        "COMP_WORDS" if "COMP_WORDS" in os.environ else "_TYPER_COMPLETE_ARGS"
    )  # bash, or another shell
    line = os.environ.get(variable, "")
    if option := _CONTEXT_OPTION.search(line):
        os.environ[CONTEXT_VARIABLE] = option[1]
        line = os.environ[variable] = line.replace(option[0], "", 1)
        if (position := os.environ.get("COMP_CWORD", "")).isdigit():
            os.environ["COMP_CWORD"] = str(max(1, int(position) - len(option[0].split())))
    return line.split()[1:]


def add_name_completion(command: Any, words: tuple[str, ...] = ()) -> None:
    """Let the parameters of a command, and those of its subcommands, complete their names."""
    for parameter in command.params:
        metavar = (
            KINDS_OF.get((" ".join(words), parameter.name)) or parameter.metavar or parameter.name.upper()
        )
        if kinds := [kind for kind in re.findall(r"[\w/]+", metavar) if kind in _KINDS]:
            parameter._custom_shell_complete = partial(_complete, kinds)  # what `autocompletion=` sets
    for word, inner in getattr(command, "commands", {}).items():
        add_name_completion(inner, (*words, word))


def _complete(kinds: list[str], context: Any, parameter: Any, incomplete: str) -> list[str]:
    try:
        if kinds[0] in _BUILT_IN:
            names = _BUILT_IN[kinds[0]]()
        else:
            status = _read_status(context.params.get("state"))
            names = [name for kind in kinds for name in _FROM_STATUS[kind](status)]
    except OSError, subprocess.SubprocessError, ValueError, LookupError, TypeError:
        return []
    if incomplete:  # `nor` becomes `north`, but an empty word lists each domain only once
        names += [name.partition("/")[2] for name in names if not name.startswith("vantage/")]
    return [
        name for name in dict.fromkeys(names) if name.startswith(incomplete) and _PLAIN_NAME.fullmatch(name)
    ]


def _read_status(state: object) -> Status:
    """Ask a process of its own, which can be silenced, and killed whatever it waits for."""
    place = ["--state", os.path.expanduser(str(state))] if state else []  # noqa: PTH111 - it never raises
    done = subprocess.run(  # noqa: S603 - this program itself, without a shell
        [sys.executable, "-P", "-m", "failover", "status", "-o", "json", *place],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=STATUS_WITHIN_S,
        check=True,
    )
    status: Status = json.loads(done.stdout)
    return status


def _runbooks() -> list[str]:
    from failover.shipped import RUNBOOKS

    return sorted(file.stem for file in RUNBOOKS.glob("[a-z]*.md"))


def _rules() -> list[str]:
    from failover.execution.guards.rules import RULES

    return sorted(code for code, rule in RULES.items() if rule.overridable)


def _runs(status: Status, states: tuple[str, ...] = ()) -> Iterator[str]:
    """The runs in these states, each also by its domain. Without `states`: all runs."""
    for run in reversed(status["runs"]):
        if not states:
            yield from ("last", run["id"])
        elif run["state"] in states:
            yield from (run["id"], run["domain"])


def _names(rows: Any, key: str = "name") -> list[str]:
    return [row[key] for row in rows or ()]


_BUILT_IN = {"RUNBOOK": _runbooks, "RULE": _rules}
_FROM_STATUS: dict[str, Any] = {
    "DOMAIN": lambda status: sorted({name for cluster in status["clusters"] for name in domains_of(cluster)}),
    "APPLICATION": lambda status: _names(status["applications"]),
    "STEP": lambda status: _names(step for step in status.get("steps", ()) if step["commands"]),
    "CLUSTER": lambda status: _names(status["clusters"]),
    "DATABASE": lambda status: _names(status.get("databases")),
    "ZONE": lambda status: _names(status["zones"]),
    "NOTIFIER": lambda status: _names(status.get("notifiers")),
    "vantage/NAME": lambda status: [f"vantage/{name}" for name in _names(status["vantages"])],
    "RUN": _runs,
    "WAITING_RUN": partial(_runs, states=("awaiting-approval",)),
    "OPEN_RUN": partial(_runs, states=UNFINISHED_STATES),
    "INCIDENT": lambda status: _names(status.get("incidents"), "id"),
    "DRILL": lambda status: _names(status.get("drills", {}).get("schedule")),
    "PLAYED_DRILL": lambda status: ["last", *_names(status.get("drills", {}).get("recent"), "id")],
}
_KINDS = _BUILT_IN.keys() | _FROM_STATUS.keys()
