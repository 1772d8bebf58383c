"""Completes suggested commands with the options that chose this command's target.

After `failover status --context prod`, a suggested `failover drain east` would reach another fleet. The controller and the core
word most suggestions without knowing how they were reached, so the options are added when a suggestion is printed.
"""

import re
import shlex
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

_FLEET = ("--context", "--state")
OPTIONS_OF = {
    command: options
    for options, commands in {
        _FLEET: "status, explain, history, report, dashboard, app, database status, drill, policy, audit, "
        "step list, store backup, store detach, store attach, whoami",
        (
            *_FLEET,
            "--policies",
        ): "survivability, plan, apply, evacuate, drain, failback, rebalance, approve, abort, "
        "resume-run, sync, deploy, delete, prune, diff, get, pause, resume, ack, cordon, uncordon, unjoin, validate, "
        "database switch, database promote, database rejoin, step, notify, dns",
        (*_FLEET, "--policies", "--kubeconfig"): "init, join, rotate-tokens, install, uninstall",
        ("--state", "--policies"): "run",
        ("--kubeconfig",): "assess",
        ("--context",): "login, logout",
        ("--context", "--policies"): "probe, rbac, user",
    }.items()
    for command in commands.split(", ")
}
"""The target options of each command or group of commands. Asking typer would take longer than all of `status`."""
WITH_FOLDER_ARGUMENT = ("policy diff", "policy push", "policy suggest")
"""These take the policy folder as their argument."""

_IN_BACKTICKS = re.compile(r"`((?:failover|kubectl) [^`]+)`")
_FIRST_COMMAND = re.compile(r"""(?:'[^']*'|"[^"]*"|(?!\s+(?:\||&&|>|#)\s).)*""")
"""A line up to its first pipe, redirection or comment."""

_chosen: dict[str, str] = {}


@contextmanager
def target_of(arguments: Sequence[str]) -> Iterator[None]:
    """Remembers the target options of a command line while that command runs."""
    for word, following in zip(arguments, (*arguments[1:], ""), strict=False):
        option, glued, value = word.partition("=")
        if option in (*_FLEET, "--policies", "--kubeconfig"):
            remember(option, value if glued else following)
    try:
        yield
    finally:
        _chosen.clear()


def remember(option: str, value: str) -> None:
    # Only `run` takes `--policies store:`.
    if value and (option, value) != ("--policies", "store:"):
        _chosen[option] = value


def was_given(option: str) -> bool:
    return option in _chosen


def with_target(command: str) -> str:
    """Adds the remembered options that a `failover` or `kubectl` command takes and lacks. Returns other text unchanged."""
    if not _chosen or not (match := _FIRST_COMMAND.match(command)):
        return command
    words = match[0].split()
    if words[:1] == ["kubectl"]:
        return _kubectl_with_target(command, words)
    if words[:1] != ["failover"]:
        return command
    name, arguments = " ".join(words[1:3]), words[3:]
    taken = OPTIONS_OF.get(name) or OPTIONS_OF.get("".join(words[1:2]), ())
    if "--grant" in words:  # `deploy` refuses --kubeconfig without it
        taken = (*taken, "--kubeconfig")
    given = {word.partition("=")[0] for word in words}
    if given.intersection(_FLEET):  # the two exclude each other
        given.update(_FLEET)
    added = [
        word for option in taken if option in _chosen.keys() - given for word in (option, _chosen[option])
    ]
    names_folder = bool(arguments) and not arguments[0].startswith("-")
    first = match[0]
    if name in WITH_FOLDER_ARGUMENT and "--policies" in _chosen and not names_folder:
        first = first.replace(name, f"{name} {shlex.quote(_chosen['--policies'])}", 1)
    return f"{first} {shlex.join(added)}".rstrip() + command[match.end() :]


def _kubectl_with_target(command: str, words: Sequence[str]) -> str:
    """A context's name means something only in the kubeconfig that it came from."""
    files = _chosen.get("--kubeconfig")
    if files is None or "--context" not in words or "--kubeconfig" in words:
        return command
    if ":" in files:  # kubectl takes a list only from the variable
        return f"KUBECONFIG={shlex.quote(files)} {command}"
    return f"kubectl --kubeconfig {shlex.quote(files)}{command.removeprefix('kubectl')}"


def with_targets(text: str) -> str:
    """Applies `with_target` to each command in backticks."""
    if not _chosen or "`" not in text:
        return text
    return _IN_BACKTICKS.sub(lambda match: f"`{with_target(match[1])}`", text)
