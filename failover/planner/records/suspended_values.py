"""Takes suspended addresses out of record sets and puts them back, also in the steps of runs that were planned without them.

Suspensions take no lock, so a record set may change between a run's plan and its step. `rebased` merges the two.
"""

from collections.abc import Collection, Iterable, Iterator
from datetime import timedelta
from fractions import Fraction
from math import ceil

from failover.model.endpoints import endpoint_values
from failover.model.ids import ApplicationName, ClusterName, ZoneName
from failover.model.journal import Run
from failover.model.members import Weight
from failover.model.plan import RunKind
from failover.model.policy import Fleet
from failover.model.record_families import has_uneven_families, record_weights
from failover.model.records import FULL_WEIGHT, RecordChange, RecordSet, with_owners_edits
from failover.model.snapshot import Snapshot
from failover.model.steps import ChangeRecordsStep
from failover.model.suspensions import (
    AddressChange,
    SuspendedName,
    Suspension,
    Suspensions,
    reachable_percent,
)
from failover.model.values import replace
from failover.planner.databases.deciding import LEAVING_RUNS
from failover.planner.records.weight_edits import scaled_weight, switched_off, with_weights, without

PLAN_AGE_MAX = timedelta(seconds=60)
"""How long before the start of its run a plan may have read the zone."""


def at_percent(held: RecordSet, name: SuspendedName, percent: int) -> RecordSet:
    """The record set with the name's values at this share of their weight. A return lowers no weight."""
    values = dict(name.values)
    if not percent:
        return (
            with_weights(held, switched_off(held, values))
            if held.has_owners_weights
            else without(held, values)
        )
    if not reachable_percent(percent, has_weights=name.has_weights):
        return held
    if not held.weights:
        return replace(held, values=tuple(sorted({*held.values, *values})))
    wanted = {}
    for value, reduced in values.items():
        if held.steered and value not in held.values:
            continue  # its owner has deleted the routing record
        stage = _stage_weight(_full_weight(held, value, reduced), percent)
        wanted[value] = max(stage, held.weight_of(value))
    return with_weights(held, wanted)


def _full_weight(held: RecordSet, value: str, reduced: Weight) -> Weight:
    return reduced or (held.baseline_weight(value) if value in held.values else FULL_WEIGHT)


def _stage_weight(full: Weight, percent: int) -> Weight:
    return full if percent == 100 else scaled_weight(full, Fraction(percent, 100)) or min(full, 1)


def real_percents(held: RecordSet, name: SuspendedName, percent: int) -> Iterator[int]:
    """The part of its weight that each record of the name's values really gets from `at_percent`, rounded up.

    Most providers take only whole weights. So at "10 %" a weight of 100 gets 10 %, one of 5 gets 20 %, and one of 1 all.
    """
    for value, reduced in name.values:
        full = _full_weight(held, value, reduced)
        if isinstance(full, float):
            yield percent
        elif full:
            stage = _stage_weight(full, percent)
            yield ceil(Fraction(stage * 100) / full)
            if has_uneven_families(held.members):  # its lighter record is rounded once more
                whole, staged = (
                    record_weights(held.members, {value: one}).get(value, {}) for one in (full, stage)
                )
                yield from (ceil(100 * Fraction(staged[kind]) / Fraction(whole[kind])) for kind in whole)


def with_orders(held: RecordSet, zone: ZoneName, changes: Iterable[AddressChange]) -> RecordSet:
    """The record set after these suspensions or restores."""
    for change in changes:
        for name in (one for one in change.names if one.key == (zone, *held.key)):
            held = at_percent(held, name, change.order.percent)
    return held


def as_seen_by(snapshot: Snapshot, kind: RunKind, sources: Collection[ClusterName]) -> Snapshot:
    """The snapshot for a run that takes over the suspensions of its sources.

    A move sees their addresses as published, so that it has a DNS step which a failback can undo. A failback may publish them.
    """
    taken = [one for one in snapshot.suspensions.values() if one.active and one.cluster in sources]
    if not taken or kind not in (*LEAVING_RUNS, RunKind.FAILBACK):
        return snapshot
    if kind is RunKind.FAILBACK:
        rest = {place: one for place, one in snapshot.suspensions.items() if one.cluster not in sources}
        return replace(snapshot, suspensions=rest)
    sets = {(zone.zone, *one.key): one for zone in snapshot.zones for one in zone.record_sets}
    for name in (name for one in taken for name in one.names if name.key in sets):
        sets[name.key] = at_percent(sets[name.key], name, 100)
    zones = (
        replace(zone, record_sets=tuple(sets[(zone.zone, *one.key)] for one in zone.record_sets))
        for zone in snapshot.zones
    )
    return replace(snapshot, zones=tuple(zones))


def binds(one: Suspension, run: Run) -> bool:
    """Whether the run must keep the address out. Only a failback that began after the suspension need not."""
    returns = run.plan.run_kind is RunKind.FAILBACK and one.cluster in run.plan.sources
    return one.active and not (returns and one.since < run.opened_at)


def concurrent(run: Run, application: ApplicationName, known: Suspensions, fleet: Fleet) -> list[Suspension]:
    """The application's suspensions that stand, or that may have changed a record set since the run was planned."""
    found = (known.get((application, cluster)) for cluster in (fleet.region_of if known else ()))
    return [
        one
        for one in found
        if one is not None
        if one.active or max([one.changed_at, *(at for _, at in one.changes)]) >= run.opened_at - PLAN_AGE_MAX
    ]


def rebased(
    planned: RecordChange,
    found: RecordSet | None,
    run: Run,
    step: ChangeRecordsStep,
    known: Suspensions,
    fleet: Fleet,
) -> RecordChange:
    """A step's change, given the record set that is `found` now. Edits by anybody else still make the step stale."""
    if found is not None and (orders := run.plan.addresses.get(step.application)):
        return RecordChange(before=found, after=with_orders(found, step.zone, orders))
    change = with_owners_edits(planned, found)
    before, after = change.before, change.after
    if before is None or found is None:
        return change
    touched, kept = set[str](), set[str]()
    for one in concurrent(run, step.application, known, fleet):
        leaves = run.plan.run_kind in LEAVING_RUNS and one.cluster in run.plan.sources
        for value in endpoint_values(fleet.cluster(one.cluster), after.record_type):
            touched.add(value)
            removes = not weight_in(after, value) and (leaves or weight_in(before, value))
            if not removes and (binds(one, run) or weight_in(before, value) == weight_in(after, value)):
                kept.add(value)
    return RecordChange(
        before=with_values_of(before, found, touched), after=with_values_of(after, found, kept)
    )


def weight_in(held: RecordSet, value: str) -> float:
    """A value's weight, where being in a record set without weights counts as full."""
    return held.weight_of(value) if held.weights else FULL_WEIGHT * (value in held.values)


def with_values_of(held: RecordSet, other: RecordSet, values: Collection[str]) -> RecordSet:
    """The record set in which these values are present and weighted as in `other`."""
    if not values or (held.steered and held.values != other.values):
        return held
    origin = {one: held for one in held.values if one not in values}
    origin |= {one: other for one in other.values if one in values}
    ordered = tuple(sorted(origin))
    if not held.weights:
        return replace(held, values=tuple(one for one in ordered if weight_in(origin[one], one)))
    return replace(
        held,
        values=ordered,
        weights=tuple(weight_in(origin[one], one) for one in ordered),
        resting=tuple(rest for one in ordered for rest in origin[one].resting if rest.value == one),
    )
