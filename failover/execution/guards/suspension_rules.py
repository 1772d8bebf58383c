"""Safety rules for suspending and restoring addresses. They are checked before the run opens, and again for each change."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from math import ceil

from failover.execution.guards.guard_context import GuardContext
from failover.execution.guards.return_rules import automatic_moves
from failover.execution.guards.rules import refuse
from failover.execution.journal.suspended import is_overtaken
from failover.execution.runs.displaced import DISPLACING_RUN_KINDS
from failover.model.endpoints import endpoint_values
from failover.model.ids import ClusterName, ZoneName
from failover.model.journal import Run
from failover.model.policy import Application, OnShortage
from failover.model.reasons import FAILING_CHECK, Refusal
from failover.model.records import RecordChange, ZoneChange
from failover.model.service import ServiceReader
from failover.model.suspensions import (
    NAME_CHANGES_MAX,
    NAME_CHANGES_WINDOW_S,
    AddressChange,
    AddressOrder,
    AddressReason,
    ZonedName,
    why_not_adaptive,
)
from failover.model.text import counted, join_abbreviated
from failover.planner.clients.floor import floor_replicas
from failover.planner.clients.service import service
from failover.planner.records.suspended_values import binds, concurrent, weight_in

REACHED_WITHIN_S = 30.0
"""A cluster without a verdict, such as a lossy one, counts as capacity for this long after a successful probe."""

CheckedChanges = Sequence[tuple[ZoneName | None, RecordChange]]


def order_refusals(
    order: AddressOrder, application: Application, situation: GuardContext
) -> Iterator[Refusal]:
    """Refuses an order that the policy, the evidence or a person's decision does not allow."""
    if order.cluster not in situation.policy.fleet.region_of:
        yield refuse("stale-plan", f"{order.cluster} is not in the policy any more")
    elif not 0 <= order.percent <= 100 or order.reason.suspends == bool(order.percent):
        yield refuse(
            "off-plan", f"the reason `{order.reason}` does not justify a weight of {order.percent} %"
        )
    elif order.percent:
        yield from _restore_refusals(order, situation)
    else:
        yield from _suspension_refusals(order, application, situation)


def _suspension_refusals(
    order: AddressOrder, application: Application, situation: GuardContext
) -> Iterator[Refusal]:
    if why := why_not_adaptive(application, situation.single_by_volume):
        yield refuse(why.code, why.sentence)
    health = situation.service_of(*order.place, None)
    failure = health.failure_for(ServiceReader.SUSPENSION)
    if failure is None or (order.reason is AddressReason.DEAD and not failure.dead):
        yield refuse(
            "no-evidence", f"the checks of {order.application} in {order.cluster} do not justify a suspension"
        )
    last = situation.suspensions.get(order.place)
    if last is not None and last.reason is AddressReason.PERSON:
        began = health.since_mono
        if began is not None and situation.now.wall_of(began) <= last.changed_at:
            yield refuse(
                "by-hand", f"an operator restored the address of {order.cluster} during this failure"
            )


def _restore_refusals(order: AddressOrder, situation: GuardContext) -> Iterator[Refusal]:
    standing = situation.suspensions.get(order.place)
    undoes_move = order.reason is AddressReason.UNDO and automatic_moves(*order.place, situation)
    if not undoes_move and (standing is None or standing.reason is AddressReason.MOVED):
        yield refuse("stale-plan", f"the address of {order.cluster} is not suspended")
    for run in situation.history if order.reason is not AddressReason.PERSON else ():
        leaves = not run.state.final and not run.automatic and run.run_kind in DISPLACING_RUN_KINDS
        if leaves and order.application in run.applications and order.cluster in run.sources:
            yield refuse("by-hand", f"run {run.id} is moving {order.application} away from {order.cluster}")
    health = situation.service_of(*order.place, None)
    failure = health.failure_for(ServiceReader.SUSPENSION)
    if order.reason is AddressReason.PERSON:
        failure = failure or health.failure_for(ServiceReader.PLAN)
    if order.reason is AddressReason.UNDO:
        return
    if (verdict := situation.judgement.of_cluster(order.cluster)) and verdict.kind.no_longer_serves:
        yield refuse("dead-endpoint", f"{order.cluster} is {verdict.kind}")
    if failure and (failure.dead or order.reason is not AddressReason.NEEDED):
        yield refuse(FAILING_CHECK, f"{order.application} still fails in {order.cluster}: {failure.sentence}")


def limit_refusals(
    changes: Sequence[AddressChange], situation: GuardContext, keys: Iterable[ZonedName]
) -> Iterator[Refusal]:
    """Refuses a suspension or a stage after which the limit of changes would not allow every address to return."""
    ordered = {one.order.cluster for one in changes if one.order.percent < 100}
    if not ordered:
        return
    used, now = Counter[ZonedName](), situation.now.wall
    recent = set[tuple[ZonedName, object]]()
    for cluster in situation.policy.fleet.region_of:
        if (one := situation.suspensions.get((changes[0].order.application, cluster))) is not None:
            recent.update(
                item for item in one.changes if (now - item[1]).total_seconds() < NAME_CHANGES_WINDOW_S
            )
            used.update(name.key for name in one.names if cluster not in ordered)
    used.update(key for key, _ in recent)
    for key in keys:
        if used[key] + 1 + len(ordered) > NAME_CHANGES_MAX:
            yield refuse(
                "name-changes", f"{key[1]} would change more than {NAME_CHANGES_MAX} times in an hour"
            )


def readiness_refusals(
    changes: Sequence[AddressChange],
    records: CheckedChanges,
    application: Application,
    situation: GuardContext,
) -> Iterator[Refusal]:
    """Refuses unless the clusters that gain clients serve, and their replicas are known. `hold` also needs its floor."""
    reading, orders = situation.readiness, [one.order for one in changes]
    if reading.clients is None:
        yield refuse("capacity-floor", "the number of ready replicas was not read")
        return
    for order in (one for one in orders if one.percent and one.reason is not AddressReason.UNDO):
        counts = [
            reading.last_ready.get((order.cluster, ref)) for ref in application.workloads_at(order.cluster)
        ]
        if counts and all(one == 0 for one in counts):
            yield refuse("capacity-floor", f"{order.cluster} has no ready replica of {application.name}")
    if not (leaving := {one.cluster for one in orders if not one.percent}):
        return
    not_down = [
        one
        for one in application.clusters
        if one not in leaving and not _is_down(application, one, situation)
    ]
    staying = [one for one in not_down if _is_seen_to_serve(one, situation)]
    entries = [situation.policy.fleet.cluster(one) for one in staying]
    for after in (one.after for _, one in records):
        if not any(
            set(endpoint_values(one, after.record_type)).intersection(after.answered) for one in entries
        ):
            yield refuse("never-empty", f"{after.label} would lose its last address that is known to serve")
    # Clients of a dead address do not wait for an API server.
    dead = all(order.reason is AddressReason.DEAD for order in orders)
    known = dict(reading.last_ready) if dead else {}
    known |= {at: count for at, count in reading.ready.items() if isinstance(count, int)}
    clients = reading.clients.after(records)
    for ref, need in reading.needs.items():
        ready = {cluster: known[cluster, ref] for cluster in staying if (cluster, ref) in known}
        reached = service(clients, need, ready, floor=application.floor)
        unknown = [
            cluster
            for cluster in not_down
            if cluster not in ready and ref in application.workloads_at(cluster)
            if cluster in reached.shares or not reached.shares
        ]
        if unknown and not dead:
            yield refuse(
                "capacity-floor",
                f"it is unknown how many replicas of {ref} can serve in {join_abbreviated(unknown, 3)}",
            )
        if application.on_shortage is OnShortage.HOLD and not reached.keeps(application.floor):
            least = ceil(floor_replicas(demand=reached.demand, floor=application.floor))
            yield refuse(
                "capacity-floor",
                f"the other clusters need {counted(least, 'ready replica')} of {ref}, and have {reached.capacity}",
            )


def _is_down(application: Application, cluster: ClusterName, situation: GuardContext) -> bool:
    """Whether the cluster's replicas serve nobody. That includes a cluster which is suspended, even if it answers."""
    standing = situation.suspensions.get((application.name, cluster))
    if standing is not None and standing.active and standing.settled and not standing.percent:
        return True
    verdict = situation.judgement.of_cluster(cluster)
    if verdict is not None and verdict.kind.no_longer_serves:
        return True
    return any(one.dead for one in situation.service_of(application.name, cluster, None).failures)


def _is_seen_to_serve(cluster: ClusterName, situation: GuardContext) -> bool:
    if (verdict := situation.judgement.of_cluster(cluster)) is None:
        return False
    reached = verdict.last_success_mono
    return verdict.serves or (reached is not None and situation.now.mono - reached <= REACHED_WITHIN_S)


def address_refusals(
    change: ZoneChange, application: Application, run: Run, situation: GuardContext
) -> Iterator[Refusal]:
    """Refusals of one DNS change that suspends or restores addresses."""
    changes = run.plan.addresses[application.name]
    keys = [(change.zone, *one.after.key) for one in change.changes if not one.after.same_data(one.before)]
    if not keys:
        return
    for order in (one.order for one in changes):
        if is_overtaken(run, situation.suspensions.get(order.place)):
            yield refuse("stale-plan", f"a later run has decided about the address of {order.cluster}")
        for one in order_refusals(order, application, situation):
            # A restore that waited here would go ahead at the first pass after a relapse.
            waits = one.code in (FAILING_CHECK, "dead-endpoint") and one.code not in run.plan.overrides
            yield refuse("stale-plan", one.sentence) if waits else one
    yield from limit_refusals(changes, situation, keys)
    part = next(one for one in run.plan.applications if one.application == application.name)
    records = [*part.zoned_records(), *((change.zone, one) for one in change.changes)]
    yield from readiness_refusals(changes, records, application, situation)


def suspended_refusals(change: ZoneChange, run: Run, situation: GuardContext) -> Iterator[Refusal]:
    """Holds back another run's change that would publish a suspended address, or leave only suspended ones."""
    fleet = situation.policy.fleet
    for one in concurrent(run, change.application, situation.suspensions, fleet):
        for item in change.changes if binds(one, run) else ():
            values = endpoint_values(fleet.cluster(one.cluster), item.after.record_type)
            before = item.before or item.after
            if not item.after.answered or any(
                weight_in(item.after, value) > weight_in(before, value) for value in values
            ):
                yield refuse(
                    "suspended",
                    f"{item.after.label} would need the address of {one.cluster}, which is suspended",
                )
