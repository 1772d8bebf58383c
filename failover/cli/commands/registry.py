"""Registers every command and runs the command line. A plain `failover status` skips this module: see `fast_status`."""

import copy
import os
import sys
from importlib import import_module
from typing import Annotated, Any

import typer
from typer.main import get_command, get_command_name

from failover.cli import exit_codes
from failover.cli.app import COMMON_PANEL, HELP_OPTIONS, app

# typer carries a click of its own and exports BadParameter only; its base is every error of the command line.
UsageError: Any = typer.BadParameter.__mro__[1]
REGISTERED = tuple(
    import_module(f"failover.cli.commands.{group}")
    for group in (
        "read_only",
        "report",
        "forecast",
        "move",
        "databases",
        "steps",
        "drills",
        "deploy",
        "teams",
        "hold",
        "membership",
        "install",
        "setup",
        "users_and_policy",
        "store",
        "notify",
        "lab",
        "zones",
    )
)
"""Importing a group registers its commands; each panel of `failover --help` lists the groups in this order."""
LONG_RUNNING_COMMANDS = ("run", "vantage", "heartbeat", "dashboard")
COMPLETION = ("--show-completion", "--install-completion")


@app.command("help", rich_help_panel=COMMON_PANEL)
def show_help(
    context: typer.Context,
    command: Annotated[list[str] | None, typer.Argument(metavar="COMMAND", show_default=False)] = None,
) -> None:
    """Explain a command, or list all commands."""
    words = [*(command or ()), "--help"]
    _build(narrowed_to(words[0]))(words, prog_name=context.find_root().info_name, standalone_mode=False)


def run(name: str) -> int:
    """Run the command line as this program; returns the exit code. Stop and our own errors pass through."""
    if _is_shell_completion(name):
        from failover.cli.completion import add_name_completion, take_typed_words

        first, *rest = take_typed_words() or [""]
        command = _build(narrowed_to(first) if rest else app)
        add_name_completion(command)
    else:
        command = _build(narrowed_to(sys.argv[1] if sys.argv[1:] else ""))
    try:
        result = command(prog_name=_program_name(name), standalone_mode=False)
    except UsageError as error:
        error.message = str(error.message).replace("Value error, ", "")
        error.show()
        return exit_codes.USAGE
    except typer.Abort:
        return exit_codes.INTERRUPTED
    return int(result) if isinstance(result, int) else exit_codes.DONE


def _build(frame: typer.Typer) -> Any:
    return _bind_env_variables(_hide_flag_metavars(get_command(frame)))


def _hide_flag_metavars(command: Any) -> Any:
    """A flag takes no value, so its help shows none."""
    for parameter in command.get_params(typer.Context(command, help_option_names=HELP_OPTIONS)):
        if getattr(parameter, "is_flag", False):
            parameter.metavar = ""
    for inner in getattr(command, "commands", {}).values():
        _hide_flag_metavars(inner)
    return command


def _bind_env_variables(command: Any) -> Any:
    """Each option of a long-running command can come from the environment: `--tls-cert` from `FAILOVER_TLS_CERT`."""
    for name in LONG_RUNNING_COMMANDS:
        for parameter in command.commands[name].params if name in command.commands else ():
            parameter.envvar = "FAILOVER_" + parameter.opts[0].removeprefix("--").replace("-", "_").upper()
            parameter.show_envvar = False
    return command


def narrowed_to(word: str) -> typer.Typer:
    """Return a copy of the typer application that has only the command or group named `word`. An unknown word gives the whole one.

    typer builds the options of every command that it is given, which takes a tenth of a short command's time.
    """
    narrow = copy.copy(app)
    narrow.registered_groups = [item for item in app.registered_groups if item.name == word]
    narrow.registered_commands = [
        item
        for item in app.registered_commands
        if item.callback and (item.name or get_command_name(item.callback.__name__)) == word
    ]
    return narrow if narrow.registered_groups or narrow.registered_commands else app


def _is_shell_completion(name: str) -> bool:
    """Whether a shell asks this program to complete a command line."""
    return f"_{name.replace(' ', '_').replace('-', '_').upper()}_COMPLETE" in os.environ


def _program_name(name: str) -> str:
    """Return the program name: `kubectl failover` for people, `kubectl-failover` for shell completion."""
    for_shell = _is_shell_completion(name) or any(item in COMPLETION for item in sys.argv)
    return name.replace(" ", "-") if for_shell else name
