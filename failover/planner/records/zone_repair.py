"""Plans `failover dns repair`, which restores a zone's desired records, and `failover dns adopt`, which starts managing existing
ones.

A repair starts from the record that the last run wrote at any DNS provider, or else from the copy at another provider. A
cluster whose state is unknown stays published if that record contains it. Automation repairs only DNS names that differ from
that record. `held` is the record set that the zone has now.
"""

from collections.abc import Sequence

from failover.model.dns_names import absolute_name
from failover.model.ids import ClusterName, ZoneName
from failover.model.owned_names import not_adopted_refusal
from failover.model.plan import ApplicationPlan, Plan, RunKind
from failover.model.policy import Application, OnShortage, Workload, WorkloadRef
from failover.model.records import RecordChange, RecordSet
from failover.model.steps import ChangeRecordsStep
from failover.model.values import replace, value_type
from failover.model.zones import DNSName
from failover.planner.clients.floor import keeps_floor
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.service import service
from failover.planner.desired.names import Duties, TrafficDuty, duties_of
from failover.planner.desired.routing_weights import desired_record_set, disable_again
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.records.addresses import failing_values, suspended_values
from failover.planner.records.expected import expected_set
from failover.planner.records.record_changes import (
    current_set,
    foreign_record_refusal,
    is_managed,
    is_steered_by_weight,
    unwritable_refusal,
    values_of,
    with_policy_ttl,
    zone_unreadable,
)
from failover.planner.records.record_weights import activated_standbys, cluster_values, standby_clusters
from failover.planner.records.suspended_values import with_values_of
from failover.planner.records.weight_edits import switched_off, with_weights, without
from failover.planner.steps.assumptions import assumptions_of
from failover.planner.steps.builder import Builder
from failover.planner.together.groups import runs_in_each


@value_type
class _ZoneRepairPart:
    plan: ApplicationPlan
    steps: tuple[ChangeRecordsStep, ...] = ()


def plan_zone_run(fleet: FleetView) -> Plan:
    """Plans the repair or adoption of the zone that the request's domain names."""
    zone, request = ZoneName(fleet.request.domain.name), fleet.request
    asked = set(request.applications)
    parts = [
        _plan_application(fleet, application, zone)
        for application in fleet.policy.applications
        if (not asked or application.name in asked) and any(name.zone == zone for name in application.dns)
    ]
    steps = tuple(step for part in parts for step in part.steps)
    sources = _removed_clusters(fleet, steps) if request.run_kind is RunKind.REPAIR else ()
    verdicts = tuple((cluster, fleet.kind(cluster)) for cluster in sources)
    acting = [part for part in parts if part.steps]
    count = sum(len(part.plan.records) for part in acting)
    return Plan(
        run_kind=request.run_kind,
        domain=request.domain,
        sources=sources,
        policy_generation=fleet.policy.generation,
        verdicts=verdicts,
        applications=tuple(part.plan for part in parts),
        steps=steps,
        reasons=(
            f"{request.run_kind} of DNS zone {zone} covers {count} record sets of {len(acting)} applications",
        ),
        assumptions=assumptions_of(fleet.policy.generation, verdicts, steps, frozenset(sources)),
        overrides=tuple(sorted(set(request.overrides))),
    )


def _plan_application(fleet: FleetView, application: Application, zone: ZoneName) -> _ZoneRepairPart:
    part = ApplicationPlan(application=application.name, mode=application.mode)
    state = fleet.zones.get(zone)
    if state is None:
        return _ZoneRepairPart(plan=replace(part, left_out=zone_unreadable(application.name, zone)))
    names = [name for name in application.dns if name.zone == zone]
    fence = state.fence(application.name)
    if fleet.request.run_kind is RunKind.ADOPTION:
        again = fence is None or fleet.policy.zone(zone).prepare
        held = [
            found
            for name in names
            if (found := current_set(fleet, name)) is not None
            and not (name.steered or found.unwritable)
            and (again or not is_managed(fleet, application.name, name))
        ]
        unadopted = tuple(filter(None, (_why_not_adopted(fleet, application, name) for name in names)))
        if not held and unadopted:
            refused = [one for name in names if (one := unwritable_refusal(fleet, application.name, name))]
            return _ZoneRepairPart(
                plan=replace(part, notes=unadopted, left_out=refused[0] if refused else None)
            )
        if fence is not None and not held:
            return _ZoneRepairPart(
                plan=replace(
                    part,
                    notes=(f"the application's DNS names in zone {zone} are adopted already: {fence.text}",),
                )
            )
        changes = tuple(RecordChange(before=item, after=item) for item in held)
        return _with_steps(
            fleet, part, zone, changes, "adopts existing DNS records without changing them", unadopted
        )
    changes, notes = _repairs(
        fleet, application, [name for name in names if is_managed(fleet, application.name, name)]
    )
    strange = [
        name.label
        for name in names
        if not is_managed(fleet, application.name, name) and _repairs(fleet, application, [name])[0]
    ]
    if strange:
        refusal = not_adopted_refusal(application.name, zone, strange)
        if not changes:
            return _ZoneRepairPart(plan=replace(part, left_out=refusal))
        notes = [*notes, refusal.sentence]
    return _with_steps(fleet, part, zone, changes, "restores the desired DNS records", tuple(notes))


def _why_not_adopted(fleet: FleetView, application: Application, name: DNSName) -> str:
    refusal = unwritable_refusal(fleet, application.name, name)
    if refusal is not None:
        return refusal.sentence
    return (
        f"{name.label} needs no adoption, because it is steered: another tool owns its "
        "records, and failover only disables and enables them"
        if name.steered
        else ""
    )


def _repairs(
    fleet: FleetView, application: Application, names: Sequence[DNSName]
) -> tuple[tuple[RecordChange, ...], list[str]]:
    """Returns the record changes that repair these DNS names, and a note for each name that cannot be repaired."""
    changes, notes = [], []
    for name in names:
        held, wanted = current_set(fleet, name), _last_written(fleet, application, name)
        if refusal := unwritable_refusal(fleet, application.name, name):
            notes.append(refusal.sentence)
            continue
        if wanted is None and (refusal := foreign_record_refusal(fleet, application, name)):
            notes.append(refusal.sentence)
            continue
        if held is not None and is_steered_by_weight(name, held):
            wanted = _repaired_weights(fleet, application, name, held, wanted)
        elif fleet.request.members_only:
            continue
        elif fleet.request.by_person or (wanted is not None and not wanted.same_data(held)):
            wanted = _desired_record_set(fleet, application, name, wanted)
        if wanted is not None and (
            dead := (values_of(name, wanted) - values_of(name, held)) & failing_values(fleet, name)
        ):
            notes.append(f"{name.label}: {', '.join(sorted(dead))} is not restored, because its probes fail")
            if name.steered or dead.issuperset(wanted.answered):
                continue
            wanted = without(wanted, dead)
        if wanted is not None and held is not None:
            wanted = with_values_of(wanted, held, suspended_values(fleet, name))
        if wanted is None:
            notes.append(
                f"{name.label}: cannot tell what this DNS record should contain. No run has written the record, "
                "no other provider has a copy, and no cluster is known to serve the name"
            )
        elif not wanted.same_data(held):
            changes.append(RecordChange(before=held, after=wanted))
    return tuple(changes), notes


def _repaired_weights(
    fleet: FleetView, application: Application, name: DNSName, held: RecordSet, written: RecordSet | None
) -> RecordSet:
    """Returns the repaired record set with the owner's weights. With `weights: true`, also reverts values that somebody added or
    deleted.
    """
    duties, after = duties_of(fleet, application), held
    if not (name.steered or fleet.request.members_only or written is None or not written.weights):
        for value in set(written.values) - set(held.values):
            after = with_weights(after, {value: written.weight_of(value)}, written.baseline_weight(value))
        after = without(after, set(cluster_values(fleet, held)) - set(written.values))
    off = disable_again(fleet, application, after, duties)
    off = _without_weak_standbys(fleet, application, name.zone, after, off)
    if fleet.request.by_person:
        after = desired_record_set(fleet, application, name, off, duties)
    elif _may_switch_off(fleet, application, name.zone, after, off, duties):
        after = off
    return after if fleet.request.members_only else with_policy_ttl(name, after)


def _without_weak_standbys(
    fleet: FleetView, application: Application, zone: ZoneName, held: RecordSet, after: RecordSet
) -> RecordSet:
    """Leaves off the standby records that `after` raises, if the other clusters' ready replicas serve more clients alone."""
    raised = set(activated_standbys(after)).difference(held.answered)
    if not raised or not (alone := with_weights(after, switched_off(after, raised))).answered:
        return after
    clients, gains = clients_in(fleet, application), []
    for workload in (one for one in application.workloads if not is_single_writer(fleet, one)):
        states = {one: fleet.state(one, workload.ref) for one in clients.clusters if fleet.carries(one)}
        ready = {one: state.ready for one, state in states.items() if state is not None}
        need = need_of(fleet, application, workload)
        first, second = (
            service(
                clients.after([(zone, RecordChange(before=held, after=one))]),
                need,
                ready,
                floor=application.floor,
            )
            for one in (alone, after)
        )
        if first.needed:
            held_back = application.on_shortage is OnShortage.HOLD and not first.keeps(application.floor)
            gains.append(-1 if held_back else first.served - second.served)
    return alone if gains and min(gains) >= 0 and max(gains) > 0 else after


def _may_switch_off(
    fleet: FleetView,
    application: Application,
    zone: ZoneName,
    held: RecordSet,
    after: RecordSet,
    duties: Duties,
) -> bool:
    """Whether automation may switch records off, changing the record set from `held` to `after`.

    The clusters that stay must have the application's `floor` of replicas ready (I9), and each must have enough replicas for
    the clients that it gains. Clients that fail anyway wait for the floor only with `onShortage: hold`.
    """
    own = cluster_values(fleet, held)
    staying = {cluster for value in after.answered for cluster in own.get(value, ())}
    leaving = {cluster for value in held.answered for cluster in own.get(value, ())} - staying
    failing = all(duties.get(one, TrafficDuty.EITHER).leaves for one in leaving)
    if not leaving or (failing and application.on_shortage is not OnShortage.HOLD):
        return True
    idle = standby_clusters(fleet, application) - staying

    def is_ready(ref: WorkloadRef, demand: int) -> bool:
        states = {one: state for one in (*staying, *idle) if (state := fleet.state(one, ref)) is not None}
        ready = sum(state.ready for one, state in states.items() if one in staying and fleet.credited(one))
        unused = sum(state.wanted for one, state in states.items() if one in idle)
        return keeps_floor(ready=ready, demand=demand - unused, floor=application.floor)

    def overloads(workload: Workload) -> bool:
        clients, need = clients_in(fleet, application), need_of(fleet, application, workload)
        # A cluster that has just returned serves clients long before its verdict says so.
        serving = (
            one
            for one in (*staying, *leaving)
            if fleet.credited(one) or fleet.probes.serves(one, application)
        )
        states = {one: fleet.state(one, workload.ref) for one in serving}
        ready = {one: state.ready for one, state in states.items() if state is not None}
        if not all(ready.get(one) for one in leaving):
            return False
        changed = clients.after([(zone, RecordChange(before=held, after=after))])
        before = service(clients, need, ready, floor=application.floor)
        return not ready.keys().isdisjoint(
            service(changed, need, ready, floor=application.floor).starved(before)
        )

    return all(
        is_ready(one.ref, demand.replicas) and not overloads(one)
        for one in application.workloads
        if not is_single_writer(fleet, one) and not runs_in_each(fleet, one)
        if (demand := fleet.demands.get((application.name, one.ref))) is not None
    )


def _desired_record_set(
    fleet: FleetView, application: Application, name: DNSName, written: RecordSet | None
) -> RecordSet | None:
    """Returns the desired record set, starting from the one written last."""
    goal = desired_record_set(fleet, application, name, written, duties_of(fleet, application))
    if written is not None and is_steered_by_weight(name, written):
        return goal
    if values_of(name, goal) == values_of(name, written):
        return written
    return goal if written is None else replace(goal, ttl=written.ttl)


def _last_written(fleet: FleetView, application: Application, name: DNSName) -> RecordSet | None:
    """Returns the record set last written by a run, or else the one at another provider or in this zone, with the policy's TTL.

    Returns None if there is none of these.
    """
    key = (absolute_name(name.name), name.record_type.value)
    written = next((item for item in fleet.snapshot.written if item.key == key), None)
    if written is not None:
        at_providers = [
            found for zone in fleet.zones if (found := fleet.record_sets.get((zone, *key))) is not None
        ]
        written = expected_set(
            written, at_providers, fleet.policy.fleet, application.name, fleet.snapshot.away
        )
    else:
        written = next(
            (
                item
                for (zone, *other), item in sorted(fleet.record_sets.items())
                if tuple(other) == key
                and zone != name.zone
                and fleet.policy.zone(zone).apex == _apex(fleet, name)
            ),
            None,
        )
    held = current_set(fleet, name)
    if written is None:
        return replace(held, ttl=name.ttl) if held is not None else None
    if held is None and name.keeps_ttl:  # somebody deleted the record, and it returns as it was
        return written
    return replace(written, ttl=name.ttl)


def _apex(fleet: FleetView, name: DNSName) -> str:
    return fleet.policy.zone(name.zone).apex


def _with_steps(
    fleet: FleetView,
    part: ApplicationPlan,
    zone: ZoneName,
    changes: tuple[RecordChange, ...],
    reason: str,
    notes: tuple[str, ...],
) -> _ZoneRepairPart:
    part = replace(part, records=changes, record_zones=(zone,) * len(changes), notes=notes)
    if not changes:
        return _ZoneRepairPart(plan=part)
    build = Builder(application=part.application)
    adopt = fleet.request.run_kind is RunKind.ADOPTION
    steps = build.change_records_in_parts(fleet, zone, changes, reason=reason, adopt=adopt)
    return _ZoneRepairPart(plan=part, steps=steps)


def _removed_clusters(fleet: FleetView, steps: Sequence[ChangeRecordsStep]) -> tuple[ClusterName, ...]:
    """Clusters that the repair takes out of record sets, as earlier runs did. They are the plan's sources."""
    found: set[ClusterName] = set()
    for step in steps:
        for change in step.changes:
            if change.before is None:
                continue
            kind = change.after.record_type
            gone = set(change.before.answered) - set(change.after.answered)
            gone -= {value for value in gone if change.before.is_standby(value)}
            for value in gone:
                found.update(fleet.owners.get((kind, value), ()))
    return tuple(sorted(found))
