"""Handles `failover store detach`, which lets one controller continue alone when etcd has lost its quorum.

Each controller keeps a local copy of the state in etcd. The command turns that copy into an independent store, with automation
paused. The new store gets a much higher epoch (the number of a leader's term), so that clusters and zones can reject former
leaders.
"""

import asyncio
from collections.abc import Callable, Iterator

from failover.controller.leading.fence_sweep import DETACH_EPOCH_GAP
from failover.controller.leading.peers import Peers
from failover.controller.notifications.dispatcher import Dispatcher
from failover.controller.notifications.stored_outbox import OUTBOX_KEY
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.controller.state.observation_queue import Inbox
from failover.controller.status.incident_log import INCIDENTS_KEY, IncidentLog
from failover.controller.storage.journal_reader import JournalReader
from failover.model import api
from failover.model.errors import Refused, UsageError
from failover.model.operator_state import OPERATOR_STATE_KEY, Pause
from failover.model.reasons import Refusal
from failover.model.text import one_line
from failover.model.values import replace

MakeStore = Callable[[int, dict[str, str]], None]
"""Makes the local copy a store with this epoch and these documents. It blocks."""


class DetachCommand:
    """Handles `store detach`. `ends` is set when the controller must restart on its own store."""

    def __init__(
        self,
        context: Context,
        inbox: Inbox,
        peers: Peers,
        reader: JournalReader,
        notifications: Dispatcher,
        incidents: IncidentLog,
        make_store: MakeStore | None,
        ends: asyncio.Event,
    ) -> None:
        self._incidents = incidents
        self._context, self._inbox, self._peers = context, inbox, peers
        self._reader, self._make_store = reader, make_store
        self._answer: api.Data | None = None
        self._lock = asyncio.Lock()
        self._notifications, self._ends = notifications, ends

    async def detach(self, request: api.Detaching, caller: Caller) -> api.Data:
        """Detach the store, or only check if `others_are_dead` is not set. Raises UsageError, Refused, StoreError."""
        async with self._lock:
            return self._answer or await self._detach(request, caller)

    async def _detach(self, request: api.Detaching, caller: Caller) -> api.Data:
        context = self._context
        if context.ports.shared_store is None or self._make_store is None:
            raise UsageError("this controller's store is not on etcd, or was detached already")
        if refusals := list(self._refusals(context.ports.shared_store.trouble)):
            raise Refused(refusals)
        await self._reader.catch_up()
        await context.load_operator_state()
        head, lease = context.journal.head, await context.ports.store.leader()
        epoch = (
            max(context.observed.highest_fence(), context.journal.epoch, lease.epoch if lease else 0)
            + DETACH_EPOCH_GAP
        )
        answer = {
            "controller": context.ports.identity.holder,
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
            documents = {
                OPERATOR_STATE_KEY: people.to_json(),
                INCIDENTS_KEY: self._incidents.dump(),
                OUTBOX_KEY: await self._notifications.outbox_text(),
            }
            await asyncio.to_thread(self._make_store, epoch, documents)
            self._answer = answer
        finally:
            context.leadership.barred = context.leadership.barred if self._answer else ""
        context.emit_event(
            "store.detached", f"{caller.actor} has detached the store from etcd at journal entry {head}"
        )
        self._ends.set()
        return answer

    def _refusals(self, trouble: str) -> Iterator[Refusal]:
        """Refuse while etcd works or another controller leads. `trouble` says why etcd is unusable, or is empty."""
        context = self._context
        if not trouble or context.leadership.lease is not None:
            yield Refusal(
                code="quorum-stands",
                sentence="the store does not need to be detached: this controller reaches etcd, or did so "
                "moments ago. There is a leader, or one will be elected shortly",
            )
        seen = self._inbox.hears_of_leader(context.now())
        others = [
            one["holder"]
            for one in self._peers.rows()
            if one["state"] == "acts" and one["holder"] != context.ports.identity.holder
        ]
        if seen or others:
            yield Refusal(
                code="leader-acts",
                sentence="another controller is the leader, or was within the last 10 s. If it has just died, try again in a moment",
                evidence=(
                    *(f"vantage {name} reports to another controller as its leader" for name in seen),
                    *(f"controller {name} reports that it is the leader" for name in others),
                ),
            )
