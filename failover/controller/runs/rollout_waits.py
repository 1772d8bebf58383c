"""Checks the steps of a deploy that wait until a new version is rolled out and healthy.

A deploy can update the clusters in waves, such as `east` before `west`. The soak time is how long the version must stay healthy
in one wave before the next begins. If the wait fails, the later clusters do not get the version.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from failover.controller.runs.object_waits import SETTLE_S, ObjectWaits
from failover.controller.runs.ready_replicas import ReadinessReader
from failover.controller.state.context import Context
from failover.execution.runs.step_gate import wait_began
from failover.model.ids import ClusterName, RunId, StepId
from failover.model.journal import Run, StepDone, StepFailed
from failover.model.objects import ObjectRef, Progress, Readiness, object_of
from failover.model.reasons import Refusal
from failover.model.steps import WaitReadyStep
from failover.model.text import join_abbreviated

SeenReadiness = Mapping[tuple[ClusterName, ObjectRef], Readiness]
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


class RolloutWaits:
    """Watches rollouts. A failed rollout ends its step at once, and a stalled rollout ends it at the step's deadline."""

    def __init__(self, context: Context, reader: ReadinessReader, objects: ObjectWaits) -> None:
        self._context, self._reader, self._objects = context, reader, objects
        self._courses: dict[tuple[RunId, StepId], _RolloutProgress] = {}

    def check(self, run: Run, step: WaitReadyStep, since: float) -> StepDone | StepFailed | None:
        """Returns the step's result, using only reads sent at or after `since`. None while the step still waits."""
        course = self._courses.setdefault((run.id, step.id), _RolloutProgress())
        ended = self._step_result(run, step, course, dict(self._readiness_by_object(run, step, since)))
        if ended is not None:
            del self._courses[run.id, step.id]
            self._objects.forget(run, step)
        return ended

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

    def _step_result(
        self, run: Run, step: WaitReadyStep, course: _RolloutProgress, seen: SeenReadiness
    ) -> StepDone | StepFailed | None:
        now = self._context.now().mono
        open_ = {place: found for place, found in seen.items() if found.blocks_deploy}
        unserved = self._why_not_serving(step, seen)
        if not open_ and not unserved:
            course.well_since, course.lost_since = (
                now if course.well_since is None else course.well_since,
                None,
            )
            settle_s = SETTLE_S if any(found.tentative for found in seen.values()) else 0.0
            settle_s = (
                SLOW_STATUS_GRACE_S if any(found.needs_patience for found in seen.values()) else settle_s
            )
            over = now - course.well_since >= max(step.soak_s, settle_s)
            return StepDone(step=step.id, note=_completion_note(step, seen)) if over else None
        lost = {place: found for place, found in open_.items() if found.progress is not Progress.PENDING}
        course.well_since = None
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
            return _failed(step, _describe_first(lost))
        waited = (self._context.now().wall - wait_began(run, step)).total_seconds()
        if min(waited, now - course.moved_at + step.soak_s) <= step.deadline_s:
            return None
        return _failed(step, f"{_describe_first(open_) if open_ else unserved} after {waited:.0f} s")

    def _why_not_serving(self, step: WaitReadyStep, seen: SeenReadiness) -> str:
        """During a soak, describes any verdict that a cluster with the new version does not serve clients. Otherwise ""."""
        with_replicas = {cluster for cluster, _, _ in step.targets}
        with_pods = with_replicas | {cluster for cluster, ref in seen if ref.kind == "DaemonSet"}
        for verdict in self._context.judgement.verdicts if step.soak_s else ():
            cluster, application = verdict.subject.cluster, verdict.subject.application
            here = (
                cluster in with_pods
                if application is None
                else application == step.application and cluster in (with_replicas or with_pods)
            )
            if here and verdict.kind.no_longer_serves:
                return f"clients are not served: {verdict.sentence}"
        return ""


def describe_unready(cluster: ClusterName, ref: ObjectRef, found: Readiness) -> str:
    """Describes an unready object, for example `Deployment/shop/web in east is paused: ...`."""
    words = {Progress.FAILED: "has failed", Progress.PAUSED: "is paused"}.get(found.progress, "is not ready")
    return f"{ref} in {cluster} {words}: {found.detail}"


def _describe_first(seen: SeenReadiness) -> str:
    ((cluster, ref), found), *others = seen.items()
    return describe_unready(cluster, ref, found) + (f" (and {len(others)} more)" if others else "")


def _failed(step: WaitReadyStep, sentence: str) -> StepFailed:
    if ":wave-" in step.id:
        back = f"`failover deploy {step.application} --previous` rolls back"
        sentence += (
            "; no other cluster gets this version, and "
            f"{back}{' (`--all-at-once` deploys without this wait)' * bool(step.soak_s)}"
        )
    return StepFailed(step=step.id, refusal=Refusal(code="not-ready", sentence=sentence))


def _completion_note(step: WaitReadyStep, seen: SeenReadiness) -> str:
    """Return the note for a finished wait. It says that the version has served only if pods were seen to run it."""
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
    if step.soak_s and any(found.runs_template for found in seen.values()):
        return f"the new version has served in {where} for {step.soak_s:g} s"
    if step.soak_s:
        return f"nothing failed in {where} for {step.soak_s:g} s, but the new version is unproven: no pod was seen to run it"
    return f"the rollout is complete in {where}" + (
        f"; did not wait for: {join_abbreviated(waiting, 2)}" if waiting else ""
    )
