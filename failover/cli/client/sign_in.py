"""Exchanges an identity provider's token for a session, and gets that token in a pod or in GitHub Actions."""

import json
import os
import queue
import ssl
import sys
import threading
import time
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any
from urllib.parse import urlencode, urlsplit

from failover.cli import exit_codes
from failover.cli.client.client_file import ClientContext, decode_file, is_token
from failover.cli.client.proxy import connection_to
from failover.cli.exit_codes import Stop
from failover.model import api, api_answers
from failover.model.text import one_line
from failover.tls_trust import client_context

TIMEOUT_S = 12.0
"""A controller may first have to fetch the provider's keys."""
OTHERS_S = 6.0
"""How long other controllers may take after one has refused. They may have a newer policy, or the provider's keys."""
GREETING = "greeting"
"""The name of threads that may still wait for a controller when the command ends."""
ANSWER_BYTES_MAX = 1 << 20
GITHUB_URL, GITHUB_TOKEN = "ACTIONS_ID_TOKEN_REQUEST_URL", "ACTIONS_ID_TOKEN_REQUEST_TOKEN"
NO_ANSWER = (OSError, HTTPException, ValueError, EOFError)


def tls_for(context: ClientContext) -> ssl.SSLContext:
    """Raises Stop."""
    try:
        return client_context(cadata=context.ca.encode("ascii", "replace").decode() or None)
    except ssl.SSLError, ValueError, TypeError:
        raise Stop(
            exit_codes.ERROR, f"context {context.name}: {context.ca_source} is not a PEM certificate"
        ) from None


def request_json(
    url: str,
    tls: ssl.SSLContext,
    body: str | None = None,
    headers: dict[str, str] | None = None,
    server_name: str = "",
) -> tuple[int, dict[str, Any]]:
    """Sends a GET, or with a `body` a POST, and follows no redirect. An answer that is no JSON object is {}.

    Raises NO_ANSWER.
    """
    parts = urlsplit(url)
    connection = (
        HTTPConnection(parts.netloc, timeout=TIMEOUT_S)
        if parts.scheme == "http"
        else connection_to(url, tls, TIMEOUT_S, server_name)
    )
    with closing(connection):
        path = (parts.path or "/") + f"?{parts.query}" * bool(parts.query)
        sent = {"Accept": "application/json", "User-Agent": "failover", **(headers or {})}
        connection.request("GET" if body is None else "POST", path, body, sent)
        response = connection.getresponse()
        data = response.read(ANSWER_BYTES_MAX)
    try:
        answer = json.loads(data)
    except ValueError, RecursionError:
        answer = None
    return response.status, answer if isinstance(answer, dict) else {}


def describe_error(error: Exception) -> str:
    if isinstance(error, TimeoutError):
        return "no answer in time"
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"its certificate is not trusted ({error.verify_message})"
    return one_line(getattr(error, "strerror", None) or str(error) or type(error).__name__, 120).lower()


def ask_any_controller[Q: api.Request](context: ClientContext, route: api.Route[Q], request: Q) -> Any:
    """Sends a request that needs no token to all controllers at once, and returns the first success. Raises Stop."""
    tls, arrived = tls_for(context), queue.Queue[dict[str, Any] | Stop]()
    body = json.dumps(vars(request)) if route.method == "POST" else None

    def ask(url: str) -> dict[str, Any] | Stop:
        headers = {"Content-Type": "application/json"}
        try:
            status, answer = request_json(
                url.rstrip("/") + route.path, tls, body, headers, context.server_name
            )
        except NO_ANSWER as error:
            return Stop(exit_codes.ERROR, f"{url}: {describe_error(error)}")
        except Stop as stop:
            return stop
        if status == 200 and answer.keys() >= route.answer.__required_keys__:
            if context.fleet in ("", answer["fleet"]):
                return answer
            why = f"it is a controller of fleet {one_line(answer['fleet'])}, not of {context.fleet}"
        elif answer.get("token") is False:
            return exit_codes.RefusedUnchanged(one_line(answer.get("error")))
        else:
            why = one_line(answer.get("error") or f"HTTP {status}: it is an older controller, or none")
        return Stop(exit_codes.ERROR, f"{url}: {why}")

    for url in context.controllers:
        threading.Thread(target=lambda url=url: arrived.put(ask(url)), name=GREETING, daemon=True).start()
    failures, until = list[Stop](), time.monotonic() + TIMEOUT_S + OTHERS_S
    for _ in context.controllers:
        try:
            result = arrived.get(timeout=max(0.0, until - time.monotonic()))
        except queue.Empty:
            break
        if not isinstance(result, Stop):
            return result
        failures.append(result)
        if result.code == exit_codes.REFUSED:
            until = min(until, time.monotonic() + OTHERS_S)
    reasons = "; ".join(failure.sentence for failure in failures) or "no controller has answered in time"
    refusals = (failure for failure in failures if failure.code == exit_codes.REFUSED)
    raise next(refusals, Stop(exit_codes.ERROR, f"the sign-in has failed: {reasons}"))


def exchange(context: ClientContext, id_token: str) -> api_answers.SignedIn:
    """Raises Stop."""
    signed_in: api_answers.SignedIn = ask_any_controller(
        context, api.SIGN_IN, api.SigningIn(id_token=id_token)
    )
    if not is_token(str(signed_in["session"])):
        raise Stop(exit_codes.ERROR, "the sign-in has failed: the controller's answer has no session")
    return signed_in


def own_id_token(context: ClientContext) -> str:
    """The identity token of a pipeline or pod. Raises Stop, LocalFault."""
    if context.id_token_file:
        return read_id_token(Path(context.id_token_file))
    return context.id_token or _github_token(context.github_audience)


def read_id_token(file: Path) -> str:
    """`-` is the standard input. The file's mode is not checked, because the kubelet chooses it. Raises Stop,
    LocalFault.
    """
    try:
        with sys.stdin.buffer if str(file) == "-" else file.open("rb") as stream:
            token = decode_file(stream.read(api.SIGN_IN.bytes_max), file).strip()
    except OSError as error:
        # The name is left out, because it may be a token that was put into the wrong variable.
        raise Stop(exit_codes.ERROR, f"the identity token's file cannot be read: {error.strerror}") from None
    if not is_token(token):
        raise Stop(exit_codes.ERROR, f"{file} must hold only an identity token, on one line")
    return token


def _github_token(audience: str) -> str:
    url, proof = os.environ.get(GITHUB_URL, ""), os.environ.get(GITHUB_TOKEN, "")
    if not (url and proof):
        raise Stop(
            exit_codes.USAGE,
            f"GitHub Actions has not set ${GITHUB_URL}: give the job `permissions: {{id-token: write}}`",
        )
    url += ("&" if "?" in url else "?") + urlencode({"audience": audience})
    try:
        status, answer = request_json(url, client_context(), None, {"Authorization": f"Bearer {proof}"})
    except NO_ANSWER as error:
        why = "its settings are invalid" if isinstance(error, ValueError) else describe_error(error)
        raise Stop(exit_codes.ERROR, f"GitHub Actions gave no identity token: {why}") from None
    if status != 200 or not isinstance(answer.get("value"), str):
        raise Stop(exit_codes.ERROR, f"GitHub Actions gave no identity token: HTTP {status}")
    return str(answer["value"])
