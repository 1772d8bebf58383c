"""Polls until an installation step is complete, and tells the user what is still missing."""

import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import cache

from failover.cli import exit_codes, render
from failover.cli.exit_codes import Stop
from failover.model.errors import TargetError

TELL_AFTER_S, EVERY_S = 10.0, 0.5


@dataclass(frozen=True, slots=True)
class Wait:
    """An unmet condition. `details` is called only after a timeout, and returns more lines, such as a pod's events."""

    sentence: str
    details: Callable[[], Iterable[str]] = tuple


@cache
def print_wait_once(sentence: str) -> None:
    """Print a waiting message once per command, because several steps wait for the same pods."""
    render.print_message(f"  waiting: {sentence}")


def until(
    lacking: Callable[[], Iterable[str | Wait]], timeout_s: float, *, tell_after_s: float = TELL_AFTER_S
) -> None:
    """Poll `lacking` until it reports no unmet condition. Raises Stop with its messages after the timeout."""
    began = time.monotonic()
    while True:
        try:
            found = [Wait(one) if isinstance(one, str) else one for one in lacking()]
        except TargetError as error:
            found = [Wait(str(error))]
        waited_s = time.monotonic() - began
        if not found:
            return
        if waited_s >= timeout_s:
            raise Stop(
                exit_codes.ERROR,
                "\n".join(
                    (
                        *_lines_with_details(found),
                        f"Timed out after {waited_s:.0f} s. `failover install` waits longer with --timeout.",
                    )
                ),
            )
        for one in found if waited_s >= tell_after_s else ():
            print_wait_once(one.sentence)
        time.sleep(EVERY_S)


def _lines_with_details(found: Iterable[Wait]) -> list[str]:
    """Each sentence once, with its details below it. Two pods that pull one image share their sentence."""
    details: dict[str, list[str]] = {}
    for one in found:
        details.setdefault(one.sentence, []).extend(f"  {line}" for line in one.details())
    return [line for sentence, lines in details.items() for line in (sentence, *lines)]
