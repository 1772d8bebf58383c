"""Derives the suspended addresses from the journal.

An address counts as suspended from the intent to remove it until a provider has accepted its return. So a crash or a lost answer
can never leave an address out of DNS that the journal believes to be published.
"""

from datetime import datetime, timedelta

from failover.execution.runs.displaced import DISPLACING_RUN_KINDS, moved_applications
from failover.model.changes import EffectResult, RecordsChange
from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName
from failover.model.ipv6_steps import is_ipv6_step
from failover.model.journal import AUTOMATION, EffectRecorded, Entry, IntentRecorded, Run, RunClosed, RunState
from failover.model.plan import RunKind
from failover.model.policy import Policy
from failover.model.service import ApplicationPlace
from failover.model.steps import ChangeRecordsStep
from failover.model.suspensions import (
    NAME_CHANGES_WINDOW_S,
    RELAPSE_WINDOW_S,
    AddressChange,
    AddressOrder,
    AddressReason,
    SuspendedName,
    Suspension,
    Suspensions,
)
from failover.model.values import replace


def suspensions_after(known: Suspensions, run: Run, event: Entry, at: datetime) -> Suspensions:
    """The suspensions after one event of a run, which `run` already includes."""
    if not known and not run.plan.addresses:
        return known
    found: list[Suspension] = []
    if isinstance(event, RunClosed):
        found = _taken_over(known, _left_places(run), run, at)
    elif isinstance(event, IntentRecorded):
        found = _after_write(known, run, run.plan.by_id.get(event.intent.step), at, landed=False)
    elif isinstance(event, EffectRecorded) and event.result.landed:
        found = _after_write(known, run, run.plan.by_id.get(event.step), at, landed=True)
    elif (
        isinstance(event, EffectRecorded)
        and event.result is EffectResult.REJECTED
        and is_ipv6_step(event.step)
    ):
        found = _after_refused_ipv6(known, run, run.plan.by_id.get(event.step))
    return {**known, **{one.place: one for one in found}} if found else known


def is_overtaken(run: Run, one: Suspension | None) -> bool:
    """Whether a later decision about the place has replaced this run's."""
    return one is not None and one.run != run.id and one.changed_at > run.opened_at


def _after_write(
    known: Suspensions, run: Run, step: object, at: datetime, *, landed: bool
) -> list[Suspension]:
    if not isinstance(step, ChangeRecordsStep):
        return []
    if changes := run.plan.addresses.get(step.application):
        found = (_written(known.get(one.order.place), one, run, step, at, landed=landed) for one in changes)
        return [one for one in found if one is not None]
    return _taken_over(known, _decided_places(known, run, step.application), run, at) if landed else []


def _after_refused_ipv6(known: Suspensions, run: Run, step: object) -> list[Suspension]:
    """An address whose removal from an AAAA record was refused is still published there, so it is not suspended there.

    Otherwise its return would be refused too, and the suspension would never end.
    """
    if not isinstance(step, ChangeRecordsStep):
        return []
    answered = {(step.zone, *item.after.key): item.before.answered for item in step.changes if item.before}
    found = []
    for change in run.plan.addresses.get(step.application, ()):
        own = known.get(change.order.place)
        if change.order.percent or own is None or own.run != run.id:
            continue
        names = tuple(
            name
            for name in own.names
            # A weighted address may have had only a part of its weight, which a return must still complete.
            if not all(value in answered.get(name.key, ()) for value, _ in name.values)
            or _is_reduced(step, name)
        )
        if names:
            found.append(replace(own, names=names))
        else:  # an attempt that moved no client is no relapse
            found.append(replace(own, names=(), percent=100, relapses=max(0, own.relapses - 1)))
    return found


def _is_reduced(step: ChangeRecordsStep, name: SuspendedName) -> bool:
    held = (item.before for item in step.changes if item.before and (step.zone, *item.after.key) == name.key)
    return any(rest.value in dict(name.values) for before in held for rest in before.resting)


def _decided_places(known: Suspensions, run: Run, application: ApplicationName) -> list[ApplicationPlace]:
    """The places about which the run's DNS steps decide. A suspension during a failback outranks that failback."""
    places = [(application, cluster) for cluster in run.plan.sources]
    if run.plan.run_kind is RunKind.FAILBACK:
        return [one for one in places if one in known and known[one].since < run.opened_at]
    return places if run.plan.run_kind in DISPLACING_RUN_KINDS else []


def _left_places(run: Run) -> list[ApplicationPlace]:
    """The places that a finished run has moved an application away from, or has left without replicas."""
    if run.plan.run_kind in DISPLACING_RUN_KINDS:
        return [(name, cluster) for name in moved_applications(run) for cluster in run.plan.sources]
    return [
        (part.application, cluster)
        for part in run.plan.applications
        if run.state is RunState.DONE and part.left_out is None
        for cluster in sorted(
            {row.cluster for row in part.placements if row.before}
            - {row.cluster for row in part.placements if row.after}
        )
    ]


def _taken_over(
    known: Suspensions, places: list[ApplicationPlace], run: Run, at: datetime
) -> list[Suspension]:
    by_hand = run.plan.run_kind is RunKind.FAILBACK and run.actor != AUTOMATION
    reason = AddressReason.PERSON if by_hand else AddressReason.MOVED
    return [
        replace(one, percent=100, reason=reason, changed_at=at, run=run.id, names=())
        for place in places
        if (one := known.get(place)) is not None and one.active
    ]


def _written(
    old: Suspension | None,
    change: AddressChange,
    run: Run,
    step: ChangeRecordsStep,
    at: datetime,
    *,
    landed: bool,
) -> Suspension | None:
    """The suspension after the intent or the effect of one step; None if that changes nothing."""
    # An undo also returns an address that an evacuation has removed.
    undoes = change.order.reason is AddressReason.UNDO
    if is_overtaken(run, old) or (change.order.percent and not undoes and (old is None or not old.active)):
        return None
    if old is not None and old.run == run.id:
        new = old
    elif landed:
        return None
    else:
        new = _ordered(old, change.order, run, at)
    intent = run.steps[step.id].intent
    items = intent.change.change.changes if intent and isinstance(intent.change, RecordsChange) else ()
    sent = {(step.zone, *one.after.key): one for one in items}
    names = {one.key: one for one in new.names}
    changes = [one for one in new.changes if (at - one[1]).total_seconds() < NAME_CHANGES_WINDOW_S]
    for name in (names.get(one.key, one) for one in change.names if one.key in sent):
        before, after = sent[name.key].before, sent[name.key].after
        # An address that somebody else has removed first is not automation's to restore.
        was_published = before is not None and any(value in before.answered for value, _ in name.values)
        if name.key in names or was_published or undoes:
            names[name.key] = replace(name, percent=new.percent_of(name) if landed else None)
            changes += [(name.key, at)] if landed and not after.same_data(before) else []
    if not names:
        return None
    return replace(
        new, names=tuple(one for one in names.values() if one.percent != 100), changes=tuple(changes)
    )


def _ordered(old: Suspension | None, order: AddressOrder, run: Run, at: datetime) -> Suspension:
    if (
        old is not None
        and old.active
        and old.percent == order.percent
        and order.reason is not AddressReason.PERSON
    ):
        return replace(old, run=run.id)  # it completes an earlier order
    if order.percent:
        old = old or _suspended(replace(order, reason=AddressReason.DEAD), run, at)
        undone_at = at if order.reason is AddressReason.UNDO else old.undone_at
        return replace(
            old, percent=order.percent, reason=order.reason, changed_at=at, run=run.id, undone_at=undone_at
        )
    new = _suspended(order, run, at)
    if old is None:
        return new
    relapses = old.relapses + 1 if (at - old.changed_at).total_seconds() <= RELAPSE_WINDOW_S else 0
    return replace(new, relapses=relapses, undone_at=old.undone_at, names=old.names, changes=old.changes)


def _suspended(order: AddressOrder, run: Run, at: datetime) -> Suspension:
    return Suspension(
        application=order.application,
        cluster=order.cluster,
        cause=order.reason,
        since=at,
        percent=0,
        reason=order.reason,
        changed_at=at,
        run=run.id,
        sentence=order.sentence,
        failing_share=order.failing_share,
    )


def shift_suspensions(known: Suspensions, by: timedelta) -> Suspensions:
    """The suspensions after a jump of the wall clock."""
    return {
        place: replace(
            one,
            since=one.since + by,
            changed_at=one.changed_at + by,
            undone_at=one.undone_at and one.undone_at + by,
            changes=tuple((key, at + by) for key, at in one.changes),
        )
        for place, one in known.items()
    }


def within_policy(known: Suspensions, policy: Policy) -> Suspensions:
    """The suspensions without the applications, clusters and names that the policy no longer has. They return with the policy."""
    applications = {one.name: one for one in policy.applications} if known else {}
    found = {}
    for place, one in known.items():
        if one.application not in applications or one.cluster not in policy.fleet.region_of:
            continue
        listed = {
            (name.zone, absolute_name(name.name), name.record_type.value)
            for name in applications[one.application].dns
            if one.names and one.cluster in name.clusters
        }
        names = tuple(name for name in one.names if name.key in listed)
        found[place] = (
            one if names == one.names else replace(one, names=names, percent=one.percent if names else 100)
        )
    return found
