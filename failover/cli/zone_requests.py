"""Lets the CLI query a DNS provider, and read the local store that records what `failover` wrote there.

A command on the controller's machine calls the provider directly. A remote client has no provider credentials, so the
controller makes the call for it. The argument `place` says which case applies, and where the policy and the store are.
"""

import asyncio
import time
from collections.abc import Callable, Coroutine
from typing import Any

from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.policy_source import policy_of
from failover.model.api import Request, Route
from failover.model.errors import StoreError
from failover.model.policy import Policy
from failover.store.reader import NoStore, has_store

ZoneAnswer = dict[str, Any]


def ask_zone[Q: Request](
    place: Place, route: Route[Q], request: Q, here: Callable[[Policy], Coroutine[Any, Any, ZoneAnswer]]
) -> ZoneAnswer:
    """Send `request` to the controller if the client is remote; otherwise call `here`, which does the same work locally.

    Raises Stop, PolicyError, UsageError, TargetError.
    """
    if place.remote is not None:
        return command(place, route, request)
    return asyncio.run(here(policy_of(place).policy))


def may_have_leader(place: Place) -> bool:
    """Return whether a controller or another command may be the leader now. Raises NoStore.

    If the local store is only a copy of etcd, any recorded leader counts, because the copy may be stale.
    """
    if not has_store(place.state):
        return False
    with place.reader() as reader:
        leader = reader.leader()
    return leader is not None and ("copy" in leader or _holds_lease(leader))


def _holds_lease(leader: ZoneAnswer) -> bool:
    return not leader["gone"] and leader["expires_wall"] > time.time()


async def local_document(place: Place, key: str) -> Any:
    """A document of the store on this machine, or None. Raises StoreError."""
    if not has_store(place.state):
        raise StoreError(f"no controller has run with the state directory {place.state}")
    try:
        with place.reader() as reader:
            if (leader := reader.leader()) and "copy" in leader and not _holds_lease(leader):
                raise StoreError(
                    f"the local copy of the etcd store in {place.state} may be stale, because no controller keeps it up to date"
                )
            return reader.document(key)
    except NoStore as error:
        raise StoreError(str(error)) from None
