"""Handles a namespace that was deleted together with the controller's Role: the API server answers 403 there, and not 404."""

import re
from collections.abc import Awaitable, Callable
from typing import Any

from failover.kube.apply.discovery import ObjectGetter
from failover.kube.connection.responses import Forbidden, MissingPermission
from failover.kube.permissions import spare_roles
from failover.kube.permissions.access import REVIEWS
from failover.kube.permissions.rbac import spare_binding
from failover.model.errors import NotFound
from failover.model.permit import Permit
from failover.model.ports import Clock
from failover.model.rbac import rules_of

BOUND_WITHIN_S, BOUND_POLL_S = 2.0, 0.05
"""An API server authorizes from a cache, which gets a new binding a moment after it was stored."""


async def detect_deleted_namespace[T](transport: ObjectGetter, namespace: str, request: Awaitable[T]) -> T:
    """Awaits a request in a namespace. Raises NotFound in place of MissingPermission if the namespace is deleted or terminating."""
    try:
        return await request
    except MissingPermission as refusal:
        if not namespace:
            raise
        try:
            found = await transport.get(f"/api/v1/namespaces/{namespace}")
        except Forbidden:
            raise refusal from None
        if (found.get("metadata") or {}).get("deletionTimestamp"):
            sentence = f"{transport.target}: the namespace {namespace} is being terminated"
            raise NotFound(sentence, target=transport.target) from None
        raise


class NamespacedRequests:
    """An `ObjectGetter` whose requests go through `detect_deleted_namespace`."""

    def __init__(self, transport: ObjectGetter) -> None:
        self._transport, self.target = transport, transport.target

    async def get(self, path: str) -> dict[str, Any]:
        return await detect_deleted_namespace(self._transport, _namespace_in(path), self._transport.get(path))

    async def send(self, method: str, path: str, body: Any, *, content_type: str) -> dict[str, Any]:
        request = self._transport.send(method, path, body, content_type=content_type)
        return await detect_deleted_namespace(self._transport, _namespace_in(path), request)


def _namespace_in(path: str) -> str:
    found = re.search(r"/namespaces/([^/?]+)/", path)
    return found[1] if found else ""


class SpareRoleBinder:
    """Restores the controller's permissions in a recreated namespace by binding the "spare role" kept for that namespace. Writes
    go through `send`.
    """

    def __init__(self, transport: ObjectGetter, clock: Clock, send: Callable[..., Awaitable[object]]) -> None:
        self._transport, self._clock, self._send = transport, clock, send

    async def bind(self, permit: Permit, namespace: str) -> bool:
        """Binds the namespace's spare role if needed, and returns whether that role exists. Raises TargetError."""
        try:
            role = await self._transport.get(spare_roles.role_path(namespace))
        except NotFound, Forbidden:
            return False
        if await self._has_role_permissions(role, namespace):
            return True
        identity = await self._review("/apis/authentication.k8s.io/v1", "SelfSubjectReview")
        binding = spare_binding(namespace, (identity.get("userInfo") or {}).get("username", ""))
        path = f"{spare_roles.binding_path(namespace)}?fieldManager={permit.field_manager}&force=true"
        await self._send(permit, "PATCH", path, binding, content_type="application/apply-patch+yaml")
        deadline = self._clock.now().mono + BOUND_WITHIN_S
        while not await self._has_role_permissions(role, namespace) and self._clock.now().mono < deadline:
            await self._clock.sleep(BOUND_POLL_S)
        return True

    async def _has_role_permissions(self, role: dict[str, Any], namespace: str) -> bool:
        status = await self._review(REVIEWS, "SelfSubjectRulesReview", spec={"namespace": namespace})
        held = rules_of(status.get("resourceRules"))
        wanted = (right for rule in rules_of(role.get("rules")) for right in rule.rights(namespace))
        return all(any(rule.allows(right) for rule in held) for right in wanted)

    async def _review(self, prefix: str, kind: str, **fields: object) -> dict[str, Any]:
        body = {"apiVersion": prefix.removeprefix("/apis/"), "kind": kind, **fields}
        answer = await self._transport.send(
            "POST", f"{prefix}/{kind.lower()}s", body, content_type="application/json"
        )
        return dict(answer.get("status") or {})
