"""Reads clusters again after a timeout that this machine probably caused.

A command that runs without a controller must first list each cluster's nodes and workloads (its inventory). On an overloaded
machine those requests can time out although the cluster is healthy.
"""

import asyncio
import time
from collections.abc import Callable, Sequence

from failover.controller.state.observed import ObservedFleet
from failover.model.ids import ClusterName
from failover.model.policy import Policy
from failover.model.text import join_abbreviated

STALL_CHECK_EVERY_S, STALL_S = 0.1, 0.5
"""An event loop that runs `STALL_S` late indicates an overloaded machine."""
ROUNDS_MAX = 3
"""The retry limit for a whole command, so that a dead cluster does not delay the user for long."""


class InventoryRetries:
    """Retries timed-out inventories. `rounds`: the retries so far. `tell`: receives a message for each retry."""

    def __init__(self, observed: ObservedFleet, tell: Callable[[str], None]) -> None:
        self._observed, self._tell = observed, tell
        self._stalled, self.rounds = False, 0

    async def watch_for_stalls(self) -> None:
        """Detect stalls of the event loop, until cancelled."""
        while True:
            began = time.monotonic()
            await asyncio.sleep(STALL_CHECK_EVERY_S)
            self._stalled |= time.monotonic() - began > STALL_CHECK_EVERY_S + STALL_S

    async def read_again(self, policy: Policy, asked: Sequence[ClusterName]) -> None:
        """Retry the clusters that just gave no answer, if this process stalled meanwhile or has read no cluster at all."""
        observed = self._observed
        while True:
            stalled, self._stalled = self._stalled, False
            late = [name for name in asked if observed.is_silent(name)]
            if not late or self.rounds >= ROUNDS_MAX or (observed.read_at and not stalled):
                return
            self.rounds += 1
            which = "a" if any(name in observed.read_at for name in late) else "the first"
            why = "this machine is busy" if stalled else "no cluster has answered in time"
            self._tell(
                f"still waiting for {which} list of nodes and workloads from {join_abbreviated(late)}, because {why}"
            )
            await observed.refresh(policy, late, ())
