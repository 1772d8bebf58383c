"""Sends authenticated requests to Cloudflare's API and translates failures into TargetError. SDK retries are off."""

import os
import ssl
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from failover.dnszones.http.last_check import CONNECT_MAX_S
from failover.dnszones.http.sdk_errors import error_without_answer
from failover.dnszones.http.vendor_client import VendorClient
from failover.model.errors import LocalFault, NotFound, Rejected, TargetError
from failover.policy.text import NotText, decode_text
from failover.secret_files import read_private_file

API = "https://api.cloudflare.com/client/v4"
REQUESTS_PER_S, BURST = 1.0, 200.0
"""At most 500 requests in five minutes. Cloudflare allows a user 1,200, and then refuses all for five minutes."""

LOCKED_OUT_S = 300.0
BAD_TOKENS = frozenset({6003, 6111, 9106, 9109, 10000})
"""Cloudflare gives some of these with status 400."""


class CloudflareClient(VendorClient):
    """The client of DNS records and of load balancers."""

    extra = "cloudflare"

    def ask(self, request: Callable[[Any], Any], *, changes: bool = False) -> Mapping[str, Any]:
        """One request, as `lambda sdk: sdk.zones.with_raw_response.get(…)`. Returns the whole answer, with its `result`.

        Raises TargetError only. After a 429, nothing is sent for as long as Cloudflare has asked.
        """
        target = self._entry.name
        cloudflare, httpx = self._import("cloudflare"), self._import("httpx")
        self._refuse_in_pause()
        sdk = self._open()
        try:
            response = request(sdk).http_response
            answer = response.json()
            if answer["success"] is True and answer["result"] is not None:
                return dict(answer)
        except cloudflare.APIStatusError as error:
            response = error.response
        except (cloudflare.CloudflareError, httpx.HTTPError, ValueError, KeyError, TypeError) as error:
            cause = error.__cause__ if isinstance(error.__cause__, Exception) else error
            if isinstance(cause, TargetError):
                raise cause from None
            raise error_without_answer(
                cause,
                "Cloudflare",
                not_sent=isinstance(cause, httpx.ConnectError | httpx.ConnectTimeout | httpx.PoolTimeout),
                sent_changes=changes,
                where=self._where,
                target=target,
            ) from None
        raise self._refusal(response, changes=changes)

    def _open(self) -> Any:
        sdk = self._sdk  # another thread may reset it meanwhile
        if sdk is None:
            entry, httpx, token = self._entry, self._import("httpx"), self._token()
            sdk = self._import("cloudflare").Cloudflare(
                api_token=token,
                base_url=entry.endpoint or API,
                max_retries=0,
                timeout=httpx.Timeout(entry.timeout_s, connect=min(entry.timeout_s, CONNECT_MAX_S)),
                http_client=self._http(httpx),
            )
            # The SDK prefers a global key of the environment to the token.
            sdk.api_key = sdk.api_email = sdk.user_service_key = None
            self._sdk = sdk
        return sdk

    def _http(self, httpx: Any) -> Any:
        """Builds the HTTP client. For plain HTTP, which the policy allows only to localhost, no CA is loaded."""
        plain = self._entry.endpoint.startswith("http://")
        try:
            return httpx.Client(
                verify=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT) if plain else True,
                event_hooks={"request": [self._before_request]},
            )
        except (OSError, ValueError, ImportError) as error:
            raise LocalFault(
                f"{self._where}: the environment's certificate authorities or proxy cannot be used: {error}",
                target=self._entry.name,
            ) from None

    def _token(self) -> str:
        file, given = self._entry.credentials_file, os.environ.get("CLOUDFLARE_API_TOKEN", "")
        try:
            token = (decode_text(read_private_file(Path(file), "token file")) if file else given).strip()
        except NotText:
            token = ""
        if len(token.split()) != 1 or not (token.isascii() and token.isprintable()):
            raise LocalFault(
                f"{self._where}: {file or 'CLOUDFLARE_API_TOKEN'} holds no API token: put the token, and nothing else, into "
                "the zone's credentialsFile",
                target=self._entry.name,
            )
        return token

    def _before_request(self, request: Any) -> None:
        if request.method != "GET":
            self._last_check()

    def _refusal(self, response: Any, *, changes: bool) -> TargetError:
        status, target = response.status_code, self._entry.name
        codes, reason = _reasons(response)
        said = f"{self._where}: Cloudflare answers {status}: {reason}"
        if status == 429:
            after = response.headers.get("Retry-After", "")
            return self._pause(said, min(float(after), LOCKED_OUT_S) if after.isdecimal() else LOCKED_OUT_S)
        if status in (401, 403) or codes & BAD_TOKENS:
            self._sdk = None  # read the token again: somebody may correct the file
            return LocalFault(f"{said}. The token has expired, or lacks a permission", target=target)
        if status >= 500 or status == 408 or not codes:
            return self._server_fault(said, changes=changes)
        return (NotFound if status == 404 else Rejected)(said, target=target)


def _reasons(response: Any) -> tuple[set[int], str]:
    """The codes and messages of an answer's `errors`. "DNS Validation Error" has its reason in an `error_chain`."""
    try:
        chained = (
            one for error in response.json()["errors"] for one in (error, *(error.get("error_chain") or ()))
        )
        errors = {int(one["code"]): str(one["message"]).rstrip(".") for one in chained}
    except ValueError, KeyError, TypeError, AttributeError:
        errors = {}
    reason = "; ".join(f"{message} (code {code})" for code, message in errors.items())
    return set(errors), reason[:300] or "no reason is given"
