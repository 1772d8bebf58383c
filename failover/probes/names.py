"""Resolves the host names of load balancers for each probe, by the system's resolver.

A lookup cannot be cancelled, and a resolver that hangs must not use up threads that others need. So each lookup has a thread of its
own, and each name has one lookup at a time.
"""

import asyncio
import socket
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future

from failover.model.observation import ADDRESSES_MAX
from failover.model.values import value_type
from failover.model.zones import ZoneServer
from failover.probes.by_name import Resolution
from failover.probes.resolver import resolve

OTHER_NAMES_MAX = 3
IN_USE_S = 600.0
"""A name that was not asked for in this time has left the policy, and says nothing about the resolver."""
LOOKUP_WAIT_S = 0.5
"""How long a probe waits for a lookup while it has a recent answer: the probe itself needs its whole timeout."""
ANSWER_MAX_AGE_S = 30.0
"""How long an earlier answer may be reused: half of the TTL that clouds give their load balancers."""
NO_SUCH_NAME = (socket.EAI_NONAME, socket.EAI_NODATA)
LookUp = Callable[[str], tuple[str, ...]]


def system_look_up(name: str) -> tuple[str, ...]:
    """The addresses of a name. Blocks. Raises OSError, UnicodeError."""
    answers = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
    return tuple(dict.fromkeys(str(answer[4][0]) for answer in answers))


@value_type
class Resolved:
    """The addresses of a name; without any, `error` says why."""

    addresses: tuple[str, ...] = ()
    error: str = ""
    no_such_name: bool = False
    at_mono: float = 0.0


class NameCache:
    """Runs one prober's host name lookups, and remembers the latest answers. `resolvers`: by default, those of /etc/resolv.conf."""

    def __init__(self, look_up: LookUp = system_look_up, resolvers: Sequence[ZoneServer] = ()) -> None:
        self._look_up, self._resolvers = look_up, resolvers
        self._asked_mono: dict[str, float] = {}
        self._found_mono: dict[str, float] = {}
        self._latest: dict[str, Future[Resolved]] = {}
        self._earlier: dict[str, Resolved] = {}

    async def resolve(self, name: str, within_s: float) -> Resolved:
        """Returns the host name's current addresses, or a recent answer if the resolver is slow."""
        self._asked_mono[name] = time.monotonic()
        return await self._resolve(name, within_s)

    def was_found(self, name: str) -> bool:
        """Whether the name has ever resolved here, so that no private DNS hides it."""
        return name in self._found_mono

    async def ask_dns(self, name: str, within_s: float) -> Resolution:
        """Asks the resolvers directly. Some systems also say "no such name" when they are offline, but a DNS answer does not."""
        return await resolve(name, self._resolvers, within_s)

    async def lookups_work(self, missing: str, within_s: float) -> bool:
        """Whether "no such name" can be believed: another name resolves right now or, if there is none, a DNS answer confirms it."""
        now = time.monotonic()
        others = [name for name, at in self._asked_mono.items() if name != missing and now - at < IN_USE_S]
        if not others:
            direct = await self.ask_dns(missing, within_s)
            return not direct.silence and not direct.addresses
        others.sort(key=lambda name: -self._found_mono.get(name, 0.0))
        answers = await asyncio.gather(*(self._resolve(name, within_s) for name in others[:OTHER_NAMES_MAX]))
        return any(one.addresses and one.at_mono >= now for one in answers)

    async def _resolve(self, name: str, within_s: float) -> Resolved:
        lookup = self._latest.get(name)
        if lookup is None or lookup.done():
            if lookup is not None:
                self._earlier[name] = lookup.result()
            lookup = self._latest[name] = self._start(name)
        earlier = self._earlier.get(name, Resolved())
        recent = bool(earlier.addresses) and time.monotonic() - earlier.at_mono < ANSWER_MAX_AGE_S
        try:
            async with asyncio.timeout(min(LOOKUP_WAIT_S, within_s) if recent else within_s):
                answer = await asyncio.wrap_future(lookup)
        except TimeoutError:
            return earlier if recent else Resolved(error="the resolver does not answer in time")
        if answer.addresses:
            self._found_mono[name] = answer.at_mono
        return answer

    def _start(self, name: str) -> Future[Resolved]:
        lookup: Future[Resolved] = Future()
        lookup.set_running_or_notify_cancel()  # then a probe that gives up does not cancel it for others

        def work() -> None:
            try:
                addresses = self._look_up(name)[:ADDRESSES_MAX]
                lookup.set_result(Resolved(addresses=addresses, error="no address", at_mono=time.monotonic()))
            except (OSError, UnicodeError) as error:
                why = getattr(error, "strerror", None) or str(error)
                denied = isinstance(error, socket.gaierror) and error.errno in NO_SUCH_NAME
                lookup.set_result(Resolved(error=why, no_such_name=denied))

        threading.Thread(target=work, name=f"resolve {name}", daemon=True).start()
        return lookup
