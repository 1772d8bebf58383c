"""Runs one program with a deadline and a limit on its output, and ends it with all its children."""

import math
import os
import resource
import selectors
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path
from threading import Event

OUTPUT_BYTES_MAX = 32 * 1024 * 1024
MEMORY_BYTES_MAX = 4 * 1024**3
"""Helm builds its whole output in memory, so an endless template could otherwise exhaust the controller's memory."""
_POLL_S = 0.05


class ExitCause(Enum):
    """Why a program ended."""

    EXITED = auto()
    TOO_SLOW = auto()
    TOO_MUCH = auto()
    STOPPED = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class ProgramResult:
    """The result of a program. `output` is its stdout, empty unless it exited by itself. `complaint` is its stderr."""

    ending: ExitCause
    code: int
    output: bytes
    complaint: str


def run(
    command: Sequence[str],
    folder: Path | None,
    environment: Mapping[str, str],
    *,
    timeout_s: float,
    stop: Event,
    output_max: int = OUTPUT_BYTES_MAX,
    confined: bool = True,
) -> ProgramResult:
    """Runs a program until it exits, exceeds a limit or `stop` is set. `confined` also limits its memory and CPU time.

    Raises OSError if the program cannot be started.
    """
    output, complaint = bytearray(), bytearray()
    with subprocess.Popen(  # noqa: S603 - no shell, and the words are ours
        command,
        cwd=folder,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        start_new_session=True,
    ) as process:
        try:
            if confined:
                _limit_resources(process.pid, timeout_s)
            ending = _collect_output(
                process, output, complaint, time.monotonic() + timeout_s, stop, output_max
            )
        finally:
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)
    return ProgramResult(
        ending=ending,
        code=process.returncode,
        output=bytes(output) if ending is ExitCause.EXITED else b"",
        complaint=complaint.decode(errors="replace"),
    )


def _limit_resources(pid: int, timeout_s: float) -> None:
    """Limits memory and CPU time with `prlimit` (Linux only). The CPU limit also ends a program that outlives this process."""
    seconds = math.ceil(timeout_s) * (os.cpu_count() or 1) + 1
    for kind, most in ((resource.RLIMIT_DATA, MEMORY_BYTES_MAX), (resource.RLIMIT_CPU, seconds)):
        with suppress(AttributeError, OSError, OverflowError, ValueError):
            resource.prlimit(pid, kind, (most, most))


def _collect_output(
    process: subprocess.Popen[bytes],
    output: bytearray,
    complaint: bytearray,
    deadline: float,
    stop: Event,
    output_max: int,
) -> ExitCause:
    assert process.stdout is not None
    assert process.stderr is not None
    with selectors.DefaultSelector() as pipes:
        pipes.register(process.stdout, selectors.EVENT_READ, output)
        pipes.register(process.stderr, selectors.EVENT_READ, complaint)
        while pipes.get_map() or process.poll() is None:
            if stop.is_set():
                return ExitCause.STOPPED
            if time.monotonic() > deadline:
                return ExitCause.TOO_SLOW
            for key, _ in pipes.select(_POLL_S if pipes.get_map() else _POLL_S / 10):
                if chunk := os.read(key.fd, 1 << 16):
                    key.data.extend(chunk)
                else:
                    pipes.unregister(key.fileobj)
            if len(output) > output_max or len(output) + len(complaint) > OUTPUT_BYTES_MAX:
                return ExitCause.TOO_MUCH
    return ExitCause.EXITED
