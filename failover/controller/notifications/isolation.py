"""Holds back the page `no-controller` while this controller reaches no receiver.

Such a controller is probably cut off alone, and another one acts. Its page would arrive when the network returns, and be untrue.
"""

import asyncio

from failover.controller.state.context import Context
from failover.model.ports import Sender
from failover.supervision import cancel_and_wait, start_task

LOOK_EVERY_S = 3.0
RECONNECT_S = 30.0
"""After the network has returned, a controller hears of the acting one within this time."""


class Isolation:
    """Looks at the way to the receivers only while no controller is known to act."""

    def __init__(self, context: Context, sender: Sender) -> None:
        self._context, self._sender = context, sender
        self._task: asyncio.Task[None] | None = None
        self._looked_at = self._cut_off_at = self._connected_at = float("-inf")

    def may_page(self, since_mono: float) -> bool:
        """Whether a receiver was in reach after `since_mono`, and the controller was not cut off in the last `RECONNECT_S`."""
        now = self._context.now().mono
        if (self._task is None or self._task.done()) and now - self._looked_at >= LOOK_EVERY_S:
            self._looked_at, self._task = now, start_task(self._look, self._context.report_defect)
        return (
            self._connected_at >= max(since_mono, self._cut_off_at) and now - self._cut_off_at >= RECONNECT_S
        )

    async def _look(self) -> None:
        cut_off = False  # a defect here must not keep the page back
        try:
            answers = await asyncio.gather(*map(self._sender.is_cut_off, self._context.policy.notifiers))
            cut_off = all(answers)
        finally:
            if cut_off:
                self._cut_off_at = self._context.now().mono
            else:
                self._connected_at = self._context.now().mono

    async def stop(self) -> None:
        await cancel_and_wait(self._task)
