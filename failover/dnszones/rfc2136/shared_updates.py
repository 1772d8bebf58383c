"""Sends the DNS updates of several applications as one message: 100 applications would otherwise wait for 100 round trips.

Each update keeps its own prerequisites, fence (the TXT record that rejects a former leader) and permit (the leader's
time-limited authorization to send this change). The server applies all of a message or none (RFC 2136 3.4).
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

import dns.exception
import dns.name
import dns.rcode
import dns.update

from failover.batching import Batcher
from failover.dnszones.wire.answers import PRECONDITION_RCODES
from failover.model.errors import LocalFault, TargetError, Unavailable
from failover.model.permit import Permit

UPDATES_MAX = 100
PER_UPDATE_RCODES = (
    *PRECONDITION_RCODES,
    dns.rcode.REFUSED,
    dns.rcode.NOTAUTH,
    dns.rcode.NOTZONE,
    dns.rcode.FORMERR,
)
"""With these answers nothing was changed, and the other updates of the message may succeed without the faulty one."""

PermittedUpdate = tuple[dns.update.UpdateMessage, Permit | None]
"""A message with prerequisites alone changes nothing, and needs no permit."""
_UpdateResult = dns.rcode.Rcode | Exception


class PermitExpired(Unavailable):
    """One of a message's permits has expired, so the message was not sent."""


class SharedUpdates:
    """Batches updates into shared messages. `send`: checks the permits and sends one message. `lock`: held while a message is in
    flight.
    """

    def __init__(
        self,
        send: Callable[[dns.update.UpdateMessage, Sequence[Permit]], Awaitable[dns.rcode.Rcode]],
        lock: asyncio.Lock | None = None,
    ) -> None:
        self._send = send
        self._suspects: set[dns.name.Name] = set()
        """The names of a message that got SERVFAIL. Their next updates go alone, because one of them may be the cause."""
        self._batcher = Batcher(self._send_all, size_max=UPDATES_MAX, lock=lock)

    async def exchange(
        self, message: dns.update.UpdateMessage, permit: Permit | None = None
    ) -> dns.rcode.Rcode:
        """Sends the update in the next shared message, and returns the response code for it. Raises what `send` raises."""
        result = await self._batcher.submit((message, permit))
        if isinstance(result, Exception):
            raise result
        return result

    async def _send_all(self, updates: Sequence[PermittedUpdate]) -> list[_UpdateResult]:
        """Sends the updates together, and bisects a refused message to isolate the faulty update. Never resends a message that may
        have been applied.
        """
        names = [name for message, _ in updates for name in _names(message)]
        # Two updates of one name would both pass a prerequisite that only the first may pass.
        if len(updates) == 1 or len(set(names) - self._suspects) == len(names):
            result: _UpdateResult
            try:
                result = await self._send(_joined(updates), [permit for _, permit in updates if permit])
            except (TargetError, dns.exception.TooBig) as error:
                result = error
            if result == dns.rcode.SERVFAIL:
                self._suspects.update(names)
            elif self._suspects:
                self._suspects.difference_update(names)
            # Knot reports a name outside the key's ACL as a bad key, which is a LocalFault.
            unapplied = isinstance(result, PermitExpired | LocalFault | dns.exception.TooBig)
            divisible = unapplied or result in PER_UPDATE_RCODES
            if len(updates) == 1 or not divisible:
                return [result] * len(updates)
        half = len(updates) // 2
        return [*await self._send_all(updates[:half]), *await self._send_all(updates[half:])]


def _names(message: dns.update.UpdateMessage) -> set[dns.name.Name]:
    return {rrset.name for rrset in (*message.prerequisite, *message.update)}


def _joined(updates: Sequence[PermittedUpdate]) -> dns.update.UpdateMessage:
    joined = dns.update.UpdateMessage(updates[0][0].origin)
    for message, _ in updates:
        joined.prerequisite.extend(message.prerequisite)
        joined.update.extend(message.update)
    return joined
