"""Finds the workloads that the policy lists and that exist in no cluster, for example after Argo CD has renamed one."""

from collections.abc import Collection, Iterator

from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Application, Workload, WorkloadRef
from failover.model.reasons import WORKLOAD_MISSING, Refusal
from failover.model.text import join_abbreviated
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.moves.lone_workloads import lost_with
from failover.planner.steps.builder import ApplicationSteps

MOVING_RUNS = (RunKind.EVACUATION, RunKind.STEERING, RunKind.DRAIN, RunKind.FAILBACK, RunKind.SYNC)
"""The kinds of run that are complete only if they have placed every workload of an application."""


def missing_workloads(fleet: FleetView, application: Application) -> tuple[Workload, ...]:
    """The workloads that every cluster of their placement is known to lack. One that waits for its deploy is not missing."""
    return tuple(
        one
        for one in application.workloads
        if one.placement
        and all(_lacks(fleet, rule.cluster, one.ref) for rule in one.placement)
        and not _awaits_deploy(fleet, application, one)
    )


def _lacks(fleet: FleetView, cluster: ClusterName, ref: WorkloadRef) -> bool:
    """Whether the cluster is known to lack the workload. A lost cluster's last inventory counts; other clusters need a recent one."""
    state = fleet.read_state(cluster, ref)
    if state is None or state.exists:
        return False
    return fleet.fresh(cluster) or not fleet.carries(cluster)


def _awaits_deploy(fleet: FleetView, application: Application, workload: Workload) -> bool:
    """Whether it comes from manifests, and no deploy has brought it to the clusters yet."""
    name, release = application.name, fleet.releases.get(application.name)
    if release is not None and workload.ref in release.workloads:
        return name in fleet.unproven or any(busy == name for busy, _ in fleet.snapshot.busy)
    return workload.released is not None or workload.ref in fleet.snapshot.in_manifests


def missing_sentence(application: Application, missing: Collection[Workload]) -> str:
    """For example "the policy of shop lists deployment/shop/web, which exists in no cluster"."""
    refs, verb = (
        join_abbreviated((str(one.ref) for one in missing), 3),
        "exists" if len(missing) == 1 else "exist",
    )
    return f"the policy of {application.name} lists {refs}, which {verb} in no cluster"


def with_missing_workloads(fleet: FleetView, parts: list[ApplicationSteps]) -> list[ApplicationSteps]:
    """Mark the plan of each application that has a missing workload, so that the run ends `partial`. The steps stay unchanged."""
    if fleet.request.run_kind not in MOVING_RUNS:
        return parts
    applications = {one.name: one for one in fleet.policy.applications}
    return [
        _with_reason(fleet, applications[part.plan.application], part)
        if part.plan.left_out is None and part.plan.application in applications
        else part
        for part in parts
    ]


def _with_reason(fleet: FleetView, application: Application, part: ApplicationSteps) -> ApplicationSteps:
    """Add the reason for ending `partial` to one application's plan, unless the plan creates all its missing workloads."""
    plan = part.plan
    created = {row.object.workload for row in plan.objects if row.applied}
    missing = [one for one in missing_workloads(fleet, application) if one.ref not in created]
    sentences = [f"{missing_sentence(application, missing)} and cannot get replicas"] if missing else []
    sentences += _unselected(fleet, application, () if fleet.returns else fleet.sources)
    if not sentences:
        return part
    sentence = "; ".join(sentences)
    reason = Refusal(code=WORKLOAD_MISSING, sentence=sentence, application=application.name)
    return replace(
        part, plan=replace(plan, held_back=(*plan.held_back, reason), notes=(*plan.notes, sentence))
    )


def _unselected(fleet: FleetView, application: Application, lost: Collection[ClusterName]) -> Iterator[str]:
    """Says what the application's selectors may leave behind in these clusters."""
    if not application.selectors or set(lost).isdisjoint(application.clusters):
        return
    yield from (one.sentence for one in application.selection_gaps if one.cluster in (None, *lost))
    if lone := lost_with(fleet, application, lost):
        yield (
            f"no other cluster has {join_abbreviated(map(str, lone), 3)}: create it there, "
            f"or add it to `ignoreWorkloads` of {application.name}"
        )
