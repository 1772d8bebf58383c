"""Asks a DNS provider: from this process, or for a remote client, which has no credentials, from the controller."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.policy_source import policy_of
from failover.model.api import Q, Route
from failover.model.policy import Policy

Answer = dict[str, Any]


def ask_zone(
    place: Place, route: Route[Q], request: Q, here: Callable[[Policy], Coroutine[Any, Any, Answer]]
) -> Answer:
    """`here`: does what the route does. Raises Stop, PolicyError, UsageError, TargetError."""
    if place.remote is not None:
        return command(place, route, request)
    return asyncio.run(here(policy_of(place).policy))
