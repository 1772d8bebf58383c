"""Plans the return of client traffic to a region in stages, for example 10, 50 and 100 %.

Weighted record sets give exactly the share asked for. Plain ones have no weights, so a stage publishes the number of
addresses that comes nearest, and reports the share that results.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from fractions import Fraction
from typing import TypeAlias

from failover.model.dns_names import absolute_name, canonical_value
from failover.model.ids import ClusterName, ZoneName
from failover.model.owned_names import not_adopted
from failover.model.policy import Application, DNSName
from failover.model.reasons import Refusal
from failover.model.records import RecordChange, RecordSet, RecordType
from failover.model.snapshot import Displacement
from failover.model.steps import ChangeRecordsStep
from failover.planner.fleet_view import FleetView
from failover.planner.records.record_changes import (
    WHOLE,
    current_set,
    is_ours,
    publishes_one,
    record_set,
    unreadable_beside,
    values_of,
    zone_unreadable,
)

Key: TypeAlias = tuple[ZoneName, str, RecordType]
Moved: TypeAlias = tuple[frozenset[str], frozenset[str]]
"""Values that left a record set, and those that came."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Stage:
    """Changes made together, by zone. `percent`: the share asked for; `real_percent`: the share that results, by zone."""

    percent: int
    changes: tuple[tuple[ZoneName, tuple[RecordChange, ...]], ...]
    real_percent: dict[ZoneName, int]
    reason: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Ramp:
    """All stages of one application's return. `net`: the whole change, from the present values to the last stage."""

    stages: tuple[Stage, ...] = ()
    net: tuple[tuple[ZoneName, RecordChange], ...] = ()
    notes: tuple[str, ...] = ()
    refusal: Refusal | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class _Way:
    """The return of one name: its record set at each stage."""

    name: DNSName
    held: RecordSet | None
    home: frozenset[str]
    stages: tuple[RecordSet, ...]


def plan_ramp(
    fleet: FleetView,
    application: Application,
    displacements: Iterable[Displacement],
    emptied: frozenset[ClusterName],
    deserted: frozenset[ClusterName],
) -> Ramp:
    """Stages that revert the record changes of these runs. `emptied`: substitute clusters that keep nothing of the
    application. `deserted`: its former clusters in which nothing of it exists any more: no client returns there.
    """
    moved = _moved(application, displacements)
    ways: list[_Way] = []
    notes: list[str] = []
    for name in application.dns:
        removed, added = _moved_in(moved, name)
        if not removed and not added:
            continue
        if name.zone not in fleet.zones:
            note = unreadable_beside(fleet, application, name)
            if note is None:
                return Ramp(refusal=zone_unreadable(application.name, name.zone))
            notes.append(note)
            continue
        way = _way(fleet, application, name, removed, added, emptied, deserted)
        if way.stages and not is_ours(fleet, application.name, name):
            strange = f"{absolute_name(name.name)} {name.record_type}"
            return Ramp(refusal=not_adopted(application.name, name.zone, (strange,)))
        if way.stages:
            ways.append(way)
        if publishes_one(name) and len(application.failback_steps) > 1 and way.stages:
            notes.append(
                f"{absolute_name(name.name)} {name.record_type} publishes one cluster: it returns in one step"
            )
    stages = _stages(application, ways)
    net = tuple((way.name.zone, RecordChange(before=way.held, after=way.stages[-1])) for way in ways)
    return Ramp(stages=stages, net=net, notes=tuple(notes))


def _moved(application: Application, displacements: Iterable[Displacement]) -> dict[Key, Moved]:
    """Values that the finished runs removed from each record set, and those that they added."""
    moved: dict[Key, Moved] = {}
    for displacement in displacements:
        for step in displacement.plan.steps:
            if not isinstance(step, ChangeRecordsStep) or step.application != application.name:
                continue
            for change in step.changes:
                kind = change.after.record_type
                key = (step.zone, absolute_name(change.after.name), kind)
                before = (
                    frozenset(canonical_value(kind, value) for value in change.before.values)
                    if change.before
                    else None
                )
                after = frozenset(canonical_value(kind, value) for value in change.after.values)
                removed, added = moved.get(key, (frozenset(), frozenset()))
                moved[key] = (
                    removed | ((before or frozenset()) - after),
                    added | (after - (before or frozenset())),
                )
    return moved


def _moved_in(moved: Mapping[Key, Moved], name: DNSName) -> Moved:
    """Values removed and added in one zone. If no run changed it, those at the other providers count: a repair has
    copied them.
    """
    key = (name.zone, absolute_name(name.name), name.record_type)
    if key in moved:
        return moved[key]
    others = [found for (_, *other), found in moved.items() if tuple(other) == key[1:]]
    return (
        frozenset().union(*(removed for removed, _ in others)),
        frozenset().union(*(added for _, added in others)),
    )


def _way(
    fleet: FleetView,
    application: Application,
    name: DNSName,
    removed: frozenset[str],
    added: frozenset[str],
    emptied: frozenset[ClusterName],
    deserted: frozenset[ClusterName],
) -> _Way:
    held = current_set(fleet, name)
    current = values_of(name, held)
    homes = _homes(fleet, name, removed, deserted)
    if publishes_one(name):
        single = name.record_type is RecordType.CNAME
        home = frozenset(value for values in (homes[:1] if single else homes) for value in values)
        staying = current - added - home
        if single and staying:
            home = frozenset()
        goal = (staying | home) if home else current
        stages = (record_set(name, goal),) if goal != current else ()
        return _Way(name=name, held=held, home=home, stages=stages)
    leaving = frozenset(
        value for value in added if set(fleet.owners.get((name.record_type, value), ("",))) <= set(emptied)
    )
    order = _in_turn(homes)
    order.sort(key=lambda value: value not in current)
    home = frozenset(order)
    goal = (current | home) - (leaving - home)
    if not home or goal == current:
        return _Way(name=name, held=held, home=home, stages=())
    others = len(current - home)
    if name.weighted and others:
        weights = [_weight(percent, len(home), others) for percent in _percents(application)]
        parts = [record_set(name, current | home, dict.fromkeys(home, weight)) for weight in weights]
    else:
        counts = [_nearest(percent, len(order), others) for percent in _percents(application)]
        parts = [record_set(name, current | frozenset(order[:count])) for count in counts]
    return _Way(name=name, held=held, home=home, stages=(*parts, record_set(name, goal)))


def _percents(application: Application) -> list[int]:
    """The stages before the last one, which is always 100 %."""
    return [percent for percent in sorted(set(application.failback_steps)) if 0 < percent < 100]


def _nearest(percent: int, home: int, others: int) -> int:
    """How many of `home` addresses, beside `others`, come nearest to `percent` of the full share.

    Clients spread evenly over addresses: k of k + others addresses get k / (k + others) of them. If there are no
    others, all addresses return at once, because a few would get all the traffic.
    """
    if not others:
        return home
    wanted = Fraction(percent * home, 100 * (home + others))
    return min(range(1, home + 1), key=lambda count: (abs(Fraction(count, count + others) - wanted), -count))


def _weight(percent: int, home: int, others: int) -> int:
    """The weight of each of `home` values beside `others` of WHOLE that gives `percent` of what all of home would get.

    w * home / (w * home + WHOLE * others) = percent / 100 * home / (home + others), solved for w.
    """
    weight = Fraction(WHOLE * percent * others, 100 * (home + others) - percent * home)
    return max(1, round(weight))


def _homes(
    fleet: FleetView, name: DNSName, removed: frozenset[str], deserted: frozenset[ClusterName]
) -> list[tuple[str, ...]]:
    """Addresses of the clusters that return to this name, in its order.

    A removed value that belongs to no cluster is an old address: then every source that the name lists returns.
    """
    left = {owner for value in removed for owner in fleet.owners.get((name.record_type, value), ())}
    if any((name.record_type, value) not in fleet.owners for value in removed):
        left |= fleet.sources.intersection(name.clusters)
    order = [*name.clusters, *sorted(left - set(name.clusters))]
    return [
        values
        for cluster in order
        if cluster in fleet.sources and cluster in left - deserted
        if (values := fleet.published.get((name.record_type, cluster), ()))
    ]


def _in_turn(homes: list[tuple[str, ...]]) -> list[str]:
    """One address of each cluster in turn, so that even a small subset spreads over all clusters."""
    longest = max((len(values) for values in homes), default=0)
    turns = [values[turn] for turn in range(longest) for values in homes if turn < len(values)]
    return list(dict.fromkeys(turns))


def _share(after: RecordSet, home: frozenset[str]) -> int:
    """Percent of clients that go to the home addresses: by weight, or by number of addresses."""
    weights = after.weights or (1,) * len(after.values)
    kind = after.record_type
    mine = sum(
        weight
        for value, weight in zip(after.values, weights, strict=True)
        if canonical_value(kind, value) in home
    )
    return round(100 * mine / sum(weights))


def _said(way: _Way, after: RecordSet, share: int) -> str:
    if after.weights:
        return f"{after.name} {after.record_type} sends {share} % of clients to the returning clusters, by weight"
    count = len(values_of(way.name, after) & way.home)
    return f"{after.name} {after.record_type} publishes {count} of {len(way.home)} returning addresses, {share} % of all"


def _key(way: _Way) -> tuple[str, str, str]:
    return (way.name.zone, way.name.name, way.name.record_type)


def _stages(application: Application, ways: list[_Way]) -> tuple[Stage, ...]:
    """The stages of all names together, without those that change nothing."""
    stages: list[Stage] = []
    held: dict[tuple[str, str, str], RecordSet | None] = {_key(way): way.held for way in ways}
    for index, percent in enumerate([*_percents(application), 100]):
        zones: dict[ZoneName, tuple[RecordChange, ...]] = {}
        real: dict[ZoneName, int] = {}
        said: list[str] = []
        for way in ways:
            if len(way.stages) == 1 and percent != 100:
                continue
            after = way.stages[0] if len(way.stages) == 1 else way.stages[index]
            key = _key(way)
            before = held[key]
            values = values_of(way.name, after)
            if values == values_of(way.name, before) and before and after.weights == before.weights:
                continue
            held[key] = after
            zones[way.name.zone] = (*zones.get(way.name.zone, ()), RecordChange(before=before, after=after))
            share = _share(after, way.home)
            real[way.name.zone] = max(share, real.get(way.name.zone, 0))
            said.append(_said(way, after, share))
        if zones:
            stages.append(
                Stage(
                    percent=percent,
                    changes=tuple(zones.items()),
                    real_percent=real,
                    reason=f"stage of {percent} %: {'; '.join(said)}",
                )
            )
    return tuple(stages)
