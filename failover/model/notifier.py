"""Receivers of notifications, and the messages that they get."""

from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum


class NotifierType(StrEnum):
    """The protocol of a receiver."""

    PAGERDUTY = "pagerduty"
    SLACK = "slack"
    ALERTMANAGER = "alertmanager"
    WEBHOOK = "webhook"
    APPRISE = "apprise"


@dataclass(frozen=True, slots=True, kw_only=True)
class Notifier:
    """One receiver. `severities`: those that it gets. `applications`: () for all, and for conditions that name none.

    `otherwise`: the notifier that gets the messages which this one does not take. `heartbeat_s`: 0 for no heartbeat.
    """

    name: str
    type: NotifierType
    url: str = ""
    url_file: str = ""
    secret_file: str = ""
    ca_file: str = ""
    severities: tuple[str, ...] = ("page",)
    applications: tuple[str, ...] = ()
    otherwise: str = ""
    heartbeat_s: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class NotifierEndpoint:
    """The address and the secret of a notifier, as its files have them. Neither may be shown."""

    url: str
    secret: str = ""


class MessageEvent(StrEnum):
    """The purpose of a message."""

    FIRING = "firing"
    RESOLVED = "resolved"
    HEARTBEAT = "heartbeat"


@dataclass(frozen=True, slots=True, kw_only=True)
class Message:
    """One message. All messages about one matter have the same `key` and `began`.

    `title`: what happened, in a line. `details`: sentences, also on what automation does. `runbook`: a URL, or the name of a
    file. `link`: the address of the live page. `valid_s`: how long a receiver may believe it without hearing it again.
    """

    key: str
    event: MessageEvent
    fleet: str
    code: str
    severity: str
    title: str
    began: datetime
    since: datetime
    ended: datetime | None = None
    subject: str = ""
    details: tuple[str, ...] = ()
    commands: tuple[str, ...] = ()
    applications: tuple[str, ...] = ()
    runbook: str = ""
    link: str = ""
    valid_s: float = 300.0
