"""The object store of a lab cluster: objects with resource versions, and a bounded log of changes that serves watches."""

import asyncio
import copy
import time
import uuid
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import takewhile
from typing import Any

from failover.lab.kubeapi.kinds import CRD_KIND, KINDS, Kind, defined_kinds

Object = dict[str, Any]
LOG_MAX = 20_000
SERVED_AFTER_S = 0.05
"""How long a new definition's objects get a 404."""


class ApiError(Exception):
    """An error answer with a Kubernetes Status.

    `code`: HTTP status; `reason`: such as Conflict; `retry_after`: seconds or None; `causes`: of single fields.
    """

    def __init__(
        self,
        code: int,
        reason: str,
        message: str,
        *,
        retry_after: int | None = None,
        causes: tuple[dict[str, str], ...] = (),
    ) -> None:
        self.code, self.reason, self.message, self.retry_after = code, reason, message, retry_after
        self.causes = causes
        super().__init__(message)

    def status(self) -> Object:
        """The Status object of the answer's body."""
        return {
            "kind": "Status",
            "apiVersion": "v1",
            "metadata": {},
            "status": "Failure",
            "message": self.message,
            "reason": self.reason,
            "code": self.code,
            **({"details": {"causes": list(self.causes)}} if self.causes else {}),
        }


@dataclass(slots=True)
class LogEntry:
    """One entry of the log."""

    version: int
    type: str
    kind: Kind
    object: Object


def timestamp() -> str:
    """The present time in Kubernetes' format."""
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


@dataclass(slots=True)
class ObjectStore:
    """All objects of one cluster. Returned objects are copies unless a method says otherwise.

    `on_change` notifies the kubelets. `save_change` writes to the file that replaces etcd.
    """

    version: int = 100
    compacted: int = 0
    """No watch can start before this version."""
    items: dict[tuple[str, str], dict[tuple[str, str], Object]] = field(default_factory=dict)
    log: deque[LogEntry] = field(default_factory=lambda: deque(maxlen=LOG_MAX))
    _waiters: set[asyncio.Future[None]] = field(default_factory=set)
    on_change: Callable[[LogEntry], None] | None = None
    save_change: Callable[[LogEntry], None] | None = None
    _custom: dict[tuple[str, str], Kind] = field(default_factory=dict)
    """Kinds that the CustomResourceDefinitions of the cluster bring."""

    def kinds(self) -> dict[tuple[str, str], Kind]:
        """Every kind that is served now, by group and plural."""
        now = time.monotonic()
        return KINDS | {key: kind for key, kind in self._custom.items() if kind.served_from <= now}

    def define_kinds(self, served_after_s: float = 0.0) -> None:
        """Serve exactly the kinds that are defined: new ones after a moment, as in a real cluster."""
        found = defined_kinds(self.select(CRD_KIND, None), time.monotonic() + served_after_s)
        self._custom = {key: self._custom.get(key, kind) for key, kind in found.items()}

    def _objects_of(self, kind: Kind) -> dict[tuple[str, str], Object]:
        return self.items.setdefault((kind.group, kind.plural), {})

    def get(self, kind: Kind, namespace: str, name: str) -> Object:
        """Returns a copy of the object. Raises ApiError 404."""
        found = self._objects_of(kind).get((namespace, name))
        if found is None:
            raise ApiError(404, "NotFound", f'{qualified(kind)} "{name}" not found')
        return copy.deepcopy(found)

    def peek(self, kind: Kind, namespace: str, name: str) -> Object | None:
        """The object itself, not a copy; do not change it. None if it does not exist."""
        return self._objects_of(kind).get((namespace, name))

    def select(self, kind: Kind, namespace: str | None) -> Iterator[Object]:
        """Objects of a kind in name order; not copies."""
        found = self._objects_of(kind)
        for key in sorted(found):
            if namespace is None or key[0] == namespace:
                yield found[key]

    def create(self, kind: Kind, namespace: str, value: Object) -> Object:
        """Add an object; names may be generated. Raises ApiError 409 AlreadyExists."""
        value = copy.deepcopy(value)
        metadata = value.setdefault("metadata", {})
        if not metadata.get("name") and metadata.get("generateName"):
            metadata["name"] = metadata["generateName"] + uuid.uuid4().hex[:5]
        name = metadata.get("name", "")
        if not name:
            raise ApiError(422, "Invalid", "metadata.name: Required value: name or generateName is required")
        if (namespace, name) in self._objects_of(kind):
            raise ApiError(409, "AlreadyExists", f'{qualified(kind)} "{name}" already exists')
        if kind.namespaced:
            metadata["namespace"] = namespace
        metadata.setdefault("uid", str(uuid.uuid4()))
        metadata.setdefault("creationTimestamp", timestamp())
        metadata.setdefault("generation", 1)
        value["apiVersion"], value["kind"] = kind.api_version, kind.kind
        return self._put(kind, "ADDED", value)

    def replace(self, kind: Kind, value: Object, *, expected: str | None = None) -> Object:
        """Write an object back; `expected` resourceVersion must hold where given. Raises ApiError 404, 409."""
        metadata = value["metadata"]
        current = self.get(kind, metadata.get("namespace", ""), metadata["name"])
        if expected and expected != current["metadata"]["resourceVersion"]:
            raise conflict(kind, metadata["name"])
        value = copy.deepcopy(value)
        if value.get("spec") != current.get("spec"):
            value["metadata"]["generation"] = current["metadata"].get("generation", 1) + 1
        if {**value, "metadata": None} == {**current, "metadata": None} and _same_metadata(value, current):
            return current
        return self._put(kind, "MODIFIED", value)

    def delete(self, kind: Kind, namespace: str, name: str) -> Object:
        """Removes an object and returns it. Raises ApiError 404."""
        value = self.get(kind, namespace, name)
        del self._objects_of(kind)[namespace, name]
        self.version += 1
        value["metadata"]["resourceVersion"] = str(self.version)
        self._publish_change(LogEntry(self.version, "DELETED", kind, value))
        return value

    def _put(self, kind: Kind, change: str, value: Object) -> Object:
        self.version += 1
        metadata = value["metadata"]
        metadata["resourceVersion"] = str(self.version)
        self._objects_of(kind)[metadata.get("namespace", ""), metadata["name"]] = value
        self._publish_change(LogEntry(self.version, change, kind, value))
        return copy.deepcopy(value)

    def _publish_change(self, change: LogEntry) -> None:
        if change.kind is CRD_KIND:
            self.define_kinds(SERVED_AFTER_S)
        if self.save_change is not None:
            self.save_change(change)
        self.log.append(change)
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_result(None)
        self._waiters.clear()
        if self.on_change is not None:
            self.on_change(change)

    def oldest(self) -> int:
        """The oldest version from which a watch can still start."""
        return self.log[0].version - 1 if len(self.log) == LOG_MAX else self.compacted

    def since(self, version: int, kind: Kind, namespace: str | None) -> list[LogEntry]:
        """Changes after a version, of one kind and perhaps one namespace."""
        return [
            change
            for change in takewhile(lambda one: one.version > version, reversed(self.log))
            if change.kind is kind
            and (namespace is None or change.object["metadata"].get("namespace", "") == namespace)
        ][::-1]

    async def wait(self) -> None:
        """Wait for the next change of any object."""
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiters.add(waiter)
        try:
            await waiter
        finally:
            self._waiters.discard(waiter)


def qualified(kind: Kind) -> str:
    """`deployments.apps`, as error messages write it."""
    return f"{kind.plural}.{kind.group}" if kind.group else kind.plural


def conflict(kind: Kind, name: str) -> ApiError:
    """The 409 of a stale resourceVersion, in the real server's words."""
    return ApiError(
        409,
        "Conflict",
        f'Operation cannot be fulfilled on {qualified(kind)} "{name}": the object has been modified; '
        "please apply your changes to the latest version and try again",
    )


def _same_metadata(one: Object, other: Object) -> bool:
    ignored = ("resourceVersion", "generation")
    return {k: v for k, v in one["metadata"].items() if k not in ignored} == {
        k: v for k, v in other["metadata"].items() if k not in ignored
    }
