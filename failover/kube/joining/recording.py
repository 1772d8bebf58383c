"""Notes which objects `init` and `join` write in a cluster, or would write."""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from failover.kube.connection.config import ClusterConfig
from failover.kube.joining.owner import OwnedCluster
from failover.model.errors import NotFound
from failover.model.ports import Clock


class WriteAction(StrEnum):
    CREATE = "create"
    UPDATE = "update"
    WRITE = "create or update"
    """The owner may not read the object."""
    DELETE = "delete"


@dataclass(frozen=True, slots=True, kw_only=True)
class WrittenObject:
    """`name` is `NAMESPACE/NAME` for an object in a namespace."""

    action: WriteAction
    kind: str
    name: str


class RecordingCluster(OwnedCluster):
    """Keeps each object that it applies or deletes in `written`, by its path. With `dry_run`, it sends neither request."""

    def __init__(self, config: ClusterConfig, clock: Clock, *, dry_run: bool) -> None:
        super().__init__(config, clock)
        self.dry_run = dry_run
        self.written: dict[str, WrittenObject] = {}

    async def apply(self, item: Mapping[str, Any]) -> None:
        path = await self.path_of(item)
        before = await self.read(path)
        if not self.dry_run:
            await super().apply(item)
        elif namespace := item["metadata"].get("namespace"):
            await self._require_namespace(namespace)
        action = WriteAction.WRITE if before is None else WriteAction.UPDATE if before else WriteAction.CREATE
        self.written.setdefault(path, _written(action, item))

    async def delete(self, path: str) -> None:
        before = await self.read(path)
        if not self.dry_run:
            await super().delete(path)
        if before:
            self.written[path] = _written(WriteAction.DELETE, before)

    async def _require_namespace(self, name: str) -> None:
        """Raises NotFound, as the API server would."""
        path = f"/api/v1/namespaces/{name}"
        if path not in self.written and await self.read(path) == {}:
            raise NotFound(f"there is no namespace {name}", target=self.config.name)


def _written(action: WriteAction, item: Mapping[str, Any]) -> WrittenObject:
    metadata = item["metadata"]
    name = "/".join(filter(None, (metadata.get("namespace"), metadata["name"])))
    return WrittenObject(action=action, kind=item["kind"], name=name)
