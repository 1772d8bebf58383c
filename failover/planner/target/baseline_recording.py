"""Builds the rows in which a plan records the baseline: each workload's replicas per cluster in normal operation.

For example, a plan that scales `west` from 4 to 6 replicas for an evacuation records 4, so that the failback knows what to
return to. Only a deploy, a rebalance and a `sync` that moves replicas which cannot start change the baseline. The field
`resting` holds a baseline, and `own` in a placement row holds the new baseline that the plan sets.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec import structs

from failover.model.baseline_records import OUTSIDE, BaselineReplicas
from failover.model.ids import ApplicationName, ClusterName
from failover.model.plan import ApplicationPlan, RunKind
from failover.model.policy import Application, PlacementRule, Workload
from failover.model.steps import ScaleStep, Step
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.objects.drained import empty_drained_clusters
from failover.planner.placement.eligibility import target_refusal
from failover.planner.target.baseline import (
    BaselineRows,
    WorkloadReplicas,
    baseline_of,
    has_unknown_total,
    manifest_total,
    redivide_baseline,
)
from failover.planner.target.division import divide_replicas, fill_by_weight, placement_digest
from failover.planner.target.target import may_change


def baseline_rows(
    fleet: FleetView,
    parts: Sequence[ApplicationPlan],
    steps: Sequence[Step],
    found_drained: Collection[ApplicationName] = (),
) -> tuple[BaselineReplicas, ...]:
    """Returns the baseline rows of every workload that the plan moves or scales, or that differs from its baseline."""
    scales = [step for step in steps if isinstance(step, ScaleStep)]
    scaled, by_name = {step.workload for step in scales}, {part.application: part for part in parts}
    names = {step.application for step in steps} | {step.owner for step in scales} | set(found_drained)
    if fleet.request.run_kind is RunKind.FAILBACK:
        names |= {part.application for part in parts if part.left_out is None}
    moves = bool(fleet.sources) and not fleet.request.run_kind.about_applications
    found: list[BaselineReplicas] = []
    for application in (one for one in fleet.policy.applications if one.name in names):
        part, before = by_name.get(application.name), baseline_of(fleet, application)
        for ref, item in _baseline_after_plan(fleet, application, part).items():
            differs = any(one.added for one in item.clusters.values())
            if (moves and part is not None) or differs or ref in scaled or ref in fleet.moves.records:
                outdated = item.unedited and _sets_baseline(fleet, before[ref], item)
                found += _rows(fleet, application, replace(item, unedited={}) if outdated else item)
                found += _rows_of_replaced(fleet, application, item)
    return tuple(found)


def _rows_of_replaced(
    fleet: FleetView, application: Application, item: WorkloadReplicas
) -> Iterator[BaselineReplicas]:
    """Records the clusters outside the placement whose share a deploy gives to the others, so that they get it back if they rejoin."""
    if fleet.request.run_kind is not RunKind.DEPLOY or item.total != manifest_total(fleet, item.workload):
        return
    placed = {rule.cluster for one in application.workloads for rule in one.placement}
    for name in sorted(fleet.entries.keys() - placed - item.clusters.keys()):
        if (name, application.name) in fleet.snapshot.hosting:
            yield BaselineReplicas(
                application=application.name,
                workload=item.workload.ref,
                cluster=name,
                replicas=0,
                placement=OUTSIDE,
                found=0,
                derived=True,
            )


def _sets_baseline(fleet: FleetView, before: WorkloadReplicas, after: WorkloadReplicas) -> bool:
    """Whether the plan sets a baseline or a total of its own, which undoing a placement edit must not undo."""
    total = sum(one.replicas for one in after.unedited.values())
    deploys = fleet.request.run_kind is RunKind.DEPLOY
    return after.resting != before.resting or (deploys and after.total != total)


def _baseline_after_plan(
    fleet: FleetView, application: Application, part: ApplicationPlan | None
) -> BaselineRows:
    found, kind = baseline_of(fleet, application), fleet.request.run_kind
    if part is None or part.left_out is not None:
        return found
    if kind is RunKind.DEPLOY:
        return _baseline_after_deploy(fleet, fleet.as_written(application), found, part)
    if kind is RunKind.REBALANCE:
        return {ref: _baseline_after_rebalance(item, part) for ref, item in found.items()}
    for row in part.placements:
        if row.own is not None and row.own != found[row.workload].at(row.cluster).resting:
            found[row.workload] = found[row.workload].with_baseline({row.cluster: row.own})
    return found


def _baseline_after_rebalance(item: WorkloadReplicas, part: ApplicationPlan) -> WorkloadReplicas:
    """Makes the rebalanced counts the baseline. Replicas above the total still count as added by failover, and missing replicas
    stay missing.
    """
    rows = [row for row in part.placements if row.workload == item.workload.ref]
    after = {row.cluster: row.after for row in rows}
    if all(row.after == row.before for row in rows):
        return item
    if added := sum(item.at(name).added for name in after):
        rules = [PlacementRule(cluster=name, weight=count) for name, count in after.items()]
        after = fill_by_weight(
            sum(after.values()) - added, rules, {name: min(1, count) for name, count in after.items()}
        )
    return item.with_baseline(after)


def _baseline_after_deploy(
    fleet: FleetView, application: Application, baseline: BaselineRows, part: ApplicationPlan
) -> BaselineRows:
    """Returns the baselines after a deploy: normally the deployed counts, but during a move the total divided by the placement.

    If the total is unchanged, a workload that differs from its baseline keeps its record.
    """
    quiet = not any(
        (name, application.name) in fleet.snapshot.away or fleet.kind(name).no_longer_serves
        for name in application.clusters
    )
    found, totals, drained = dict(baseline), {}, empty_drained_clusters(fleet, application)
    for ref, item in baseline.items():
        after = {row.cluster: row.after for row in part.placements if row.workload == ref}
        released = item.workload.released
        if fleet.request.creates_only or released is None or released.replicas is None:
            started = {name: count for name, count in after.items() if not item.at(name).current}
            found[ref] = item.with_baseline(
                {name: max(count, item.at(name).resting) for name, count in started.items()}
            )
        elif (
            not quiet
            or (part.held_back and item.total != released.replicas)
            or _skips_unhealthy_cluster(fleet, item.workload, after)
            or _leaves_surplus(fleet, item, after)
        ):
            unpinned = {name: structs.replace(one, by_person=False) for name, one in item.clusters.items()}
            found[ref], totals[ref] = replace(item, clusters=unpinned), released.replicas
            found[ref] = found[ref] if item.total else found[ref].with_baseline(after)
        elif (
            item.total != released.replicas
            or not any(one.added for one in item.clusters.values())
            or any(item.at(name).resting for name in drained)
        ):
            placed = {
                rule.cluster: after.get(rule.cluster, item.at(rule.cluster).resting)
                for rule in item.workload.placement
            } | dict.fromkeys(drained & item.clusters.keys(), 0)
            beside = {row.cluster for row in part.placements if row.after}
            together = application.together and len(baseline) > 1 and beside
            rules = [rule for rule in item.workload.placement if not together or rule.cluster in beside]
            shares = fill_by_weight(manifest_total(fleet, item.workload) or 0, rules, placed)
            found[ref] = replace(
                item.with_baseline(dict.fromkeys(item.clusters, 0) | shares), derived=shares != placed
            )
    return redivide_baseline(fleet, application, found, totals) if totals else found


def _skips_unhealthy_cluster(fleet: FleetView, workload: Workload, after: Mapping[ClusterName, int]) -> bool:
    """Whether a cluster gets none of its share because it is not healthy, or cannot be read, just now."""
    empty = (rule.cluster for rule in workload.placement if after.get(rule.cluster) == 0)
    refusals = ((name, target_refusal(fleet, fleet.entries[name])) for name in empty)
    passing = ("not-healthy", "held-down", "inventory-too-old")
    unwell = [name for name, one in refusals if one is not None and one.code in passing]
    shares = divide_replicas(manifest_total(fleet, workload) or 0, workload, {}, {}) if unwell else {}
    return any(shares.get(name) for name in unwell)


def _leaves_surplus(fleet: FleetView, item: WorkloadReplicas, after: Mapping[ClusterName, int]) -> bool:
    """Whether the total stays above that of the manifests, because a cluster cannot be scaled down just now."""
    written = manifest_total(fleet, item.workload)
    if written is None or written == item.total or sum(after.values()) <= written:
        return False
    shares = divide_replicas(written, item.workload, after, {})
    return any(count > shares.get(name, 0) and not may_change(fleet, name) for name, count in after.items())


def _rows(fleet: FleetView, application: Application, item: WorkloadReplicas) -> Iterator[BaselineReplicas]:
    """Yields the baseline to record for one workload in each of its clusters."""
    ref, placement = item.workload.ref, placement_digest(item.workload)
    placed, records = {rule.cluster for rule in item.workload.placement}, fleet.moves.records.get(ref, {})
    if has_unknown_total(fleet, item):  # the next plan divides the total
        placement = next(
            (records[name].resting.placement for name in sorted(placed & records.keys())), placement
        )
    for name, one in sorted(item.clusters.items()):
        state, known = fleet.read_state(name, ref), records.get(name)
        stands = state is None or (one.found is None and state.autoscaler is not None)
        keeps_one = ref in fleet.residents and state is not None and state.wanted > 0
        absent = not state.exists if state is not None else known is not None and known.resting.missing
        # A standby cluster's baseline of 0 is known. It stays 0 if the workload is deleted, and restored with our replicas.
        no_baseline = not one.resting and (known is None or known.resting.missing or known.resting.unread)
        yield BaselineReplicas(
            application=application.name,
            workload=ref,
            cluster=name,
            replicas=max(one.resting, int(keeps_one)),
            placement=placement if name in placed else OUTSIDE,
            found=one.found
            if known is not None or state is not None
            else one.resting * (name in fleet.sources),
            waived=one.waived,
            derived=item.derived,
            autoscaled=known.resting.autoscaled if stands and known else bool(state and state.autoscaler),
            unread=state is None and (known is None or known.resting.unread),
            missing=absent and no_baseline and item.workload.released is None,
            unedited=item.unedited.get(name),
        )
