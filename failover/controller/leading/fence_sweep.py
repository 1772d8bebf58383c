"""Locks out the other controllers after `failover store detach` has let this one continue without etcd.

A fence is a marker in a cluster or DNS zone that holds a leader's number (epoch) and rejects leaders with a lower one. Normally
a leader raises a fence only when it changes something there. A detached controller raises all fences right away, so that the
controllers on etcd are refused if they return.
"""

import asyncio
from collections.abc import Iterator
from contextlib import suppress

from failover.controller.runs.apply_changes import effect_entry
from failover.controller.runs.raise_fence import uses_fence
from failover.controller.runs.send import send
from failover.controller.state.context import Context
from failover.execution.guards.permits import FENCE_RULES, grant_fence
from failover.model.changes import Change, Intent, RaiseFence, RecordsChange
from failover.model.errors import StoreError
from failover.model.ids import ApplicationName, Epoch, IntentId, RunId, StepId
from failover.model.journal import IntentRecorded
from failover.model.permit import Permit
from failover.model.records import FenceRecord, RecordChange, ZoneChange, ZoneState
from failover.model.values import replace
from failover.status.controller_rows import Fences

EVERY_S, RETRY_S = 0.5, 10.0
DETACH_EPOCH_GAP = 1_000_000
"""The gap in epochs between the detached store and the old one: more leader changes than the old store will ever see."""


class FenceSweep:
    """Raises the fences. A fence that could not be raised is retried whenever its cluster or zone is readable."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._tries: dict[str, tuple[int, float]] = {}
        self._raised: set[str] = set()

    async def run(self) -> None:
        """Raises outdated fences while this controller is the leader. Runs until cancelled."""
        context = self._context
        while True:
            now, epoch = context.now(), context.leadership.epoch
            if epoch is not None and context.leadership.acting(now):
                by_target: dict[str, list[tuple[str, Change]]] = {}
                for name, change in self._outdated_fences(epoch):
                    if (
                        name not in self._raised
                        and now.mono - self._tries.get(name, (0, float("-inf")))[1] >= RETRY_S
                    ):
                        by_target.setdefault(change.target, []).append((name, change))
                await asyncio.gather(*(self._raise_all(found, epoch) for found in by_target.values()))
            await context.ports.clock.sleep(EVERY_S)

    def row(self) -> Fences:
        """Returns the fences still to be raised, for the status. An unreadable fence counts as not raised."""
        context, epoch = self._context, self._context.leadership.epoch or Epoch(DETACH_EPOCH_GAP)
        observed, policy = context.observed, context.policy
        raising = [name for name, _ in self._outdated_fences(epoch) if name not in self._raised]
        clusters = [
            one.name
            for one in policy.fleet.clusters
            if uses_fence(context, one)
            and (one.name not in observed.read_at or one.name in observed.inventory_errors)
            and one.name not in self._raised
        ]
        zones = [one.name for one in policy.zones if one.name not in observed.zones]
        return Fences(raising=raising, unreached=[*clusters, *zones])

    def _outdated_fences(self, epoch: Epoch) -> Iterator[tuple[str, Change]]:
        """Yield (name, change that raises it) for each readable fence that no leader of the detached store has written yet."""
        context, low = self._context, epoch - DETACH_EPOCH_GAP // 2
        observed = context.observed
        for entry in context.policy.fleet.clusters:
            seen = observed.inventories.get(entry.name)
            readable = entry.name in observed.read_at and entry.name not in observed.inventory_errors
            if uses_fence(context, entry) and readable and seen and (seen.fence_epoch or 0) < low:
                yield (
                    entry.name,
                    RaiseFence(
                        cluster=entry.name, cluster_uid=observed.identities.get(entry.name, ""), epoch=epoch
                    ),
                )
        for state in list(observed.zones.values()):
            for application in context.policy.applications:
                names = [one for one in application.dns if one.zone == state.zone]
                held = [
                    found
                    for one in names
                    if (found := state.find(one.name, one.record_type)) and not found.unwritable
                ]
                standing = state.fence(application.name)
                held.sort(key=lambda one: not one.steered)
                steered = standing is None and any(one.steered for one in held)
                if (
                    held
                    and (steered or self._is_managed(state, standing))
                    and (standing.epoch if standing else 0) < low
                ):
                    change = ZoneChange(
                        zone=state.zone,
                        application=application.name,
                        changes=(RecordChange(before=held[0], after=held[0]),),
                        fence_before=standing,
                        fence_after=self._fence(application.name, epoch),
                    )
                    yield f"{state.zone}/{application.name}", RecordsChange(change=change)

    def _is_managed(self, state: ZoneState, standing: FenceRecord | None) -> bool:
        """Return whether this fleet manages the records whose current fence is `standing`. Without one, the zone needs `adopt`."""
        policy = self._context.policy
        return (
            standing.owner == policy.fleet.name
            if standing
            else any(one.adopt for one in policy.zones if one.name == state.zone)
        )

    def _fence(self, application: ApplicationName, epoch: Epoch) -> FenceRecord:
        policy, holder = self._context.policy, self._context.ports.identity.holder
        return FenceRecord(
            owner=policy.fleet.name,
            application=application,
            plan="detach",
            generation=policy.generation,
            epoch=epoch,
            holder=holder,
        )

    async def _raise_all(self, wanted: list[tuple[str, Change]], epoch: Epoch) -> None:
        context = self._context
        for name, change in wanted:
            attempt, step = self._tries.get(name, (0, 0.0))[0] + 1, StepId(f"fence/{name}")
            intent = Intent(
                id=IntentId(f"{step}/{attempt}-e{epoch}"),
                run=RunId(""),
                step=step,
                attempt=attempt,
                epoch=epoch,
                change=change,
                actor="automation",
                reason="the store was detached",
                evidence=("store=detached",),
                rules=FENCE_RULES,
            )
            if not isinstance(permit := grant_fence(intent, context.guard_context()), Permit):
                return
            self._tries[name] = (attempt, context.now().mono)
            with suppress(StoreError):
                await context.append([("", IntentRecorded(intent=intent))])
                effect = await send(context, intent, permit)
                await context.append([("", replace(effect_entry(context, intent, effect), not_before=None))])
                if effect.result.landed:
                    self._raised.add(name)
            await context.ports.clock.sleep(1 / context.policy.guards.changes_per_second)
