"""Derives from runs where replicas were left running for clients that keep a connection open."""

from collections.abc import Iterable

from failover.model.ids import ApplicationName, ClusterName
from failover.model.journal import Run, StepState
from failover.model.reasons import OPEN_CONNECTIONS
from failover.model.steps import ChangeRecordsStep, WaitStep, last_stops, watched_waits


def maybe_connected(runs: Iterable[Run]) -> frozenset[tuple[ClusterName, ApplicationName]]:
    """The clusters that a move took out of an application's DNS names without stopping its replicas there.

    DNS no longer shows that they have clients, so a later plan learns it here, and waits again.
    """
    places = set[tuple[ClusterName, ApplicationName]]()
    for run in sorted(runs, key=lambda run: run.opened_at):
        plan = run.plan
        for wait in watched_waits(plan.steps):
            assert wait.watched_cluster is not None
            places.add((wait.watched_cluster, wait.application))
        if plan.keep_running:
            moved = {step.application for step in plan.steps if isinstance(step, ChangeRecordsStep)}
            places.update((cluster, application) for cluster in plan.sources for application in moved)
        stops = last_stops(plan.scales) if places else []
        left = {
            (stop.cluster, stop.application)
            for stop in stops
            if run.steps[stop.id].state is not StepState.DONE
        }
        places -= {(stop.cluster, stop.application) for stop in stops} - left
    return frozenset(places)


def waits_given_up(run: Run) -> list[WaitStep]:
    """The run's waits that saw no connection close. The replicas behind them keep running."""
    refusals = ((wait, run.steps[wait.id].refusal) for wait in watched_waits(run.plan.steps))
    return [wait for wait, refusal in refusals if refusal is not None and refusal.code == OPEN_CONNECTIONS]
