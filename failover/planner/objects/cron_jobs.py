"""Keeps each CronJob with `jobs: once` active in one cluster that serves its application, and moves it with the application.

For example, a drain of `east` suspends the CronJob there, waits for its running Job, and resumes it in `west`. A CronJob is
`due` in a cluster where it is not suspended. Its `home` is the cluster that should run it. A `part` holds one application's
plan steps, and a `Release` the objects of one version of its manifests.
"""

from collections.abc import Collection, Iterator, Sequence

from failover.model.cron_jobs import (
    CronJobState,
    CronJobStep,
    WaitCronJobStep,
    may_start_jobs,
    suspension_part_name,
)
from failover.model.database_steps import AwaitedMemberState, WaitDatabaseStep
from failover.model.ids import ApplicationName, ClusterName, StepId
from failover.model.ipv6_steps import without_ipv6_steps
from failover.model.objects import ObjectRef, Release
from failover.model.plan import ApplicationPlan, Plan, RunKind
from failover.model.policy import Application, Mode
from failover.model.reasons import RUNS_TWICE, Refusal
from failover.model.steps import ChangeRecordsStep, ObjectStep, Phase, ScaleStep, Step, WaitReadyStep
from failover.model.text import join_abbreviated
from failover.model.values import replace, value_type
from failover.model.verdict import SignalState
from failover.planner.fleet_view import FleetView
from failover.planner.objects.event_consumers import consumer_moves, consumer_refs, with_consumer_move
from failover.planner.objects.serving import serving_clusters
from failover.planner.objects.webhook_workloads import is_webhook_workload
from failover.planner.steps.builder import ApplicationSteps, ids, with_dependencies

LEAVING_RUNS = (RunKind.DRAIN, RunKind.EVACUATION, RunKind.STEERING)


@value_type
class CronJobMove:
    """The planned move of one CronJob.

    `home`: the cluster that runs it afterwards. `resumes`: it must be resumed there. `leaves`: the clusters that suspend it.
    `despite`: clusters that the application has left, where the CronJob may stay active. `held`: why the CronJob cannot move.
    """

    ref: ObjectRef
    home: ClusterName | None = None
    resumes: bool = False
    leaves: tuple[ClusterName, ...] = ()
    despite: tuple[ClusterName, ...] = ()
    held: Refusal | None = None
    lacks: bool = False
    """Whether holding the CronJob back makes the run `partial`."""


def once_refs(release: Release) -> list[ObjectRef]:
    return [item.ref for item in next(iter(release.clusters.values()), ()) if item.traits.due_once]


def with_cron_jobs(fleet: FleetView, planned: Sequence[ApplicationSteps]) -> list[ApplicationSteps]:
    """Adds the moves of CronJobs and KEDA event consumers to the plan, even for an application with no other change."""
    request, parts = fleet.request, {one.plan.application: one for one in planned}
    if request.run_kind is RunKind.PREPARATION:
        return list(planned)
    steps = [step for one in planned for step in one.steps]
    for application in fleet.policy.applications:
        name, release = application.name, fleet.releases.get(application.name)
        if release is None or not (once_refs(release) or consumer_refs(release)):
            continue
        asked = not request.applications or name in request.applications
        part = parts.get(name) or empty_part(application)
        if part.plan.left_out is None and (name in parts or (asked and _concerns(fleet, release))):
            moved, steady = part, _writers_steady(application, steps)
            for move in () if request.creates_only else cron_job_moves(fleet, application, part):
                moved = _with_move(fleet, moved, move, steady)
            for consumer in consumer_moves(fleet, application, part):
                moved = with_consumer_move(moved, consumer, steady)
            parts |= {name: moved} if moved is not part else {}
    return list(parts.values())


def empty_part(application: Application) -> ApplicationSteps:
    return ApplicationSteps(plan=ApplicationPlan(application=application.name, mode=application.mode))


def _concerns(fleet: FleetView, release: Release) -> bool:
    kind = fleet.request.run_kind
    return kind is RunKind.SYNC or (kind in LEAVING_RUNS and not fleet.sources.isdisjoint(release.clusters))


def cron_job_moves(fleet: FleetView, application: Application, part: ApplicationSteps) -> list[CronJobMove]:
    """Returns the CronJob moves that `part` makes necessary."""
    release = fleet.releases.get(application.name)
    if release is None or not (refs := once_refs(release)):
        return []
    serving = _serving(fleet, application, release, part.plan)
    return [_plan_move(fleet, release, ref, serving, part) for ref in refs]


def _serving(
    fleet: FleetView, application: Application, release: Release, part: ApplicationPlan
) -> list[ClusterName]:
    refs = [one.ref for one in application.workloads if not is_webhook_workload(one)]
    return serving_clusters(fleet, application, release, part, refs)


def _state(fleet: FleetView, cluster: ClusterName, ref: ObjectRef) -> CronJobState | None:
    """Return the CronJob's last known state in the cluster, or None.

    In a deploy, it counts as absent if it was not read and failover has no record of applying it there.
    """
    seen = fleet.inventories.get(cluster)
    state = seen.cron_job(ref) if seen is not None else None
    if state is None and fleet.request.run_kind is RunKind.DEPLOY:
        readings = [one for one in fleet.snapshot.objects if one.cluster == cluster]
        if readings and all(row.ref != ref for row in readings[0].owned):
            return CronJobState(ref=ref, exists=False)
    return state


def _clusters_with_cron_job(fleet: FleetView, release: Release, ref: ObjectRef) -> list[ClusterName]:
    """Returns the release's clusters, plus those that left the placement but still have the CronJob."""
    left = (name for name, seen in fleet.inventories.items() if (one := seen.cron_job(ref)) and one.marked)
    return [name for name in dict.fromkeys((*release.clusters, *left)) if name in fleet.entries]


def _plan_move(
    fleet: FleetView, release: Release, ref: ObjectRef, serving: Sequence[ClusterName], part: ApplicationSteps
) -> CronJobMove:
    """Chooses the CronJob's cluster: the current one while that serves, or on failback one that the placement prefers."""
    states = {name: _state(fleet, name, ref) for name in _clusters_with_cron_job(fleet, release, ref)}
    applied = {one.cluster for one in part.steps if isinstance(one, ObjectStep) and one.object == ref}
    due = [name for name, state in states.items() if state is not None and state.due]
    able = [
        name
        for name in serving
        if fleet.control_is_up(name) and (name in applied or ((state := states[name]) and state.marked))
    ]
    home = next((name for name in serving if name in due), None)
    if able and (home is None or (fleet.returns and able[0] in fleet.sources)):
        home = able[0]
    if not due and (by_hand := _suspended_by_hand(fleet, states)):
        return CronJobMove(ref=ref, held=_held(f"{ref} stays suspended: {by_hand}"))
    if home is None:
        leaves = not fleet.sources.isdisjoint(due) and fleet.request.run_kind in LEAVING_RUNS
        sentence = (
            f"{ref} stays in cluster {join_abbreviated(due)}: no other cluster that serves "
            f"application {release.application} can run this CronJob"
        )
        return CronJobMove(ref=ref, held=_held(sentence), lacks=True) if leaves else CronJobMove(ref=ref)
    unsure = [name for name, state in states.items() if name != home and (state is None or state.due)]
    silent = [name for name in unsure if not fleet.control_is_up(name)]
    lost = [name for name in unsure if _is_cluster_lost(fleet, release, name)]
    if home not in due:
        silent = [name for name in silent if not (name in lost and _answers_only_controller(fleet, name))]
    # A plan that leaves other clusters than its home lacks nothing by holding it.
    concerned = any(name in fleet.sources for name in unsure)
    unsuspended = [name for name in silent if name in lost]
    if home not in due and (refusal := _refuse_running_twice(fleet, release, ref, unsuspended)):
        return CronJobMove(ref=ref, held=refusal, lacks=concerned)
    # The controller reads a returning cluster before the vantages confirm that its API server answers.
    back = [name for name in lost if (name, release.application) in fleet.snapshot.away and fleet.fresh(name)]
    if RUNS_TWICE in fleet.request.overrides:  # the inventory of a cluster that was just lost is fresh too
        back = []
    if home not in due and (open_ := [name for name in silent if name not in lost or name in back]):
        sentence = (
            f"{ref} is not resumed in another cluster, because the CronJob may still be enabled in "
            f"{join_abbreviated(open_)}, whose API server is not known to be up"
        )
        return CronJobMove(ref=ref, held=_held(sentence), lacks=concerned)
    leaves_ = tuple(name for name in unsure if name not in silent and (name in due or home not in due))
    return CronJobMove(ref=ref, home=home, resumes=home not in due, leaves=leaves_, despite=tuple(lost))


def _answers_only_controller(fleet: FleetView, cluster: ClusterName) -> bool:
    """Whether the controller has read a failover's source since the vantages lost its API server."""
    verdict, age_s = fleet.verdicts.get(cluster), fleet.inventory_age_s(cluster)
    if verdict is None or age_s is None or not fleet.unplanned or cluster in fleet.request.assume_down:
        return False
    lost_s = (fleet.snapshot.now.wall - verdict.since).total_seconds()
    return verdict.control.state is SignalState.DOWN and fleet.fresh(cluster) and age_s < lost_s


def with_late_suspension(plan: Plan, resume: CronJobStep, cluster: ClusterName) -> Plan | None:
    """The plan that also suspends the CronJob in a lost cluster which answers after all. None if it has that step."""
    suspend = replace(
        resume,
        id=_id("suspend", cluster, resume.object),
        cluster=cluster,
        suspend=True,
        others=tuple(one for one in (resume.cluster, *resume.others) if one != cluster),
        reason=f"suspends {resume.object} in {cluster}",
    )
    if suspend.id in plan.by_id or plan.by_id.get(resume.id) != resume:
        return None
    at = plan.steps.index(resume)
    return replace(plan, steps=(*plan.steps[:at], suspend, *plan.steps[at:]))


def _held(sentence: str) -> Refusal:
    return Refusal(code="cron-job", sentence=sentence)


def _refuse_running_twice(
    fleet: FleetView, release: Release, ref: ObjectRef, unsuspended: Sequence[ClusterName]
) -> Refusal | None:
    """Refuses, unless overridden, to resume a CronJob that a lost cluster may still run."""
    strict = not fleet.policy.application(release.application).resumes_cron_jobs_when_silent
    alive = [
        one for one in unsuspended if strict or may_start_jobs(fleet.kind(one), evacuated=fleet.unplanned)
    ]
    if not alive:
        return None
    sentence = (
        f"{ref} is not resumed elsewhere, because it cannot be suspended in {join_abbreviated(alive)}, which may "
        "still start its Jobs; if that cluster does not, the Jobs are missed"
    )
    if fleet.unplanned and not fleet.request.by_person:
        command = f"failover evacuate {fleet.request.domain} --application {release.application}"
        sentence += f"; `{command} --override {RUNS_TWICE}` resumes it anyway"
    refusal = Refusal(code=RUNS_TWICE, sentence=sentence, overridable=True)
    return None if fleet.overridden(refusal) else refusal


def _suspended_by_hand(fleet: FleetView, states: dict[ClusterName, CronJobState | None]) -> str:
    """Returns an explanation if somebody else suspended the CronJob, otherwise "". Only a person's `sync` resumes such a CronJob."""
    where = [name for name, state in states.items() if state and state.suspended and state.by_others]
    if not where or (fleet.request.run_kind is RunKind.SYNC and fleet.request.by_person):
        return ""
    return (
        f"somebody has suspended the CronJob in {join_abbreviated(where)}; run `failover sync` to resume it"
    )


def _is_cluster_lost(fleet: FleetView, release: Release, cluster: ClusterName) -> bool:
    if fleet.request.keep_running and cluster in fleet.sources:
        return False
    leaves = cluster in fleet.sources and fleet.request.run_kind in LEAVING_RUNS
    away = (cluster, release.application) in fleet.snapshot.away
    lost = (leaves and fleet.unplanned) or ((leaves or away) and not fleet.control_is_up(cluster))
    return (
        lost and cluster not in fleet.snapshot.throttling
    )  # a cluster that answers 429 still starts its Jobs


def _writers_steady(application: Application, steps: Sequence[Step]) -> tuple[StepId, ...]:
    """Return the steps that wait for the new primary of the database that the application must run `beside`."""
    waits = (
        one for one in steps if isinstance(one, WaitDatabaseStep) and one.until is AwaitedMemberState.STEADY
    )
    return ids(one for one in waits if one.database == application.beside)


def _with_move(
    fleet: FleetView, part: ApplicationSteps, move: CronJobMove, steady: tuple[StepId, ...]
) -> ApplicationSteps:
    """Adds a CronJob's move to `part`. The old cluster keeps its replicas until the running Job has ended."""
    plan = part.plan
    if move.held:
        held = (replace(move.held, application=plan.application),) * move.lacks
        return replace(
            part,
            plan=replace(plan, notes=(*plan.notes, move.held.sentence), held_back=(*plan.held_back, *held)),
        )
    if not (move.resumes or move.leaves):
        return part
    own = list(_steps(fleet, part, move, steady))
    waits = {one.cluster: one.id for one in own if isinstance(one, WaitCronJobStep)}
    steps = (
        replace(one, needs=(*one.needs, waits[one.cluster]))
        if isinstance(one, ScaleStep) and one.phase is Phase.RELEASE and one.cluster in waits
        else one
        for one in part.steps
    )
    notes = (*plan.notes, _describe_move(fleet, plan.application, move))
    return replace(part, plan=replace(plan, notes=notes), steps=_sort_by_dependencies([*steps, *own]))


def _steps(
    fleet: FleetView, part: ApplicationSteps, move: CronJobMove, steady: tuple[StepId, ...]
) -> Iterator[Step]:
    """Yields the suspend, wait and resume steps. After a loss there is no wait: the resume step checks whether the old cluster
    answers.
    """
    assert move.home is not None
    name, ref, needs = part.plan.application, move.ref, list[StepId]()
    start = _move_prerequisites(fleet, part, move.home) if move.resumes else ()
    clusters = _clusters_with_cron_job(fleet, fleet.releases[name], ref)

    def step(cluster: ClusterName, word: str, needs: Collection[StepId], reason: str) -> CronJobStep:
        applies = (one for one in part.steps if isinstance(one, ObjectStep) and one.object == ref)
        return CronJobStep(
            id=_id(word, cluster, ref),
            application=name,
            phase=Phase.RELEASE,
            cluster=cluster,
            object=ref,
            suspend=word == "suspend",
            others=tuple(one for one in clusters if one != cluster),
            despite=move.despite,
            needs=tuple(dict.fromkeys((*needs, *ids(one for one in applies if one.cluster == cluster)))),
            reason=reason,
        )

    for cluster in move.leaves:
        yield (suspends := step(cluster, "suspend", start, f"suspends {ref} in {cluster}"))
        if move.resumes and not fleet.unplanned:
            needs.append(_id("cron-job-ended", cluster, ref))
            yield WaitCronJobStep(
                id=needs[-1],
                application=name,
                phase=Phase.RELEASE,
                cluster=cluster,
                object=ref,
                needs=(suspends.id,),
                reason=f"any running Job of {ref} in cluster {cluster} must end before the CronJob resumes elsewhere",
            )
    if move.resumes:
        grown = (one for one in part.steps if isinstance(one, ScaleStep) and one.after > one.before)
        here = ids(one for one in grown if one.cluster == move.home)
        yield step(move.home, "resume", (*start, *needs, *here, *steady), f"resumes {ref} in {move.home}")


def _id(word: str, cluster: ClusterName, ref: ObjectRef) -> StepId:
    return StepId(f"{word}:{cluster}:{ref.namespace}.{ref.name}")


def _move_prerequisites(fleet: FleetView, part: ApplicationSteps, home: ClusterName) -> tuple[StepId, ...]:
    """Returns the steps that the CronJob's move waits for: readiness in the new cluster or, after a loss, the first DNS change."""
    records = [one for one in without_ipv6_steps(part.steps) if isinstance(one, ChangeRecordsStep)]
    if fleet.unplanned and records:
        return ids(records[:1])
    releases = {one.id for one in part.steps if isinstance(one, ScaleStep) and one.phase is Phase.RELEASE}
    waits = (one for one in part.steps if isinstance(one, WaitReadyStep) and home in one.clusters)
    return ids(one for one in waits if releases.isdisjoint(with_dependencies([one.id], part.steps)))


def _sort_by_dependencies(steps: Sequence[Step]) -> tuple[Step, ...]:
    """Sort the steps so that each follows its dependencies."""
    by_id, found = {one.id: one for one in steps}, dict[StepId, Step]()
    for step in steps:
        path = [step]
        while path:
            open_ = [by_id[name] for name in path[-1].needs if name in by_id and name not in found]
            if not open_:
                found.setdefault(path[-1].id, path[-1])
            path = [*path, open_[0]] if open_ else path[:-1]
    return tuple(found.values())


def _describe_move(fleet: FleetView, application: ApplicationName, move: CronJobMove) -> str:
    if not move.resumes:
        return (
            f"{move.ref} stays enabled in cluster {move.home}, and is suspended in "
            f"{join_abbreviated(move.leaves)} so that the CronJob does not run twice"
        )
    sentence = f"{move.ref} will run only in {move.home}"
    if move.leaves:
        sentence += f": the CronJob is suspended in {join_abbreviated(move.leaves)} first"
        states = (_state(fleet, name, move.ref) for name in move.leaves)
        forbids = not fleet.unplanned and any(one and one.forbids_overlap for one in states)
        sentence += ", and any Job running there must finish" * forbids
    waits = not fleet.policy.application(application).resumes_cron_jobs_when_silent
    if move.despite and (not waits or RUNS_TWICE in fleet.request.overrides):
        sentence += (
            f"; the CronJob could run twice if cluster {join_abbreviated(move.despite)} is still running behind a network "
            "partition. The CronJob is suspended in that cluster once the cluster is reachable"
        )
    return sentence


def pending_suspensions(fleet: FleetView, application: Application) -> ApplicationSteps:
    """Plans to suspend CronJobs that are also active in a second cluster. Applies in every mode, but only `auto` undoes a person's
    resume.
    """
    name, steps = suspension_part_name(application.name), list[Step]()
    release = fleet.releases[application.name]
    serving = _serving(fleet, application, release, empty_part(application).plan)
    for ref in once_refs(release):
        states = {one: _state(fleet, one, ref) for one in _clusters_with_cron_job(fleet, release, ref)}
        due = [one for one, state in states.items() if state and state.due and state.marked]
        home = next((one for one in serving if one in due), None)
        for cluster in (one for one in due if home not in (None, one) and fleet.fresh(one)):
            by_hand = any(state and state.due and state.by_others for state in states.values())
            away = (cluster, application.name) in fleet.snapshot.away
            if application.mode is Mode.AUTO or away or not by_hand:
                assert home is not None
                steps.append(
                    CronJobStep(
                        id=_id("suspend", cluster, ref),
                        application=name,
                        phase=Phase.RELEASE,
                        cluster=cluster,
                        object=ref,
                        suspend=True,
                        others=(home,),
                        reason=f"suspends {ref} in cluster {cluster}, because the CronJob must run in "
                        f"only one cluster and is already enabled in {home}",
                    )
                )
    notes = tuple(one.reason for one in steps)
    return ApplicationSteps(
        plan=ApplicationPlan(application=name, mode=Mode.AUTO, notes=notes), steps=tuple(steps)
    )
