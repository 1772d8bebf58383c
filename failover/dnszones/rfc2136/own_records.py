"""Distinguishes a DNS name's own records from answers synthesized from a wildcard (RFC 4592)."""

from collections.abc import Awaitable, Callable, Collection, Sequence

import dns.message
import dns.name
import dns.rcode
import dns.rdatatype
import dns.update

from failover.model.errors import TargetError

Question = tuple[dns.name.Name, dns.rdatatype.RdataType]
Exchange = Callable[[dns.message.Message], Awaitable[dns.message.Message]]

AT_ONCE = 500
"""RRsets that one message asks about: far below the 64 KiB of TCP."""


class OwnRecords:
    """Caches, until `forget`, which RRsets exist at their own name.

    A query cannot tell, so the test uses update prerequisites, which never match a wildcard.
    """

    def __init__(self, apex: dns.name.Name, exchange: Exchange) -> None:
        self._apex = apex
        self._exchange = exchange
        self._known: set[Question] = set()

    async def among(self, answered: Collection[Question]) -> frozenset[Question]:
        """Returns the RRsets in `answered` that really exist, leaving out those that a wildcard produced."""
        new = [key for key in dict.fromkeys(answered) if key not in self._known and key[0] != self._apex]
        for start in range(0, len(new), AT_ONCE):
            some = new[start : start + AT_ONCE]
            if await self._exist(some):
                self._known.update(some)
            else:
                self._known.update([key for key in some if await self._exist([key])])
        return frozenset(key for key in answered if key in self._known or key[0] == self._apex)

    def forget(self) -> None:
        """Clears the cache, because somebody has changed records."""
        self._known.clear()

    async def _exist(self, keys: Sequence[Question]) -> bool:
        """Whether all these RRsets exist. Also True if the server does not say: at worst, a later change fails."""
        message = dns.update.UpdateMessage(self._apex)
        for name, kind in keys:
            message.present(name, kind)
        try:
            return (await self._exchange(message)).rcode() != dns.rcode.NXRRSET
        except TargetError:
            return True
