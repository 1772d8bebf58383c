"""Starts a lab's processes by forking a launcher that has already imported everything. Ten new interpreters would take seconds of
CPU to start.

The launcher reads one request per line from stdin and answers with one line. When stdin closes, it kills its remaining
children.
"""

import contextlib
import gc
import importlib
import json
import os
import runpy
import signal
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NoReturn

PROGRAMS = {
    "names": "failover.lab.dns_process",
    "region": "failover.lab.region",
    "database": "failover.lab.database.process",
    "etcd": "failover.lab.etcd",
    "relay": "failover.lab.relay",
    "sleeper": "failover.lab.sleeper",
    "failover": "failover.cli.main",
}
"""The programs of a lab, each the `main` of a module, which finds its arguments in `sys.argv`."""
PRELOADED_MODULES = (
    "failover.cli.commands.registry",
    "failover.cli.controller_process",
    "failover.web.vantage",
)
"""What `failover run` and `failover vantage` import once they know their command."""
POLL_S = 0.01
PLAIN_TLS = {"OPENSSL_CONF": os.devnull}
"""Ignores the machine's OpenSSL settings. They may prefer curves that are five times slower, and a lab makes thirty handshakes a
second.
"""


class LaunchedProcess:
    """One process of a lab, with the methods of `subprocess.Popen` that the lab needs."""

    def __init__(self, launcher: Launcher, pid: int) -> None:
        self.pid = pid
        self._launcher = launcher
        self._ended: int | None = None

    def poll(self) -> int | None:
        """Its exit code, or minus the signal that ended it; None while it runs."""
        if self._ended is None:
            self._ended = self._launcher.ask({"poll": self.pid})
        return self._ended

    def wait(self, timeout: float | None = None) -> int:
        """Wait for its end. Raises subprocess.TimeoutExpired."""
        until = None if timeout is None else time.monotonic() + timeout
        while (code := self.poll()) is None:
            if until is not None and time.monotonic() > until:
                raise subprocess.TimeoutExpired(str(self.pid), timeout or 0.0)
            time.sleep(POLL_S)
        return code


class Launcher:
    """The lab's client for the launcher process. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._process = subprocess.Popen(
            [sys.executable, "-m", "failover.lab.launcher"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,
            env={**os.environ, **PLAIN_TLS},
        )

    def start(self, program: str, arguments: Sequence[str], log: Path) -> LaunchedProcess:
        """Start one of `PROGRAMS`, or a module that runs by itself. It writes to a log."""
        return LaunchedProcess(
            self, self.ask({"start": program, "arguments": list(arguments), "log": str(log)})
        )

    def ask(self, request: dict[str, Any]) -> Any:
        """Send one request and return the answer. Raises OSError if the launcher is gone."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        with self._lock:
            self._process.stdin.write(json.dumps(request).encode() + b"\n")
            self._process.stdin.flush()
            line = self._process.stdout.readline()
        if not line:
            raise OSError("the lab's launcher process, which starts all other lab processes, has exited")
        return json.loads(line)

    def stop(self) -> None:
        """End the launcher, and with it whatever it still runs."""
        assert self._process.stdin is not None
        with contextlib.suppress(OSError):
            self._process.stdin.close()
        self._process.wait()


# -- the launcher's own side -------------------------------------------------------------------------------------------


def _serve() -> None:
    """Answer requests until the input ends, and leave no program behind."""
    children: dict[int, int | None] = {}
    try:
        for line in sys.stdin.buffer:
            request = json.loads(line)
            if "start" in request:
                pid = _fork(request["start"], request["arguments"], request["log"])
                children[pid] = None
                answer: int | None = pid
            else:
                answer = _exit_code(children, request["poll"])
            os.write(1, json.dumps(answer).encode() + b"\n")
    except BrokenPipeError:
        pass  # the caller was killed before it could read the answer
    finally:
        for pid, code in children.items():
            if code is None and _exit_code(children, pid) is None:
                os.kill(pid, signal.SIGKILL)


def _exit_code(children: dict[int, int | None], pid: int) -> int | None:
    """A child's exit code; None while it runs. An exited child keeps its pid until this call, so no signal can reach an unrelated
    process.
    """
    if children[pid] is None:
        ended, status = os.waitpid(pid, os.WNOHANG)
        children[pid] = os.waitstatus_to_exitcode(status) if ended else None
    return children[pid]


def _fork(program: str, arguments: Sequence[str], log: str) -> int:
    pid = os.fork()
    return pid or _run_in_child(program, arguments, log)


def _run_in_child(program: str, arguments: Sequence[str], log: str) -> NoReturn:
    """Run a program in this process, which has just been forked."""
    try:
        os.setsid()
        for number, path, flags in (
            (0, os.devnull, os.O_RDONLY),
            (1, log, os.O_WRONLY | os.O_APPEND | os.O_CREAT),
        ):
            opened = os.open(path, flags, 0o600)
            os.dup2(opened, number)
            os.close(opened)
        os.dup2(1, 2)
        sys.argv = ["failover", *arguments]
        if program in PROGRAMS:
            importlib.import_module(PROGRAMS[program]).main()
        else:
            runpy.run_module(program, run_name="__main__", alter_sys=True)
    finally:  # whatever ends the program, this process must not go on as the launcher
        code = _code_for(sys.exc_info()[1])
        for stream in (sys.stdout, sys.stderr):
            with contextlib.suppress(OSError, ValueError):
                stream.flush()
        os._exit(code)


def _code_for(end: BaseException | None) -> int:
    """The exit code that Python gives for this end of a program. An error is written to the log."""
    if isinstance(end, SystemExit):
        return end.code if isinstance(end.code, int) else int(end.code is not None)
    if end is not None:
        traceback.print_exception(end)
    return int(end is not None)


def main() -> None:
    """Import what the programs need, then start them on request."""
    gc.disable()  # imports leave hardly any garbage
    for name in (*PROGRAMS.values(), *PRELOADED_MODULES):
        importlib.import_module(name)
    gc.freeze()
    gc.enable()
    _serve()


if __name__ == "__main__":
    main()
