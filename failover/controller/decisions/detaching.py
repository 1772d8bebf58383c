"""The command `store-detach`: makes this controller's copy a store of its own, where etcd has no quorum."""

import asyncio
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from failover.controller.fence_sweep import FAR_ABOVE
from failover.controller.state.caller import Caller
from failover.controller.state.operator_state import PEOPLE_KEY, Pause
from failover.model import api
from failover.model.errors import Refused, UsageError
from failover.model.reasons import Refusal
from failover.model.text import one_line

if TYPE_CHECKING:
    from failover.controller.app import Controller


class Detaching:
    """`make_store(epoch, documents)` blocks. `done` is set once the controller has to start anew, on that store."""

    def __init__(self, controller: "Controller", make_store: Callable[[int, dict[str, str]], None]) -> None:
        self._controller, self._make_store = controller, make_store
        self._answer: api.Data | None = None
        self._lock = asyncio.Lock()
        self.done = asyncio.Event()

    async def detach(self, request: api.Detaching, caller: Caller) -> api.Data:
        """Without `others_are_dead` it only checks. Raises UsageError, Refused, StoreError."""
        async with self._lock:
            return self._answer or await self._detach(request, caller)

    async def _detach(self, request: api.Detaching, caller: Caller) -> api.Data:
        controller, context = self._controller, self._controller.context
        if controller.ports.replica is None:
            raise UsageError("this controller's store is not on etcd, or was detached already")
        if refusals := list(self._refusals(controller.ports.replica.trouble)):
            raise Refused(refusals)
        await controller.journal_reader.catch_up()
        await context.load_people()
        head, lease = context.journal.head, await controller.ports.store.leader()
        epoch = (
            max(context.observed.highest_fence(), context.journal.epoch, lease.epoch if lease else 0)
            + FAR_ABOVE
        )
        answer = {
            "controller": controller.ports.identity.holder,
            "head": head,
            "lacks": max(0, context.proven_head - head),
            "epoch": epoch + 1,
        }
        if not request.others_are_dead:
            return answer
        reason = one_line(f"the store was detached{': ' + request.reason if request.reason else ''}")
        people = replace(
            context.operator_state,
            pause=Pause(by=caller.actor, reason=reason, at=context.now().wall),
            doubt_resolved_at_head=max(head, context.proven_head),
        )
        context.leadership.barred = "its store was detached"
        try:
            await asyncio.to_thread(self._make_store, epoch, {PEOPLE_KEY: people.to_json()})
            self._answer = answer
        finally:
            context.leadership.barred = context.leadership.barred if self._answer else ""
        context.emit_event("store.detached", f"{caller.actor} has detached the store at entry {head}")
        self.done.set()
        return answer

    def _refusals(self, trouble: str) -> Iterator[Refusal]:
        controller = self._controller
        if not trouble or controller.context.leadership.lease is not None:
            yield Refusal(
                code="quorum-stands",
                sentence="this controller reaches etcd, or has done so within one lease: a controller acts, or will in a moment",
            )
        seen = controller.inbox.hears_of_leader(controller.context.now())
        others = [
            one["holder"]
            for one in controller.peers.rows()
            if one["state"] == "acts" and one["holder"] != controller.ports.identity.holder
        ]
        if seen or others:
            yield Refusal(
                code="leader-acts",
                sentence="another controller acts, or has done so within the last 10 s. If it has just died, try again in a moment",
                evidence=(
                    *(f"vantage {name} reports to it" for name in seen),
                    *(f"{name} says so" for name in others),
                ),
            )
