"""Decides when to ask the policy's resolvers whether they serve a DNS change: once the old TTL has passed.

Runs do not wait for resolvers, whose caches we do not control. The answers go into the run's report.
"""

from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta

from failover.model.ids import RunId, StepId, ZoneName
from failover.model.journal import Run, StepState
from failover.model.records import RecordSet
from failover.model.steps import ChangeRecordsStep
from failover.model.values import value_type
from failover.model.zones import Zone

MARGIN_S = 5.0
"""Added to the old TTL: a resolver may have cached the old answer just before the last server changed."""

GRACE_S = 60.0
"""Further time before a wrong answer is reported: some resolvers keep answers a little longer."""

LATE_MAX_S = 3600.0
"""Resolvers are not asked later than this, for example by a controller that was down."""


@value_type
class ResolverQuery:
    """Record sets to ask a zone's resolvers for. A wrong answer is recorded only after `until`."""

    run: RunId
    step: StepId
    zone: ZoneName
    record_sets: tuple[RecordSet, ...]
    until: datetime


@value_type
class CachedRemoval:
    """Values that the record set `after` has lost, and that resolvers may hold `until` the old TTL ends."""

    zone: ZoneName
    after: RecordSet
    values: frozenset[str]
    until: datetime


def due_resolver_queries(
    runs: Iterable[Run], zones: Iterable[Zone], now: datetime
) -> tuple[ResolverQuery, ...]:
    """Questions that are due and have no answer in the journal. Record sets that were changed again are left out."""
    asked = {zone.name for zone in zones if zone.resolvers}
    if not asked:
        return ()
    landed = [item for run in runs for item in _sent_record_steps(run) if item[1].zone in asked]
    latest: dict[tuple[ZoneName, str, str], datetime] = {}
    for run, step in landed:
        for change in step.changes:
            key = (step.zone, *change.after.key)
            latest[key] = max(run.steps[step.id].since, latest.get(key, run.steps[step.id].since))
    found = []
    for run, step in landed:
        progress = run.steps[step.id]
        current = tuple(
            change.after
            for change in step.changes
            if not change.after.same_data(change.before)
            and latest[step.zone, *change.after.key] == progress.since
        )
        over = progress.since + timedelta(seconds=_old_ttl_s(step) + MARGIN_S)
        if progress.state is not StepState.DONE or progress.resolvers or not current:
            continue
        if over <= now <= over + timedelta(seconds=LATE_MAX_S):
            until = over + timedelta(seconds=GRACE_S)
            found.append(
                ResolverQuery(run=run.id, step=step.id, zone=step.zone, record_sets=current, until=until)
            )
    return tuple(found)


def old_answers_until(runs: Iterable[Run], zone: ZoneName, now: datetime) -> datetime | None:
    """Until when resolvers may still give clients addresses that a run has taken out of this zone; None if no longer."""
    return max((one.until for one in cached_removals(runs, now) if one.zone == zone), default=None)


def cached_removals(runs: Iterable[Run], now: datetime) -> Iterator[CachedRemoval]:
    """The values that have left DNS less than the old TTL ago.

    A move that takes over a suspension lists the suspended values as its own removals. Their TTL runs from the suspension.
    """
    landed = [
        (run.steps[step.id].since, run, step)
        for one in runs
        for run, step in _sent_record_steps(one)
        if run.steps[step.id].state is not StepState.INTENDED
    ]
    recent = {
        (step.zone, step.application)
        for at, _, step in landed
        if (now - at).total_seconds() < _old_ttl_s(step)
    }
    suspended = dict[tuple[ZoneName, str, str], set[str]]()
    for at, run, step in sorted(landed, key=lambda one: one[0]):
        until = at + timedelta(seconds=_old_ttl_s(step))
        for change in step.changes if (step.zone, step.application) in recent else ():
            out = suspended.setdefault((step.zone, *change.after.key), set())
            removed = set(change.before.answered if change.before else ()) - set(change.after.answered)
            out.difference_update(change.after.answered)
            if run.plan.addresses:
                out.update(removed)
            else:
                removed, taken_over = removed - out, removed & out
                out.difference_update(taken_over)
            if removed and until > now:
                yield CachedRemoval(
                    zone=step.zone, after=change.after, values=frozenset(removed), until=until
                )


def _sent_record_steps(run: Run) -> Iterator[tuple[Run, ChangeRecordsStep]]:
    """Record changes that are served or on their way."""
    for step in run.plan.steps:
        if isinstance(step, ChangeRecordsStep) and run.steps[step.id].state in (
            StepState.INTENDED,
            StepState.EFFECTED,
            StepState.DONE,
        ):
            yield run, step


def _old_ttl_s(step: ChangeRecordsStep) -> float:
    """The TTL that resolvers may still hold: that of the old record set, or of the new one if there was none."""
    return float(max((change.before or change.after).ttl for change in step.changes))
