"""Safety rules for one DNS change: only managed names, no empty record set, no dead cluster added, no serving cluster removed.

Also checks the `floor`, the percentage of the needed replicas that must be ready before clients move, and the fence, the TXT
record that says which fleet and which leader (epoch) last changed an application's names.
"""

from collections.abc import Iterable, Iterator

from failover.execution.guards.guard_context import GuardContext
from failover.execution.guards.harm_rules import harm_refusal
from failover.execution.guards.owned_names import unmanaged_record_sets
from failover.execution.guards.ready_capacity import capacity_floor_refusal, unreached_cluster_refusal
from failover.execution.guards.rules import refuse
from failover.execution.guards.suspension_rules import address_refusals, suspended_refusals
from failover.model.changes import Intent, RecordsChange
from failover.model.databases import Database, part_name
from failover.model.dns_names import absolute_name, canonical_value
from failover.model.endpoints import endpoint_values, name_values
from failover.model.ids import ClusterName, Subject, ZoneName
from failover.model.ipv6_steps import follows_ipv4
from failover.model.journal import Run
from failover.model.owned_names import not_adopted_refusal
from failover.model.plan import Plan, RunKind
from failover.model.policy import Application, ClusterEntry, OnShortage, Policy, TrafficOrder, WorkloadRef
from failover.model.reasons import OLD_DATA, STEPS_FIRST, Refusal
from failover.model.records import RecordChange, RecordType, ZoneChange, why_exceeds_steering
from failover.model.step_ledger import NO_STEPS, StepLedger, owed_sentence, skipped_sentence
from failover.model.steps import ChangeRecordsStep
from failover.model.suspensions import AddressReason
from failover.model.team_steps import TeamStep
from failover.model.values import replace
from failover.model.verdict import VerdictKind
from failover.model.volumes import old_data_sentence
from failover.model.zones import DNSName, Publish
from failover.planner.clients.move_rules import rules_for_outage
from failover.planner.clients.sizing import replicas_needed
from failover.planner.databases.writer_steps import leads_to_a_member
from failover.planner.records.addresses import dead_values
from failover.planner.records.clients import standbys_of
from failover.planner.records.suspended_values import rebased

CONVERGING_RUN_KINDS = (RunKind.FAILBACK, RunKind.SYNC, RunKind.DEPLOY, RunKind.SWITCH)
"""Kinds of run that bring DNS records to their desired state."""


def needs_ready_replicas(plan: Plan) -> bool:
    """Whether the plan may take clients from a cluster that serves them, so that enough replicas must be ready elsewhere."""
    return plan.run_kind in (RunKind.DRAIN, RunKind.REBALANCE, *CONVERGING_RUN_KINDS) or plan.intermittent


def waits_for_floor(plan: Plan, application: Application) -> bool:
    """Whether even a dead address stays in DNS until enough replicas are ready elsewhere (`onShortage: hold`)."""
    waits = application.on_shortage is OnShortage.HOLD and application.traffic is not TrafficOrder.FIRST
    return waits and plan.run_kind.answers_loss


def record_refusals(
    records: RecordsChange, intent: Intent, run: Run, situation: GuardContext
) -> Iterator[Refusal]:
    """Refusals of one atomic change of a zone."""
    change = records.change
    application = next((a for a in situation.policy.applications if a.name == change.application), None)
    if database := next(
        (one for one in situation.policy.databases if part_name(one.name) == change.application), None
    ):
        yield from _fence_refusals(change, intent, situation)
        yield from _database_dns_refusals(change, database, situation)
        return
    if application is None:
        yield refuse("own-names", f"application {change.application} is not in the policy")
        return
    yield from _fence_refusals(change, intent, situation)
    yield from _unmanaged_refusals(change, situation)
    orders = run.plan.addresses.get(application.name, ())
    yield from (
        address_refusals(change, application, run, situation)
        if orders
        else suspended_refusals(change, run, situation)
    )
    # Clients that overload the other clusters do less harm at a dead address.
    undoes = bool(orders) and all(one.order.reason is AddressReason.UNDO for one in orders)
    for item in change.changes:
        yield from _dns_name_refusals(item, change, application, situation)
        found = _value_refusals(item, application, run, situation)
        yield from (one for one in found if not (undoes and one.code == "dead-endpoint"))
    if not orders:
        yield from _capacity_refusals(change, application, run, situation)
    yield from harm_refusal(change, application, run, situation)


def _database_dns_refusals(
    change: ZoneChange, database: Database, situation: GuardContext
) -> Iterator[Refusal]:
    """Refuses any change to a database's DNS name except from a member's host to the current writer's."""
    state = situation.databases.get(database.name)
    writer, dns = state.writer if state is not None else None, database.dns
    for item in change.changes:
        if dns is None or (dns.zone, dns.name, RecordType.CNAME) != (
            change.zone,
            item.after.name,
            item.after.record_type,
        ):
            yield refuse(
                "own-names",
                f"{item.after.label} is not the DNS name of database {database.name} in this zone",
            )
        elif item.before is not None and not leads_to_a_member(database, item.before):
            yield refuse(
                "own-names", f"{item.after.label} does not point to any member of database {database.name}"
            )
        elif item.after != item.before and (
            writer is None or item.after != dns.leading_to(database.member(writer))
        ):
            yield refuse(
                "unknown-endpoint",
                f"{item.after.label} would not point to the writer of database {database.name}",
            )


def _capacity_refusals(
    change: ZoneChange, application: Application, run: Run, situation: GuardContext
) -> Iterator[Refusal]:
    """Before clients leave a cluster: enough replicas are ready now behind the addresses that stay."""
    plan = run.plan
    part = next((one for one in plan.applications if one.application == application.name), None)
    if part is None or not (needs_ready_replicas(plan) or waits_for_floor(plan, application)):
        return
    leaving = [
        _clusters_with_endpoint(
            canonical_value(item.after.record_type, value), item.after.record_type, situation
        )
        for item in change.changes
        for value in set(item.before.answered if item.before else ())
        - set(item.after.answered)
        - _dead_values(item, application, situation)
    ]
    holds = application.on_shortage is OnShortage.HOLD  # then even a dead address waits for the floor
    if not leaving or (
        plan.run_kind in CONVERGING_RUN_KINDS
        and all(
            (_is_down(entry, situation) and not holds)
            or _lacks_ready_workloads(entry, application, run, situation)
            for entries in leaving
            for entry in entries
        )
    ):
        return
    if needs_ready_replicas(plan):
        yield from unreached_cluster_refusal(application, plan, situation)
    loads = [need.load for need in situation.readiness.needs.values()]
    rules = rules_for_outage(
        application, loads, lost=part.lost, demand=part.demand, failing_percent=plan.failing_percent
    )
    without = (
        ", ".join(sorted({entry.name for entries in leaving for entry in entries}))
        or "the addresses being removed"
    )
    steps = (
        step
        for step in plan.steps
        if isinstance(step, ChangeRecordsStep) and step.application == application.name
    )
    names = situation.readiness.clients.names if situation.readiness.clients else {}
    held = {(name.zone, one.key): one for name, one in names.items()}
    own_types = {item.after.record_type for item in change.changes}
    others = [
        (
            step.zone,
            rebased(
                item,
                held.get((step.zone, item.after.key)),
                run,
                step,
                situation.suspensions,
                situation.policy.fleet,
            ),
        )
        for step in steps
        for item in step.changes
        if step.zone != change.zone or _is_other_family(item.after.record_type, own_types)
    ]
    changes = [*others, *((change.zone, item) for item in change.changes)]
    situation = _without_staying_ipv6(application, plan, changes, situation)
    yield from capacity_floor_refusal(
        application, plan, situation, rules=rules, without=without, changes=changes
    )


def _without_staying_ipv6(
    application: Application,
    plan: Plan,
    changes: Iterable[tuple[ZoneName, RecordChange]],
    situation: GuardContext,
) -> GuardContext:
    """Leaves out the AAAA records that the plan cannot move off its sources, so that they never hold up the A records.

    The other records then count as having all clients, which asks more of the remaining clusters, and not less.
    """
    clients = situation.readiness.clients
    if clients is None or plan.run_kind is RunKind.FAILBACK:
        return situation
    changed = {(zone, item.after.key) for zone, item in changes}
    at_sources = {
        value for source in plan.sources for value in clients.values.get((RecordType.AAAA, source), ())
    }
    names = {
        name: held
        for name, held in clients.names.items()
        if not follows_ipv4(application, name)
        or (name.zone, held.key) in changed
        or at_sources.isdisjoint(held.answered)
    }
    if len(names) == len(clients.names):
        return situation
    return replace(situation, readiness=replace(situation.readiness, clients=replace(clients, names=names)))


def _is_other_family(kind: RecordType, own_types: set[RecordType]) -> bool:
    """A and AAAA records change in separate steps, and the floor counts the result of both."""
    return kind in (RecordType.A, RecordType.AAAA) and kind not in own_types


def _fence_refusals(change: ZoneChange, intent: Intent, situation: GuardContext) -> Iterator[Refusal]:
    """Refuses to replace the fence of another fleet or a newer leader, or to write a fence that is not this leader's."""
    before, after = change.fence_before, change.fence_after
    if before is not None and before.owner != situation.policy.fleet.name:
        yield refuse(
            "own-names",
            f"the ownership TXT record in the DNS zone shows that another fleet, {before.owner}, manages these DNS names",
        )
    if before is not None and before.epoch > intent.epoch:
        yield refuse(
            "epoch",
            "a newer leader has taken over the DNS zone, so this controller may not change it: the zone shows "
            f"leader epoch {before.epoch}, and this controller's epoch is {intent.epoch}",
        )
    if (after.epoch, after.owner, after.application) != (
        intent.epoch,
        situation.policy.fleet.name,
        change.application,
    ):
        yield refuse(
            "epoch",
            f"the change would write an ownership TXT record with the wrong leader epoch, fleet or application: {after.text}",
        )


def _unmanaged_refusals(change: ZoneChange, situation: GuardContext) -> Iterator[Refusal]:
    """An existing record set is changed only if failover wrote it, or a person or the policy adopted it."""
    zone = next((zone for zone in situation.policy.zones if zone.name == change.zone), None)
    if change.adopt or (zone is not None and zone.adopt):
        return
    strange = unmanaged_record_sets(
        change.changes, change.zone, change.application, change.fence_before, situation.owned
    )
    if strange:
        refusal = not_adopted_refusal(change.application, change.zone, strange)
        yield refuse(refusal.code, refusal.sentence, *refusal.evidence)


def _dns_name_refusals(
    item: RecordChange, change: ZoneChange, application: Application, situation: GuardContext
) -> Iterator[Refusal]:
    after = item.after
    zone = next((zone for zone in situation.policy.zones if zone.name == change.zone), None)
    name = _dns_name(item, application, change.zone)
    if name is None or zone is None:
        yield refuse("own-names", f"{after.label} is not a DNS name of {application.name} in this zone")
        return
    apex = absolute_name(zone.apex)
    held = absolute_name(after.name)
    if held != apex and not held.endswith(f".{apex}"):
        yield refuse("own-names", f"{after.name} is outside zone {zone.apex}")
    if held == apex and after.record_type is RecordType.CNAME:
        yield refuse("own-names", f"a CNAME at the apex of {zone.apex} would hide its NS and SOA")
    if item.before is not None and item.before.unwritable:
        yield refuse("own-names", f"{after.label} cannot be changed: {item.before.unwritable}")
    if after.steered and (sentence := why_exceeds_steering(item)):
        yield refuse("own-names", f"{after.label}: {sentence}")
    if item.before is not None and item.before.key != after.key:
        yield refuse(
            "own-names",
            f"the change would replace the record set {item.before.name} with a different record set, {after.name}",
        )


def _dns_name(item: RecordChange, application: Application, zone: ZoneName | None = None) -> DNSName | None:
    """The policy's entry for a record set, in one zone or in any. Policies name A, AAAA and CNAME records only, or steer them."""
    key = (absolute_name(item.after.name), item.after.record_type)
    return next(
        (
            name
            for name in application.dns
            if (absolute_name(name.name), name.record_type) == key and zone in (None, name.zone)
        ),
        None,
    )


def _clusters_with_old_data(
    application: Application, situation: GuardContext
) -> dict[ClusterName, WorkloadRef]:
    """Each cluster that has old data of the application, with one of the workloads concerned."""
    return {
        cluster: workload.ref
        for workload in application.restored_workloads
        if (data := situation.volumes.get(workload.ref))
        for cluster in data.old_data
    }


def _skipped_in_old_primary(ledger: StepLedger, owners: Iterable[ClusterEntry], run: Run) -> TeamStep | None:
    """The step that a former primary among `owners` has missed, if this kind of run asks nobody about it (I65)."""
    if run.plan.run_kind.about_names or run.plan.run_kind.about_addresses:
        for entry in owners:
            replaced = ledger.move_that_replaced(entry.name)
            if replaced is not None and replaced.skipped_step is not None:
                return replaced.skipped_step
    return None


def _value_refusals(
    item: RecordChange, application: Application, run: Run, situation: GuardContext
) -> Iterator[Refusal]:
    kind = item.after.record_type
    what = item.after.label
    if len(item.after.weights) not in (0, len(item.after.values)):
        yield refuse(
            "never-empty",
            f"the change is invalid: the record set {what} must have exactly one weight for each value",
        )
        return
    # Resolvers never get a value of weight 0, so it counts as removed. If all weights were 0, all values would be served.
    after = {canonical_value(kind, value) for value in item.after.answered}
    before = {canonical_value(kind, value) for value in item.before.answered} if item.before else set()
    if not after or (kind is RecordType.CNAME and len(after) > 1):
        yield refuse(
            "never-empty",
            f"{what} would hold {len(after)} values, but a record set requires at least one (a CNAME exactly one)",
        )
    ledger = situation.step_ledgers.get(application.name, NO_STEPS)
    old_data = _clusters_with_old_data(application, situation)
    for value in sorted(after - before):
        owners = _clusters_with_endpoint(value, kind, situation)
        if not owners and not item.after.steered:  # a foreign secondary gets clients without being touched
            yield refuse(
                "unknown-endpoint",
                f"cannot add {value} to the record set {what}: that address is not the endpoint of any cluster",
            )
        elif owed := next(filter(None, (ledger.owed_before_return(entry.name) for entry in owners)), None):
            yield refuse(STEPS_FIRST, owed_sentence(owed))
        elif skipped := _skipped_in_old_primary(ledger, owners, run):
            sentence = f"{skipped_sentence(skipped)}, so only a person publishes it: run `failover sync {application.name}`"
            yield refuse(STEPS_FIRST, sentence)
        elif stale := [entry.name for entry in owners if entry.name in old_data]:
            yield refuse(OLD_DATA, old_data_sentence(old_data[stale[0]], stale[0]))
        elif owners and all(_is_down(entry, situation) for entry in owners):
            names = ", ".join(entry.name for entry in owners)
            yield refuse(
                "dead-endpoint",
                f"cannot add {value} to the record set {what}: that address belongs to {names}, which no longer serves",
            )
        elif value in _dead_values(item, application, situation, starting=True):
            yield refuse(
                "dead-endpoint",
                f"cannot add {value} to the record set {what}: the probes of that address fail",
            )
    leaving = [entry for value in before - after for entry in _clusters_with_endpoint(value, kind, situation)]
    staying = [entry for value in after for entry in _clusters_with_endpoint(value, kind, situation)]
    if (
        item.after.steered
        and all(_is_down(one, situation) for one in staying)
        and not all(_is_down(one, situation) for one in leaving)
    ):
        yield refuse(
            "never-empty", f"{what} would lose its last routing record that points to a serving cluster"
        )
    for value in sorted(before - after - _useless_values(item, application, situation)):
        if item.before is not None and item.before.is_standby(value):
            continue  # it gives back the clients that it took for another
        owners = _clusters_with_endpoint(value, kind, situation)
        if not owners:
            yield refuse(
                "serving-member",
                f"cannot remove {value} from the record set {what}: that address is not the endpoint "
                "of any cluster in the policy, and may still serve clients",
            )
        for entry in owners:
            if not _may_remove_address(entry, item, application, run, situation):
                verdict = situation.judgement.of_cluster(entry.name)
                yield refuse(
                    "serving-member",
                    f"cannot remove {value} from the record set {what}: that address belongs to cluster "
                    f"{entry.name}, which is {verdict.kind if verdict else VerdictKind.UNKNOWN}, and this "
                    "run is not meant to move that cluster's traffic",
                )


def _clusters_with_endpoint(
    value: str, kind: RecordType, situation: GuardContext
) -> tuple[ClusterEntry, ...]:
    return clusters_with_endpoint(situation.policy, value, kind)


def clusters_with_endpoint(policy: Policy, value: str, kind: RecordType) -> tuple[ClusterEntry, ...]:
    """Clusters whose endpoint is this value."""
    return tuple(entry for entry in policy.fleet.clusters if value in endpoint_values(entry, kind))


def _dead_values(
    item: RecordChange, application: Application, situation: GuardContext, *, starting: bool = False
) -> set[str]:
    name, judgement = _dns_name(item, application), situation.judgement
    if name is None or not judgement.dead_addresses:
        return set()
    entries = situation.policy.fleet.clusters
    return {
        one
        for entry in entries
        for one in dead_values(judgement, application, name, entry, starting=starting)
    }


def _useless_values(item: RecordChange, application: Application, situation: GuardContext) -> set[str]:
    """Values that may leave although their cluster serves: dead addresses, and those that the name's own endpoint replaces."""
    name, found = _dns_name(item, application), _dead_values(item, application, situation)
    if not set(item.after.answered) - found:
        return set()
    for entry in situation.policy.fleet.clusters:
        if name is not None and entry.name_endpoints:
            found |= set(endpoint_values(entry, name.record_type)) - set(name_values(name, entry))
    return found


def _is_down(entry: ClusterEntry, situation: GuardContext) -> bool:
    """Whether a quorum judged the cluster down. A cluster in an unknown state may be published."""
    verdict = situation.judgement.of_cluster(entry.name)
    return verdict is not None and verdict.kind.no_longer_serves


def _may_remove_address(
    entry: ClusterEntry, item: RecordChange, application: Application, run: Run, situation: GuardContext
) -> bool:
    """Whether the run may remove this cluster's address. What each kind of run may remove:

    * Any run: with `beside`, a cluster outside the region of the database's primary.
    * Suspension: its clusters, and lost or suspended ones that share their address.
    * Evacuation, steering, drain: the clusters that it moves away from.
    * Rebalance, failback, deploy, sync: clusters left without replicas.
    * Failback, deploy, sync: the cluster of a DNS name that publishes only one, to replace it.
    * Failback, sync: standby clusters that the run scales down.
    * Deploy, sync: failing or unlisted clusters.
    * Sync: clusters that lack capacity for a third or more of their baseline replicas.
    """
    kind = run.plan.run_kind
    if orders := run.plan.addresses.get(application.name):
        standing = situation.suspensions.get((application.name, entry.name))
        gone = _is_down(entry, situation) or (standing is not None and standing.active)
        return gone or any(one.order.cluster == entry.name and not one.order.percent for one in orders)
    state = situation.databases.get(application.beside) if application.beside is not None else None
    if state is not None and state.writer is not None and situation.region_of(state.writer) != entry.region:
        return True
    if kind is not RunKind.REBALANCE and kind not in CONVERGING_RUN_KINDS:
        return entry.name in run.plan.sources
    used = (situation.databases.get(one.database) for one in application.databases)
    unfenced = (name for one in used if one is not None for name in one.unfenced(situation.now))
    if entry.region in map(situation.region_of, unfenced):
        return True
    name = _dns_name(item, application)
    if kind is RunKind.REBALANCE or name is None:
        return _left_without_replicas(entry, application, run)
    if (
        name.publish is Publish.FIRST
        or name.record_type is RecordType.CNAME
        or _left_without_replicas(entry, application, run)
        or (kind in (RunKind.FAILBACK, RunKind.SYNC) and _is_shrinking_standby(entry, application, run))
        or (kind is RunKind.SYNC and _stays_far_below_baseline(entry, application, run))
    ):
        return True
    own = situation.judgement.of(Subject(cluster=entry.name, application=application.name))
    fails = _is_down(entry, situation) or (own is not None and own.kind.no_longer_serves)
    return kind is not RunKind.FAILBACK and (
        entry.name not in name.clusters or fails or _lacks_ready_workloads(entry, application, run, situation)
    )


def _is_shrinking_standby(entry: ClusterEntry, application: Application, run: Run) -> bool:
    return entry.name in standbys_of(application) and any(
        row.cluster == entry.name and row.after < row.before
        for part in run.plan.applications
        if part.application == application.name
        for row in part.placements
    )


def _stays_far_below_baseline(entry: ClusterEntry, application: Application, run: Run) -> bool:
    """Whether the plan leaves a workload there with too few replicas for the clients of its baseline."""
    return any(
        row.cluster == entry.name
        and row.own is not None
        and row.after < replicas_needed(application, row.own)
        for part in run.plan.applications
        if part.application == application.name
        for row in part.placements
    )


def _lacks_ready_workloads(
    entry: ClusterEntry, application: Application, run: Run, situation: GuardContext
) -> bool:
    """Whether the plan found no ready workload in this cluster or, with `together`, any workload not ready. A plan says nothing
    about clusters outside its own policy's placement.
    """
    looked = any(
        row.cluster == entry.name
        for part in run.plan.applications
        for row in part.placements
        if part.application == application.name
    )
    if not looked and (
        run.plan.policy_generation != situation.policy.generation or not application.workloads_at(entry.name)
    ):
        return False
    rows = (
        row
        for part in run.plan.applications
        if part.application == application.name
        for row in part.placements
    )
    ready = {row.workload for row in rows if row.cluster == entry.name and row.ready}
    placed = application.workloads_at(entry.name)
    many = [
        one.ref
        for one in application.workloads
        if one.ref in placed and not one.has_single_writer(by_volume=False)
    ]
    return bool(placed) and (
        not ready.issuperset(placed) if application.together else ready.isdisjoint(many or placed)
    )


def _left_without_replicas(entry: ClusterEntry, application: Application, run: Run) -> bool:
    """Whether the plan has placements of the application in this cluster, and all of them end at 0 replicas.

    A single writer that stays there serves no client without the other workloads.
    """
    rows = [
        row
        for part in run.plan.applications
        if part.application == application.name
        for row in part.placements
        if row.cluster == entry.name
    ]
    writers = {one.ref for one in application.workloads if one.has_single_writer(by_volume=False)}
    rows = [row for row in rows if row.workload not in writers] or rows
    return bool(rows) and all(row.after == 0 for row in rows)
