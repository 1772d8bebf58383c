"""Errors of the vendors' SDKs: tells whether a request may have left this machine before the failure."""

import ssl
from collections.abc import Iterator

from failover.model.connections import why_connection_failed
from failover.model.errors import OutcomeUnknown, TargetError, Unavailable

HANDSHAKE = "do_handshake"


def error_without_answer(
    error: Exception, api: str, *, not_sent: bool, sent_changes: bool, where: str, target: str
) -> TargetError:
    """The TargetError for a request that got no usable answer from the provider's `api`.

    `not_sent`: the SDK never connected. `sent_changes`: the request could have changed something.
    """
    said = _root_cause(error)
    if not_sent or failed_in_handshake(error):
        return Unavailable(f"{where}: {api} cannot be reached: {said}", target=target)
    if sent_changes:
        return OutcomeUnknown(
            f"{where}: a change was sent to {api} and no usable answer came, so it may have been made: {said}",
            target=target,
        )
    return Unavailable(f"{where}: {api} gave no usable answer: {said}", target=target)


def _root_cause(error: Exception) -> str:
    """The system's reason, such as `connection refused`, which the SDKs wrap in the names of their own classes."""
    for cause in _causes(error):
        if isinstance(cause, ssl.SSLError | TimeoutError | ConnectionError) or (
            isinstance(cause, OSError) and cause.errno
        ):
            return why_connection_failed(cause)
    return first_line(error)


def first_line(error: Exception) -> str:
    """The first line of an error's text, at most 300 characters."""
    return (str(error).splitlines() or [type(error).__name__])[0][:300]


def failed_in_handshake(error: BaseException) -> bool:
    """True if the TLS handshake failed: no part of a request is sent before it ends.

    Any other TLS error, such as an unreadable record or a cut connection, may come after a request was sent. The
    vendors' libraries raise the same error for both, so the traceback decides.
    """
    return any(isinstance(item, ssl.SSLError) and HANDSHAKE in _functions(item) for item in _causes(error))


def _causes(error: BaseException) -> Iterator[BaseException]:
    """The error and everything it was made from: causes, contexts, and errors among its arguments."""
    left, seen = [error], set()
    while left:
        item = left.pop()
        if id(item) in seen:
            continue
        seen.add(id(item))
        yield item
        kept = (item.__cause__, item.__context__, getattr(item, "reason", None), *item.args)
        left += [one for one in kept if isinstance(one, BaseException)]


def _functions(error: BaseException) -> Iterator[str]:
    """Names of the functions in the error's traceback."""
    step = error.__traceback__
    while step is not None:
        yield step.tb_frame.f_code.co_name
        step = step.tb_next
