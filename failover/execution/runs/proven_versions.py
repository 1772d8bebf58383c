"""Determines from run history whether an application's last deployed version is "proven", that is, was rolled out successfully."""

from collections.abc import Iterable

from failover.execution.guards.admission import is_automatic
from failover.execution.runs.outcome import is_refused_everywhere
from failover.model.ids import ApplicationName, RunId
from failover.model.journal import Run, RunState, StepState
from failover.model.plan import RunKind
from failover.model.steps import ConditionStep, ObjectStep


def proving_runs(runs: Iterable[Run]) -> dict[ApplicationName, tuple[str, RunId, bool]]:
    """Maps each application to (the version that a person deployed last, the deploy run that counts, whether it is proven).

    One successful rollout proves a version. A later deploy of the same version that fails does not undo that.
    """
    found: dict[ApplicationName, tuple[str, RunId, bool]] = {}
    for run in runs:
        if run.plan.run_kind is not RunKind.DEPLOY or is_automatic(run.actor):
            continue
        rolling = (step for step in run.plan.steps if isinstance(step, ObjectStep | ConditionStep))
        open_ = (
            set()
            if run.state is RunState.DONE
            else {step.application for step in rolling if run.steps[step.id].state is not StepState.DONE}
        )
        for part in run.plan.applications:
            version, _, proven = found.get(part.application, ("", run.id, False))
            if (
                part.left_out is None
                and not (proven and version == part.release)
                and not is_refused_everywhere(run.plan, part)
            ):
                found[part.application] = (
                    part.release,
                    run.id,
                    run.state.final and part.application not in open_,
                )
    return found
