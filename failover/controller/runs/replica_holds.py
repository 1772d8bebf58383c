"""Keeps each cluster's replica holds (`model/holds.py`) in line with the journal: before a run scales, and in the background."""

import asyncio
from collections import defaultdict
from collections.abc import Callable
from functools import partial

from failover.controller.state.context import Context
from failover.execution.guards.permits import grant_holds
from failover.model.errors import TargetError
from failover.model.holds import HoldAbility
from failover.model.ids import ClusterName, Epoch, RunId
from failover.model.journal import RunState
from failover.model.permit import Permit
from failover.model.text import counted, without_name
from failover.model.values import replace
from failover.planner.target.holds import needed_holds
from failover.supervision import cancel_and_wait, start_task

STEP_WAITS_S = 3.0
"""The longest that holds delay a run in one cluster."""
RETRY_S = 5.0


class ReplicaHoldKeeper:
    """Adds and releases holds. A failure is reported and retried, and stops nothing."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._tasks: dict[tuple[ClusterName, RunId | None], asyncio.Task[None]] = {}
        self._locks: dict[ClusterName, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._prepared: dict[tuple[ClusterName, RunId], tuple[Epoch | None, int]] = {}
        """The epoch, and the number of the run's steps, for which a run has asked for its holds."""
        self._compared: dict[ClusterName, object] = {}
        self._not_before: dict[ClusterName, float] = {}

    async def before_scaling(self, run: RunId, cluster: ClusterName) -> None:
        """Holds every count that the run changes in the cluster. Asks the cluster, since an inventory may predate a release."""
        context, key = self._context, (cluster, run)
        state = (context.leadership.epoch, len(context.runs[run].steps))
        if self._prepared.get(key) != state and self._is_enabled(cluster):
            self._prepared[key] = state
            await cancel_and_wait(self._tasks.get(key))
            self._tasks[key] = start_task(
                partial(self._update, cluster, release=False), context.report_defect
            )
            await asyncio.wait([self._tasks[key]], timeout=STEP_WAITS_S)

    def clusters(self) -> list[ClusterName]:
        """The readable clusters that have or take holds."""
        observed = self._context.observed
        return [
            name
            for name, seen in observed.inventories.items()
            if (seen.holds.held or seen.holds.ability is not HoldAbility.OFF) and observed.reads(name)
        ]

    def keep_up(self, knows_baselines: Callable[[ClusterName], bool]) -> None:
        """Starts to correct the holds where they differ. A cluster's copy of the baselines must have been read first, because a
        restored journal would release the holds of a move that it has lost.
        """
        context = self._context
        self._tasks = {key: task for key, task in self._tasks.items() if not task.done()}
        self._prepared = {
            key: state
            for key, state in self._prepared.items()
            if key[1] in context.runs and context.runs[key[1]].state is RunState.RUNNING
        }
        for name in filter(knows_baselines, self.clusters()):
            seen = context.observed.inventories[name]
            inputs = (context.history, seen.taken_mono, seen.holds)
            waits = (name, None) in self._tasks or context.now().mono < self._not_before.get(
                name, float("-inf")
            )
            if waits or self._compared.get(name) == inputs:
                continue
            if self._needed(name) == frozenset(seen.holds.held):
                self._compared[name] = inputs
            else:
                self._tasks[name, None] = start_task(
                    partial(self._update, name, release=True), context.report_defect
                )

    async def settle(self, knows_baselines: Callable[[ClusterName], bool]) -> None:
        """Corrects the holds once, and waits for that."""
        self._not_before.clear()
        self.keep_up(knows_baselines)
        await asyncio.gather(*self._tasks.values())

    async def stop(self) -> None:
        await cancel_and_wait(*self._tasks.values())

    def _is_enabled(self, name: ClusterName) -> bool:
        return any(one.name == name and one.hold_replicas for one in self._context.policy.fleet.clusters)

    def _needed(self, name: ClusterName) -> frozenset[str]:
        context, seen = self._context, self._context.observed.inventories[name]
        if not self._is_enabled(name):
            return frozenset()
        moves = context.history.moves_as_read(context.observed.inventories, context.now())
        return needed_holds(context.policy, moves, context.open_runs(), seen, context.now())

    async def _update(self, name: ClusterName, *, release: bool) -> None:
        context, observed = self._context, self._context.observed
        async with self._locks[name]:
            permit, cluster = grant_holds(name, context.guard_context()), context.ports.clusters.get(name)
            if not isinstance(permit, Permit) or cluster is None or name not in observed.inventories:
                return
            needed, before = self._needed(name), observed.inventories[name].holds.held
            spare = frozenset(before if release else ()) - needed
            try:
                holds = await cluster.change_holds(
                    permit, observed.identities.get(name, ""), add=needed, remove=spare
                )
            except TargetError as error:
                self._not_before[name] = context.now().mono + RETRY_S
                effect = (
                    "released, so Git's counts stay without effect"
                    if spare
                    else "held, so a delivery tool can revert them"
                )
                sentence = f"replica counts in cluster {name} could not be {effect}: {without_name(str(error), name)}"
                context.notice("holds.failed", sentence, about=name, cluster=name)
                return
            if name in observed.inventories:
                observed.inventories[name] = replace(observed.inventories[name], holds=holds)
            if holds.held != before:
                sentence = f"cluster {name} holds the replica counts of {counted(len(holds.held), 'object')}"
                context.emit_event("holds.changed", sentence, cluster=name)
