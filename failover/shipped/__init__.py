"""Paths of the data files in the package: the Helm chart, example policies with their schema, runbooks and systemd units.

In a source checkout, they are symlinks to top-level folders. No other code belongs here.
"""

from pathlib import Path

CHART, POLICIES, RUNBOOKS, SYSTEMD = (
    Path(__file__).with_name(name).resolve() for name in ("chart", "policies", "runbooks", "systemd")
)


def find_runbook(name: str) -> Path | None:
    """Returns the runbook with this name, given with or without `.md`, or None."""
    return next((one for one in RUNBOOKS.glob("*.md") if name in (one.name, one.stem)), None)
