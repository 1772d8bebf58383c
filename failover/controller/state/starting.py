"""Finds the clusters in which a deploy is starting an application, whose probe is therefore expected to fail."""

from collections.abc import Collection

from failover.controller.state.context import Context
from failover.model.ids import ClusterName, Subject
from failover.model.plan import RunKind
from failover.model.policy import Application


def starting_clusters(
    context: Context, application: Application, published: Collection[ClusterName]
) -> list[str]:
    """Returns the failing clusters without clients, to which an unfinished deploy brings the first replicas."""
    name = application.name
    verdicts = (context.judgement.of(Subject(cluster=one, application=name)) for one in application.clusters)
    failing = {one.subject.cluster for one in verdicts if one is not None and one.kind.no_longer_serves}
    if not failing:
        return []
    plans = (run.plan for run in context.open_runs() if run.plan.run_kind is RunKind.DEPLOY)
    parts = (part for plan in plans for part in plan.applications if part.application == name)
    rows = [row for part in parts for row in part.placements]
    started = {row.cluster for row in rows if row.after} - {row.cluster for row in rows if row.before}
    return sorted((started & failing).difference(published))


def is_first_deploy(context: Context, application: Application) -> bool:
    """Whether a deploy is starting an application that has no replica and no earlier run."""
    if not any(run.plan.run_kind is RunKind.DEPLOY for run in context.open_runs()):
        return False
    own = [
        (run, part)
        for run in context.runs.values()
        for part in run.plan.applications
        if part.application == application.name
    ]
    return bool(own) and all(
        run.plan.run_kind is RunKind.DEPLOY
        and not run.state.final
        and part.placements
        and not any(row.before for row in part.placements)
        for run, part in own
    )
