"""Makes the folder of an earlier lab fit for a new one."""

import socket
from contextlib import suppress
from itertools import count
from pathlib import Path

from failover.lab.scenario import ScenarioError


def set_earlier_state_aside(folder: Path) -> Path | None:
    """Rename the state directory of an earlier lab, and return its new place; None if there is none.

    A new lab has new clusters and zones: with the old journal, its controller would take them for strangers. Raises
    ScenarioError if the earlier lab still runs.
    """
    if not (folder / "names.json").exists():
        return None
    with socket.socket(socket.AF_UNIX) as control, suppress(OSError):  # no lab listens there
        control.settimeout(1.0)
        control.connect(str(folder / "names.sock"))
        raise ScenarioError(f"a lab already runs in {folder}: end it, or name another directory")
    if not (folder / "state").exists():
        return None
    aside = next(path for number in count(1) if not (path := folder / f"state.{number}").exists())
    return (folder / "state").rename(aside)
