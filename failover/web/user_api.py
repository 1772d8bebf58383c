"""Serves the routes of `model/api.py` to users. All routes share the same checks, so no route can skip the role check."""

import asyncio
import re
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

import msgspec
from aiohttp import web

from failover.controller.decisions.permissions import users_for_route
from failover.controller.decisions.remote_commands import store_outage_text
from failover.controller.decisions.verbs import read_request
from failover.model import api, api_answers
from failover.model.codec import to_plain
from failover.model.errors import (
    BadToken,
    Conflict,
    FailoverError,
    NotLeader,
    NotPermitted,
    PolicyError,
    Refused,
    StandsBy,
    StoreDoubt,
    StoreError,
    UsageError,
)
from failover.model.text import one_line
from failover.model.user import BACKUP_JOB, Role
from failover.policy import changed_defaults
from failover.store.errors import NoStore
from failover.web.bounded_listener import mark_authenticated
from failover.web.sign_on import Requester, SignOn
from failover.web.store_reads import StoreReads
from failover.web.tokens import bearer_in

if TYPE_CHECKING:
    from failover.controller.app import Controller

CONNECTIONS_PER_USER = 128
COMMANDS_PER_USER = 8
"""The most concurrent commands per user. Commands are expensive, because each plan reads every cluster."""
BODY_TIMEOUT_S = 120.0
DISCARDED_BYTES_MAX = 8 * api.LARGE_BYTES
COMPRESSED_FROM = 256 * 1024
_REQUEST_ID = re.compile(r"[A-Za-z0-9_-]{8,64}")

WINDOW_S = 10.0
UNTHROTTLED_MAX = 10
"""How many of one sender's refused requests are logged and answered without delay in each `WINDOW_S`."""
LOGGED_MAX = 50
SENDERS_MAX = 1000
DELAY_S = 1.0


class RefusedRequests:
    """Logs requests that are refused for their token or their role, and slows down those who send many.

    A valid token is never slowed down, also if it comes from the same address.
    """

    def __init__(self, log: Callable[[str], None]) -> None:
        self._log = log
        self._counts: Counter[str] = Counter()
        self._unlogged = 0
        self._began = float("-inf")

    async def note(self, sender: str, sentence: str) -> bool:
        """Records a refused request. Returns True, after a delay, if the sender has had too many.

        During the delay, the sender occupies one of the few slots for unauthenticated connections.
        """
        if time.monotonic() - self._began >= WINDOW_S:
            self._counts, self._began = Counter(), time.monotonic()
        sender = sender if sender in self._counts or len(self._counts) < SENDERS_MAX else "others"
        self._counts[sender] += 1
        if self._counts[sender] <= UNTHROTTLED_MAX and self._counts.total() - self._unlogged <= LOGGED_MAX:
            self._log(f"{sender}: {sentence}")
            return False
        if not self._unlogged:
            asyncio.get_running_loop().call_later(WINDOW_S, self._log_summary)
        self._unlogged += 1
        await asyncio.sleep(DELAY_S)
        return True

    def _log_summary(self) -> None:
        self._log(
            f"{self._unlogged} more requests were refused in {WINDOW_S:g} s, most from {self._counts.most_common(1)[0][0]}"
        )
        self._unlogged = 0


class Rejection(Exception):
    """A request that is not carried out, with its HTTP status."""

    def __init__(self, status: int, sentence: str) -> None:
        self.status = status
        super().__init__(sentence)


class UserApi:
    """The routes of one controller."""

    def __init__(self, controller: Controller, reads: StoreReads, sign_on: SignOn) -> None:
        self._controller, self._reads, self._sign_on = controller, reads, sign_on
        self._refused = RefusedRequests(
            lambda sentence: controller.context.emit_event("request.refused", sentence)
        )
        self._under_way: Counter[str] = Counter()

    def add_to(self, app: web.Application) -> None:
        for route in api.ROUTES.values():
            app.router.add_route(route.method, route.path, partial(self._handle, route), name=route.name)
        app.router.add_get(api.ISSUERS.path, self._list_issuers)
        app.router.add_post(api.SIGN_IN.path, self._sign_in)

    async def _handle(self, route: api.Route[Any], request: web.Request) -> web.Response:
        token = bearer_in(request.headers.get("Authorization", ""))
        try:
            is_backup_job = self._controller.backups.accepts(token)
            sender = Requester(users=(BACKUP_JOB,)) if is_backup_job else self._sign_on.sender_of(token)
        except BadToken as error:
            return await self._refuse_token(route, request, error)
        mark_authenticated(request, f"user/{sender.name}", CONNECTIONS_PER_USER)
        try:
            allowed = replace(sender, users=users_for_route(sender.users, route))
            return await _drain_oversized_body(
                request, await to_response(self._answer(route, allowed, request))
            )
        except NotPermitted as error:
            await self._refused.note(f"user {sender.name}", f"{route.name}: {error}")
            return _json({"error": str(error)}, 403)

    async def _refuse_token(
        self, route: api.Route[Any], request: web.Request, error: BadToken
    ) -> web.Response:
        many = await self._refused.note(f"address {request.remote}", f"{route.name}: {error}")
        headers = {"Retry-After": "10"} if many else {"WWW-Authenticate": "Bearer"}
        return _json({"error": str(error), "token": False}, 429 if many else 401, headers)

    async def _list_issuers(self, request: web.Request) -> web.Response:
        return _json(await asyncio.to_thread(self._sign_on.providers))

    async def _sign_in(self, request: web.Request) -> web.Response:
        async def answer() -> api_answers.SignedIn:
            fields = known_fields(await body_of(request, api.SIGN_IN.bytes_max), api.SIGN_IN)
            return await self._sign_on.sign_in(read_request(api.SIGN_IN, fields).id_token)

        try:
            return await to_response(answer())
        except BadToken as error:
            return await self._refuse_token(api.SIGN_IN, request, error)

    async def _answer(self, route: api.Route[Any], sender: Requester, request: web.Request) -> Any:
        user = sender.users[0]
        if (version := request.headers.get(api.VERSION_HEADER, str(api.API_VERSION))) != str(api.API_VERSION):
            raise UsageError(
                f"this controller speaks version {api.API_VERSION} of the API, but the client uses version "
                f"{one_line(version, 20)}: use a client of the same release as the controller"
            )
        if route is api.DEPLOYED and not user.owns_policy:
            raise NotPermitted(
                f"{user.name} may not read deploys: this requires the role admin for the whole fleet"
            )
        if route.method == "GET":
            return await self._read(
                route, sender, read_request(route, known_fields(dict(request.query), route), strict=False)
            )
        request_id = request.headers.get(api.REQUEST_HEADER, "")
        if route.changes and not _REQUEST_ID.fullmatch(request_id):
            raise UsageError(
                f"a request that makes a change needs the header {api.REQUEST_HEADER}, with an "
                "ID of 8 to 64 letters, digits, hyphens or underscores"
            )
        if self._under_way[user.name] >= COMMANDS_PER_USER:
            raise Rejection(
                429,
                f"too many concurrent commands: {user.name} has {COMMANDS_PER_USER} commands under way already",
            )
        if route is api.BACKUP_RESULT:
            self._controller.backups.note_peers(self._controller.peers.backups().values())
        self._under_way[user.name] += 1
        try:
            only_views = all(each.role is Role.VIEWER for each in sender.users)
            fields = await body_of(request, api.SMALL_BYTES if only_views else route.bytes_max)
            return await self._controller.remote.execute(
                sender.users, route, known_fields(fields, route), request_id, sender.identity
            )
        except NotLeader as error:
            raise type(error)(str(error), holder=await self._leader()) from None
        finally:
            self._under_way[user.name] -= 1

    async def _read(self, route: api.Route[Any], sender: Requester, request: api.Request) -> Any:
        controller, head, user = self._controller, self._controller.journal_head, sender.users[0]
        if route is api.LIVE_PAGE:
            return self._live_page(sender)
        if isinstance(request, api.Page):
            return await self._reads.journal(request)
        if isinstance(request, api.OfApplication):
            return await self._reads.deployed(request.application)
        if isinstance(request, api.TrafficSlot):
            return await self._reads.traffic(request.slot)
        if route is api.CHECKPOINT:
            return await self._reads.checkpoint()
        try:
            if isinstance(request, api.After):
                entries, last = await self._reads.segment(request.after)
                if user is BACKUP_JOB:
                    await controller.backups.note_entries(request.after, last)
                return entries
            if route is api.BACKUP:
                documents, last = await self._reads.backup()
                if user is BACKUP_JOB:
                    await controller.backups.note_documents(last)
                return documents
        except StoreDoubt as error:  # unlike 503, this status makes no client retry
            raise Rejection(422, str(error)) from None
        if route is not api.HELLO:
            return await (self._reads.status if route is api.STATUS else self._reads.standing)(head)
        return await self._hello(sender)

    def _live_page(self, sender: Requester) -> api_answers.LivePage:
        """The ticket names a static user by the newest digest, so that the page closes when that token is revoked."""
        context = self._controller.context
        ticket = self._sign_on.key.ticket_for(sender.identity, "".join(sender.users[0].token_sha256[-1:]))
        return {"url": context.policy.fleet.dashboard_url or context.dashboard_url, "ticket": ticket}

    async def _hello(self, sender: Requester) -> api_answers.Hello:
        controller, identity = self._controller, sender.identity
        name, acting = controller.ports.identity.holder, controller.acting
        user = max(sender.users, key=lambda user: list(Role).index(user.role))
        return api_answers.Hello(
            fleet=controller.policy.fleet.name,
            controller=name,
            acting=acting,
            leader=name if acting else await self._leader(),
            user=user.name,
            role=user.role.value,
            applications=list(user.applications),
            now=time.time(),
            doubts=bool(controller.context.doubt),
            no_store=store_outage_text(controller.context),
            first_readings=controller.first_readings,
            loading=not controller.loaded.is_set(),
            backups_only=user is BACKUP_JOB,
            defaults=list(changed_defaults.NAMES),
            grants=[
                {"role": each.role.value, "applications": list(each.applications)} for each in sender.users
            ],
            expires=user.expires.timestamp() if user.expires else None,
            identity={"url": identity.url, "subject": identity.subject, "claims": list(identity.claims)}
            if identity
            else None,
        )

    async def _leader(self) -> str:
        try:
            leader = msgspec.json.decode(await self._reads.standing(self._controller.journal_head))["leader"]
        except NoStore:
            return ""
        return (
            ""
            if leader is None or leader["gone"] or leader["expires_wall"] < time.time()
            else str(leader["holder"])
        )


async def body_of(request: web.Request, bytes_max: int) -> dict[str, Any]:
    """The JSON object of a request. One that is too large is refused before it is read. Raises Rejection, UsageError."""
    limit = f"{bytes_max >> 20} MiB" if bytes_max >= api.SMALL_BYTES else f"{bytes_max >> 10} KiB"
    large = Rejection(413, f"the request is larger than {limit}")
    if (request.content_length or 0) > bytes_max:
        raise large
    try:
        async with asyncio.timeout(BODY_TIMEOUT_S):
            body = await request.clone(client_max_size=bytes_max).read()
        decode: Callable[[], dict[str, Any]] = partial(
            msgspec.json.decode, body or b"{}", type=dict[str, Any]
        )
        return await asyncio.to_thread(decode) if len(body) > api.SMALL_BYTES else decode()
    except web.HTTPRequestEntityTooLarge:
        raise large from None
    except TimeoutError:
        raise Rejection(408, f"the request took more than {BODY_TIMEOUT_S:g} s") from None
    except (msgspec.DecodeError, web.RequestPayloadError, RecursionError) as error:
        raise UsageError(f"the request body is not a JSON object: {one_line(error, 200)}") from None


def known_fields(fields: dict[str, Any], route: api.Route[Any]) -> dict[str, Any]:
    """The fields, if the route's request has each of them. Raises UsageError."""
    if "actor" in fields:
        raise UsageError("a request must not set `actor`: the token identifies the user")
    if unknown := sorted(fields.keys() - route.request.__dataclass_fields__.keys()):
        raise UsageError(
            f"this controller does not support the field {one_line(unknown[0], 60)!r} in "
            f"`{route.name}` requests: the client is newer than the controller"
        )
    return fields


async def to_response(work: Awaitable[Any]) -> web.Response:
    """Converts a result or error to a response. Only 503 leaves it unknown whether a change was made. NotPermitted and
    BadToken propagate.
    """
    try:
        return _json(await work)
    except Rejection as error:
        return _json({"error": str(error)}, error.status)
    except Refused as error:
        return _json(
            {
                "refusals": to_plain(error.refusals),
                "override_command": error.command,
                "also_overridden": list(error.also_overridden),
            },
            409,
        )
    except UsageError as error:
        return _json({"error": str(error), "usage": True}, 400)
    except PolicyError as error:
        return _json({"error": str(error)}, 422)
    except NotLeader as error:
        return _json(
            {"error": str(error), "leader": error.holder, "begun": not isinstance(error, StandsBy)}, 421
        )
    except (StoreError, Conflict, NoStore) as error:
        return _json({"error": str(error)}, 503)
    except NotPermitted, BadToken:
        raise
    except FailoverError as error:
        return _json({"error": str(error)}, 502)


async def _drain_oversized_body(request: web.Request, response: web.Response) -> web.Response:
    """Sends a 413 at once, and then discards the rest of the body: most clients read no answer before they have sent it all."""
    if response.status == 413:
        with suppress(TimeoutError, ConnectionError, web.RequestPayloadError):
            await response.prepare(request)
            await response.write_eof()
            left = DISCARDED_BYTES_MAX
            async with asyncio.timeout(BODY_TIMEOUT_S):
                while left > 0 and (part := await request.content.readany()):
                    left -= len(part)
    return response


def _json(value: Any, status: int = 200, headers: dict[str, str] | None = None) -> web.Response:
    body = value if isinstance(value, bytes) else msgspec.json.encode(value, enc_hook=str)
    response = web.Response(
        body=body,
        status=status,
        content_type="application/json",
        headers=headers,
        zlib_executor_size=COMPRESSED_FROM,
    )
    if len(body) > COMPRESSED_FROM:
        response.enable_compression()
    return response


def local_handler(
    route: api.Route[Any], carry_out: Callable[[dict[str, Any]], Awaitable[dict[str, Any]]]
) -> Callable[[web.Request], Awaitable[web.Response]]:
    """Build the handler for a command on the local Unix socket.

    The socket's file mode is the authentication. There is no token, so the request itself names the user (`actor`).
    """

    async def answer(request: web.Request) -> Any:
        fields = await body_of(request, route.bytes_max)
        own: dict[str, Any] = {key: fields.pop(key) for key in ("actor", "brief") if key in fields}
        read_request(route, known_fields(fields, route))  # stricter than the reading of a message
        return await carry_out({**fields, **own, "verb": route.name})

    async def handle(request: web.Request) -> web.Response:
        return await _drain_oversized_body(request, await to_response(answer(request)))

    return handle
