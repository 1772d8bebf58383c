"""Reads from the runs where automation has raised replicas because requests failed, and what became of them."""

from collections.abc import Iterable, Mapping
from datetime import datetime

from failover.model.ids import RunId
from failover.model.journal import Run
from failover.model.overloads import RiseRule
from failover.model.plan import Placement, RunKind
from failover.model.service import ApplicationPlace
from failover.model.values import value_type


@value_type
class RiseEntry:
    """One run's change of one place."""

    run: RunId
    at: datetime
    rows: tuple[Placement, ...]


RiseEntries = Mapping[ApplicationPlace, Mapping[RiseRule, RiseEntry]]
"""For each place, the latest entry of each kind."""


def rise_entries(runs: Iterable[Run]) -> RiseEntries:
    entries: dict[ApplicationPlace, dict[RiseRule, RiseEntry]] = {}
    for run in runs:
        if run.plan.run_kind is not RunKind.PREPARATION:
            continue
        changed = {
            (step.application, step.cluster)
            for step in run.plan.scales
            if not run.state.final or run.steps[step.id].may_have_applied
        }
        for part in run.plan.applications:
            for row in part.placements:
                place = (part.application, row.cluster)
                if row.rule in RiseRule and place in changed:
                    rows = tuple(
                        own for own in part.placements if (own.cluster, own.rule) == (row.cluster, row.rule)
                    )
                    entry = RiseEntry(run=run.id, at=run.opened_at, rows=rows)
                    entries.setdefault(place, {})[RiseRule(row.rule)] = entry
    return entries


def standing_rise(entries: Mapping[RiseRule, RiseEntry]) -> RiseEntry | None:
    """A place's latest rise, unless that was taken back."""
    rise, taken_back = entries.get(RiseRule.RISE), entries.get(RiseRule.TAKEN_BACK)
    return None if rise is None or (taken_back is not None and taken_back.at >= rise.at) else rise
