"""Gets a person's identity token by the device flow of RFC 8628: they confirm a code in a browser on any machine."""

import base64
import hashlib
import secrets
import ssl
import time
from typing import Any
from urllib.parse import urlencode

from failover.cli import exit_codes
from failover.cli.client.sign_in import NO_ANSWER, describe_error, request_json
from failover.cli.exit_codes import Stop
from failover.cli.render import print_message
from failover.model.api_answers import LoginIssuer
from failover.model.text import one_line
from failover.policy.issuer_document import DISCOVERY_PATH, endpoint_in, provider_url_problem
from failover.tls_trust import client_context

GRANT_TYPE = "urn:ietf:params:oauth:grant-type:device_code"
POLL_S, SLOW_DOWN_S = 5.0, 5.0
"""The RFC's default, and its increase after `slow_down`."""
WAIT_MAX_S = 1800.0
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
IF_DOWN = "An earlier session still works. Without one, use a static user: see docs/guides/sign-on.md"


def ask_person(provider: LoginIssuer) -> str:
    """Prints the link and the code, and returns the ID token once the person has confirmed. Raises Stop."""
    name = one_line(provider["name"])
    try:
        if problem := provider_url_problem(provider["url"]):
            raise ValueError(f"its `url` {problem}")
        return _run_flow(provider, client_context(cadata=provider["ca"] or None))
    except (ssl.SSLError, ValueError, TypeError) as error:
        why = describe_error(error) if isinstance(error, ssl.SSLError) else one_line(error, 400)
        raise Stop(exit_codes.ERROR, f"the sign-in at {name} has failed: {why}") from None
    except NO_ANSWER as error:
        where = f"{name} ({one_line(provider['url'])})"
        raise Stop(exit_codes.ERROR, f"{where} does not answer: {describe_error(error)}. {IF_DOWN}") from None


def _run_flow(provider: LoginIssuer, tls: ssl.SSLContext) -> str:
    url = provider["url"]
    status, discovery = request_json(url.rstrip("/") + DISCOVERY_PATH, tls)
    if status != 200:
        advice = IF_DOWN if status >= 500 else "Check the Issuer's `url`"
        raise ValueError(f"HTTP {status} for {url.rstrip('/')}{DISCOVERY_PATH}. {advice}")
    start_url, token_url = (
        endpoint_in(discovery, name, url) for name in ("device_authorization_endpoint", "token_endpoint")
    )
    # Some providers require PKCE (RFC 7636) in this flow too. The others ignore it.
    verifier = secrets.token_urlsafe(48)
    challenge = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).decode().rstrip("=")
    client = {"client_id": provider["client_id"]}
    form = {
        **client,
        "scope": " ".join(provider["scopes"]),
        "code_challenge": challenge,
        "code_challenge_method": "S256",
    }
    status, device = request_json(start_url, tls, urlencode(form), FORM)
    link = (
        device.get("verification_uri_complete")
        or device.get("verification_uri")
        or device.get("verification_url")
    )
    if status != 200 or not (link and device.get("device_code") and device.get("user_code")):
        raise ValueError(
            f"{_error_of(status, device)}. Its client {provider['client_id']} must be public, and allow the device flow"
        )
    print_message(f"Open {one_line(link)}")
    print_message(f"and confirm the code {one_line(device['user_code'])}")
    poll = {
        **client,
        "grant_type": GRANT_TYPE,
        "device_code": device["device_code"],
        "code_verifier": verifier,
    }
    return _await_token(token_url, tls, urlencode(poll), device)


def _await_token(token_url: str, tls: ssl.SSLContext, form: str, device: dict[str, Any]) -> str:
    pause_s = max(1.0, float(device.get("interval", POLL_S)))
    deadline = time.monotonic() + min(float(device.get("expires_in", WAIT_MAX_S)), WAIT_MAX_S)
    why = "the code was not confirmed in time"
    while time.monotonic() + pause_s < deadline:
        time.sleep(pause_s)
        try:
            status, answer = request_json(token_url, tls, form, FORM)
        except NO_ANSWER as error:
            why = f"it has stopped answering: {describe_error(error)}"
            print_message(f"{why}; trying again")
            continue
        if status == 200:
            if not isinstance(answer.get("id_token"), str):
                raise ValueError("its answer has no ID token: allow the scope `openid` for the client")
            return str(answer["id_token"])
        if answer.get("error") == "slow_down":
            pause_s += SLOW_DOWN_S
        elif answer.get("error") != "authorization_pending" and status < 500:
            raise ValueError(_error_of(status, answer))
    raise ValueError(why)


def _error_of(status: int, answer: dict[str, Any]) -> str:
    words = (str(answer[key]).rstrip(".") for key in ("error", "error_description") if answer.get(key))
    return ": ".join(words) or f"HTTP {status}"
