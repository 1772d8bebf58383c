"""Turns orders to suspend or restore addresses into DNS steps. `planner/suspensions/` decides which orders to give."""

from collections.abc import Collection, Iterator, Sequence

from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind, ZoneName
from failover.model.owned_names import not_adopted_refusal
from failover.model.plan import ApplicationPlan, Plan, RunKind
from failover.model.policy import Application, Fleet
from failover.model.reasons import Refusal
from failover.model.records import RecordChange
from failover.model.suspensions import (
    AddressChange,
    AddressOrder,
    AddressReason,
    SuspendedName,
    Suspensions,
    reachable_percent,
)
from failover.model.values import replace
from failover.model.zones import DNSName
from failover.planner.desired.versions import refuse_missed_release
from failover.planner.fleet_view import FleetView
from failover.planner.records.addresses import failing_values
from failover.planner.records.record_changes import (
    current_set,
    is_managed,
    unwritable_refusal,
    zone_unreadable,
)
from failover.planner.records.record_weights import cluster_values, is_weighted
from failover.planner.records.suspended_values import at_percent, with_orders
from failover.planner.steps.assumptions import assumptions_of
from failover.planner.steps.builder import ApplicationSteps, Builder


def address_change(
    fleet: FleetView,
    application: Application,
    order: AddressOrder,
    known: Suspensions,
    leaving: Collection[ClusterName] = (),
) -> AddressChange | Refusal:
    """The record sets that an order changes, or why it changes none. `leaving`: all clusters that are suspended together.

    A name that cannot be changed holds back no other.
    """
    names, refusals = list[SuspendedName](), list[Refusal]()
    standing = known.get(order.place)
    recorded = {one.key: one for one in standing.names} if standing else {}
    for name in (one for one in application.dns if order.cluster in one.clusters):
        key = (name.zone, absolute_name(name.name), name.record_type.value)
        was = recorded.get(key)
        found: SuspendedName | Refusal | None = _why_unchangeable(fleet, application.name, name)
        if order.reason is AddressReason.UNDO and not recorded:  # an evacuation has removed the address
            was = SuspendedName(key=key, values=())
        if order.percent:
            found = was and (found or _returning(fleet, name, order, was))
        else:
            found = found or _leaving(fleet, name, order, was, {order.cluster, *leaving})
        if isinstance(found, Refusal):
            refusals.append(found)
        elif found is not None:
            names.append(found)
    if names:
        return AddressChange(order=order, names=tuple(names))
    sentence = f"the DNS names of {application.name} need no change for {order.cluster}"
    return next(iter(refusals), Refusal(code="unchanged", sentence=sentence, application=application.name))


def _why_unchangeable(fleet: FleetView, application: ApplicationName, name: DNSName) -> Refusal | None:
    if name.zone not in fleet.zones:
        return zone_unreadable(application, name.zone)
    if not is_managed(fleet, application, name):
        return not_adopted_refusal(application, name.zone, (name.label,))
    return unwritable_refusal(fleet, application, name)


def _leaving(
    fleet: FleetView,
    name: DNSName,
    order: AddressOrder,
    was: SuspendedName | None,
    leaving: Collection[ClusterName],
) -> SuspendedName | Refusal | None:
    """The values that a suspension removes from one name."""
    if (held := current_set(fleet, name)) is None:
        return None
    owners = {value: found for value, found in cluster_values(fleet, held).items() if value in held.answered}
    own = [value for value, clusters in owners.items() if order.cluster in clusters]
    if not own:
        return was if was is not None and was.percent != 0 else None

    def stays(cluster: ClusterName) -> bool:
        other = fleet.snapshot.suspensions.get((order.application, cluster))
        gone = fleet.kind(cluster).no_longer_serves or (
            other is not None and other.active and not other.percent
        )
        return cluster not in leaving and not gone

    staying = {value for value, clusters in owners.items() if any(map(stays, clusters))}
    if staying.issuperset(own):
        sentence = f"{order.cluster} shares its address in {name.label} with a cluster that may still serve"
        return Refusal(code="serving-member", sentence=sentence, application=order.application)
    if not staying or any(map(held.is_standby, own)):
        sentence = f"{name.label} has no other active address that could take the clients of {order.cluster}"
        return Refusal(code="never-empty", sentence=sentence, application=order.application)
    reduced = {one.value: held.weight_of(one.value) for one in held.resting if not one.overwritten}
    return SuspendedName(
        key=(name.zone, *held.key),
        values=tuple((value, reduced.get(value, 0)) for value in own if value not in staying),
        has_weights=bool(held.weights) and (is_weighted(held) or held.has_dials),
    )


def _returning(
    fleet: FleetView, name: DNSName, order: AddressOrder, was: SuspendedName
) -> SuspendedName | None:
    """The values that return to one name: the policy's present ones, or what a stopped failback had published."""
    held, values = current_set(fleet, name), fleet.published.of(name, order.cluster)
    if held is None or not reachable_percent(order.percent, has_weights=was.has_weights):
        return None
    snapshot, had = fleet.snapshot, dict(was.values)
    stopped = (order.cluster, order.application) in snapshot.away and order.application not in dict(
        snapshot.busy
    )
    working = [one for one in values if one not in failing_values(fleet, name)] or values
    partly = tuple((one, had[one]) for one in working if stopped and one in had)
    found = replace(was, values=partly or tuple((one, 0) for one in working), percent=None)
    done = was.percent == order.percent and at_percent(held, found, order.percent).same_data(held)
    return None if done else found


def address_part(
    fleet: FleetView, application: Application, changes: Sequence[AddressChange]
) -> ApplicationSteps:
    """An application's part of the plan, with independent steps for each zone."""
    by_zone: dict[ZoneName, list[RecordChange]] = {}
    for key in dict.fromkeys(name.key for change in changes for name in change.names):
        held = fleet.record_sets[key]
        by_zone.setdefault(key[0], []).append(
            RecordChange(before=held, after=with_orders(held, key[0], changes))
        )
    build, reason = (
        Builder(application=application.name),
        "; ".join(describe_order(one.order) for one in changes),
    )
    part = ApplicationPlan(
        application=application.name,
        mode=application.mode,
        notes=(reason,),
        records=tuple(one for some in by_zone.values() for one in some),
        record_zones=tuple(zone for zone, some in by_zone.items() for _ in some),
        addresses=tuple(changes),
    )
    steps = (
        step
        for zone, some in by_zone.items()
        for step in build.change_records_in_parts(fleet, zone, tuple(some), reason=reason)
    )
    return ApplicationSteps(plan=part, steps=tuple(steps))


def describe_order(order: AddressOrder) -> str:
    verb = "restore" if order.percent else "suspend"
    stage = f" to {order.percent} % of its weight" if 0 < order.percent < 100 else ""
    return f"{verb} the address of {order.cluster}{stage}: {order.sentence or order.reason}"


def address_plan(fleet: FleetView, parts: Sequence[ApplicationSteps], domain: Domain | None = None) -> Plan:
    """One plan for parts that all suspend, or all restore."""
    orders = [one.order for part in parts for one in part.plan.addresses]
    sources = tuple(sorted({one.cluster for one in orders}))
    steps = tuple(step for part in parts for step in part.steps)
    return Plan(
        run_kind=RunKind.ADDRESS_RESTORE
        if all(one.percent for one in orders)
        else RunKind.ADDRESS_SUSPENSION,
        domain=domain or _domain_of(fleet.policy.fleet, sources),
        sources=sources,
        policy_generation=fleet.policy.generation,
        verdicts=tuple((name, fleet.kind(name)) for name in sources),
        applications=tuple(part.plan for part in parts),
        steps=steps,
        reasons=tuple({one.cluster: describe_order(one) for one in orders}.values()),
        assumptions=assumptions_of(fleet.policy.generation, (), steps, frozenset()),
        overrides=tuple(sorted(set(fleet.request.overrides))),
        overridden=tuple(sorted(fleet.overrides_used)),
        resting=(),
    )


def _domain_of(fleet: Fleet, clusters: Sequence[ClusterName]) -> Domain:
    region = fleet.region_of[clusters[0]]
    if set(clusters) == {one.name for one in fleet.clusters if one.region == region}:
        return Domain(kind=DomainKind.REGION, name=region)
    return Domain(kind=DomainKind.CLUSTER, name=",".join(clusters))


def restored_by_person(
    fleet: FleetView, known: Suspensions, moved: Collection[ApplicationName]
) -> Iterator[ApplicationSteps]:
    """The parts of a person's failback for applications that are only suspended in its sources, and were not `moved`."""
    asked = fleet.request.applications
    for application in fleet.policy.applications if known and fleet.request.by_person else ():
        name = application.name
        orders = tuple(
            AddressOrder(
                application=name,
                cluster=cluster,
                percent=100,
                reason=AddressReason.PERSON,
                sentence="an operator asked for it",
            )
            for cluster in sorted(fleet.sources)
            if name not in moved and (not asked or name in asked)
            if (name, cluster) in known and known[name, cluster].active
        )
        refusal = refuse_missed_release(fleet, application, (one.cluster for one in orders), updates=False)
        found: list[AddressChange | Refusal] = (
            [refusal] if refusal else [address_change(fleet, application, one, known) for one in orders]
        )
        if changes := [one for one in found if isinstance(one, AddressChange)]:
            yield address_part(fleet, application, changes)
        elif found and isinstance(found[0], Refusal):
            yield ApplicationSteps(
                plan=ApplicationPlan(application=name, mode=application.mode, left_out=found[0]), steps=()
            )
