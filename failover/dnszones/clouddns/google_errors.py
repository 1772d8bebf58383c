"""Translates the errors of Google's client into TargetError, each with a message that says what to do."""

import threading
from typing import Any

from failover.dnszones.http.sdk_errors import error_without_answer, first_line
from failover.model.errors import (
    Conflict,
    LocalFault,
    OutcomeUnknown,
    Rejected,
    TargetError,
    Throttled,
    Unavailable,
)

RATE_REASONS = frozenset({"rateLimitExceeded", "userRateLimitExceeded", "dailyLimitExceeded"})
CONFLICTS = frozenset({"cnameResourceRecordSetConflict"})
"""Reasons of a conflict besides the status codes 409 and 412, whose reasons have several names."""

NOT_SENT = ("ConnectTimeout", "ProxyError", "InvalidURL", "MissingSchema", "InvalidSchema")


class TokenAnswer(threading.local):
    """Notes the status of the token service's last answer in this thread: the client's errors do not carry it."""

    status = 0

    def __call__(self, response: Any, **_: Any) -> None:
        self.status = response.status_code


def known_errors() -> tuple[type[Exception], ...]:
    """Every error that Google's client raises. They have no common base class."""
    from google.api_core.exceptions import GoogleAPIError
    from google.auth.exceptions import GoogleAuthError
    from requests.exceptions import RequestException

    return (GoogleAPIError, GoogleAuthError, RequestException, OSError, ValueError, KeyError, TypeError)


def translate(
    error: Exception, *, where: str, target: str, sent_changes: bool, token_status: int = 0
) -> TargetError:
    """The TargetError for a client error. `sent_changes`: the call could have changed something. `token_status`: the token
    service's HTTP status during the call, or 0.
    """
    name, code = type(error).__name__, getattr(error, "code", None)
    if type(error).__module__.startswith("google.auth"):
        return _translate_auth_error(error, name, token_status, where=where, target=target)
    if isinstance(code, int):
        return _translate_response(error, int(code), where=where, target=target, sent_changes=sent_changes)
    not_sent = name in NOT_SENT or (name == "ConnectionError" and _never_connected(error))
    return error_without_answer(
        error, "Cloud DNS", not_sent=not_sent, sent_changes=sent_changes, where=where, target=target
    )


def _translate_auth_error(
    error: Exception, name: str, status: int, *, where: str, target: str
) -> TargetError:
    """The error of a failed login. The client gets its token before it sends a request, so nothing was changed."""
    if status >= 500 or status in (408, 429) or getattr(error, "retryable", False):
        sentence = f"Google's token service is temporarily failing, and the request will be retried ({status}: {first_line(error)})"
        return Unavailable(f"{where}: {sentence}", target=target)
    if name == "TransportError" or (not status and type(error.__cause__).__name__ == "TransportError"):
        return Unavailable(
            f"{where}: the token endpoint cannot be reached: {first_line(error)}", target=target
        )
    if name == "DefaultCredentialsError":
        return no_credentials(error, where=where, target=target)
    return LocalFault(
        f"{where}: the Google credentials have expired or were revoked, or this machine's clock is "
        "wrong. Set the clock by NTP, or create a new service account key and set "
        f"`credentialsFile` to its path (Google says: {first_line(error)})",
        target=target,
    )


def no_credentials(error: Exception, *, where: str, target: str) -> LocalFault:
    """The error for missing credentials, or for a file that holds no key."""
    if type(error).__name__ == "DefaultCredentialsError":
        sentence = (
            f"{where}: no usable Google credentials: found none; set `credentialsFile` to a service account's key "
            "file, or set GOOGLE_APPLICATION_CREDENTIALS for the process that runs failover"
        )
        return LocalFault(sentence, target=target)
    sentence = (
        f"{where}: no usable Google credentials: the file under `credentialsFile` is not a service account key; create one "
        f"with `gcloud iam service-accounts keys create` (the client says: {first_line(error)})"
    )
    return LocalFault(sentence, target=target)


def _never_connected(error: Exception) -> bool:
    """True for a requests.ConnectionError that came before anything was sent."""
    return "NewConnectionError" in repr(error) or "NameResolutionError" in repr(error)


def _translate_response(
    error: Exception, code: int, *, where: str, target: str, sent_changes: bool
) -> TargetError:
    said = str(getattr(error, "message", error))[:300]
    reasons = {str(item.get("reason", "")) for item in _errors(error)}
    if code == 429 or reasons & RATE_REASONS:
        return Throttled(f"{where}: Cloud DNS throttles this project ({said})", target=target)
    if code in (409, 412) or reasons & CONFLICTS or (code == 404 and "entity.change" in said):
        return Conflict(said, target=target)
    if code == 403 and "quotaExceeded" in reasons:
        return Rejected(f"{where}: the project is over a quota: {said}", target=target)
    if code == 401:
        return LocalFault(f"{where}: Cloud DNS refuses the token; check the credentials", target=target)
    if code == 403:
        return LocalFault(
            f"{where}: the credentials lack a permission ({said}); grant them roles/dns.admin on the managed zone",
            target=target,
        )
    if code == 404:
        return Rejected(
            f"{where}: {said} Check the Cloud DNS zone's `project` and `managedZone` in the policy",
            target=target,
        )
    if code >= 500:
        if sent_changes:
            return OutcomeUnknown(
                f"{where}: Cloud DNS answers {code} to a change, so the outcome is unknown: the change may have been made",
                target=target,
            )
        return Unavailable(f"{where}: Cloud DNS answers {code}", target=target)
    return Rejected(f"{where}: Cloud DNS answers {code}: {said}", target=target)


def _errors(error: Exception) -> list[dict[str, Any]]:
    found = getattr(error, "errors", ())
    return [item for item in found if isinstance(item, dict)]
