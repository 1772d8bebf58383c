"""The REST routes of a lab cluster: list, watch, create, update, patch, apply, scale and delete on an ObjectStore."""

import asyncio
import base64
import contextlib
import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import yaml
from aiohttp import web

from failover.lab.kubeapi.access import TokenTable
from failover.lab.kubeapi.discovery import DiscoveryRoutes
from failover.lab.kubeapi.kinds import KINDS, Kind
from failover.lab.kubeapi.objects import ApiError, Object, ObjectStore, qualified
from failover.lab.kubeapi.selectors import matches_fields, matches_labels, parse_fields
from failover.lab.kubeapi.tables import table_of, wants_table
from failover.lab.kubeapi.writes import WriteRequest, after_write, created, scale_of

PAGE_MAX = 500
BOOKMARK_S = 2
"""How long before the end of a watch a real server sends a bookmark."""
NAMESPACES = KINDS["", "namespaces"]


@dataclass(frozen=True, slots=True)
class AdmissionRequest:
    """A write that admission policies judge. `item`: the object as it would be. `dry_run`: nothing will be stored."""

    kind: Kind
    subresource: str
    manager: str
    item: Object
    dry_run: bool = False


class RestRoutes:
    """All routes of one cluster's API server."""

    def __init__(
        self,
        store: ObjectStore,
        access: TokenTable,
        admit: Callable[[AdmissionRequest], None],
        version: str = "v1.36.3",
    ) -> None:
        self.store, self.access, self.admit, self.version = store, access, admit, version

    def routes(self, app: web.Application) -> None:
        """Add every route."""
        DiscoveryRoutes(self.access, self.version, self.store).routes(app)
        for prefix in ("/api/v1", "/apis/{group}/{version}"):
            for base in (
                prefix + "/namespaces/{namespace}",
                prefix,
            ):  # the longer first: the shorter matches it too
                app.router.add_route("*", base + "/{plural}", self._collection)
                app.router.add_route("*", base + "/{plural}/{name}", self._object)
                app.router.add_route("*", base + "/{plural}/{name}/{subresource}", self._object)

    # -- requests ------------------------------------------------------------------------------------------------------

    def _user(self, request: web.Request) -> str:
        return self.access.authenticate(request.headers.get("Authorization", ""))

    def _kind(self, request: web.Request) -> Kind:
        key = (request.match_info.get("group", ""), request.match_info["plural"])
        kind = self.store.kinds().get(key)
        if kind is None or request.match_info.get("version", "v1") != kind.version:
            raise ApiError(404, "NotFound", "the server could not find the requested resource")
        return kind

    # -- collections ---------------------------------------------------------------------------------------------------

    async def _collection(self, request: web.Request) -> web.StreamResponse:
        user, kind = self._user(request), self._kind(request)
        namespace = request.match_info.get("namespace")
        watching = request.query.get("watch") in ("true", "1")
        verb = {"GET": "watch" if watching else "list", "POST": "create"}.get(
            request.method, "deletecollection"
        )
        self.access.require(user, verb, kind, namespace or "", "", "")
        if verb in ("list", "watch"):
            # A bad selector is refused even if there is no object, and before a watch sends its status.
            parse_fields(request.query.get("fieldSelector", ""))
        if verb == "watch":
            return await self._watch(request, kind, namespace)
        if verb == "list":
            return self._list(request, kind, namespace)
        if verb != "create":
            raise ApiError(
                405, "MethodNotAllowed", "the server does not allow this method on the requested resource"
            )
        manager = request.query.get("fieldManager", _client_name(request))
        item = created(kind, await _json(request), manager)
        self._require_namespace(kind, namespace or "")
        dry_run = request.query.get("dryRun") == "All"
        self.admit(AdmissionRequest(kind, "", manager, item, dry_run))
        if not dry_run:
            item = self.store.create(kind, namespace or "", self._with_token(kind, item))
        return web.json_response(item, status=201)

    def _list(self, request: web.Request, kind: Kind, namespace: str | None) -> web.Response:
        limit = min(_number(request, "limit") or PAGE_MAX * 1000, PAGE_MAX * 1000)
        start, version = "", str(self.store.version)
        token = request.query.get("continue", "")
        if token:
            start, version = _parse_continue_token(token)
            if int(version) < self.store.oldest():
                raise ApiError(410, "Expired", "The provided continue parameter is too old")
        found: list[Object] = []
        more = 0
        for item in self.store.select(kind, namespace):
            metadata = item["metadata"]
            position = f"{metadata.get('namespace', '')}/{metadata['name']}"
            if position <= start and start:
                continue
            if not _selected(request, item):
                continue
            if len(found) < limit:
                found.append(item)
            else:
                more += 1
        listing: Object = {"resourceVersion": version}
        if more:
            last = found[-1]["metadata"]
            listing["continue"] = _continue_token(f"{last.get('namespace', '')}/{last['name']}", version)
            listing["remainingItemCount"] = more
        if wants_table(request.headers.get("Accept", "")):
            return web.json_response(table_of(kind, found, listing))
        return web.json_response(
            {"kind": f"{kind.kind}List", "apiVersion": kind.api_version, "metadata": listing, "items": found}
        )

    async def _watch(self, request: web.Request, kind: Kind, namespace: str | None) -> web.StreamResponse:
        """Send changes until the client goes or its time is over."""
        response = web.StreamResponse(headers={"Content-Type": "application/json"})
        with contextlib.suppress(ConnectionResetError):
            await self._send_changes(request, kind, namespace, response)
        return response

    async def _send_changes(
        self, request: web.Request, kind: Kind, namespace: str | None, response: web.StreamResponse
    ) -> None:
        version, timeout_s = _number(request, "resourceVersion"), _number(request, "timeoutSeconds") or 300
        await response.prepare(request)
        if not version:  # then a real server begins with everything that there is
            version = self.store.version
            for item in self.store.select(kind, namespace):
                if _selected(request, item):
                    await _write_event(response, {"type": "ADDED", "object": item})
        loop = asyncio.get_running_loop()
        deadline = loop.time() + timeout_s
        bookmark = request.query.get("allowWatchBookmarks") == "true" and timeout_s > BOOKMARK_S
        by_phase = "status.phase" in request.query.get("fieldSelector", "")
        while (left := deadline - loop.time()) > 0:
            if version < self.store.oldest():
                gone = ApiError(
                    410, "Expired", f"too old resource version: {version} ({self.store.oldest()})"
                )
                await _write_event(response, {"type": "ERROR", "object": gone.status()})
                return
            changes, version = self.store.since(version, kind, namespace), max(version, self.store.version)
            for change in changes:
                if (selected := _selected(request, change.object)) or (
                    by_phase and change.type == "MODIFIED"
                ):
                    await _write_event(
                        response, {"type": change.type if selected else "DELETED", "object": change.object}
                    )
            if bookmark and left <= BOOKMARK_S and version <= self.store.version:
                mark, bookmark = {"kind": kind.kind, "metadata": {"resourceVersion": str(version)}}, False
                await _write_event(response, {"type": "BOOKMARK", "object": mark})
            if version >= self.store.version:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(left - BOOKMARK_S if bookmark and left > BOOKMARK_S else left):
                        await self.store.wait()

    # -- single objects ------------------------------------------------------------------------------------------------

    async def _object(self, request: web.Request) -> web.Response:
        user, kind = self._user(request), self._kind(request)
        namespace, name = request.match_info.get("namespace", ""), request.match_info["name"]
        subresource = request.match_info.get("subresource", "")
        verb = {"GET": "get", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}.get(request.method, "")
        self.access.require(user, verb, kind, namespace, name, subresource)
        if subresource not in ("", "status", "scale") or (subresource == "scale" and not kind.scale):
            raise ApiError(404, "NotFound", "the server could not find the requested resource")
        if verb == "get":
            value = self.store.get(kind, namespace, name)
            if wants_table(request.headers.get("Accept", "")):
                return web.json_response(table_of(kind, [value], {}))
            return web.json_response(scale_of(kind, value) if subresource == "scale" else value)
        if verb == "delete":
            return await self._delete(request, kind, namespace, name)
        return await self._write(request, kind, (namespace, name, subresource))

    async def _write(self, request: web.Request, kind: Kind, position: tuple[str, str, str]) -> web.Response:
        namespace, name, subresource = position
        write = WriteRequest(
            kind=kind,
            method=request.method,
            content=request.content_type,
            body=await _json(request),
            manager=request.query.get("fieldManager", _client_name(request)),
            name=name,
            namespace=namespace,
            subresource=subresource,
            force=request.query.get("force") == "true",
        )
        before = self.store.peek(kind, namespace, name)
        after = after_write(write, before)
        if before is None:
            self._require_namespace(kind, namespace)
        dry_run = request.query.get("dryRun") == "All"
        self.admit(AdmissionRequest(kind, subresource, write.manager, after, dry_run))
        if not dry_run:
            after = (
                self.store.create(kind, namespace, self._with_token(kind, after))
                if before is None
                else self.store.replace(kind, after)
            )
        answer = scale_of(kind, after) if subresource == "scale" else after
        return web.json_response(answer, status=201 if before is None else 200)

    async def _delete(self, request: web.Request, kind: Kind, namespace: str, name: str) -> web.Response:
        """Delete at once, and with a namespace everything in it. Preconditions of the request must hold."""
        body = await _json(request) if request.can_read_body else {}
        metadata = self.store.get(kind, namespace, name)["metadata"]
        for key, value in ((body or {}).get("preconditions") or {}).items():
            if metadata.get(key) != value:
                why = f"the {key} in the precondition ({value}) does not match the one in record ({metadata.get(key)})"
                message = f'Operation cannot be fulfilled on {qualified(kind)} "{name}": {why}'
                raise ApiError(409, "Conflict", message)
        if kind is NAMESPACES:
            for each in self.store.kinds().values():
                for item in list(self.store.select(each, name)) if each.namespaced else ():
                    if "ownerReferences" not in item["metadata"]:  # kubelets stop those pods
                        self.store.delete(each, name, item["metadata"]["name"])
        return web.json_response(self.store.delete(kind, namespace, name))

    def _with_token(self, kind: Kind, item: Object) -> Object:
        """Fills in the token of a service account Secret, as a real cluster's token controller would."""
        if kind.kind != "Secret" or item.get("type") != "kubernetes.io/service-account-token":
            return item
        token = base64.b64encode(self.access.issue_token().encode()).decode()
        return {**item, "data": {**(item.get("data") or {}), "token": token}}

    def _require_namespace(self, kind: Kind, namespace: str) -> None:
        if kind.namespaced and self.store.peek(NAMESPACES, "", namespace) is None:
            raise ApiError(404, "NotFound", f'namespaces "{namespace}" not found')


def _number(request: web.Request, name: str) -> int:
    """The parameter of the query, 0 if it is absent."""
    text = request.query.get(name) or "0"
    if not re.fullmatch(r"[0-9]{1,18}", text):
        raise ApiError(400, "BadRequest", f"{name} must be a non-negative integer: {text!r}")
    return int(text)


async def _json(request: web.Request) -> Any:
    """Parse the body, JSON or YAML. An apply patch is YAML."""
    if "protobuf" in request.content_type:
        why = "the lab's API server does not support protobuf, which `kubectl create` sends: use `kubectl apply -f` with a file"
        raise ApiError(415, "UnsupportedMediaType", why)
    text = await request.text()
    try:
        return yaml.safe_load(text) if "yaml" in request.content_type else json.loads(text)
    except (ValueError, yaml.YAMLError) as error:
        raise ApiError(400, "BadRequest", f"the object provided is unrecognized: {error}") from None


def _selected(request: web.Request, item: Object) -> bool:
    """Whether the selectors of a list or a watch match an object."""
    labels = item["metadata"].get("labels", {})
    return matches_labels(request.query.get("labelSelector", ""), labels) and matches_fields(
        request.query.get("fieldSelector", ""), item
    )


async def _write_event(response: web.StreamResponse, event: Object) -> None:
    await response.write(json.dumps(event).encode() + b"\n")


def _client_name(request: web.Request) -> str:
    return request.headers.get("User-Agent", "unknown").split("/")[0] or "unknown"


def _continue_token(position: str, version: str) -> str:
    return base64.urlsafe_b64encode(json.dumps([position, version]).encode()).decode()


def _parse_continue_token(token: str) -> tuple[str, str]:
    try:
        position, version = json.loads(base64.urlsafe_b64decode(token))
        return str(position), str(int(version))
    except ValueError, TypeError:
        raise ApiError(400, "BadRequest", "continue key is not valid") from None
