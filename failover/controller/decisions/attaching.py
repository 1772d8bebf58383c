"""Handles `failover store attach`, which moves a controller's state back into etcd.

When etcd has lost its quorum, `failover store detach` lets one controller continue on a local copy of the store. This command
reverses that. The handler only checks and records the request, then stops the controller; the surrounding process does the
move.
"""

import asyncio
from typing import Protocol

from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.model import api
from failover.model.errors import UsageError
from failover.model.journal import PersonSaid


class StoreReattachment(Protocol):
    """Reattaches a detached store to etcd.

    `store`: etcd's URL. `wanted`: the process attaches the store once this controller has stopped. `failure`: the last
    attempt's error.
    """

    store: str
    wanted: bool
    failure: str

    async def check(self) -> bool:
        """Whether etcd's journal has entries that this store lacks. Raises Refused, StoreError."""
        ...


class AttachCommand:
    """Handles `store attach`. `way_back`: None unless the store is detached. `ends`: set when the controller must restart."""

    def __init__(self, context: Context, way_back: StoreReattachment | None, ends: asyncio.Event) -> None:
        self._context, self._way_back, self._ends = context, way_back, ends
        self._lock = asyncio.Lock()

    async def attach(self, request: api.Attaching, caller: Caller) -> api.Data:
        """Request the attach, or only check it if `confirmed` is not set. Raises UsageError, Refused, StoreError."""
        context, way_back = self._context, self._way_back
        if way_back is None:
            raise UsageError(
                "cannot attach the store: either it is not detached from etcd, or this controller was started without --store"
            )
        async with self._lock:
            has_more = await way_back.check()
            if request.confirmed and not way_back.wanted:
                said = PersonSaid(
                    verb="store-attach", target=way_back.store, actor=caller.actor, reason=request.reason
                )
                await context.append([("", said)])
                context.emit_event(
                    "store.attached", f"{caller.actor} is attaching the store to {way_back.store}"
                )
                way_back.wanted = True
                self._ends.set()
        return {
            "controller": context.ports.identity.holder,
            "store": way_back.store,
            "head": context.journal.head,
            "epoch": context.leadership.epoch or context.journal.epoch,
            "etcd_has_more": has_more,
        }
