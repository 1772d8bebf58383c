"""Works out an application's baseline: the replicas of normal operation, to which a failback returns. The fields call it
`resting`.

The baseline is what ran before the first move, unless a person, a deploy or a placement edit has changed it since. If `west`
ran 4 replicas and got 2 more when `east` was evacuated, its baseline stays 4. Plans record the baseline; this module starts
from those records, and divides the total again if the placement has changed.
"""

from collections.abc import Collection, Mapping
from dataclasses import field

from msgspec import structs

from failover.model.baseline_records import OUTSIDE, UNDIVIDED
from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Application, PlacementRule, Strategy, Workload, WorkloadRef
from failover.model.replica_owner import is_set_by_failover
from failover.model.resources import replicas_that_fit, total
from failover.model.values import replace, value_type
from failover.planner.databases.beside import STANDBY_GROUPS
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer, replica_requests
from failover.planner.objects.webhook_workloads import companions, is_webhook_workload
from failover.planner.target.cluster_replicas import ClusterReplicas
from failover.planner.target.division import divide_replicas, fill_by_weight, placement_digest
from failover.planner.target.fleet_capacity import FleetCapacity
from failover.planner.target.succession import replaced_clusters
from failover.planner.target.undone_edits import UneditedBaselines, restored_baselines, unedited_baselines
from failover.planner.together.groups import Group, groups_of, runs_in_each

Baseline = dict[ClusterName, int]


@value_type
class WorkloadReplicas:
    """Holds a workload's baseline and current replicas, by cluster. `derived` means that the baseline was computed from a total,
    not observed. `unedited` is the baseline before a placement edit.
    """

    workload: Workload
    clusters: Mapping[ClusterName, ClusterReplicas]
    derived: bool = False
    unedited: UneditedBaselines = field(default_factory=dict)

    @property
    def total(self) -> int:
        return sum(one.resting for one in self.clusters.values())

    @property
    def resting(self) -> dict[ClusterName, int]:
        return {name: one.resting for name, one in self.clusters.items()}

    def at(self, cluster: ClusterName) -> ClusterReplicas:
        return self.clusters.get(cluster, _NO_REPLICAS)

    def with_baseline(self, baseline: Mapping[ClusterName, int]) -> WorkloadReplicas:
        """Returns a copy with a new baseline in these clusters."""
        changed = {name: structs.replace(self.at(name), resting=number) for name, number in baseline.items()}
        return replace(self, clusters={**self.clusters, **changed})


_NO_REPLICAS = ClusterReplicas(resting=0, current=0)
BaselineRows = dict[WorkloadRef, WorkloadReplicas]


def baseline_of(fleet: FleetView, application: Application) -> BaselineRows:
    """Returns the baseline and current replicas of each workload. Time windows are ignored."""
    return dict(fleet.once(_compute_baseline, application))


def _compute_baseline(fleet: FleetView, application: Application) -> BaselineRows:
    application = fleet.as_written(application)
    found = {one.ref: _recorded_replicas(fleet, application, one) for one in application.workloads}
    for item in found.values() if fleet.residents else ():
        found[item.workload.ref] = _without_standbys(fleet, application, item, found)
    totals = {ref: total for ref, item in found.items() if (total := _edited_total(fleet, item)) is not None}
    for ref, item in found.items():
        if not (unedited := _before_edit(fleet, application, item)):
            continue
        if restored := restored_baselines(item.workload, unedited):
            counts = dict.fromkeys(item.clusters, 0) | {name: one.replicas for name, one in restored.items()}
            found[ref] = replace(
                item.with_baseline(counts), derived=any(one.derived for one in restored.values())
            )
            totals.pop(ref, None)
        else:
            found[ref] = replace(item, unedited=unedited)
    for ref in list(totals):
        if replaced := replaced_clusters(fleet, found[ref].workload):
            found[ref] = found[ref].with_baseline(dict.fromkeys(replaced, 0))
            totals[ref] = found[ref].total
            if totals[ref] == sum(
                found[ref].at(rule.cluster).resting for rule in found[ref].workload.placement
            ):
                del totals[ref]
    for ref, item in found.items() if application.beside is not None else ():
        if _baseline_is_at_standby(item):
            rows = {name: structs.replace(one, by_person=False) for name, one in item.clusters.items()}
            found[ref], totals[ref] = replace(item, clusters=rows), totals.get(ref, item.total)
    if not totals:
        return found
    anew = redivide_baseline(fleet, application, found, totals)
    for ref in (ref for ref in totals if anew[ref].derived and not runs_in_each(fleet, anew[ref].workload)):
        item = anew[ref]
        pinned = {name for name, one in item.clusters.items() if one.by_person}
        after = {name: count for name, count in item.resting.items() if name not in pinned}
        anew[ref] = item.with_baseline(within_capacity(fleet, item.workload, found[ref].resting, after))
    return anew


def _before_edit(fleet: FleetView, application: Application, item: WorkloadReplicas) -> UneditedBaselines:
    """Returns the baseline before a placement edit, unless a writer decides where the workload runs."""
    records = fleet.moves.records.get(item.workload.ref)
    if not records or application.beside is not None or is_single_writer(fleet, item.workload):
        return {}
    return unedited_baselines(item.workload, records, item.clusters)


def _baseline_is_at_standby(item: WorkloadReplicas) -> bool:
    """Whether the workload's baseline is in clusters that its database's writer has left."""
    rules = item.workload.placement
    return all(rule.cluster in item.clusters for rule in rules) and any(
        rule.group >= STANDBY_GROUPS and item.at(rule.cluster).resting > (rule.max_replicas or 0)
        for rule in rules
    )


def _recorded_replicas(fleet: FleetView, application: Application, workload: Workload) -> WorkloadReplicas:
    rows = fleet.replicas(application.name, workload)
    records = fleet.moves.records.get(workload.ref, {})
    found = WorkloadReplicas(
        workload=workload, clusters=rows, derived=any(one.resting.derived for one in records.values())
    )
    return _with_unread_sources(fleet, application, _restore_wiped_baseline(fleet, application, found))


def manifest_total(fleet: FleetView, workload: Workload) -> int | None:
    """The total in the manifests; None where an autoscaler decides, or where the number holds for each cluster."""
    replicas = workload.released.replicas if workload.released is not None else None
    return None if runs_in_each(fleet, workload) else replicas


def _restore_wiped_baseline(
    fleet: FleetView, application: Application, item: WorkloadReplicas
) -> WorkloadReplicas:
    """Restores the baseline of a cluster that lost the workload, for example when its namespace was deleted.

    The cluster gets its share of the replicas missing from the manifests' total. Replicas that people added elsewhere do not
    reduce that share.
    """
    workload = item.workload
    written = manifest_total(fleet, workload)
    if not written or application.name in fleet.unproven:
        return item
    if any(rule.cluster not in item.clusters for rule in workload.placement):
        return item
    states = {name: state for name in item.clusters if (state := fleet.read_state(name, workload.ref))}
    if (
        fleet.request.run_kind is RunKind.DEPLOY
        and not item.total
        and workload.strategy is not Strategy.BALANCE
    ):
        return item  # It runs nowhere, so its strategy places all of it, and not the weights.
    empty = {name: state for name, state in states.items() if not item.at(name).resting}
    gone = {name for name, state in empty.items() if not state.exists}
    if written <= item.total and not gone:
        return item
    wiped = gone | {name for name, state in empty.items() if is_set_by_failover(state)}
    shares = divide_replicas(written, workload, {}, {}) if wiped else {}
    by_people = (name for name, state in states.items() if gone and not is_set_by_failover(state))
    written += sum(max(0, item.at(name).resting - shares.get(name, 0)) for name in by_people)
    rules = [
        replace(rule, max_replicas=shares[rule.cluster])
        for rule in workload.placement
        if rule.cluster in wiped
    ]
    return item.with_baseline(fill_by_weight(written, rules, item.resting))


def _with_unread_sources(
    fleet: FleetView, application: Application, item: WorkloadReplicas
) -> WorkloadReplicas:
    """Estimates the baseline of source clusters that were never read, as the demand less the other clusters' baselines."""
    workload = item.workload
    unread = [
        rule
        for rule in workload.placement
        if rule.cluster in fleet.sources and rule.cluster not in item.clusters
    ]
    demand = fleet.demands.get((application.name, workload.ref))
    if not unread or demand is None:
        return item
    return item.with_baseline(fill_by_weight(demand.replicas, unread, item.resting))


def _without_standbys(
    fleet: FleetView, application: Application, item: WorkloadReplicas, others: BaselineRows
) -> WorkloadReplicas:
    """Excludes from the total the one replica that a webhook server keeps in a standby cluster."""
    beside = (
        [others[one.ref] for one in companions(application, item.workload)]
        if is_webhook_workload(item.workload)
        else []
    )
    rows = {
        name: structs.replace(
            one,
            resting=0
            if one.resting == 1 and not any(other.at(name).resting for other in beside)
            else one.resting,
            current=0 if (name, item.workload.ref) in fleet.standby else one.current,
        )
        for name, one in item.clusters.items()
        if beside
    }
    return replace(item, clusters=rows) if rows else item


def _edited_total(fleet: FleetView, item: WorkloadReplicas) -> int | None:
    """Returns the workload's total if it must be divided among the clusters again, or None while the recorded baseline is valid.

    Ignores clusters outside the placement with a baseline of 0.
    """
    records = fleet.moves.records.get(item.workload.ref)
    if not records:
        return None
    placed = {rule.cluster for rule in item.workload.placement}
    digests = {one.resting.placement for name, one in records.items() if name in placed}
    unrecorded = (fleet.read_state(name, item.workload.ref) for name in placed - records.keys())
    came_back = any(state is None or (state.wanted and is_set_by_failover(state)) for state in unrecorded)
    if (came_back or UNDIVIDED in digests) and (written := manifest_total(fleet, item.workload)) is not None:
        return written + _added_by_people(item, written)
    if has_unknown_total(fleet, item):
        return None
    departed = any(one.resting.replicas for name, one in records.items() if name not in placed)
    if departed or digests - {"", UNDIVIDED, placement_digest(item.workload)}:
        if OUTSIDE in digests:
            known = {name for name, one in records.items() if not (one.resting.missing or one.resting.unread)}
            recorded = sum(
                records[name].resting.replicas if one.by_person and name in known else one.resting
                for name, one in item.clusters.items()
            )
            return recorded + _added_by_people(item, recorded)
        return sum(
            records[name].resting.replicas if one.by_person and name not in placed else one.resting
            for name, one in item.clusters.items()
        )
    return None


def _added_by_people(item: WorkloadReplicas, total: int) -> int:
    """How far people's counts exceed their clusters' shares of the total. The other clusters do not pay for that."""
    shares = divide_replicas(total, item.workload, {}, {})
    return sum(
        max(0, item.at(name).resting - share) for name, share in shares.items() if item.at(name).by_person
    )


def has_unknown_total(fleet: FleetView, item: WorkloadReplicas) -> bool:
    """Whether a cluster of the placement was never read: one that has joined since the record, or whose record is an estimate."""
    ref = item.workload.ref
    records = fleet.moves.records.get(ref, {})
    estimated = {name for name, one in records.items() if one.resting.unread and not one.resting.derived}
    return bool(records) and any(
        name not in item.clusters or (name in estimated and fleet.read_state(name, ref) is None)
        for name in (rule.cluster for rule in item.workload.placement)
    )


def redivide_baseline(
    fleet: FleetView, application: Application, baseline: BaselineRows, totals: Mapping[WorkloadRef, int]
) -> BaselineRows:
    """Divides these totals by the placement. A cluster that gets one workload of a group gets the whole group.

    A single writer stays in its baseline cluster, together with the group bound to it. A count that a person has set stays too.
    """
    found = dict(baseline)
    groups = groups_of(
        fleet, application, [ref for ref, item in baseline.items() if totals.get(ref, item.total)]
    )
    grouped = {ref for group in groups for ref in group.least}
    for ref, count in totals.items():
        if ref not in grouped:
            found[ref] = _divide_workload(fleet, baseline[ref], count, {})
    for group in groups:
        if not totals.keys().isdisjoint(group.least):
            found |= _divide_group(fleet, group, baseline, totals)
    return found


def _divide_group(
    fleet: FleetView, group: Group, baseline: BaselineRows, totals: Mapping[WorkloadRef, int]
) -> BaselineRows:
    items = {ref: baseline[ref] for ref in group.least}
    homes = {name for one in group.writers for name, count in items[one.ref].resting.items() if count}
    serving = homes or set(group.preferred(group.clusters))
    sized = [ref for ref in items if ref in totals and ref not in group.each]
    for ref in sized if not homes and group.application.together else ():
        serving |= {
            name
            for name, count in _divide_workload(fleet, items[ref], totals[ref], {}).resting.items()
            if count
        }
    found: BaselineRows = {}
    for ref, item in items.items():
        least = dict.fromkeys(serving, group.least[ref])
        if ref in sized:
            found[ref] = _divide_workload(fleet, item, totals[ref], least, homes)
        elif group.least[ref]:
            kept = {
                name: max(item.at(name).resting if ref not in group.each else 0, count)
                for name, count in least.items()
            }
            found[ref] = replace(item.with_baseline(dict.fromkeys(item.clusters, 0) | kept), derived=True)
    return found


def _divide_workload(
    fleet: FleetView,
    item: WorkloadReplicas,
    total: int,
    least: Mapping[ClusterName, int],
    only: Collection[ClusterName] = (),
) -> WorkloadReplicas:
    workload = item.workload
    if is_single_writer(fleet, workload):
        places = [name for name, one in item.clusters.items() if one.resting]
        places = places or [name for name, one in item.clusters.items() if one.current]
        return item.with_baseline({places[0]: total}) if len(places) == 1 else item
    placed = {rule.cluster for rule in workload.placement}
    pinned = {name: one.resting for name, one in item.clusters.items() if one.by_person and name in placed}
    rules = tuple(
        rule
        for rule in workload.placement
        if rule.cluster not in pinned and (not only or rule.cluster in only)
    )
    rest, shares = max(0, total - sum(pinned.values())), dict.fromkeys(item.clusters, 0)
    rules = _without_deleted(fleet, workload, rules, rest)
    shares |= divide_replicas(rest, replace(workload, placement=rules), item.resting, least) if rules else {}
    # What the placement has no place for stays with a cluster that has left it, so that the total is not forgotten.
    for name in sorted(item.clusters.keys() - placed):
        shares[name] = min(item.at(name).resting, max(0, rest - sum(shares.values())))
    return replace(item.with_baseline(shares | pinned), derived=True)


def _without_deleted(
    fleet: FleetView, workload: Workload, rules: tuple[PlacementRule, ...], total: int
) -> tuple[PlacementRule, ...]:
    """Leaves out the clusters that have lacked the workload since the first record, if the others may run the total.

    Their replicas are no part of that total, and come back with the workload.
    """
    deleted = {
        name
        for name, one in fleet.moves.records.get(workload.ref, {}).items()
        if one.resting.missing and workload.released is None and fleet.state(name, workload.ref) is None
    }
    others = tuple(rule for rule in rules if rule.cluster not in deleted)
    return others if deleted and sum(fill_by_weight(total, others, {}).values()) == total else rules


def within_capacity(fleet: FleetView, workload: Workload, before: Baseline, after: Baseline) -> Baseline:
    """Returns the baseline `after` a placement edit, with replicas that do not fit moved to other clusters that run the workload.

    Weights may give a full cluster more replicas than fit beside other workloads' baselines, which could then never return. No
    cluster is cut below its baseline `before` or its minimum. Replicas that fit nowhere stay where the weights put them.
    """
    free_capacity, rules = (
        FleetCapacity(fleet),
        [rule for rule in workload.placement if after.get(rule.cluster)],
    )
    if all(after[rule.cluster] <= before.get(rule.cluster, 0) for rule in rules):
        return after
    capacity = {rule.cluster: _capacity(fleet, free_capacity, workload, rule.cluster) for rule in rules}
    kept, open_rules = dict(after), []
    for rule in rules:
        name = rule.cluster
        if (fits := capacity[name]) is not None:
            kept[name] = min(after[name], max(fits, before.get(name, 0), rule.min_replicas, 1))
            open_rules.append(replace(rule, max_replicas=min(fits, rule.max_replicas or fits)))
    whole = sum(after.values())
    fitted = fill_by_weight(whole, open_rules, kept)
    cut = [replace(rule, max_replicas=after[rule.cluster]) for rule in rules]
    return fill_by_weight(whole, cut, fitted)


def _capacity(
    fleet: FleetView, capacity: FleetCapacity, workload: Workload, cluster: ClusterName
) -> int | None:
    """How many replicas fit there once all other workloads are back at their baselines; None if the cluster was never read."""
    state = fleet.state(cluster, workload.ref)
    if state is None or fleet.inventories[cluster].capacity_unknown:
        return None
    pending = [
        other.requests
        for ref, records in fleet.moves.records.items()
        if ref != workload.ref and cluster in records and (other := fleet.state(cluster, ref)) is not None
        for _ in range(records[cluster].resting.replicas - other.wanted)
    ]
    taken = replicas_that_fit(total(pending), replica_requests(workload, state)) if pending else 0
    free = capacity.places(cluster, workload, state) + capacity.held_by_replacements(cluster, workload, state)
    return max(0, state.wanted + free - taken)
