"""The token request of the `kubernetes` client, authenticated as kubectl does it.

The client would send its credentials both in the header and in the form. RFC 6749, section 2.3, forbids that, and issuers refuse it.
"""

from contextlib import suppress
from contextvars import ContextVar
from typing import Any
from urllib.parse import quote_plus

from requests_oauthlib import OAuth2Session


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
