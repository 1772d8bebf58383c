"""Reads the readiness of objects, for deploys that wait and for listings. The rules are in `ready_rules`."""

import json
from collections import defaultdict
from collections.abc import AsyncGenerator, Awaitable, Callable, Collection, Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from typing import Any
from urllib.parse import quote

import aiohttp

from failover.kube.apply.concurrency import map_concurrently
from failover.kube.apply.conditions import UNREPORTED, WITHOUT_STATUS
from failover.kube.apply.discovery import KindDiscovery, ObjectGetter, Resource
from failover.kube.apply.ready_rules import UNREAD, readiness_of
from failover.kube.connection.responses import Forbidden, ListExpired
from failover.model.errors import NotFound, TargetError, Unavailable
from failover.model.malformed import why_malformed
from failover.model.objects import ObjectRef, ObjectState, OwnedObject, Progress, Readiness, WantedObject

__all__ = ["StatusReader", "read_readiness", "readiness_of"]

WatchLines = Callable[[str, float], AsyncGenerator[bytes]]
"""Opens a watch for at most some seconds, and yields its lines."""
ReadWhole = Callable[[str, Collection[str]], Awaitable[dict[str, dict[str, Any]]]]
"""Reads the list under a path, and returns the objects of these names."""

REPLAY_S = 2
GETS_MAX = 32
"""Above this many objects of one kind and namespace, one list request replaces the single requests."""
JOB_RESULT_LOST = Readiness(
    progress=Progress.UNKNOWN, detail="the Job was deleted before failover saw its result"
)
DELETED = Readiness(progress=Progress.UNKNOWN, detail="the object was deleted")


async def read_readiness(
    transport: ObjectGetter, discovery: KindDiscovery, owned: OwnedObject, lines: WatchLines | None = None
) -> Readiness:
    """Reads whether a deployed object is ready; see `Cluster.readiness_of`. `lines` opens a watch, which can recover the result of
    a Job that was already deleted. Raises TargetError.
    """
    ref = owned.ref
    resource = await discovery.preferred(ref.group, ref.kind)
    if resource is None:
        return JOB_RESULT_LOST if ref.is_job else DELETED
    try:
        with suppress(NotFound):
            item = await transport.get(resource.path(ref))
            if item["metadata"]["uid"] == owned.uid:
                found = readiness_of(ref, item)
                silent = found is WITHOUT_STATUS and await _has_status(transport, resource)
                return UNREPORTED if silent else found
        if not ref.is_job:
            return DELETED
        with suppress(Forbidden, ListExpired, NotFound):
            return (
                await _replay_final_state(resource.list_path(ref.namespace), owned, lines)
                if lines
                else JOB_RESULT_LOST
            )
        return JOB_RESULT_LOST
    except (KeyError, TypeError, ValueError, AttributeError, OSError, EOFError, aiohttp.ClientError) as error:
        sentence = f"{transport.target}: {ref} cannot be read ({why_malformed(error)})"
        raise Unavailable(sentence, target=transport.target) from None


async def _has_status(transport: ObjectGetter, resource: Resource) -> bool:
    """Whether the kind has a status subresource, which only a controller fills."""
    rows = (await transport.get(resource.prefix)).get("resources") or ()
    return any(row.get("name") == f"{resource.plural}/status" for row in rows)


class StatusReader:
    """Fills in the readiness of objects after they were compared with their manifests, where that comparison saw only metadata or
    no status.

    Each version of an object is read once.
    """

    def __init__(self, transport: ObjectGetter, discovery: KindDiscovery, read_whole: ReadWhole) -> None:
        self._transport, self._discovery, self._read_whole = transport, discovery, read_whole
        self._known: dict[ObjectRef, tuple[str, Readiness]] = {}
        """The resourceVersion at which an object was last judged, and the result."""

    async def complete(
        self, wanted: Sequence[WantedObject], states: Sequence[ObjectState]
    ) -> tuple[ObjectState, ...]:
        """The states with their readiness. One that cannot be read is unknown."""
        groups: dict[tuple[str, str, str], list[ObjectState]] = defaultdict(list)
        for item, state in zip(wanted, states, strict=True):
            if _needs_status_read(state) and self._cached_readiness(state) is None:
                groups[item.api_version, item.ref.kind, item.ref.namespace].append(state)
        for (api_version, kind, _), group in groups.items():
            with suppress(TargetError):
                if (resource := await self._discovery.find(api_version, kind)) is not None:
                    await self._read(resource, group)
        return tuple(
            replace(state, readiness=self._cached_readiness(state) or UNREAD)
            if _needs_status_read(state)
            else state
            for state in states
        )

    def _cached_readiness(self, state: ObjectState) -> Readiness | None:
        version, found = self._known.get(state.ref, ("", None))
        return found if version == state.resource_version else None

    async def _read(self, resource: Resource, group: Sequence[ObjectState]) -> None:
        """Reads and caches the readiness of objects of one kind and namespace."""
        unread = [state.ref for state in group if state.readiness is UNREAD]
        if len(unread) > GETS_MAX:
            path = resource.list_path(unread[0].namespace)
            items = await self._read_whole(path, {ref.name for ref in unread})
        else:
            answers = await map_concurrently(unread, lambda ref: self._transport.get(resource.path(ref)))
            items = {ref.name: item for ref, item in zip(unread, answers, strict=True)}
        expected = group[0].ref.is_custom and await _has_status(self._transport, resource)
        for state in group:
            item = items.get(state.ref.name)
            found = readiness_of(state.ref, item) if item is not None else state.readiness
            if found is not None and found is not UNREAD:
                silent = expected and found is WITHOUT_STATUS
                self._known[state.ref] = (state.resource_version, UNREPORTED if silent else found)


def _needs_status_read(state: ObjectState) -> bool:
    return state.readiness is UNREAD or state.readiness is WITHOUT_STATUS


async def _replay_final_state(path: str, owned: OwnedObject, lines: WatchLines) -> Readiness:
    """The final state of a deleted object. A watch from its creation replays the changes, as long as the API server keeps them."""
    name = quote(f"metadata.name={owned.ref.name}")
    query = f"?watch=1&timeoutSeconds={REPLAY_S}&resourceVersion={quote(owned.resource_version)}&fieldSelector={name}"
    async with aclosing(lines(path + query, REPLAY_S + 5.0)) as events:
        async for line in events:
            event = json.loads(line)
            item = event.get("object") or {}
            if (item.get("metadata") or {}).get("uid") != owned.uid:
                continue
            found = readiness_of(owned.ref, item)
            if found.progress is not Progress.PENDING:
                return found
            if event["type"] == "DELETED":
                break
    return JOB_RESULT_LOST
