"""Starts programs inside the rig. They all end with process 1 of their namespace."""

import shlex
import subprocess
import threading
import time
from pathlib import Path

RESTART_API_SERVER = "restart-api-server"


def run(*lines: str) -> None:
    """Runs each command line to its end, without a shell."""
    for line in lines:
        subprocess.run(shlex.split(line), check=True)


def start(line: str, log: Path) -> subprocess.Popen[bytes]:
    with log.open("ab") as output:
        return subprocess.Popen(shlex.split(line), stdin=subprocess.DEVNULL, stdout=output, stderr=output)


def start_restartable(line: str, log: Path, request: Path) -> None:
    """Kills the program and starts it again whenever the file `request` appears, which it then removes."""

    def supervise() -> None:
        while True:
            process = start(line, log)
            while not request.exists():
                time.sleep(0.5)
            process.kill()
            process.wait()
            request.unlink()

    threading.Thread(target=supervise, daemon=True).start()
