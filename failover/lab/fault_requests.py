"""Turns a fault on or off in a lab started by `lab up`, through request files in the lab's folder."""

import json
import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from failover.lab.scenario import ScenarioError

LAB_FILE = "lab.json"
"""This file is in a lab's folder while `lab up` runs there."""
REQUEST_FILE, ANSWER_FILE = "fault.request", "fault.answer"


def exported_lab() -> Path | None:
    """The folder of the running lab that `FAILOVER_STATE` points to, or None."""
    state = os.environ.get("FAILOVER_STATE")
    found = Path(state).parent if state else None
    return found if found is not None and (found / LAB_FILE).exists() else None


def switch_fault(
    directory: Path, kind: str, target: str, *, on: bool, options: dict[str, Any], talk: Callable[[str], None]
) -> None:
    """Ask the lab that runs in a directory to switch a fault. Raises ScenarioError if none runs there or it refuses."""
    folder = directory.resolve()
    if not (folder / LAB_FILE).exists():
        raise ScenarioError(f"no lab runs in {folder}; `failover lab up {directory}` starts one")
    number = time.time_ns()
    pending, request = folder / f"fault.{number}", folder / REQUEST_FILE
    asked = {"id": number, "kind": kind, "target": target, "on": on, "options": options}
    pending.write_text(json.dumps(asked))
    pending.rename(request)
    deadline = time.monotonic() + 10.0
    while time.monotonic() < deadline:
        answer = folder / ANSWER_FILE
        if answer.exists():
            found = json.loads(answer.read_text())
            if found["id"] == number:
                if found["error"]:
                    raise ScenarioError(found["error"])
                talk(f"fault {kind} {target} {'begins' if on else 'ends'}")
                return
        time.sleep(0.05)
    request.unlink(missing_ok=True)  # the lab must not execute this request later
    raise ScenarioError("the lab does not answer; is `failover lab up` still running?")
