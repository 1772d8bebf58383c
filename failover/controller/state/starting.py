"""Finds the clusters in which an application's failing verdict is older than its first replicas."""

from collections.abc import Collection
from datetime import datetime

from failover.controller.state.context import Context
from failover.model.dns_names import absolute_name, canonical_value
from failover.model.ids import ClusterName, Subject
from failover.model.journal import Run
from failover.model.plan import RunKind
from failover.model.policy import Application, ClusterEntry
from failover.model.steps import ChangeRecordsStep
from failover.planner.fleet_view import published_values


def starting_clusters(
    context: Context, application: Application, published: Collection[ClusterName]
) -> list[str]:
    """Returns the clusters that had neither replicas nor clients before a deploy, and whose probes have not caught up yet.

    Probes get the time in which old results expire and a new failure is detected. A later run ends that wait.
    """
    name, fleet = application.name, context.policy.fleet
    verdicts = (context.judgement.of(Subject(cluster=one, application=name)) for one in application.clusters)
    failing = [one.subject.cluster for one in verdicts if one is not None and one.kind.no_longer_serves]
    if not failing:
        return []
    run = next((one for one in reversed(context.history.runs) if name in one.applications), None)
    if run is None or run.plan.run_kind is not RunKind.DEPLOY:
        return []
    rows = [row for part in run.plan.applications if part.application == name for row in part.placements]
    started = {row.cluster for row in rows if row.after} - {row.cluster for row in rows if row.before}
    wait_s = fleet.timing.evidence_max_age_s + fleet.timing.fall * fleet.timing.interval_s
    now, found = context.now().wall, list[str]()
    for cluster in sorted(started.intersection(failing)):
        began = (
            _published_at(run, application, fleet.cluster(cluster)) if cluster in published else run.closed_at
        )
        if began is not None and 0 <= (now - began).total_seconds() < wait_s:
            found.append(cluster)
    return found


def _published_at(run: Run, application: Application, cluster: ClusterEntry) -> datetime | None:
    """Returns when the run added the cluster to DNS; None if one of the DNS names may have pointed there before."""
    values, times = published_values((cluster,)), list[datetime | None]()
    changes = {
        change.after.key: (change.before.answered if change.before else (), run.steps[step.id].intended_at)
        for step in reversed(run.plan.steps)
        if isinstance(step, ChangeRecordsStep)
        for change in step.changes
    }
    for name in (one for one in application.dns if cluster.name in one.clusters):
        key = (absolute_name(name.name), name.record_type.value)
        if key not in changes:
            return None
        before, sent_at = changes[key]
        own = values.get((name.record_type, cluster.name), ())
        if any(canonical_value(name.record_type, value) in own for value in before):
            return None
        times.append(sent_at)
    return min(filter(None, times), default=None)
