"""The routes of the live page. They answer GET and HEAD, and nothing else."""

import asyncio
import hashlib
from collections.abc import AsyncIterator, Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from aiohttp import web
from aiohttp.typedefs import Handler

from failover.dashboard.access import Login, is_loopback_header
from failover.dashboard.pages import CLOCK, STATIC, HtmlPage, not_found, runbook_page
from failover.dashboard.source import StoreSource
from failover.model.errors import BadToken, LocalFault
from failover.model.user import User
from failover.web.bounded_listener import mark_authenticated

HEADERS = {
    "Content-Security-Policy": "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cache-Control": "no-store",
}
FILES = {"style.css": "text/css", "live.js": "text/javascript", "icon.svg": "image/svg+xml"}
WRONG_PASSWORD_S = 1.0
VIEWERS_MAX = 256
COOKIE = "failover-page"
VISITOR = web.RequestKey[User | None]("visitor")
OPEN_AGAIN = "Run `failover dashboard --open` for a link."


def dashboard_app(state: Path, admission: Login | None = None) -> web.Application:
    """Builds the web application. Without `admission`, only requests with a loopback `Host` are answered."""
    source, worker = StoreSource(state), ThreadPoolExecutor(max_workers=1)

    @web.middleware
    async def admit(request: web.Request, handler: Handler) -> web.StreamResponse:
        if admission is None and not is_loopback_header(request.headers.get("Host", "")):
            raise web.HTTPForbidden(
                text="Without --login, this page answers only for localhost and loopback addresses.\n"
            )
        given = request.headers.get("Authorization", "")
        if request.path == "/open" and request.method == "GET":
            return await _open(request, admission)
        users = (
            await asyncio.to_thread(admission.visitor, given, request.cookies.get(COOKIE, ""))
            if admission
            else ()
        )
        if users is None:
            await asyncio.sleep(WRONG_PASSWORD_S if given else 0)
            challenge = {"WWW-Authenticate": 'Basic realm="failover", charset="UTF-8"'}
            raise web.HTTPUnauthorized(
                text=(
                    f"{OPEN_AGAIN} Or give the password, or your token as the password. Any user "
                    "name will do. An emergency user needs the link.\n"
                ),
                headers=challenge,
            )
        # With several grants, no single role says which of the offered commands the visitor may run.
        request[VISITOR] = users[0] if len(users) == 1 else None
        if request.method not in ("GET", "HEAD"):
            raise web.HTTPMethodNotAllowed(request.method, ("GET", "HEAD"), text="This page is read-only.\n")
        mark_authenticated(request, "viewers", VIEWERS_MAX)
        return await handler(request)

    def showing(make: Callable[[str], HtmlPage]) -> Handler:
        async def handle(request: web.Request) -> web.Response:
            page = await asyncio.get_running_loop().run_in_executor(
                worker, make, request.match_info.get("name", "")
            )
            return _response(request, page)

        return handle

    async def overview(request: web.Request) -> web.Response:
        user = request[VISITOR]
        return _response(
            request, await asyncio.get_running_loop().run_in_executor(worker, source.overview, user)
        )

    async def working(_: web.Application) -> AsyncIterator[None]:
        yield
        worker.shutdown(wait=False, cancel_futures=True)

    app = web.Application(middlewares=[admit])
    app.on_response_prepare.append(_add_headers)
    app.cleanup_ctx.append(working)
    app.router.add_get("/", overview)
    app.router.add_get("/runs/{name}", showing(source.run))
    app.router.add_get("/traffic/{name}", showing(source.traffic))
    app.router.add_get("/runbooks/{name}", showing(runbook_page))
    app.router.add_get("/static/{name}", _static)
    app.router.add_get(
        "/{name:.*}", showing(lambda name: not_found("There is no such page.", depth=name.count("/")))
    )
    return app


async def _open(request: web.Request, admission: Login | None) -> web.Response:
    """Exchanges the ticket in a link of `failover dashboard --open` for a cookie, and leads to the overview."""
    response = web.Response(status=303, headers={"Location": "./"})
    if admission is not None:
        try:
            cookie = await asyncio.to_thread(admission.redeem, request.query.get("ticket", ""))
        except (BadToken, LocalFault) as error:
            await asyncio.sleep(WRONG_PASSWORD_S)
            advice = OPEN_AGAIN if isinstance(error, BadToken) else "Tell its administrator."
            raise web.HTTPForbidden(text=f"The page stays closed: {error}. {advice}\n") from None
        response.set_cookie(COOKIE, cookie, httponly=True, samesite="Lax", secure=request.secure)
    return response


async def _add_headers(_: web.Request, response: web.StreamResponse) -> None:
    response.headers.update(HEADERS)


async def _static(request: web.Request) -> web.Response:
    name = request.match_info["name"]
    if name not in FILES:
        raise web.HTTPNotFound(text="There is no such file.\n")
    return web.Response(body=(STATIC / name).read_bytes(), content_type=FILES[name], charset="utf-8")


def _response(request: web.Request, page: HtmlPage) -> web.Response:
    """The ETag leaves out the time of the data, which also travels in a header: an unchanged fleet costs no body."""
    tag = f'W/"{hashlib.sha256(page.html.encode()).hexdigest()[:32]}"'
    headers = {"ETag": tag, "Failover-Age": f"{page.age_s:.1f}", "Failover-Clock": page.clock}
    if page.status == 200 and tag in request.headers.get("If-None-Match", ""):
        return web.Response(status=304, headers=headers)
    html = page.html.replace(CLOCK, f'<span id="clock" data-age="{page.age_s:.1f}">{page.clock}</span>', 1)
    return web.Response(status=page.status, text=html, content_type="text/html", headers=headers)
