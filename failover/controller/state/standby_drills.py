"""Says where the replicas of a standby drill run, and which of them must not be stopped yet."""

from failover.controller.state.context import Context
from failover.model.ids import ApplicationName, ClusterName, Subject
from failover.model.journal import Run


def drilled_clusters(context: Context, application: ApplicationName) -> set[ClusterName]:
    """The standbys in which a drill has started the application, until it is stopped or a failover moves it."""
    runs = (run for run in context.history.preparations.get(application, ()) if run.plan.starts_standby)
    return {step.cluster for run in runs for step in run.plan.scales if step.application == application}


def failing_at_home(context: Context, start: Run) -> set[ApplicationName]:
    """The drilled applications that are down in a cluster that ran them when the drill began."""
    return {
        part.application
        for part in start.plan.applications
        for cluster in {row.cluster for row in part.placements if row.before}
        for name in (None, part.application)
        if (verdict := context.judgement.of(Subject(cluster=cluster, application=name)))
        if verdict.kind.no_longer_serves and (name is None or cluster in context.services.published(name))
    }


def kept_running(context: Context, start: Run) -> set[ApplicationName]:
    """The applications whose standby the drill is still checking, a failover is about to need, or that is down for now."""
    record = context.journal.drills.under_way
    if record is not None and record.actor_of_runs == start.actor and not record.has_result:
        return set(start.applications)
    verdicts = ((step.application, context.judgement.of_cluster(step.cluster)) for step in start.plan.scales)
    return failing_at_home(context, start).union(
        name for name, one in verdicts if one and not one.kind.serves
    )
