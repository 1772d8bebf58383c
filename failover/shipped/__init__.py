"""Paths of the data files in the package: the Helm chart, example policies with their schema, runbooks and systemd units.

In a source checkout, they are symlinks to top-level folders, which may also hold a user's files. `files.txt` lists the
project's own, and `packing` builds the package from them. No other code belongs here.
"""

import shutil
from pathlib import Path

CHART, RUNBOOKS, SYSTEMD = (
    Path(__file__).with_name(name).resolve() for name in ("chart", "runbooks", "systemd")
)


def copy_shipped(name: str, target: Path) -> None:
    """Copies the project's own files of the folder `name`, such as `chart`, into a new folder. Raises OSError."""
    here, prefix = Path(__file__).parent, f"failover/shipped/{name}/"
    target.mkdir(parents=True)
    for line in (here / "files.txt").read_text(encoding="utf-8").splitlines():
        if line.startswith(prefix):
            file = line.removeprefix(prefix).partition(" sha256:")[0]
            (target / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(here / name / file, target / file)


def find_runbook(name: str) -> Path | None:
    """Returns the runbook with this name, given with or without `.md`, or None."""
    return next((one for one in RUNBOOKS.glob("*.md") if name in (one.name, one.stem)), None)
