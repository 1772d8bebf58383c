"""Plans the return of client traffic to a region in stages (a "ramp"), for example 10, 50 and 100 %.

Weighted record sets give exactly the requested share. For plain record sets, a stage publishes the number of addresses that
comes nearest, and reports the resulting share. `home` values are the record values of the returning clusters.
"""

from collections.abc import Collection
from fractions import Fraction
from itertools import filterfalse

from failover.model.dns_names import absolute_name, canonical_value
from failover.model.ids import ClusterName, StepId, ZoneName
from failover.model.ipv6_steps import follows_ipv4, is_ipv6_step, without_ipv6_steps
from failover.model.owned_names import not_adopted_refusal
from failover.model.plan import RunKind
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.records import FULL_WEIGHT, TTL_MAX_S, RecordChange, RecordSet
from failover.model.steps import Step
from failover.model.team_steps import StepPlace
from failover.model.values import replace, value_type
from failover.model.zones import DNSName
from failover.planner.clients.needs import outlook_of
from failover.planner.desired.names import Duties, ReplicaCounts, owners_of
from failover.planner.desired.routing_weights import desired_record_set
from failover.planner.fleet_view import FleetView
from failover.planner.records.addresses import suspended_values
from failover.planner.records.record_changes import (
    current_set,
    foreign_record_refusal,
    is_managed,
    is_steered_by_weight,
    may_serve_apart,
    points_outside_fleet,
    publishes_one,
    record_set,
    unreadable_zone_note,
    unwritable_refusal,
    values_of,
    with_policy_ttl,
    zone_unreadable,
)
from failover.planner.records.record_weights import (
    activated_standbys,
    client_shares,
    cluster_values,
    is_weighted,
    shares_sentence,
)
from failover.planner.records.suspended_values import with_values_of
from failover.planner.records.weight_edits import scaled_weight, with_weights
from failover.planner.steps.builder import Builder, ids


@value_type
class Stage:
    """Changes made together, by zone. `real_percent`: the share that results, by zone."""

    changes: tuple[tuple[ZoneName, tuple[RecordChange, ...]], ...]
    real_percent: dict[ZoneName, int]
    reason: str


@value_type
class Ramp:
    """All stages of one application's return. `net`: the whole change, from the present values to the last stage."""

    stages: tuple[Stage, ...] = ()
    net: tuple[tuple[ZoneName, RecordChange], ...] = ()
    notes: tuple[str, ...] = ()
    refusal: Refusal | None = None
    held_back: tuple[Refusal, ...] = ()


@value_type
class _RecordRamp:
    """Holds the ramp of one DNS name: its current record set (`held`) and its record set at each stage. Variables call it `way`."""

    name: DNSName
    held: RecordSet | None
    home: frozenset[str]
    stages: tuple[RecordSet, ...]


def plan_ramp(
    fleet: FleetView,
    application: Application,
    duties: Duties,
    may_leave: Collection[ClusterName] | None,
    planned: ReplicaCounts | None = None,
) -> Ramp:
    """Plans the stages that bring the application's DNS names to their desired values.

    `duties` says which clusters should get clients, and `may_leave` limits which may be removed from DNS (see
    `desired_record_set`). If one DNS name cannot be changed, a failback is refused, unless it is an AAAA record whose
    clients stay served. Other plans change the rest and report that name. `planned`: the replicas that are ready before
    the first stage.
    """
    if may_leave is not None and application.beside is not None:
        may_leave = {
            *may_leave,
            *fleet.entries.keys() - {one for name in application.dns for one in name.clusters},
        }
    ways: list[_RecordRamp] = []
    notes: list[str] = []
    held_back: dict[DNSName, Refusal] = {}
    for name in application.dns:
        what, concerned = name.label, fleet.sources.intersection(name.clusters)
        if name.zone not in fleet.zones:
            if (note := unreadable_zone_note(fleet, application, name)) is not None:
                notes.append(note)
            elif concerned or not fleet.sources:
                held_back[name] = zone_unreadable(application.name, name.zone)
            continue
        if refusal := unwritable_refusal(fleet, application.name, name):
            if concerned and _changed_by_run(fleet, name):
                held_back[name] = refusal
            else:
                notes.append(refusal.sentence)
            continue
        held = current_set(fleet, name)
        if fleet.sources and points_outside_fleet(fleet, name, held):
            continue
        goal = desired_record_set(fleet, application, name, held, duties, may_leave=may_leave)
        if held is not None and is_steered_by_weight(name, held):
            way = _plan_weight_ramp(fleet, application, name, goal)
            notes += _switching_notes(fleet, application, way)
        else:
            way = _plan_record_ramp(fleet, application, name, values_of(name, goal))
        if way.stages and not is_managed(fleet, application.name, name):
            refusal = not_adopted_refusal(application.name, name.zone, (what,))
            changed = values_of(name, way.held) ^ values_of(name, way.stages[-1])
            moved = {one for value in changed for one in owners_of(fleet, name, value)}
            if fleet.sources and changed and moved.isdisjoint({*fleet.sources, *(may_leave or ())}):
                notes.append(refusal.sentence)
            else:
                held_back[name] = refusal
        elif (
            way.stages
            and (refusal := foreign_record_refusal(fleet, application, name))
            and not fleet.overridden(refusal)
        ):
            held_back[name] = refusal
        elif way.stages:
            way = _without_overloads(fleet, application, way, planned or {})
            ways.append(_with_former_ttl(fleet, application, way))
            if publishes_one(name) and len(application.failback_steps) > 1 and fleet.sources:
                notes.append(
                    f"DNS name {what} points to only one cluster at a time, so its traffic "
                    "fails back in one step rather than gradually"
                )
    for name, refusal in held_back.items():
        if fleet.sources and not (follows_ipv4(application, name) and may_serve_apart(fleet, application)):
            return Ramp(refusal=refusal)
    net = tuple((way.name.zone, RecordChange(before=way.held, after=way.stages[-1])) for way in ways)
    return Ramp(
        stages=_merge_stages(fleet, application, ways),
        net=net,
        notes=tuple(notes),
        held_back=tuple(dict.fromkeys(held_back.values())),
    )


def _plan_record_ramp(
    fleet: FleetView, application: Application, name: DNSName, goal: frozenset[str]
) -> _RecordRamp:
    """Plans the stages of one DNS name. A partly finished ramp continues from the addresses already published."""
    held = current_set(fleet, name)
    current = values_of(name, held)
    coming = (goal - current) | (reduced_weight_values(fleet, name, held) & goal)
    clusters = [
        values
        for cluster in sorted(name.clusters, key=lambda one: one not in fleet.sources)
        if (
            values := tuple(
                one for one in fleet.published.get((name.record_type, cluster), ()) if one in goal
            )
        )
        if cluster in fleet.sources or coming.intersection(values)
    ]
    order = sorted(_interleave(clusters), key=lambda value: value not in current)
    home = frozenset(order)
    staged = suspended_values(fleet, name) & goal
    reduced = held is not None and any(one.value not in staged for one in held.resting)
    if not goal or (goal == current and not coming and not reduced):
        return _RecordRamp(name=name, held=held, home=home, stages=())
    others = len(current - home)
    if publishes_one(name) or not coming or fleet.request.run_kind is RunKind.DEPLOY:
        parts = []
    elif name.weighted and others:
        weights = [_stage_weight(percent, len(home), others) for percent in _stage_percents(application)]
        parts = [record_set(name, current | home, dict.fromkeys(home, weight)) for weight in weights]
    else:
        counts = [
            _nearest_address_count(percent, len(order), others) for percent in _stage_percents(application)
        ]
        parts = [record_set(name, current | frozenset(order[:count])) for count in counts]
    stages = tuple(with_values_of(one, held or one, staged) for one in (*parts, record_set(name, goal)))
    return _RecordRamp(name=name, held=held, home=home, stages=stages)


def _without_overloads(
    fleet: FleetView, application: Application, way: _RecordRamp, planned: ReplicaCounts
) -> _RecordRamp:
    """Skips each stage that would overload a returning cluster, which the harm check would refuse for ever.

    Without weights, the first address that returns gets more than its usual share. For example, a region has two of
    five equal clusters. Alone, one of them gets a quarter of the clients instead of a fifth.
    """
    if way.held is None or len(way.stages) < 2:
        return way
    outlook = outlook_of(fleet, application)
    outlook = outlook.cautious if application.load.collapses else outlook
    # The stages begin once the baseline replicas are ready, or those that the plan sets.
    ready = {
        (cluster, ref): planned.get((cluster, ref), max(count, outlook.needs[ref].resting.get(cluster, 0)))
        for (cluster, ref), count in outlook.ready.items()
        if ref in outlook.needs
    }

    def overloaded(after: RecordSet) -> set[ClusterName]:
        clients = outlook.clients.after([(way.name.zone, RecordChange(before=way.held, after=after))])
        predicted = outlook.with_shares(clients.shares(outlook.baseline), ready).clusters
        return {cluster for cluster in fleet.sources & predicted.keys() if predicted[cluster].overloaded}

    stages, in_any_case = [way.held], overloaded(way.held) | overloaded(way.stages[-1])
    for stage in way.stages[:-1]:
        stages.append(stage if overloaded(stage) <= in_any_case else stages[-1])
    return replace(way, stages=(*stages[1:], way.stages[-1]))


def _with_former_ttl(fleet: FleetView, application: Application, way: _RecordRamp) -> _RecordRamp:
    """Restores the TTL from before the application's first move, if this failback ends the last move."""
    goal = way.stages[-1]
    ttl = fleet.snapshot.former_ttls.get((way.name.zone, *goal.key), 0)
    others_away = any(
        name == application.name and one not in fleet.sources for one, name in fleet.snapshot.away
    )
    if fleet.request.run_kind is not RunKind.FAILBACK or others_away or not 0 < ttl <= TTL_MAX_S:
        return way
    written = next((record for record in fleet.snapshot.written if record.key == goal.key), None)
    if written is not None and way.held is not None and way.held.ttl != written.ttl:
        return way  # its owner has chosen another TTL since
    return replace(way, stages=tuple(replace(one, ttl=ttl) if one == goal else one for one in way.stages))


def _changed_by_run(fleet: FleetView, name: DNSName) -> bool:
    """Whether a run has changed the DNS name, so that a failback has to change it back."""
    held, key = current_set(fleet, name), (absolute_name(name.name), name.record_type.value)
    return bool(held and held.resting) or any(one.key == key for one in fleet.snapshot.written)


def _plan_weight_ramp(
    fleet: FleetView, application: Application, name: DNSName, goal: RecordSet
) -> _RecordRamp:
    """Plans stages that give the returning values a share of their baseline weight, and take as much from activated standby
    records.
    """
    held = current_set(fleet, name)
    assert held is not None
    home = frozenset(value for value in goal.values if goal.weight_of(value) > held.weight_of(value))
    if goal.same_data(held):
        return _RecordRamp(name=name, held=held, home=home, stages=())
    staged = (
        (is_weighted(held) or held.has_dials)
        and home
        and set(held.answered) - home
        and fleet.request.run_kind is not RunKind.DEPLOY
    )
    parts = [
        _record_set_at_stage(held, goal, home, Fraction(percent, 100))
        for percent in _stage_percents(application)
        if staged
    ]
    return _RecordRamp(
        name=name, held=held, home=home, stages=tuple(with_policy_ttl(name, one) for one in (*parts, goal))
    )


def _record_set_at_stage(
    held: RecordSet, goal: RecordSet, home: frozenset[str], share: Fraction
) -> RecordSet:
    """Returns the record set at one stage. A share of a small weight may round to 0, and the stage then changes nothing."""
    wanted = {
        value: weight
        for value in home
        if (weight := scaled_weight(goal.weight_of(value), share)) > held.weight_of(value)
    }
    if not wanted:
        return held
    back, due = (
        sum(Fraction(weights[value]) - Fraction(held.weight_of(value)) for value in weights)
        for weights in (wanted, {value: goal.weight_of(value) for value in home})
    )
    new = goal.baseline_weight(min(home.difference(held.values), default=""))
    for value in activated_standbys(held):
        spare = held.weight_of(value) - goal.weight_of(value)
        wanted[value] = goal.weight_of(value) + scaled_weight(spare, 1 - Fraction(back) / Fraction(due))
    return with_weights(held, wanted, new)


def _switching_notes(fleet: FleetView, application: Application, way: _RecordRamp) -> list[str]:
    """Returns notes on how the routing records of one DNS name fail back, for example in one step or without a health check."""
    held, notes = way.held, list[str]()
    if held is None or not fleet.sources:
        return notes
    if (
        way.stages
        and not (is_weighted(held) or held.has_dials)
        and way.home.intersection(way.stages[-1].answered)
    ):
        notes.append(
            f"DNS name {held.label} has {held.routing} records, which can only be on or off, so "
            "its traffic fails back in one step rather than gradually"
        )
    if way.stages and held.steered:
        notes.append(shares_sentence(fleet, application, way.stages[-1]))
    notes += [
        f"the record for {member.value} is restored in {held.label} without a health check, because its health "
        f"check {one.deleted_check} was deleted. Attach another health check to the record"
        for member in held.members
        for one in member.records
        if one.deleted_check and member.value in way.home
    ]
    own = cluster_values(fleet, held)
    return notes + [
        f"the record for {value} in DNS name {held.label} is only a standby, so the failback sends it no traffic"
        for value, clusters in own.items()
        if held.is_standby(value)
        and fleet.sources.issuperset(clusters)
        and value not in (way.stages or (held,))[-1].answered
    ]


def reduced_weight_values(fleet: FleetView, name: DNSName, held: RecordSet | None) -> frozenset[str]:
    """Returns the cluster values that have only part of their baseline weight, for example after an interrupted failback."""
    if held is None:
        return frozenset()
    light = (one.value for one in held.resting if 0 < held.weight_of(one.value) < one.weight)
    return frozenset(
        value for value in light if (name.record_type, value) in fleet.owners
    ) - suspended_values(fleet, name)


def ramp_steps(
    fleet: FleetView, build: Builder, ramp: Ramp, needs: tuple[StepId, ...], *, then_shrinks: bool
) -> list[Step]:
    """Each stage, and the wait for its old TTL. The last stage is awaited only if replicas are removed afterwards.

    A stage waits for the earlier A records only, so an AAAA record that is refused holds up nothing but that removal.
    """
    steps: list[Step] = []
    for stage in ramp.stages:
        last = stage is ramp.stages[-1]
        changes = [
            step
            for zone, zone_changes in stage.changes
            for step in build.change_records_in_parts(
                fleet,
                zone,
                zone_changes,
                traffic_percent=stage.real_percent[zone] if fleet.sources else None,
                needs=needs,
                reason=stage.reason
                if fleet.sources
                else "point the DNS name to the clusters that serve the application",
            )
        ]
        steps += changes
        ipv6 = [step for step in steps if is_ipv6_step(step.id)]
        if not last:
            reason = "the old TTL of {ttl:g} s before the next stage"
            awaited = without_ipv6_steps(changes)
            # If only AAAA records change in this stage, it ends when their TTL would, whatever becomes of them.
            wait = build.wait_for_old_ttl(awaited or changes, then_shrinks=False, reason=reason)
            steps.append(wait if awaited else replace(wait, needs=tuple(filterfalse(is_ipv6_step, needs))))
            needs = (wait.id, *ids(ipv6))
        elif then_shrinks:
            reason = "the old TTL of {ttl:g} s before the replacement replicas are removed"
            earlier_ipv6 = [step for step in ipv6 if step not in changes]
            names = fleet.policy.application(build.application).dns
            steps.append(build.wait_for_old_ttl([*earlier_ipv6, *changes], names=names, reason=reason))
    return steps


def _stage_percents(application: Application) -> list[int]:
    """The stages before the last one, which is always 100 %. After a promotion, no client may stay with the old primary."""
    if application.restored_workloads or any(step.at is StepPlace.PROMOTE for step in application.steps):
        return []
    return [percent for percent in sorted(set(application.failback_steps)) if 0 < percent < 100]


def _nearest_address_count(percent: int, home: int, others: int) -> int:
    """How many of `home` addresses, beside `others`, come nearest to `percent` of the full share.

    Clients spread evenly over addresses: k of k + others addresses get k / (k + others) of them. If there are no
    others, all addresses return at once, because a few would get all the traffic.
    """
    if not others:
        return home
    wanted = Fraction(percent * home, 100 * (home + others))
    return min(range(1, home + 1), key=lambda count: (abs(Fraction(count, count + others) - wanted), -count))


def _stage_weight(percent: int, home: int, others: int) -> int:
    """Returns the weight at which the returning values get `percent` of their full share.

    `home` counts the returning values, and `others` the remaining ones, which have `FULL_WEIGHT`. Solves `w * home / (w * home
    + FULL_WEIGHT * others) = percent / 100 * home / (home + others)` for w.
    """
    weight = Fraction(FULL_WEIGHT * percent * others, 100 * (home + others) - percent * home)
    return max(1, round(weight))


def _interleave(homes: list[tuple[str, ...]]) -> list[str]:
    """One address of each cluster in turn, so that even a small subset spreads over all clusters."""
    longest = max((len(values) for values in homes), default=0)
    turns = [values[turn] for turn in range(longest) for values in homes if turn < len(values)]
    return list(dict.fromkeys(turns))


def _returning_percent(
    fleet: FleetView, application: Application, after: RecordSet, home: frozenset[str]
) -> int:
    """Returns the percentage of clients sent to the returning addresses, by weight or by number of addresses."""
    shares = client_shares(fleet, application, after).items()
    return round(
        100 * sum(share for value, share in shares if canonical_value(after.record_type, value) in home)
    )


def _describe_stage(way: _RecordRamp, after: RecordSet, share: int) -> str:
    if after.has_dials:
        dials = ", ".join(f"{value} to {after.weight_of(value):g} %" for value in sorted(way.home))
        return (
            f"{after.label} sets the Global Accelerator traffic dial of {dials}"
            if dials
            else f"the Global Accelerator traffic dials of {after.label} return to their baseline values"
        )
    if after.by_place:
        return f"{after.label} routes clients to the returning clusters by location"
    if after.weights:
        how = ", by weight" if is_weighted(after) else ""
        return f"{after.label} sends {share} % of clients to the returning clusters{how}"
    count = len(values_of(way.name, after) & way.home)
    return (
        f"DNS name {after.label} publishes {count} of the {len(way.home)} addresses of the "
        f"returning clusters, which makes up {share} % of all published addresses"
    )


def _key(way: _RecordRamp) -> tuple[str, str, str]:
    return (way.name.zone, way.name.name, way.name.record_type)


def _merge_stages(fleet: FleetView, application: Application, ways: list[_RecordRamp]) -> tuple[Stage, ...]:
    """Merges the stages of all DNS names, and omits the stages that change nothing."""
    stages: list[Stage] = []
    held: dict[tuple[str, str, str], RecordSet | None] = {_key(way): way.held for way in ways}
    for index, percent in enumerate([*_stage_percents(application), 100]):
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
            if (
                values == values_of(way.name, before)
                and before
                and (after.weights, after.resting) == (before.weights, before.resting)
            ):
                continue
            held[key] = after
            zones[way.name.zone] = (*zones.get(way.name.zone, ()), RecordChange(before=before, after=after))
            share = _returning_percent(fleet, application, after, way.home)
            real[way.name.zone] = max(share, real.get(way.name.zone, 0))
            said.append(_describe_stage(way, after, share))
        if zones:
            stages.append(
                Stage(
                    changes=tuple(zones.items()),
                    real_percent=real,
                    reason=f"stage of {percent} %: {'; '.join(said)}",
                )
            )
    return tuple(stages)
