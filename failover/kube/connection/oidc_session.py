"""The two requests with which the `kubernetes` client refreshes a token, sent as kubectl sends them.

The client would send its credentials both in the header and in the form. RFC 6749, section 2.3, forbids that, and issuers refuse it.
"""

from contextlib import suppress
from contextvars import ContextVar
from types import SimpleNamespace
from typing import Any
from urllib.parse import quote_plus

from kubernetes.client import ApiException
from requests_oauthlib import OAuth2Session


class DiscoveryClient:
    """Asks the issuer for its token endpoint. The client's own request would match `NO_PROXY` against `localhost`, not the issuer."""

    def __init__(self, configuration: Any) -> None:
        self._ca_file = configuration.ssl_ca_cert

    def call_api(self, method: str, url: str) -> SimpleNamespace:
        with OAuth2Session() as session:
            response = session.request(method, url, verify=self._ca_file)
        if not response.ok:
            raise ApiException(status=response.status_code)
        return SimpleNamespace(
            status=response.status_code, data=response.content, read=lambda: response.content
        )


class TokenSession(OAuth2Session):  # type: ignore[misc]
    """An OAuth2 session that saves the issuer's full response in `answer`, because the client discards most of it."""

    answer: ContextVar[dict[str, Any]] = ContextVar("answer")

    def post(self, url: str, *, data: dict[str, str], auth: tuple[str, str], **options: Any) -> Any:
        """Sends the credentials in the header; if the issuer refuses that, or there is no secret, in the form."""
        form = {key: value for key, value in data.items() if value}
        if all(auth):
            bare = {key: value for key, value in form.items() if key not in ("client_id", "client_secret")}
            response = super().post(url, data=bare, auth=tuple(map(quote_plus, auth)), **options)
        if not all(auth) or (response.status_code in (400, 401) and "invalid_grant" not in response.text):
            response = super().post(url, data=form, **options)
        with suppress(ValueError, TypeError):
            self.answer.get().update(response.json())
        self.answer.get()["status"] = response.status_code
        return response
