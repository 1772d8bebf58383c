"""The entry points of `failover` and `kubectl failover`: runs one command, and maps its result or error to an exit code."""

import atexit
import errno
import gc
import os
import sys
from pathlib import Path

from failover.cli import advice, exit_codes, fast_status, render
from failover.cli.directories import CONTEXT_VARIABLE
from failover.cli.exit_codes import Stop
from failover.cli.memory_tuning import collect_garbage_rarely

FILE_REFUSALS = (errno.EACCES, errno.EPERM, errno.EROFS, errno.ENOSPC, errno.EDQUOT, errno.ENOTDIR)
"""File errors that the user can repair. Any other is a defect, and keeps its stack trace."""


def main() -> None:
    """Entry point of `failover`."""
    _run_and_exit("failover")


def main_kubectl() -> None:
    """Entry point of `kubectl failover`."""
    _run_and_exit("kubectl failover")


def _run_and_exit(name: str) -> None:
    collect_garbage_rarely()
    # Before it exits, Python searches all objects for garbage, except frozen ones: a sixth of a short command's time.
    atexit.register(gc.freeze)
    code = run_command(name)
    if (remote := sys.modules.get("failover.cli.client.remote")) is not None:
        remote.exit_if_greeting(code)
    sys.exit(code)


def run_command(name: str) -> int:
    """Run the command line and return a code from `exit_codes`."""
    with advice.target_of(sys.argv[1:]):
        return _run(name)


def _run(name: str) -> int:
    try:
        _take_context(sys.argv)
        asked = fast_status.parse(sys.argv[1:])
        if asked is not None:
            fast_status.run_status(asked)
            return exit_codes.DONE
        from failover.cli.commands.registry import run

        return run(name)
    except Stop as stop:
        if stop.sentence:
            render.print_message(stop.sentence)
        return stop.code
    except KeyboardInterrupt:
        return exit_codes.INTERRUPTED
    except BrokenPipeError:
        render.discard_output()
        return exit_codes.DONE
    except Exception as error:
        code = _report_known_error(error)
        if code is None:
            raise
        return code


def _take_context(words: list[str]) -> None:
    """Remove `--context NAME` from any position in the command line, as kubectl does."""
    for at, word in enumerate(words):
        option, glued, name = word.partition("=")
        if option == "--context":
            name = name if glued else "".join(words[at + 1 : at + 2])
            if not name or any(one.partition("=")[0] == "--state" for one in words):
                raise Stop(
                    exit_codes.USAGE,
                    "--context needs the name of a context, and cannot be combined with --state",
                )
            del words[at : at + (1 if glued else 2)]
            os.environ[CONTEXT_VARIABLE] = name
            return


def _report_known_error(error: Exception) -> int | None:
    """Write a known error as a sentence and return its exit code; None for a defect."""
    from failover.model import errors
    from failover.model.codec import DecodeError
    from failover.store.reader import NoStore

    if isinstance(error, errors.PolicyError):
        for problem in error.problems:
            render.print_message(str(problem))
        return exit_codes.ERROR
    if isinstance(error, DecodeError):
        render.print_message(
            f"the journal was written by another version of failover ({error}): run that version"
        )
        return exit_codes.ERROR
    if isinstance(error, OSError) and error.filename and error.errno in FILE_REFUSALS:
        folder = Path(os.fsdecode(error.filename)).absolute().parent
        render.print_message(
            f"cannot access {error.filename}: {error.strerror}. Check that you can read and write in {folder}."
        )
        return exit_codes.ERROR
    if isinstance(error, errors.FailoverError | NoStore):
        render.print_message(str(error))
        return (
            exit_codes.REFUSED
            if isinstance(error, errors.Refused)
            else exit_codes.USAGE
            if isinstance(error, errors.UsageError)
            else exit_codes.ERROR
        )
    return None
