"""Sends a message through apprise, an optional extra. Its calls block."""

from typing import Any

from failover.model.errors import LocalFault, Unavailable
from failover.model.notifier import Message, MessageEvent
from failover.paging.messages import headline, plain_text
from failover.paging.requests import escape_mentions_and_links


def open_service(url: str) -> Any:
    """Return an Apprise object for the URL. Raises LocalFault if apprise is not installed or rejects the URL."""
    try:
        import apprise
    except ImportError:
        raise LocalFault("apprise is not installed: install failover with its extra `apprise`") from None
    service = apprise.Apprise()
    if not service.add(url):
        raise LocalFault("apprise does not understand the URL")
    return service


def send_by_apprise(url: str, message: Message) -> None:
    """Send one message. apprise does not report why a service failed, so every failure counts as temporary."""
    body = escape_mentions_and_links(plain_text(message))
    for own in filter(None, (message.runbook, message.link)):
        body = body.replace(f": {escape_mentions_and_links(own)}", f": {own}")
    kind = {"page": "failure", "warn": "warning"}.get(message.severity, "info")
    accepted = open_service(url).notify(
        title=escape_mentions_and_links(headline(message)),
        body=body,
        body_format="text",
        notify_type="success" if message.event is MessageEvent.RESOLVED else kind,
    )
    if not accepted:
        raise Unavailable(
            "apprise could not deliver the message; to see why, run the apprise command-line tool with -vv"
        )
