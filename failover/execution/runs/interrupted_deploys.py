"""Finds clusters that stopped answering during a deploy or deletion."""

from collections.abc import Iterable

from failover.model.ids import ApplicationName, ClusterName
from failover.model.journal import Run, RunState, StepState
from failover.model.steps import DryRunStep, ObjectStep

UNREACHABLE_CODES = frozenset({"target-silent", "target-lost", "outcome-unknown"})
"""The failure codes of a step whose cluster no longer answers."""

InterruptedDeploy = tuple[ApplicationName, str, ClusterName]
"""An application, its version ("" for a deletion), and a cluster where the deploy or deletion is incomplete."""


def interrupted_deploys(runs: Iterable[Run]) -> frozenset[InterruptedDeploy]:
    """The deploys and deletions that ended incomplete because a cluster no longer answered."""
    found: set[InterruptedDeploy] = set()
    for run in runs:
        if not run.plan.run_kind.about_applications or not run.state.final or run.state is RunState.DONE:
            continue
        versions = {part.application: part.release for part in run.plan.applications}
        for step in run.plan.steps:
            progress = run.steps[step.id]
            why = progress.refusal.code if progress.refusal is not None else ""
            if (
                isinstance(step, ObjectStep | DryRunStep)
                and progress.state is StepState.FAILED
                and why in UNREACHABLE_CODES
            ):
                found.add((step.application, versions[step.application], step.cluster))
    return frozenset(found)
