"""Checks in the lab that the controller did not understate the data loss of a database failover.

The fake database knows the "truth": which cluster has the primary (the "writer"), and which acknowledged writes were lost. No
lost write may be older than the plan's recovery point, the time up to which it declared writes safe.
"""

from collections.abc import Iterable
from datetime import datetime
from typing import Any

from failover.lab.processes import LabProcesses
from failover.model.codec import to_plain
from failover.model.journal import Run


def truth_of(lab: LabProcesses) -> dict[str, Any]:
    """Asks the fake database for its actual state.

    The result names the clusters that accept writes (`writers`) and the one promoted last (`latest_writer`). It counts the
    `acknowledged` writes and those that the latest writer has `lost`. `first_lost` is the time of the first lost write.
    """
    found: dict[str, Any] = lab.ask("database", {})
    return found


def report_of(lab: LabProcesses, runs: Iterable[Run]) -> dict[str, Any]:
    """Returns the database's actual state plus `safe_until`: the recovery point in the plan of the first promotion that could lose
    writes.
    """
    moves = (part.database for run in runs for part in run.plan.applications)
    printed = (one.safe_until for one in moves if one is not None and one.way is not None and one.way.lossy)
    return {**truth_of(lab), "safe_until": to_plain(next(printed, None))}


def check_recovery_point(report: dict[str, Any]) -> list[str]:
    """Reports a problem if a write was lost that the plan had declared safe."""
    first, safe = report["first_lost"], report["safe_until"]
    if first is None or (safe is not None and datetime.fromisoformat(safe) <= datetime.fromisoformat(first)):
        return []
    return [
        (
            f"the write made at {clock(first)} is lost, but the plan said "
            f"{f'that writes were safe until {clock(safe)}' if safe else 'that no write would be lost'}"
        )
    ]


def describe_writers(truth: dict[str, Any]) -> str:
    writers = truth["writers"]
    return f"{' and '.join(writers) or 'no database member'} take{'s' * (len(writers) < 2)} writes"


def describe_lost_writes(truth: dict[str, Any]) -> str:
    if not truth["lost"]:
        return f"{truth['latest_writer']} has every acknowledged write"
    return (
        f"the database in {truth['latest_writer']} lacks {truth['lost']} acknowledged writes; "
        f"the first lost write was made at {clock(truth['first_lost'])}"
    )


def clock(time: str) -> str:
    return f"{datetime.fromisoformat(time):%H:%M:%S.%f}"[:-5] + " UTC"
