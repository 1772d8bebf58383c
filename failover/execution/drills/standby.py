"""Judges a standby that a drill has started, by its pods and the application's check, and words the drill's result."""

from collections.abc import Iterator, Sequence

from failover.execution.drills.team_steps import describe_failure
from failover.model.checks import CheckFinding, ServiceState
from failover.model.drills import DrilledStandby, DrilledStep, DrillOutcome, UnprovenApplication
from failover.model.inventory import VOLUMES_PENDING, WaitCause, WaitingReplicas, WorkloadState
from failover.model.team_steps import StepResult
from failover.model.text import counted, join_abbreviated
from failover.model.values import replace, value_type
from failover.planner.moves.stuck import waiting_reason

NO_CONTAINER = frozenset(
    {"CreateContainerConfigError", "CreateContainerError", "FailedCreate"}
    | {"ErrImagePull", "ErrImageNeverPull", "ImagePullBackOff", "InvalidImageName"}
)
"""The reasons with which Kubernetes says that it cannot create a pod or a container."""
STEADY_S = 10.0
"""How long a standby must work. A pod without a readiness probe is ready until it crashes."""
HOPELESS_S = 60.0
"""How long a container may be impossible to create. That covers the kubelet's first retries."""
LISTED_MAX = 3


@value_type
class StandbyLook:
    """The result if the drill ended now. It is final once it has lasted for `final_after_s`; None: only at the deadline."""

    result: DrilledStandby
    final_after_s: float | None


def are_ready(states: Sequence[WorkloadState]) -> bool:
    return all(one.wanted and one.ready for one in states)


def judge_standby(
    planned: DrilledStandby,
    states: Sequence[WorkloadState],
    check: CheckFinding | None,
    *,
    lacks_writer: bool,
) -> StandbyLook:
    """`states`: the started workloads. `check`: None until they are ready. `lacks_writer`: the application must run beside a
    database's writer, which is elsewhere.

    Without that writer, or without one of its workloads, an application may crash or fail its check although a failover would work.
    """
    faults, symptoms, hopeless = [], [], False
    for state in states:
        if not state.wanted:
            who = state.delivery.tool if state.delivery else next(reversed(state.managers), "something else")
            faults.append(
                f"{who} scaled {state.ref} back to 0" if state.exists else f"{state.ref} was deleted"
            )
            hopeless = True
        elif not state.ready:
            waiting = next(iter(state.waiting or ()), None)
            if waiting is not None and _has_not_run(waiting):
                faults.append(f"{state.ref} cannot start: {waiting_reason(waiting)}")
                hopeless |= waiting.reason in NO_CONTAINER
            else:
                symptoms.append(
                    f"{state.ref} is not ready" + (f": {waiting_reason(waiting)}" if waiting else "")
                )
    gaps = list(planned.gaps)
    if check is not None and check.state is ServiceState.FAILING:
        symptoms.append(f"the check fails: {check.sentence}")
    if symptoms and lacks_writer:
        gaps.append("its database's writer is in another region")
    final_after_s = HOPELESS_S if hopeless else None if faults or symptoms else STEADY_S
    (gaps if gaps else faults).extend(symptoms)
    if check is not None and check.state is ServiceState.UNVERIFIED:
        gaps.append(f"no check shows that it serves: {check.sentence}")
    result = replace(planned, faults=tuple(faults), gaps=tuple(gaps), ran=not (faults or symptoms))
    return StandbyLook(result=result, final_after_s=final_after_s)


def _has_not_run(waiting: WaitingReplicas) -> bool:
    unplaced = waiting.cause in (WaitCause.NO_NODE, WaitCause.QUOTA)
    return unplaced or waiting.reason in NO_CONTAINER or waiting.reason == VOLUMES_PENDING


def standby_outcome(
    results: Sequence[DrilledStandby], steps: Sequence[DrilledStep] = ()
) -> tuple[DrillOutcome, str]:
    """A drill passes if it found no fault, every rehearsed step succeeded, and at least one standby or step ran."""
    faults = [f"{one.title}: {fault}" for one in results for fault in one.faults]
    faults += (describe_failure(step) for step in steps if step.result != StepResult.SUCCEEDED)
    if faults:
        return DrillOutcome.FAILED, _first_few(faults)
    gaps = _first_few(
        [f"{one.title} is not proven: {', and '.join(one.gaps[:LISTED_MAX])}" for one in results if one.gaps]
    )
    ran = [one for one in results if one.ran]
    if not ran and not steps:
        return DrillOutcome.FAILED, gaps
    groups = {
        "started and passed the check": [one.title for one in ran if not one.gaps],
        "started": [one.title for one in ran if one.gaps],
    }
    said = [f"{join_abbreviated(titles, LISTED_MAX)} {what}" for what, titles in groups.items() if titles]
    checks = sum(bool(step.stands_for) for step in steps)
    said += [f"restored and checked {counted(checks, 'backup')}"] * bool(checks)
    said += [f"{counted(len(steps) - checks, 'step')} succeeded in the rehearsal"] * (len(steps) > checks)
    return DrillOutcome.PASSED, "; ".join(filter(None, (*said, gaps)))


def unproven_standbys(results: Sequence[DrilledStandby]) -> Iterator[UnprovenApplication]:
    for one in results:
        if reasons := (*one.faults, *one.gaps):
            yield UnprovenApplication(
                application=one.application, reason=f"in {one.cluster}, {'; '.join(reasons)}"
            )


def _first_few(sentences: Sequence[str]) -> str:
    more = len(sentences) - LISTED_MAX
    return "; ".join(sentences[:LISTED_MAX]) + f"; and {more} more" * (more > 0)
