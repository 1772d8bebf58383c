"""Finds the clusters in which an application's probe is expected to fail: it is starting, or lacks its database's writer."""

from collections.abc import Collection

from failover.controller.state.context import Context
from failover.controller.state.standby_drills import drilled_clusters
from failover.model.ids import ClusterName, Subject
from failover.model.plan import RunKind
from failover.model.policy import Application


def starting_clusters(
    context: Context, application: Application, published: Collection[ClusterName]
) -> list[str]:
    """Returns the failing clusters without clients, to which a drill or an unfinished deploy brings the first replicas,
    and those that a run has started since the vantages last probed.
    """
    name = application.name
    verdicts = (context.judgement.of(Subject(cluster=one, application=name)) for one in application.clusters)
    failing = {one.subject.cluster: one for one in verdicts if one is not None and one.kind.no_longer_serves}
    if not failing:
        return []
    plans = (run.plan for run in context.open_runs() if run.plan.run_kind is RunKind.DEPLOY)
    parts = (part for plan in plans for part in plan.applications if part.application == name)
    rows = [row for part in parts for row in part.placements]
    started = {row.cluster for row in rows if row.after} - {row.cluster for row in rows if row.before}
    started |= drilled_clusters(context, name)
    unprobed = {cluster for cluster, one in failing.items() if context.checks.predates_start(one)}
    return sorted(started.intersection(failing).difference(published) | unprobed)


def is_idle_standby(context: Context, subject: Subject) -> bool:
    """Whether the application has neither replicas nor clients in the cluster, and was not moved away from it."""
    name, cluster = subject.application, subject.cluster
    application = next((one for one in context.policy.applications if one.name == name), None)
    return (
        application is not None
        and cluster not in context.services.published(application.name)
        and (cluster, application.name) not in context.history.moves.away
        and {context.observed.requested_replicas(cluster, ref) for ref in application.workloads_at(cluster)}
        == {0}
    )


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


def is_outside_writer_region(context: Context, application: Application, cluster: ClusterName) -> bool:
    if application.beside is None:
        return False
    writer = context.databases.state(context.policy.database(application.beside), context.now()).writer
    region_of = context.policy.fleet.region_of
    return writer is not None and region_of[writer] != region_of[cluster]
