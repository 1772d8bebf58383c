"""Sends a command's requests to a DNS provider: directly, or through the controller for a remote client, which has no credentials."""

import asyncio
import time
from collections.abc import Callable, Coroutine
from typing import Any

from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.policy_source import policy_of
from failover.model.api import Q, Route
from failover.model.errors import StoreError
from failover.model.policy import Policy
from failover.store.reader import NoStore, has_store

ZoneAnswer = dict[str, Any]


def ask_zone(
    place: Place, route: Route[Q], request: Q, here: Callable[[Policy], Coroutine[Any, Any, ZoneAnswer]]
) -> ZoneAnswer:
    """Call `route` remotely, or its equivalent `here` locally. Raises Stop, PolicyError, UsageError, TargetError."""
    if place.remote is not None:
        return command(place, route, request)
    return asyncio.run(here(policy_of(place).policy))


def may_have_leader(place: Place) -> bool:
    """Whether a controller or another command holds the lease of a local store, or may hold that of its etcd. Raises NoStore."""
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
