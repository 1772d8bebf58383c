"""The fake Kubernetes API server of one lab cluster: REST routes and simulated kubelets behind HTTPS, with injectable faults.

It also imitates the "fence": failover's admission policies, which reject a write whose leader number (epoch) is lower than the
one in the fence ConfigMap.
"""

import asyncio
import ssl
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from functools import partial

from aiohttp import web

from failover.kube.apply.field_owners import MANAGER
from failover.kube.fence import (
    APPLICATION_LABEL,
    EPOCH_ANNOTATION,
    FENCE_NAME,
    FENCE_NAMESPACE,
    NEWER_EPOCH,
    NO_EPOCH,
    OBJECTS_FENCE,
)
from failover.lab.kubeapi.access import TokenTable
from failover.lab.kubeapi.kinds import ADMISSION, KINDS
from failover.lab.kubeapi.kubelets import Kubelets
from failover.lab.kubeapi.objects import ApiError, ObjectStore, qualified
from failover.lab.kubeapi.rest import AdmissionRequest, RestRoutes

POD_PROXY = "/api/v1/namespaces/{namespace}/pods/https:{pod}:{port}/proxy"
BODY_MAX = 2 * 1024 * 1024
FENCE_KIND = KINDS["", "configmaps"]
POLICIES = KINDS[ADMISSION, "validatingadmissionpolicies"]
BINDINGS = KINDS[ADMISSION, "validatingadmissionpolicybindings"]
FENCED = (
    "horizontalpodautoscalers",
    "scaledobjects",
    "deployments",
    "statefulsets",
    "rollouts",
    "cronjobs",
    "clusters",
)


@dataclass(slots=True)
class ApiFaults:
    """Faults of an API server.

    * `hang`: it accepts connections and never answers.
    * `error`: HTTP status of every answer, 0 for none.
    * `slow_s`: delay of every answer.
    * `throttle`: so many requests get a 429.
    * `blocked`: source addresses that get no answer.
    """

    hang: bool = False
    error: int = 0
    slow_s: float = 0.0
    throttle: int = 0
    blocked: set[str] = field(default_factory=set)


class ApiServer:
    """An API server. Start and stop it inside an event loop."""

    def __init__(
        self,
        store: ObjectStore,
        access: TokenTable,
        kubelets: Kubelets,
        *,
        host: str,
        port: int,
        tls: ssl.SSLContext,
    ) -> None:
        self.store, self.kubelets = store, kubelets
        self.faults = ApiFaults()
        self.pod_pages: dict[str, Callable[[web.Request], Awaitable[web.Response]]] = {}
        """Handlers for GET requests through `pods/proxy`, keyed by the path in the pod. Set them before `start`."""
        self._host, self._port, self._tls = host, port, tls
        self._rest = RestRoutes(store, access, self.admit)
        self._runner: web.AppRunner | None = None
        self._task: asyncio.Task[None] | None = None

    @property
    def port(self) -> int:
        """The port that it listens on."""
        return self._port

    @property
    def running(self) -> bool:
        """True while it accepts requests."""
        return self._runner is not None

    async def start(self) -> None:
        """Begin to serve. Port 0 takes a free port."""
        app = web.Application(client_max_size=BODY_MAX, middlewares=[self._inject_faults, _errors_as_status])
        for path in self.pod_pages:
            app.router.add_get(POD_PROXY + path, partial(self._proxy_to_pod, path))
        self._rest.routes(app)
        self._runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.1)
        await self._runner.setup()
        site = web.TCPSite(self._runner, self._host, self._port, ssl_context=self._tls)
        await site.start()
        self._port = self._runner.addresses[0][1]
        self.kubelets.start()
        self._task = asyncio.ensure_future(self.kubelets.run())

    async def stop(self) -> None:
        """Stop serving; the objects stay."""
        if self._task is not None:
            self._task.cancel()
            self._task = None
        if self._runner is not None:
            await self._runner.cleanup()
            self._runner = None

    async def _proxy_to_pod(self, path: str, request: web.Request) -> web.Response:
        access, asked = self._rest.access, request.match_info
        user = access.authenticate(request.headers.get("Authorization", ""))
        access.require(user, "get", KINDS["", "pods"], asked["namespace"], asked["pod"], "proxy")
        return await self.pod_pages[path](request)

    def admit(self, write: AdmissionRequest) -> None:
        """Decide as the admission policies of `failover rbac --fence` do in a real cluster, if they are installed here."""
        scales = (write.subresource == "scale" or write.kind.plural in FENCED) and write.manager.startswith(
            "failover-e"
        )
        metadata = write.item["metadata"]
        applies = (
            not write.subresource
            and write.manager == MANAGER
            and APPLICATION_LABEL in (metadata.get("labels") or {})
        )
        name = FENCE_NAME if scales else OBJECTS_FENCE
        if not (scales or applies) or any(
            self.store.peek(one, "", name) is None for one in (POLICIES, BINDINGS)
        ):
            return
        fence = self.store.peek(FENCE_KIND, FENCE_NAMESPACE, FENCE_NAME)
        if fence is None:
            return
        epoch = (fence.get("data") or {}).get("epoch")
        writer_epoch = write.manager.removeprefix("failover-e")
        if applies:
            writer_epoch = str((metadata.get("annotations") or {}).get(EPOCH_ANNOTATION, ""))
            if write.dry_run and not writer_epoch:
                return
        if not writer_epoch.isdecimal():
            raise _denied(write, name, NO_EPOCH)
        if epoch is not None and not epoch.isdecimal():
            raise _denied(
                write, name, "expression resulted in error: type conversion error from string to int"
            )
        if epoch is not None and int(writer_epoch) < int(epoch):
            raise _denied(write, name, NEWER_EPOCH)

    @web.middleware
    async def _inject_faults(
        self, request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
    ) -> web.StreamResponse:
        faults = self.faults
        if faults.hang or (request.remote or "") in faults.blocked:
            await asyncio.sleep(3600)
        if faults.slow_s:
            await asyncio.sleep(faults.slow_s)
        if faults.throttle > 0:
            faults.throttle -= 1
            error = ApiError(
                429, "TooManyRequests", "the server has received too many requests", retry_after=1
            )
            return _error_response(error)
        if faults.error:
            return _error_response(ApiError(faults.error, "InternalError", "a fault injected by the lab"))
        return await handler(request)


def _denied(write: AdmissionRequest, policy: str, message: str) -> ApiError:
    """The answer of a real server when an admission policy denies a request."""
    what = f'{qualified(write.kind)} "{write.item["metadata"]["name"]}"'
    by = f"ValidatingAdmissionPolicy '{policy}' with binding '{policy}' denied request"
    return ApiError(422, "Invalid", f"{what} is forbidden: {by}: {message}")


@web.middleware
async def _errors_as_status(
    request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
) -> web.StreamResponse:
    """Turn errors into Kubernetes Status answers."""
    try:
        return await handler(request)
    except ApiError as error:
        return _error_response(error)
    except web.HTTPNotFound:
        return _error_response(ApiError(404, "NotFound", "the server could not find the requested resource"))


def _error_response(error: ApiError) -> web.Response:
    headers = {"Retry-After": str(error.retry_after)} if error.retry_after is not None else {}
    return web.json_response(error.status(), status=error.code, headers=headers)
