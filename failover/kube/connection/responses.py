"""Translates the HTTP errors and broken connections of Kubernetes API servers into failover's exceptions.

The exception tells the caller whether a write may have taken effect. For example, a plain HTTP 500 is `Unavailable` for a read,
but `OutcomeUnknown` for a write. `LocalFault` means a problem on failover's side, such as refused credentials. `target` is the
cluster's name.
"""

import asyncio
import json
import re
import socket
import ssl
from typing import Any

import aiohttp

from failover.kube.apply.differences import field_name
from failover.kube.connection.refusals import RefusedBy, refused_by
from failover.model.connections import why_connection_failed
from failover.model.errors import (
    Conflict,
    FencedOff,
    LocalFault,
    NotFound,
    OutcomeUnknown,
    Rejected,
    TargetError,
    Throttled,
    Unauthorized,
    Unavailable,
)
from failover.model.objects import FieldConflict
from failover.model.text import one_line

MESSAGE_MAX = 300
UNAMBIGUOUS_STATUSES = frozenset({404, 409, 410, 429})
"""Statuses that mean the same whoever answers them."""
NO_PATH = ("could not find the requested resource", "page not found")
"""The words of an API server's 404 for a path that it does not serve."""
_DENIED_PERMISSION = re.compile(
    r'cannot (?P<verb>\w+) resource "(?P<resource>[^"]*)"(?: in API group "(?P<group>[^"]*)")?'
    r'(?: in the namespace "(?P<namespace>[^"]*)")?'
)
_OWNER = re.compile(r'conflict with "([^"]*)"')


class ListExpired(Unavailable):
    """410: the list expired while it was read page by page. Reading starts again from the first page."""


class BodyTooLarge(aiohttp.ClientPayloadError):
    """A response exceeds the size limit. The rest is not read."""


class AnswerTooLarge(Unavailable):
    """The response to a read exceeds the size limit. Smaller pages may fit."""


class FenceUnreadable(Unavailable):
    """failover's admission policy against former leaders refused a change, because it could not compare the leader numbers
    (epochs).
    """


class AdmissionUndecided(Unavailable):
    """A webhook did not answer, or a policy cannot judge yet. Nothing was changed."""


class NoAnswer(Unavailable):
    """A read, or an attempt to connect, got no complete answer in time."""


class Forbidden(LocalFault):
    """HTTP 403, from the API server or something in front of it. `right` names the missing permission, such as `list services in
    namespace shop`.
    """

    def __init__(self, sentence: str, *, target: str = "", right: str = "") -> None:
        self.right = right or f"make this request ({sentence.removeprefix(f'{target}: ')})"
        super().__init__(sentence, target=target)


class MissingPermission(Forbidden):
    """The API server authenticated the caller, who lacks the permission for this request."""


class NoSuchPath(NotFound):
    """404 for a whole kind or namespace. It does not say that an object is absent."""


class Invalid(Rejected):
    """422: the object fails validation. `causes`: (field, message). They may quote values, and are never shown."""

    def __init__(self, sentence: str, *, target: str, causes: tuple[tuple[str, str], ...]) -> None:
        self.causes = causes
        super().__init__(sentence, target=target)


class FieldsOwned(Rejected):
    """An apply would change fields of other managers, and was not forced."""

    def __init__(self, conflicts: tuple[FieldConflict, ...], *, target: str) -> None:
        self.conflicts = conflicts
        fields: dict[str, list[str]] = {}
        for one in conflicts:
            fields.setdefault(one.manager, []).append(one.field)
        owners = "; ".join(f"{manager} owns {', '.join(names)}" for manager, names in fields.items())
        super().__init__(f"{target}: {owners}", target=target)


def error_of_response(
    target: str,
    status: int,
    headers: dict[str, str],
    text: bytes,
    *,
    write: bool,
    credential: str = "the credentials in the kubeconfig",
) -> TargetError:
    """The error for an HTTP status of 400 and above.

    `text`: the body, normally a Status object. `credential`: what the request went out with, for a person who has to renew it.
    """
    if status == 401:
        return Unauthorized(
            f"{target}: the API server refuses {credential}: renew it (401 Unauthorized)", target=target
        )
    reason, message, conflicts = _parse_status(text)
    shown = message if len(message) <= MESSAGE_MAX else f"{message[: MESSAGE_MAX - 1]}…"
    sentence = f"{target}: {status} {reason or 'without a reason'}: {shown or 'no message'}"
    if status == 403 or (write and status not in UNAMBIGUOUS_STATUSES):
        refusal = _refusal_error(target, sentence, message, write=write)
        if refusal is not None:
            return refusal
    if status == 403:
        return Forbidden(
            f"{sentence}; perhaps something in front of the API server, such as a proxy, refused the request",
            target=target,
        )
    if status == 404:
        unserved = not reason or any(words in message for words in NO_PATH)
        return (NoSuchPath if unserved else NotFound)(sentence, target=target)
    if status == 409:
        return FieldsOwned(conflicts, target=target) if conflicts else Conflict(sentence, target=target)
    if status == 410:
        return ListExpired(sentence, target=target)
    if status == 429:
        return Throttled(sentence, target=target, retry_after_s=_retry_after(headers))
    if status >= 500:
        return OutcomeUnknown(sentence, target=target) if write else Unavailable(sentence, target=target)
    if status == 422 and write and (causes := _causes(text)):
        return Invalid(sentence, target=target, causes=causes)
    return Rejected(sentence, target=target) if write else Unavailable(sentence, target=target)


def _refusal_error(target: str, sentence: str, message: str, *, write: bool) -> TargetError | None:
    """The error for a refusal, or None if the HTTP status alone decides. Returns FencedOff only if a newer leader exists."""
    by = refused_by(message)
    if by is RefusedBy.RIGHTS:
        remedy = (
            "`failover join` grants the permissions that the policies need, and `failover rbac` prints them"
        )
        return MissingPermission(f"{sentence}; {remedy}", target=target, right=_permission_in(message))
    if not write:
        return None
    if by is RefusedBy.NEWER_LEADER:
        return FencedOff(sentence, target=target)
    if by is RefusedBy.FENCE:
        return FenceUnreadable(f"{sentence}; nothing was changed", target=target)
    if by is RefusedBy.UNDECIDED:
        return AdmissionUndecided(f"{sentence}; nothing was changed", target=target)
    return Rejected(sentence, target=target) if by is RefusedBy.ADMISSION else None


def _permission_in(message: str) -> str:
    """The permission named in a refusal, such as `get deployments.apps in namespace shop`; "" if there is none."""
    found = _DENIED_PERMISSION.search(message)
    if found is None:
        return ""
    group = f".{found['group']}" if found["group"] else ""
    where = f" in namespace {found['namespace']}" if found["namespace"] else ""
    return f"{found['verb']} {found['resource']}{group}{where}"


def _parse_status(text: bytes) -> tuple[str, str, tuple[FieldConflict, ...]]:
    """(reason, message, fields of other managers) of a Status object, or the beginning of any other body as one line."""
    try:
        found: Any = json.loads(text)
        return one_line(found.get("reason", "")), one_line(found.get("message", "")), _field_conflicts(found)
    except ValueError, AttributeError, TypeError:
        return "", one_line(text[:80].decode("utf-8", "replace")), ()


def _causes(text: bytes) -> tuple[tuple[str, str], ...]:
    try:
        causes = json.loads(text)["details"]["causes"]
        return tuple((one_line(str(one.get("field", ""))), str(one.get("message", ""))) for one in causes)
    except ValueError, KeyError, AttributeError, TypeError:
        return ()


def _field_conflicts(status: dict[str, Any]) -> tuple[FieldConflict, ...]:
    causes = (status.get("details") or {}).get("causes") or []
    return tuple(
        FieldConflict(
            manager=one_line(owner[1])
            if (owner := _OWNER.search(str(cause.get("message"))))
            else "another manager",
            field=one_line(field_name(str(cause.get("field", "")))),
        )
        for cause in causes
        if cause.get("reason") == "FieldManagerConflict"
    )


def _retry_after(headers: dict[str, str]) -> float | None:
    text = next((value for name, value in headers.items() if name.lower() == "retry-after"), "")
    return float(text) if text.isdecimal() else None


def _failure_reason(error: BaseException) -> str:
    """The system's reason for a failed request, instead of the library's."""
    if isinstance(error, aiohttp.ClientPayloadError):
        return "the connection was closed in the middle of the answer"
    return why_connection_failed(error)


def error_of_exception(target: str, error: BaseException, *, write: bool) -> TargetError:
    """The error for a request without a complete answer. If the connection failed, nothing was sent and nothing
    changed.
    """
    if isinstance(error, BodyTooLarge):
        return (OutcomeUnknown if write else AnswerTooLarge)(f"{target}: {error}", target=target)
    sentence = f"{target}: {_failure_reason(error)}"
    if isinstance(error, aiohttp.ClientConnectorDNSError) or isinstance(
        getattr(error, "os_error", None), socket.gaierror
    ):
        return LocalFault(f"{sentence} (the API server's name cannot be resolved)", target=target)
    if isinstance(error, aiohttp.ClientConnectorCertificateError | ssl.SSLCertVerificationError):
        return Unavailable(
            f"{sentence} (the kubeconfig does not trust the API server's certificate)", target=target
        )
    if isinstance(error, aiohttp.ConnectionTimeoutError):
        return NoAnswer(sentence, target=target)
    if isinstance(error, aiohttp.ClientConnectorError):
        return Unavailable(sentence, target=target)
    if isinstance(error, asyncio.TimeoutError) and not write:
        return NoAnswer(f"{target} did not answer in time", target=target)
    return OutcomeUnknown(sentence, target=target) if write else Unavailable(sentence, target=target)
