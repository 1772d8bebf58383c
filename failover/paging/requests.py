"""Turns a message into the HTTP request for each type of receiver, and judges the receiver's answer."""

import base64
import hashlib
import hmac
import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import Any
from urllib.parse import unquote, urlsplit

from failover.model.codec import to_plain
from failover.model.errors import OutcomeUnknown, Rejected, Throttled, Unavailable
from failover.model.notifier import Message, MessageEvent, NotifierEndpoint, NotifierType
from failover.model.text import join_abbreviated, one_line
from failover.model.values import value_type
from failover.paging.messages import headline, plain_text, sentences
from failover.policy.endpoints import signing_key

PAGERDUTY_SEVERITIES = {"page": "critical", "warn": "warning", "info": "info"}
PAGERDUTY_KEY_MAX, PAGERDUTY_SUMMARY_MAX = 255, 1024
SLACK_HEADER_MAX, SLACK_SECTION_MAX = 150, 3000
ALERTS_PATH = "/api/v2/alerts"
RETRY_AFTER_MAX_S = 900.0
QUOTED_MAX = 160
LEAK_CHARS_MIN = 8
"""An answer that repeats so many characters of a secret in a row is not quoted."""


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class PagerRequest:
    """A POST of JSON. It holds secrets."""

    url: str
    body: bytes
    headers: Mapping[str, str] = field(default_factory=dict)


@value_type
class ReceiverAnswer:
    status: int
    body: bytes = b""
    retry_after: str = ""


def _json(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


def _is_url(text: str) -> bool:
    return text.startswith(("http://", "https://"))


def pager_key(message: Message) -> str:
    """The message's key, shortened to PagerDuty's limit. A hash keeps long keys distinct."""
    key = message.key.encode()
    if len(key) <= PAGERDUTY_KEY_MAX:
        return message.key
    return f"{key[:200].decode(errors='ignore')}/{hashlib.sha256(key).hexdigest()[:32]}"


def pagerduty(message: Message, endpoint: NotifierEndpoint, now: datetime) -> PagerRequest:
    """Build a request for PagerDuty's Events API v2."""
    key = pager_key(message)
    body: dict[str, Any] = {"routing_key": endpoint.secret, "dedup_key": key, "event_action": "resolve"}
    if message.event is MessageEvent.FIRING:
        links = (("Live page", message.link), ("Runbook", message.runbook))
        body |= {
            "event_action": "trigger",
            "client": "failover",
            **({"client_url": message.link} if message.link else {}),
            "links": [{"href": url, "text": text} for text, url in links if _is_url(url)],
            "payload": {
                "summary": one_line(headline(message), PAGERDUTY_SUMMARY_MAX),
                "source": message.fleet,
                "severity": PAGERDUTY_SEVERITIES[message.severity],
                "timestamp": to_plain(message.since),
                "class": message.code,
                "component": one_line(message.subject or message.fleet, PAGERDUTY_KEY_MAX),
                "custom_details": {
                    "details": " ".join(sentences(message)),
                    "commands": list(message.commands),
                    "runbook": message.runbook,
                    "applications": join_abbreviated(message.applications, 50),
                },
            },
        }
    return PagerRequest(url=endpoint.url, body=_json(body))


def escape_mentions_and_links(text: str) -> str:
    """Insert an invisible joiner wherever a chat client would turn the text into a mention or a link."""
    text = re.sub(r"(?<![a-z0-9])@(?=\w)|@(?=(?:channel|here|everyone|all)\b)", "@\u2060", text)
    return text.replace("://", ":\u2060//").replace("](", "]\u2060(").replace("www.", "www\u2060.")


def _escape_for_slack(text: str, longest: int) -> str:
    escaped = escape_mentions_and_links(text).replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
    return escaped if len(escaped) <= longest else re.sub(r"&\w*$", "", escaped[: longest - 1]) + "…"


def slack(message: Message, endpoint: NotifierEndpoint, now: datetime) -> PagerRequest:
    """Build a request for a Slack incoming webhook. Only the links to the runbook and the live page are markup."""

    def block(kind: str, text: str, longest: int = SLACK_SECTION_MAX) -> dict[str, Any]:
        return {
            "type": kind,
            "text": {"type": "plain_text", "text": _escape_for_slack(text, longest), "emoji": False},
        }

    blocks = [
        block("header", headline(message), SLACK_HEADER_MAX),
        block("section", "\n".join(sentences(message))),
        block("section", "\n".join(("Run:", *message.commands))),
    ]
    links = [
        f"<{url.replace('&', '&amp;')}|{text}>" if _is_url(url) else f"{text}: {url}"
        for text, url in (("Runbook", message.runbook), ("Live page", message.link))
        if url
    ]
    blocks.append(
        {"type": "context", "elements": [{"type": "mrkdwn", "verbatim": True, "text": " · ".join(links)}]}
    )
    body = {
        "text": _escape_for_slack(headline(message), SLACK_SECTION_MAX),
        "blocks": blocks,
        **dict.fromkeys(("mrkdwn", "unfurl_links", "unfurl_media"), False),
    }
    return PagerRequest(url=endpoint.url, body=_json(body))


def alertmanager(message: Message, endpoint: NotifierEndpoint, now: datetime) -> PagerRequest:
    """Build a request for Alertmanager's API v2. The labels identify the alert, so they stay the same for all messages of a key."""
    resolved = message.event is MessageEvent.RESOLVED
    ends = min(now, message.ended or now) if resolved else now + timedelta(seconds=message.valid_s)
    labels = {
        "alertname": "FailoverHeartbeat" if message.event is MessageEvent.HEARTBEAT else "Failover",
        "fleet": message.fleet,
        "severity": message.severity,
        "code": message.code,
        "subject": message.subject,
        "key": message.key,
    }
    annotations = {
        "summary": message.title,
        "description": plain_text(message),
        "runbook_url": message.runbook,
        "applications": join_abbreviated(message.applications, 50),
    }
    alert = {
        "labels": {name: value for name, value in labels.items() if value},
        "annotations": {name: value for name, value in annotations.items() if value},
        "startsAt": to_plain(min(message.since, now, ends)),
        "endsAt": to_plain(ends),
        **({"generatorURL": message.link} if message.link else {}),
    }
    parts = urlsplit(endpoint.url)
    url = parts._replace(path=parts.path.rstrip("/").removesuffix(ALERTS_PATH) + ALERTS_PATH).geturl()
    headers = {"Authorization": f"Bearer {endpoint.secret}"} if endpoint.secret else {}
    return PagerRequest(url=url, body=_json([alert]), headers=headers)


def signature(secret: str, message_id: str, timestamp: int, body: bytes) -> str:
    """Sign a message according to the Standard Webhooks specification 1.0."""
    signed = hmac.digest(signing_key(secret), f"{message_id}.{timestamp}.".encode() + body, "sha256")
    return f"v1,{base64.b64encode(signed).decode()}"


def webhook(message: Message, endpoint: NotifierEndpoint, now: datetime) -> PagerRequest:
    """Build a request in the Standard Webhooks format. Each attempt to send a message has the same `webhook-id`."""
    data = {key: value for key, value in to_plain(message).items() if key != "valid_s"}
    at = message.ended if message.event is MessageEvent.RESOLVED else message.began
    body = _json({"type": f"failover.{message.event}", "timestamp": to_plain(at), "data": data})
    name = f"{message.key} {message.began.isoformat()} {message.event}"
    message_id, timestamp = f"msg_{hashlib.sha256(name.encode()).hexdigest()[:32]}", int(now.timestamp())
    headers = {"webhook-id": message_id, "webhook-timestamp": str(timestamp)}
    if endpoint.secret:
        headers["webhook-signature"] = signature(endpoint.secret, message_id, timestamp, body)
    return PagerRequest(url=endpoint.url, body=body, headers=headers)


REQUESTS: Mapping[NotifierType, Callable[[Message, NotifierEndpoint, datetime], PagerRequest]] = {
    NotifierType.PAGERDUTY: pagerduty,
    NotifierType.SLACK: slack,
    NotifierType.ALERTMANAGER: alertmanager,
    NotifierType.WEBHOOK: webhook,
}


def require_accepted(
    kind: NotifierType, answer: ReceiverAnswer, endpoint: NotifierEndpoint, now: datetime
) -> None:
    """Raises a TargetError unless the answer says that the receiver has the message."""
    status, said = answer.status, f"HTTP {answer.status}{_safe_excerpt(answer.body, endpoint)}"
    if 200 <= status < 300:
        if not _is_confirmation(kind, answer):
            raise OutcomeUnknown(f"the response is not a valid {kind} confirmation ({said})")
    elif 300 <= status < 400:
        raise Rejected(
            f"the receiver redirects (HTTP {status}), and redirects are not followed in order to "
            "protect secrets: configure the notifier with the new URL"
        )
    elif status == 429 or (status >= 500 and answer.retry_after):
        raise Throttled(
            f"the receiver asked to retry later ({said})",
            retry_after_s=_parse_retry_after(answer.retry_after, now),
        )
    elif 400 <= status < 500 and status not in (408, 425):
        raise Rejected(f"the receiver rejected the notification ({said})")
    else:
        raise Unavailable(f"the receiver returned an error ({said})")


def _is_confirmation(kind: NotifierType, answer: ReceiverAnswer) -> bool:
    """Whether the body is this receiver's confirmation. The status is not enough, because a proxy's login page also returns 200."""
    text = answer.body.strip()
    try:
        data = json.loads(text)
    except ValueError, RecursionError:
        data = None
    fields = data if isinstance(data, dict) else {}
    if kind is NotifierType.PAGERDUTY:
        return fields.get("status") == "success" or (answer.status == 202 and not text)
    if kind is NotifierType.SLACK:
        return text == b"ok" or True in (fields.get("ok"), fields.get("success"))
    return kind is NotifierType.WEBHOOK or not text or isinstance(data, dict)


def _parse_retry_after(header: str, now: datetime) -> float | None:
    """Parse a `Retry-After` header, which holds seconds or a date; None if it is invalid."""
    try:
        seconds = int(header) if header.isdecimal() else (parsedate_to_datetime(header) - now).total_seconds()
    except ValueError, TypeError, OverflowError:
        return None
    return float(min(max(0, seconds), RETRY_AFTER_MAX_S))


def _safe_excerpt(body: bytes, endpoint: NotifierEndpoint) -> str:
    """Return the start of a response body for error messages, or "" if it is HTML or repeats part of the secret or the URL."""
    text = one_line(body.decode(errors="replace").strip(), QUOTED_MAX)
    parts = urlsplit(endpoint.url)
    login = (
        base64.b64encode(unquote(f"{parts.username}:{parts.password}").encode()).decode()
        if parts.username
        else ""
    )
    secrets = (endpoint.secret, endpoint.url, unquote(endpoint.url), parts.password or "", login)
    leaks = any(
        secret[at : at + LEAK_CHARS_MIN] in text
        for secret in secrets
        if secret
        for at in range(max(1, len(secret) - LEAK_CHARS_MIN + 1))
    )
    return f": {text}" if text and not leaks and not text.startswith("<") else ""
