"""API discovery: which kinds a server serves, their plurals, and whether they are namespaced."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Protocol
from urllib.parse import quote

from failover.kube.apply.concurrency import map_concurrently
from failover.model.errors import NotFound, TargetError, Unavailable
from failover.model.objects import ObjectRef


class ObjectGetter(Protocol):
    """The part of a `Transport` that reads objects."""

    @property
    def target(self) -> str: ...

    async def get(self, path: str) -> dict[str, Any]: ...

    async def send(self, method: str, path: str, body: Any, *, content_type: str) -> dict[str, Any]: ...


@dataclass(frozen=True, slots=True)
class Resource:
    """A kind as an API server serves it. `prefix`: such as `/apis/apps/v1`."""

    prefix: str
    plural: str
    namespaced: bool
    kind: str = ""
    can_delete: bool = True
    """False for kinds that store nothing, such as metrics and reviews."""

    @property
    def group(self) -> str:
        return self.prefix.split("/")[2] if self.prefix.startswith("/apis/") else ""

    @property
    def name(self) -> str:
        """The resource name in kubectl's format: `secrets`, `deployments.apps`."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    def list_path(self, namespace: str) -> str:
        """Path of all objects in a namespace, or of all objects of a kind without namespaces."""
        inside = f"/namespaces/{quote(namespace, safe='')}" if self.namespaced else ""
        return f"{self.prefix}{inside}/{self.plural}"

    def path(self, ref: ObjectRef) -> str:
        """Path of one object."""
        return f"{self.list_path(ref.namespace)}/{quote(ref.name, safe='')}"


class KindDiscovery:
    """Caches the kinds of one cluster. An unknown kind is looked up again, because it may be new."""

    def __init__(self, transport: ObjectGetter) -> None:
        self._transport = transport
        self._known: dict[str, dict[str, Resource]] = {}

    async def find(self, api_version: str, kind: str) -> Resource | None:
        """The resource of a kind; None if the cluster does not serve it. Raises Unavailable."""
        if kind not in self._known.get(api_version, {}):
            self._known[api_version] = await self._read(api_version)
        return self._known[api_version].get(kind)

    def forget(self, api_version: str) -> None:
        """Drops an API version from the cache: a definition may have been deleted or recreated."""
        self._known.pop(api_version, None)

    async def preferred(self, group: str, kind: str) -> Resource | None:
        """The resource of a kind in the first version that serves it; None if none does. Raises Unavailable."""
        for version in (await self._versions()).get(group, ()):
            if (found := await self.find(version, kind)) is not None:
                return found
        return None

    async def of_group(self, group: str) -> list[Resource]:
        """All kinds of a group, each once; none if the server has no such group. Raises Unavailable."""
        return await self._kinds_in_versions((await self._versions()).get(group, ()))

    async def namespaced_kinds(self) -> tuple[list[Resource], list[str]]:
        """Returns every namespaced, deletable kind once, and the groups whose discovery failed.

        Raises Unavailable if the server does not list its groups.
        """
        groups, silent = await self._versions(), []

        async def kinds_of(group: str) -> list[Resource]:
            try:
                return await self._kinds_in_versions(groups[group])
            except TargetError:
                silent.append(group or "v1")
                return []

        found = [one for kinds in await map_concurrently(list(groups), kinds_of) for one in kinds]
        return [one for one in found if one.namespaced and one.can_delete], sorted(silent)

    async def _kinds_in_versions(self, versions: Iterable[str]) -> list[Resource]:
        """The kinds of a group, each in the first version that serves it."""
        found: dict[str, Resource] = {}
        for version in versions:
            self._known[version] = await self._read(version)
            found = self._known[version] | found
        return list(found.values())

    async def _versions(self) -> dict[str, tuple[str, ...]]:
        """The versions of each group, such as `apps/v1`, the preferred one first; `v1` of the core API."""
        try:
            groups = (await self._transport.get("/apis"))["groups"]
            return {"": ("v1",)} | {
                one["name"]: tuple(
                    dict.fromkeys(
                        (
                            one["preferredVersion"]["groupVersion"],
                            *(version["groupVersion"] for version in one["versions"]),
                        )
                    )
                )
                for one in groups
            }
        except KeyError, TypeError:
            target = self._transport.target
            sentence = f"{target}: /apis did not return a list of API groups, so the cluster's resource kinds are unknown"
            raise Unavailable(sentence, target=target) from None

    async def _read(self, api_version: str) -> dict[str, Resource]:
        prefix = f"/apis/{api_version}" if "/" in api_version else f"/api/{api_version}"
        try:
            found = await self._transport.get(prefix)
        except NotFound:
            return {}
        try:
            return {
                row["kind"]: Resource(
                    prefix,
                    row["name"],
                    bool(row["namespaced"]),
                    row["kind"],
                    any(verb.startswith("delete") for verb in row.get("verbs") or ()),
                )
                for row in found["resources"]
                if "/" not in row["name"]
            }
        except KeyError, TypeError:
            target = self._transport.target
            raise Unavailable(
                f"{target}: {prefix} did not return a list of resources, so its kinds are unknown",
                target=target,
            ) from None
