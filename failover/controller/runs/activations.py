"""Keeps KEDA's forced activations (`planner/target/activations.py`) in line with the journal, in the background."""

import asyncio
from collections.abc import Sequence
from functools import partial

from failover.controller.state.context import Context
from failover.execution.guards.permits import grant_holds
from failover.model.errors import Conflict, TargetError
from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.permit import Permit
from failover.model.text import without_name
from failover.planner.target.activations import activation_changes, idling_workloads
from failover.supervision import cancel_and_wait, start_task

RETRY_S = 5.0
"""The pause between two corrections in one cluster, whose inventory shows the first only later."""


class ActivationKeeper:
    """Forces and ends activations. A failure is reported and retried, and stops nothing."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._tasks: dict[ClusterName, asyncio.Task[None]] = {}
        self._not_before: dict[ClusterName, float] = {}

    def keep_up(self) -> None:
        """Starts to correct the activations where they differ."""
        context, now = self._context, self._context.now()
        self._tasks = {name: task for name, task in self._tasks.items() if not task.done()}
        for name, seen in context.observed.inventories.items():
            waits = name in self._tasks or now.mono < self._not_before.get(name, now.mono)
            if waits or not context.observed.reads(name) or not idling_workloads(seen):
                continue
            moves = context.history.moves_as_read(context.observed.inventories, now)
            suspended = {place for place, one in context.history.suspensions.items() if one.active}
            if changes := list(
                activation_changes(context.policy, moves, context.open_runs(), suspended, seen)
            ):
                self._not_before[name] = now.mono + RETRY_S
                self._tasks[name] = start_task(partial(self._update, name, changes), context.report_defect)

    async def settle(self) -> None:
        """Corrects the activations once, and waits for that."""
        await asyncio.gather(*self._tasks.values())
        self._not_before.clear()
        self.keep_up()
        await asyncio.gather(*self._tasks.values())

    async def stop(self) -> None:
        await cancel_and_wait(*self._tasks.values())

    async def _update(self, name: ClusterName, changes: Sequence[tuple[WorkloadState, bool]]) -> None:
        context = self._context
        for state, forced in changes:
            permit, cluster = grant_holds(name, context.guard_context()), context.ports.clusters.get(name)
            if not isinstance(permit, Permit) or cluster is None:
                return
            try:
                uid = context.observed.identities.get(name, "")
                await cluster.force_activation(permit, uid, state, forced=forced)
            except Conflict:
                continue  # KEDA has just written the status
            except TargetError as error:
                effect = "may stop" if forced else "cannot idle"
                sentence = (
                    f"KEDA {effect} {state.ref} in cluster {name}, because its ScaledObject could not be "
                    f"annotated: {without_name(str(error), name)}"
                )
                context.notice("holds.failed", sentence, about=f"{name}/keda", cluster=name)
