"""Runs `failover` commands against a lab, as a person at its controller does."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from failover.lab.processes import LabError, LabProcesses

POLL_S = 0.1


class LabCommand:
    """A `failover` subprocess, started when this object is created."""

    def __init__(self, lab: LabProcesses, arguments: Sequence[str]) -> None:
        self._arguments = arguments
        # The user's own variables may name the controllers of a real fleet.
        kept = {name: value for name, value in os.environ.items() if not name.startswith("FAILOVER_")}
        self._process = subprocess.Popen(  # noqa: S603 - our own command
            [sys.executable, "-m", "failover", *arguments],
            env={**kept, "FAILOVER_STATE": str(lab.state), "FAILOVER_POLICIES": str(lab.policies)},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            encoding="utf-8",
        )

    def finish(self, meanwhile: Callable[[], object], exit_code: int = 0) -> str:
        """Waits for the command and returns its standard output. Raises LabError unless it exits with `exit_code`."""
        output, errors = None, ""
        while output is None:
            meanwhile()
            with suppress(subprocess.TimeoutExpired):
                output, errors = self._process.communicate(timeout=POLL_S)
        if (code := self._process.returncode) != exit_code:
            raise LabError(
                f"failover {' '.join(self._arguments)} exited with code {code}:\n{(output + errors)[-2000:]}"
            )
        return output

    def kill(self) -> None:
        if self._process.returncode is None:
            self._process.kill()
            self._process.communicate()


def write_page(page: str, folder: Path | None) -> Path:
    """Writes a drill's HTML report into `folder`, and returns its path. Without a folder, uses a new temporary one that outlives
    the lab.
    """
    path = (folder or Path(tempfile.mkdtemp(prefix="failover-drill-"))) / "drill.html"
    path.write_text(page, encoding="utf-8")
    return path
