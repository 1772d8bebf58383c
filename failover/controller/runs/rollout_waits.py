"""Checks the steps of a deploy that wait until a new version is rolled out and serves.

A deploy can update the clusters in waves, such as `east` before `west`. The soak time is how long the version must stay healthy
in one wave before the next begins. If the wait fails, the later clusters do not get the version.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from failover.controller.runs.object_waits import SETTLE_S, ObjectWaits
from failover.controller.runs.ready_replicas import ReadinessReader
from failover.controller.runs.step_sentences import why_pods_cannot_start
from failover.controller.runs.version_trials import VersionTrial, should_serve
from failover.controller.state.context import Context
from failover.execution.runs.outcome import ENDS_UNSERVED, NEEDS_DNS_FIRST
from failover.execution.runs.serving_wait import GIVE_UP_AFTER_S, STRAY_S, Proof
from failover.execution.runs.step_gate import wait_began
from failover.health.service.evidence import outage_of
from failover.model.cron_jobs import CronJobStep
from failover.model.ids import ClusterName, RunId, StepId
from failover.model.journal import Run, StepDone, StepFailed
from failover.model.objects import ObjectRef, Progress, Readiness, object_of
from failover.model.plan import RunKind
from failover.model.reasons import Refusal
from failover.model.service import FailureCause
from failover.model.steps import WaitReadyStep
from failover.model.text import join_abbreviated
from failover.planner.objects.rollout import SOAK
from failover.supervision import cancel_and_wait

SeenReadiness = Mapping[tuple[ClusterName, ObjectRef], Readiness]
Proofs = Mapping[ClusterName, tuple[Proof, str]]
UNREAD = Readiness(progress=Progress.PENDING, detail="it could not be read")
FAILURE_GRACE_S = 3.0
"""How long an object must be failed, paused or gone before the wait ends: a status lags behind the change that mends it."""
SLOW_STATUS_GRACE_S = 15.0
"""Replaces `SETTLE_S` and `FAILURE_GRACE_S` for objects whose status may be slow to appear (`needs_patience`).

If the object's Kubernetes controller is missing, a deploy waits this long.
"""


@dataclass(slots=True)
class _RolloutProgress:
    """The progress of one wait, with times in monotonic seconds.

    Everything has been ready since `well_since`, or some object has been failed, paused or gone since `lost_since`. `states`
    holds every pod state seen so far. Each new state counts as progress, and sets `moved_at`.
    """

    well_since: float | None = None
    lost_since: float | None = None
    moved_at: float = float("-inf")
    states: set[tuple[ClusterName, ObjectRef, str]] = field(default_factory=set)
    rolled_out_at: float | None = None
    trials: dict[ClusterName, VersionTrial] = field(default_factory=dict)


class RolloutWaits:
    """Watches rollouts. A failed rollout ends its step at once, and a stalled rollout ends it at the step's deadline."""

    def __init__(self, context: Context, reader: ReadinessReader, objects: ObjectWaits) -> None:
        self._context, self._reader, self._objects = context, reader, objects
        self._courses: dict[tuple[RunId, StepId], _RolloutProgress] = {}

    def check(self, run: Run, step: WaitReadyStep, since: float) -> StepDone | StepFailed | None:
        """Returns the step's result, using only reads sent at or after `since`. None while the step still waits."""
        course = self._courses.setdefault((run.id, step.id), _RolloutProgress())
        seen = dict(self._readiness_by_object(run, step, since))
        self._context.failing_waits.pop((run.id, step.id), None)
        if unready := {place: found for place, found in seen.items() if found.blocks_deploy}:
            course.well_since, course.rolled_out_at, course.trials = None, None, {}
            ended: StepDone | StepFailed | None = self._while_rolling(run, step, course, unready)
        else:
            # Other runs check a cluster when they send clients there.
            deploys = step.soak_s or run.plan.run_kind is RunKind.DEPLOY
            proofs = dict(self._proofs(step, course, seen, since)) if deploys else {}
            ended = self._once_rolled_out(run, step, course, seen, proofs)
            if ended is None and (failure := _describe_failure(course, proofs)):
                self._context.failing_waits[run.id, step.id] = failure
        if ended is not None:
            del self._courses[run.id, step.id]
            self._objects.forget(run, step)
        return ended

    async def stop(self) -> None:
        trials = (one for course in self._courses.values() for one in course.trials.values())
        await cancel_and_wait(*(one.request for one in trials if one.request is not None))
        self._courses.clear()
        self._context.failing_waits.clear()

    def _readiness_by_object(
        self, run: Run, step: WaitReadyStep, since: float
    ) -> Iterator[tuple[tuple[ClusterName, ObjectRef], Readiness]]:
        for cluster, ref, count in step.targets:
            state = self._reader.latest(cluster, ref, since_mono=since)
            found = UNREAD if state is None else state.rollout
            if state is not None and count and not state.wanted and not found.blocks_deploy:
                found = Readiness(progress=Progress.PENDING, detail="the workload has no replicas any more")
            yield (cluster, object_of(ref)), found
        for place, latest in self._objects.latest(run, step).items():
            yield place, latest or UNREAD

    def _proofs(
        self, step: WaitReadyStep, course: _RolloutProgress, seen: SeenReadiness, since: float
    ) -> Iterator[tuple[ClusterName, tuple[Proof, str]]]:
        """Yields, for each cluster with pods of the new version, whether it serves there."""
        context = self._context
        application = next((one for one in context.policy.applications if one.name == step.application), None)
        running = [
            (cluster, ref)
            for cluster, ref, _ in step.targets
            if (state := self._reader.latest(cluster, ref, since_mono=since)) and state.ready
        ]
        for cluster in sorted(
            {at for at, _ in running} | {at for at, ref in seen if ref.kind == "DaemonSet"}
        ):
            if lost := outage_of(context.judgement.of_cluster(cluster)):
                # That is no fault of the version, but no soak either.
                course.trials.pop(cluster, None)
                yield cluster, (Proof.FAILS if step.soak_s else Proof.UNVERIFIABLE, lost.sentence)
            elif cluster in course.trials:
                yield cluster, course.trials[cluster].proof()
            elif application and should_serve(
                context, application, cluster, [ref for at, ref in running if at == cluster]
            ):
                course.trials[cluster] = VersionTrial(context, step.application, cluster)
                yield cluster, course.trials[cluster].proof()
            else:
                yield cluster, (Proof.UNVERIFIABLE, "the cluster is not meant to serve clients now")

    def _once_rolled_out(
        self, run: Run, step: WaitReadyStep, course: _RolloutProgress, seen: SeenReadiness, proofs: Proofs
    ) -> StepDone | StepFailed | None:
        now, kinds = self._context.now().mono, {proof for proof, _ in proofs.values()}
        course.lost_since, course.rolled_out_at = None, course.rolled_out_at or now
        course.well_since = None if kinds & {Proof.FAILS, Proof.HOPELESS} else course.well_since or now
        if course.well_since is not None and Proof.AWAITED not in kinds:
            settle_s = SETTLE_S if any(found.tentative for found in seen.values()) else 0.0
            settle_s = (
                SLOW_STATUS_GRACE_S if any(found.needs_patience for found in seen.values()) else settle_s
            )
            over = now - course.well_since >= max(step.soak_s, settle_s)
            return StepDone(step=step.id, note=_completion_note(step, seen, proofs)) if over else None
        cluster = max(proofs, key=lambda name: proofs[name][0])
        why = f"the new version does not serve in {cluster} after {now - course.rolled_out_at:.0f} s: {proofs[cluster][1]}"
        if SOAK in run.plan.overrides:
            later = (one for one in run.plan.steps if step.id in one.needs)
            is_last = all(isinstance(one, CronJobStep) for one in later)
            if is_last and Proof.HOPELESS in kinds:
                return _failed(step, why)
            over = now - course.rolled_out_at >= GIVE_UP_AFTER_S + (STRAY_S if is_last else 0.0)
            ending = "; `--all-at-once` waits no longer"
            if is_last and Proof.FAILS in kinds:
                ending = f"; `--all-at-once` has deployed it anyway {ENDS_UNSERVED}"
            return StepDone(step=step.id, note=why + ending) if over else None
        overdue = now - course.rolled_out_at >= GIVE_UP_AFTER_S and self._is_overdue(run, step, course)
        if Proof.HOPELESS not in kinds and not overdue:
            return None
        if ":wave-" in step.id:
            return _failed(step, why)
        # A cluster without clients may get its certificate only once it is published.
        trial = course.trials.get(cluster)
        needs_dns = trial and trial.cause is FailureCause.CERTIFICATE and Proof.HOPELESS not in kinds
        sentence = f"{why}; `--all-at-once` deploys it anyway"
        return _failed(step, sentence, evidence=(NEEDS_DNS_FIRST,) if needs_dns else ())

    def _while_rolling(
        self, run: Run, step: WaitReadyStep, course: _RolloutProgress, open_: SeenReadiness
    ) -> StepFailed | None:
        now = self._context.now().mono
        lost = {place: found for place, found in open_.items() if found.progress is not Progress.PENDING}
        course.lost_since = None if not lost else now if course.lost_since is None else course.lost_since
        states = {
            (*place, found.detail)
            for place, found in open_.items()
            if (place[1].group == "apps" or place[1].workload) and found is not UNREAD
        }
        if not states <= course.states:
            course.moved_at, course.states = now, course.states | states
        lost_s = (
            SLOW_STATUS_GRACE_S if all(found.needs_patience for found in lost.values()) else FAILURE_GRACE_S
        )
        if course.lost_since is not None and now - course.lost_since >= lost_s:
            return _failed(step, _describe_first(lost) + self._first_cause(run, step, lost))
        if not self._is_overdue(run, step, course):
            return None
        return _failed(
            step,
            f"{_describe_first(open_)} after {self._waited_s(run, step):.0f} s{self._first_cause(run, step, open_)}",
        )

    def _first_cause(self, run: Run, step: WaitReadyStep, unready: SeenReadiness) -> str:
        """Why the pods of the first object cannot start, in brackets; "" if no cause is known."""
        cluster, ref = next(iter(unready))
        if ref.workload is None:
            return ""
        state = self._context.observed.workload_since(cluster, ref.workload, wait_began(run, step))
        cause = why_pods_cannot_start(state)
        return f" ({cause})" if cause else ""

    def _waited_s(self, run: Run, step: WaitReadyStep) -> float:
        return (self._context.now().wall - wait_began(run, step)).total_seconds()

    def _is_overdue(self, run: Run, step: WaitReadyStep, course: _RolloutProgress) -> bool:
        stalled_s = self._context.now().mono - course.moved_at + step.soak_s
        return min(self._waited_s(run, step), stalled_s) > step.deadline_s


def describe_unready(cluster: ClusterName, ref: ObjectRef, found: Readiness) -> str:
    """Describes an unready object, for example `Deployment/shop/web in east is paused: ...`."""
    words = {Progress.FAILED: "has failed", Progress.PAUSED: "is paused"}.get(found.progress, "is not ready")
    return f"{ref} in {cluster} {words}: {found.detail}"


def _describe_first(seen: SeenReadiness) -> str:
    ((cluster, ref), found), *others = seen.items()
    return describe_unready(cluster, ref, found) + (f" (and {len(others)} more)" if others else "")


def _describe_failure(course: _RolloutProgress, proofs: Proofs) -> str:
    """The check that holds the wait up, from its first failed request on; "" if none does."""
    for cluster, (proof, why) in sorted(proofs.items(), key=lambda item: -item[1][0]):
        trial = course.trials.get(cluster)
        if proof >= Proof.FAILS or (proof is Proof.AWAITED and trial and trial.cause):
            return f"its check fails in {cluster}: {why}"
    return ""


def _failed(step: WaitReadyStep, sentence: str, evidence: tuple[str, ...] = ()) -> StepFailed:
    if ":wave-" in step.id:
        back = f"`failover deploy {step.application} --previous` rolls back"
        sentence += (
            "; no other cluster gets this version, and "
            f"{back}{' (`--all-at-once` deploys without this wait)' * bool(step.soak_s)}"
        )
    return StepFailed(step=step.id, refusal=Refusal(code="not-ready", sentence=sentence, evidence=evidence))


def _completion_note(step: WaitReadyStep, seen: SeenReadiness, proofs: Proofs) -> str:
    """Return the note for a finished wait. It says that the version has served only if pods ran it, and a check passed."""
    where = join_abbreviated(step.clusters)
    old = [f"{ref} ({found.detail})" for (_, ref), found in seen.items() if found.keeps_old_pods]
    waiting = [
        f"{ref} ({found.detail})" for (_, ref), found in seen.items() if found.progress is Progress.WAITING
    ]
    if not seen:
        return (
            f"waited for {step.soak_s:g} s, but there was nothing to observe: no pod "
            "runs the new version in this wave of the rollout"
        )
    if old:
        return f"the new version is untested in {where}: no pod of {join_abbreviated(old, 2)} runs it"
    unverified = next(
        (
            f"unverified in {name}: {why}"
            for name, (proof, why) in proofs.items()
            if proof is not Proof.SERVES
        ),
        "",
    )
    if step.soak_s and proofs and any(found.runs_template for found in seen.values()):
        if unverified:
            return f"the new version has been ready in {where} for {step.soak_s:g} s, but is {unverified}"
        return f"the new version has served in {where} for {step.soak_s:g} s"
    if step.soak_s:
        return f"nothing failed in {where} for {step.soak_s:g} s, but the new version is unproven: no pod was seen to run it"
    proven = (
        f", but the version is {unverified}" if unverified else ", and the check passes" if proofs else ""
    )
    if waiting:
        return (
            f"the manifests are applied in {where}{proven}; did not wait for: {join_abbreviated(waiting, 2)}"
        )
    return f"the rollout is complete in {where}{proven}"
