"""Measures how long clients took to recover, in a drill or a real outage.

Vantages act as clients: they regularly request each application's DNS names, and each result is a `sample`. This module selects
a run's samples and has the recovery times computed from them. It also finds the periods of database switchovers, in which
failed requests are expected. Names with `mono` are seconds on the monotonic clock.
"""

from collections.abc import Collection, Iterable
from datetime import datetime

from failover.controller.state.context import Context
from failover.execution.drills.measuring import MoveTimes, recovery_of
from failover.model.database_steps import DatabaseStep
from failover.model.drills import DrillBegan, Recovery
from failover.model.ids import ApplicationName, ClusterName
from failover.model.journal import Run
from failover.model.name_samples import NameSample
from failover.model.policy import Application, Policy
from failover.model.steps import ChangeRecordsStep


def sample_max_age_s(policy: Policy) -> float:
    """Returns the seconds without a request after which a vantage counts as silent."""
    timing = policy.fleet.timing
    return 3 * max(timing.interval_s, timing.timeout_s) + 2.0


def mono_of(context: Context, at: datetime) -> float:
    now = context.now()
    return now.mono - (now.wall - at).total_seconds()


def applications_among(policy: Policy, names: Collection[str]) -> list[Application]:
    return [one for one in policy.applications if one.name in names]


def applications_with_replicas(context: Context, clusters: Collection[ClusterName]) -> set[ApplicationName]:
    """The applications that have replicas in these clusters, or may have some in a cluster that was never read."""
    names = set[ApplicationName]()
    for application in context.policy.applications:
        for cluster in set(clusters).intersection(application.clusters):
            inventory = context.observed.inventories.get(cluster)
            if inventory is None or any(
                (state := inventory.workload(workload.ref)) and state.wanted
                for workload in application.workloads
            ):
                names.add(application.name)
    return names


def affected_by(began: DrillBegan, policy: Policy) -> list[ApplicationName]:
    """The applications that a drill moves, and those whose database it switches."""
    users = (one.name for name in began.drill.databases for one in policy.applications_of(name))
    return list(dict.fromkeys((*began.moves, *users)))


def recoveries_of(
    context: Context, run: Run, began: datetime, *, ignored: Collection[str] = ()
) -> list[Recovery]:
    """Return how long each application of a finished run took to recover, counted from `began`.

    Only applications with DNS names or an `rto` are measured. `ignored` names the vantages that were lost themselves.
    """
    assert run.closed_at is not None
    found, began_mono = [], mono_of(context, began)
    for application in applications_among(context.policy, run.applications):
        steps = [one for one in run.plan.steps if one.application == application.name]
        if not steps or not (application.dns or application.rto_s):
            continue
        sent = [run.steps[one.id].intended_at for one in steps if isinstance(one, ChangeRecordsStep)]
        earlier = (context.history.suspensions.get((application.name, one)) for one in run.plan.sources)
        sent += [max(one.since, began) for one in earlier if one is not None and one.run == run.id]
        named = mono_of(context, min(filter(None, sent), default=began))
        move = MoveTimes(
            sources=run.plan.sources,
            began_mono=began_mono,
            named_mono=named,
            proxied_mono=named if run.plan.answers_loss else mono_of(context, run.closed_at),
            fresh_mono=context.now().mono - sample_max_age_s(context.policy),
        )
        samples = context.name_samples.since(application.name, began_mono)
        found.append(recovery_of(application, (one for one in samples if one.vantage not in ignored), move))
    return found


class Switchovers:
    """The periods of planned database switchovers in these runs, each from the first role change to the end of the run."""

    def __init__(self, context: Context, runs: Iterable[Run]) -> None:
        self._windows: list[tuple[Collection[ApplicationName], float, float]] = []
        for run in runs:
            end = (
                mono_of(context, run.closed_at) + sample_max_age_s(context.policy)
                if run.closed_at
                else float("inf")
            )
            for step in (one for one in run.plan.steps if isinstance(one, DatabaseStep)):
                if (sent := run.steps[step.id].intended_at) is not None:
                    users = {one.name for one in context.policy.applications_of(step.database)}
                    self._windows.append((users, mono_of(context, sent), end))

    def covers_sample(self, sample: NameSample) -> bool:
        return any(
            sample.application in users and begin <= sample.at_mono <= end
            for users, begin, end in self._windows
        )
