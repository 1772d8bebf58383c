"""The placement part of the status: where an application may run, and why its replicas are where they are."""

from collections.abc import Collection, Iterator, Sequence
from datetime import datetime
from itertools import chain
from typing import Any, NamedTuple

from failover.controller.status.survivability import brief_outcome, survivability_row
from failover.forecast import Survivability
from failover.model.codec import to_plain
from failover.model.ids import ApplicationName, ClusterName
from failover.model.journal import Run, RunState, StepState
from failover.model.plan import ApplicationPlan
from failover.model.policy import Application, Workload, WorkloadRef
from failover.planner.fleet_view import in_window

ROWS_MAX = 200
"""Rows of one application at most: a fleet may have a thousand clusters."""


def placement_of(application: Application, runs: Sequence[Run], window: str) -> dict[str, Any]:
    """Returns the application's placement rules during the time window `window`, and the runs' reasons for its replica counts."""
    held = in_window(application, window)
    why = _reason_rows(application, runs)
    return {
        "tier": application.tier,
        "survives": str(application.survives) if application.survives else None,
        "window": window or None,
        "workloads": [_workload_row(workload) for workload in held.workloads[:ROWS_MAX]],
        "why": why,
        "why_run": why[0]["run"] if why else None,
    }


def _workload_row(workload: Workload) -> dict[str, Any]:
    return {
        "workload": to_plain(workload.ref),
        "strategy": workload.strategy.value,
        "standby": workload.standby,
        "spread": [
            {"over": str(one.over), "at_least": one.at_least, "at_most_percent": one.at_most_percent}
            for one in workload.spread
        ],
        "rules": [
            {
                "cluster": rule.cluster,
                "weight": rule.weight,
                "min": rule.min_replicas,
                "max": rule.max_replicas,
                "group": rule.group,
            }
            for rule in workload.placement[:ROWS_MAX]
        ],
    }


def _reason_rows(application: Application, runs: Sequence[Run]) -> list[dict[str, Any]]:
    """For each workload and cluster the reason of the latest run that placed or shed replicas there.

    A run that ended before it changed anything there is left out. At most `ROWS_MAX` rows.
    """
    found: dict[tuple[WorkloadRef, ClusterName], dict[str, Any]] = {}
    for run in reversed(runs):
        if not any(_concerns(application, part) for part in run.plan.applications):
            continue
        scaled = _scaled(run, application)
        for reason in chain(
            _shed_reasons(application, run, scaled), _placement_reasons(application, run, scaled)
        ):
            key = (reason.workload, reason.cluster)
            if key not in found:
                found[key] = _row(reason, run)
            if len(found) == ROWS_MAX:
                return list(found.values())
    return list(found.values())


class _Reason(NamedTuple):
    """Why a run placed replicas of a workload in a cluster, or took them away."""

    workload: WorkloadRef
    cluster: ClusterName
    before: int
    after: int
    reason: str
    would_change: str


_Scaled = frozenset[tuple[WorkloadRef, ClusterName]]


def _concerns(application: Application, part: ApplicationPlan) -> bool:
    return part.application == application.name or any(row.owner == application.name for row in part.sheds)


def _scaled(run: Run, application: Application) -> _Scaled:
    """The application's workloads that the run has scaled, with the cluster."""
    return frozenset(
        (step.workload, step.cluster)
        for step in run.plan.scales
        if application.name in (step.application, step.owner)
        and run.steps[step.id].state in (StepState.EFFECTED, StepState.DONE)
    )


def _placement_reasons(application: Application, run: Run, scaled: _Scaled) -> Iterator[_Reason]:
    for part in run.plan.applications:
        if part.application != application.name or part.left_out is not None:
            continue
        for row in part.placements:
            if row.before != row.after:
                holds = (row.workload, row.cluster) in scaled
            else:
                holds = bool(scaled) or run.state not in (RunState.ABORTED, RunState.FAILED)
            if row.reason and holds:
                yield _Reason(row.workload, row.cluster, row.before, row.after, row.reason, row.would_change)


def _shed_reasons(application: Application, run: Run, scaled: _Scaled) -> Iterator[_Reason]:
    """Yields the replicas that the application gave up, or got back, in a run for another application."""
    for part in run.plan.applications:
        for row in part.sheds:
            if row.owner != application.name or part.left_out is not None:
                continue
            if (row.workload, row.cluster) in scaled:
                number = row.before - row.after
                verb = (
                    f"scaled down by {number} to free capacity for"
                    if number > 0
                    else f"scaled back up by {-number} after having freed capacity for"
                )
                reason = f"{verb} {part.application}"
                yield _Reason(row.workload, row.cluster, row.before, row.after, reason, "")


def _row(reason: _Reason, run: Run) -> dict[str, Any]:
    return {**reason._asdict(), "workload": to_plain(reason.workload), "run": run.id}


def survives_row(
    asked: tuple[datetime, Survivability] | None, failing: Collection[ApplicationName]
) -> dict[str, Any] | None:
    """Returns the latest survivability check, without the domains whose loss is harmless; None before the first check.

    `failing`: the applications that fail a check or lack a certificate now. For all others, objectives that were missed only
    for those reasons are omitted. So are those that only an outage breaks, which has a page of its own.
    """
    if asked is None:
        return None
    at, found = asked
    row = survivability_row(found)
    row["broken"] = [
        item
        for item in row["broken"]
        if (not item.get("by_check") or item["application"] in failing) and not item.get("by_outage")
    ]
    bad = [brief_outcome(item) for item in row["outcomes"] if item["survives"] is not True]
    del row["reserve"], row["objective_results"]
    return {**row, "outcomes": bad[:ROWS_MAX], "asked": len(row["outcomes"]), "at": to_plain(at)}
