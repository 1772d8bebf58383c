"""Turns JSON into the typed requests of `model/api.py`, and binds each route to its handler, called a verb."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any

import msgspec

from failover.controller.state.caller import Caller
from failover.model import api
from failover.model.errors import UsageError
from failover.model.text import one_line

Verbs = dict[str, Callable[[Any, Caller], Awaitable[api.Data]]]
"""Request handlers by route name."""


def verb[Q: api.Request](route: api.Route[Q], carry_out: Callable[[Q, Caller], Awaitable[api.Data]]) -> Verbs:
    """Returns one entry of the handler table. mypy checks that the handler takes the route's request type."""
    return {route.name: carry_out}


def read_request[Q: api.Request](route: api.Route[Q], fields: Mapping[str, Any], *, strict: bool = True) -> Q:
    """Converts `fields` to the route's request type. With `strict`, numbers may not be strings. Raises UsageError."""
    try:
        return msgspec.convert(fields, route.request, strict=strict)
    except msgspec.ValidationError as error:
        raise UsageError(f"invalid `{route.name}` request: {one_line(error, 200)}") from None


def read_message(message: Mapping[str, Any]) -> tuple[api.Route[Any], api.Request, Caller]:
    """Reads a message of the local socket: a request's fields beside `verb` and `actor`. Raises UsageError.

    It ignores unknown fields, and `hash` is optional.
    """
    routes = {name: one for name, one in api.ROUTES.items() if one.method == "POST"}
    if (route := routes.get(str(message.get("verb")))) is None:
        raise UsageError(
            f"there is no command {message.get('verb')!r}; available commands: {', '.join(sorted(routes))}"
        )
    caller = Caller(actor=str(message.get("actor", "")), brief=bool(message.get("brief")))
    return route, read_request(route, {"hash": "", **message}, strict=False), caller
