"""Sends raw Kubernetes API requests for database drivers: to objects outside the `Cluster` interface, and to pods through
`pods/proxy`.

A write needs a `permit`: the leader's time-limited authorization, which carries the leader's number (epoch).
"""

import json
from collections.abc import Awaitable, Callable, Iterable
from typing import Any

import aiohttp

from failover.kube.connection.responses import error_of_exception, error_of_response
from failover.kube.connection.transport import READ_TIMEOUT_S, ApiResponse, Transport
from failover.kube.permissions.access import GrantedPermissions
from failover.kube.permissions.permission_checks import MERGE, missing_permission_problems
from failover.model.errors import Conflict
from failover.model.ids import ClusterName
from failover.model.inventory import PermissionProblem
from failover.model.permit import Permit
from failover.model.ports import Clock
from failover.model.rbac import RbacPermission


def proxy_name(scheme: str, pod: str, port: int) -> str:
    """The name of a pod's port in `pods/proxy` paths and permissions."""
    return f"{scheme}:{pod}:{port}"


def proxy_path(namespace: str, name: str, path: str) -> str:
    """The API path that proxies to a pod. `name`: from `proxy_name`. `path`: in the pod, with a leading slash."""
    return f"/api/v1/namespaces/{namespace}/pods/{name}/proxy{path}"


class DirectRequests:
    """Raw requests to one cluster. `identify` raises unless the kubeconfig still reaches the cluster with the given UID."""

    def __init__(
        self, transport: Transport, clock: Clock, identify: Callable[[Permit, str], Awaitable[None]]
    ) -> None:
        self._transport, self._clock, self._identify = transport, clock, identify
        self.get, self.read = transport.get, transport.read

    async def patch(self, permit: Permit, cluster_uid: str, path: str, body: Any) -> dict[str, Any]:
        """A merge patch with the epoch as its field manager. Put the precondition into `body`. Raises as `Transport.send`."""
        await self._identify(permit, cluster_uid)
        return await self.send(
            permit, "PATCH", f"{path}?fieldManager={permit.field_manager}", body, content_type=MERGE
        )

    async def try_patch(self, path: str, body: Any, manager: str = "failover-check") -> None:
        """A dry run of a merge patch. Raises as `Transport.send`."""
        await self._transport.send(
            "PATCH", f"{path}?dryRun=All&fieldManager={manager}", body, content_type=MERGE
        )

    async def send(
        self, permit: Permit, method: str, path: str, body: Any, *, content_type: str = "application/json"
    ) -> dict[str, Any]:
        """Sends a write. Raises Conflict if the permit expires before the request is sent (I22)."""
        return await self._transport.send(
            method, path, body, content_type=content_type, before_send=lambda: self._check_permit(permit)
        )

    async def read_from_pod(self, path: str, *, timeout_s: float = READ_TIMEOUT_S) -> ApiResponse:
        """GET of a `proxy_path`: the pod's answer, or the API server's in its place, whatever the status.

        Raises LocalFault for 401 and 403, and another TargetError if no answer comes.
        """
        return await self._request_pod("GET", path, None, timeout_s, None)

    async def write_to_pod(
        self, permit: Permit, cluster_uid: str, method: str, path: str, body: Any
    ) -> ApiResponse:
        """A write to a `proxy_path`, with a JSON body. Also raises OutcomeUnknown. No admission policy sees it."""
        await self._identify(permit, cluster_uid)
        return await self._request_pod(method, path, json.dumps(body).encode(), READ_TIMEOUT_S, permit)

    async def try_pod(self, method: str, path: str, body: Any) -> ApiResponse:
        """Tests access to a pod with a request that the pod is known to refuse after it has checked the caller. Raises as
        `read_from_pod`.
        """
        return await self._request_pod(method, path, json.dumps(body).encode(), READ_TIMEOUT_S, None)

    async def missing(self, permissions: Iterable[RbacPermission]) -> list[PermissionProblem]:
        """Reports which of these permissions are missing, with the remedy. Raises TargetError."""
        name = ClusterName(self._transport.target)
        remedy = (
            "run `failover join` for this cluster again, or apply the output of "
            f"`failover rbac --cluster {name}` in the cluster"
        )
        return missing_permission_problems(
            name, await GrantedPermissions(self._transport).lacking(permissions), remedy
        )

    async def _request_pod(
        self, method: str, path: str, body: bytes | None, timeout_s: float, permit: Permit | None
    ) -> ApiResponse:
        name, connection = self._transport.target, self._transport.connection
        try:
            answer = await connection.request(
                method,
                path,
                body=body,
                content_type="application/json" if body else "",
                timeout_s=timeout_s,
                may_hang=True,
                before_send=None if permit is None else lambda: self._check_permit(permit),
            )
        except (TimeoutError, aiohttp.ClientError, OSError, EOFError) as error:
            raise error_of_exception(name, error, write=permit is not None) from None
        if answer.status in (401, 403):
            credential = connection.config.credential
            raise error_of_response(
                name, answer.status, answer.headers, answer.body, write=False, credential=credential
            )
        return answer

    def _check_permit(self, permit: Permit) -> None:
        if not permit.is_valid_at(self._clock.now().mono):
            name = self._transport.target
            sentence = (
                f"{name}: the controller's time limit for sending this change expired "
                "before the request was sent; nothing was changed"
            )
            raise Conflict(sentence, target=name)
