"""Receivers of notifications, and the messages that they get."""

from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum

from failover.model.codec import later
from failover.model.values import value_type


class NotifierType(StrEnum):
    """The protocol of a receiver."""

    PAGERDUTY = "pagerduty"
    SLACK = "slack"
    ALERTMANAGER = "alertmanager"
    WEBHOOK = "webhook"
    APPRISE = "apprise"


@value_type
class Notifier:
    """One receiver of notifications. `severities`, `applications`: filters. Empty `applications` means all, including conditions
    that name none.

    `otherwise`: the fallback notifier for messages that this notifier does not take. `heartbeat_s`: 0 for no heartbeat.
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
    routes_by_code: bool | None = later(None)
    """None if the policy does not say."""

    @property
    def may_route_by_code(self) -> bool:
        """Whether pages with different codes may reach different people. A webhook's receiver is unknown, so it may."""
        if self.routes_by_code is None and self.type is NotifierType.WEBHOOK:
            return True
        return bool(self.routes_by_code) or self.type is NotifierType.ALERTMANAGER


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


@value_type
class Message:
    """One notification. All messages about one alert have the same `key` and `began`.

    `title`: what happened, in a line. `details`: sentences, including what automation does. `runbook`: a URL or a file name.
    `link`: the address of the live page. `valid_s`: how long the message stays valid unless it is repeated.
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
