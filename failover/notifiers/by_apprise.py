"""Sends a message through apprise, an optional extra. Its calls block.

apprise identifies a page by its title, at random, or not at all. So each pager gets the message's key instead, and closes the page
with that key. Nothing is remembered between messages, so any controller can close a page.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

from failover.model.errors import LocalFault, Unavailable
from failover.model.notifier import Message, MessageEvent
from failover.paging.alert import EVENT_CODES
from failover.paging.messages import headline, plain_text
from failover.paging.requests import escape_mentions_and_links, pager_key

AppriseSettings = dict[str, Any]
"""One parsed URL: the arguments of its apprise plugin."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Pager:
    """How to open and close a page with one apprise plugin.

    `key`: the argument that identifies the page. `opening`, `closing`: further arguments. `priority`: the argument that takes one of
    `priorities`, for a page, a warning and information. Without `priorities`, apprise derives the priority, or the pager has none.
    """

    key: str = "dedup"
    opening: Mapping[str, object] = field(default_factory=dict)
    closing: Mapping[str, object] = field(default_factory=lambda: {"action": "resolve"})
    priority: str = "priority"
    priorities: tuple[str, ...] = ()


SEVERITIES = ("page", "warn", "info")
# Jira has Opsgenie's API. Without `batch`, each responder gets a request of its own, and the alias drops all but the first.
OPSGENIE = Pager(key="alias", opening={"action": "new", "batch": True}, priorities=("P1", "P3", "P5"))
PAGERS = {
    "amonit": Pager(key="alias", closing={}, priorities=("P1", "P3", "P5")),  # a success closes the page
    "firehydrant": Pager(priorities=("high", "medium", "low")),
    **dict.fromkeys(("goalert", "goalerts"), Pager(closing={"action": "close"})),
    "ilert": Pager(priorities=("high", "low", "low")),
    "incidentio": Pager(),
    **dict.fromkeys(("opsgenie", "jira"), OPSGENIE),
    **dict.fromkeys(("opsimate", "opsimates"), Pager()),
    "pagerduty": Pager(),
    "pagertree": Pager(key="thirdparty", priority="urgency", priorities=("critical", "medium", "low")),
    "signl4": Pager(key="external_id", closing={"status": "resolved"}),
    **dict.fromkeys(("splunk", "victorops"), Pager(key="entity_id")),
    "squadcast": Pager(priorities=("P1", "P3", "P5")),
    "teampager": Pager(),
}
"""By scheme. `policy/lint/notifiers.py` warns of the pagers that take no key."""


def parse_services(urls: str) -> list[AppriseSettings]:
    """Parse one URL or several. Raises LocalFault if apprise is not installed or rejects a URL."""
    try:
        from apprise import Apprise
        from apprise.plugins import url_to_dict
        from apprise.utils.parse import parse_urls
    except ImportError:
        raise LocalFault("apprise is not installed: install failover with its extra `apprise`") from None
    # apprise logs what it rejects, and masks the secrets only in URLs, not in settings.
    if not Apprise().add(urls):
        raise LocalFault("apprise does not understand the URL")
    return [url_to_dict(url) for url in parse_urls(urls)]  # type: ignore[no-untyped-call]


def _open_services(services: list[AppriseSettings]) -> Any:
    from apprise import Apprise

    opened = Apprise()
    if not opened.add(services):
        raise LocalFault(
            "apprise rejects the page's key or priority: install failover with its extra `apprise`"
        )
    return opened


def send_by_apprise(urls: str, message: Message) -> None:
    """Send one message. apprise does not report why a service failed, so every failure counts as temporary."""
    resolved = message.event is MessageEvent.RESOLVED
    to_notify, to_close = [], []
    for settings in parse_services(urls):
        pager = PAGERS.get(settings["schema"])
        if pager is OPSGENIE and resolved:
            to_close.append(settings)
        elif pager is not None:
            to_notify.append(_pager_settings(settings, pager, message))
        elif not (
            resolved and message.code in EVENT_CODES
        ):  # in a chat or mail, an event leaves nothing open
            to_notify.append(settings)
    accepted = [_notify(to_notify, message)] if to_notify else []
    accepted += [_close_by_alias(settings, message) for settings in to_close]
    if not all(accepted):
        raise Unavailable(
            "apprise could not deliver the message; to see why, run the apprise command-line tool with -vv"
        )


def _pager_settings(settings: AppriseSettings, pager: Pager, message: Message) -> AppriseSettings:
    """Add the message's key, and what opens or closes its page. A priority or action in the URL applies to the opening."""
    settings = settings | {pager.key: _alias(message) if pager is OPSGENIE else pager_key(message)}
    if message.event is MessageEvent.RESOLVED:
        return {**settings, **pager.closing}
    defaults = dict(pager.opening)
    if pager.priorities:
        defaults[pager.priority] = pager.priorities[SEVERITIES.index(message.severity)]
    if settings["schema"] == "pagerduty":
        # apprise puts the whole text into the summary, which PagerDuty limits to 1,024 characters.
        defaults["overflow"] = "truncate"
        settings["details"] = {"details": plain_text(message), **settings.get("details", {})}
    return settings | {name: value for name, value in defaults.items() if not settings.get(name)}


def _notify(services: list[AppriseSettings], message: Message) -> bool:
    body = escape_mentions_and_links(plain_text(message))
    for own in filter(None, (message.runbook, message.link)):
        body = body.replace(f": {escape_mentions_and_links(own)}", f": {own}")
    kind = {"page": "failure", "warn": "warning"}.get(message.severity, "info")
    accepted = _open_services(services).notify(
        title=escape_mentions_and_links(headline(message)),
        body=body,
        body_format="text",
        notify_type="success" if message.event is MessageEvent.RESOLVED else kind,
    )
    return bool(accepted)


def _alias(message: Message) -> str:
    """The key without slashes, because it becomes one segment of a URL's path."""
    return pager_key(message).replace("/", ":")


def _close_by_alias(settings: AppriseSettings, message: Message) -> bool:
    """Close an alert of Opsgenie or Jira. apprise closes only alerts that it remembers, and reports success for the others."""
    import requests
    from apprise.plugins.jira import JIRA_API_LOOKUP
    from apprise.plugins.opsgenie import OPSGENIE_API_LOOKUP

    (service,) = _open_services([settings])
    alerts_url = (JIRA_API_LOOKUP if settings["schema"] == "jira" else OPSGENIE_API_LOOKUP)[
        service.region_name
    ]
    try:
        answer = requests.post(
            f"{alerts_url}/{quote(_alias(message), safe='')}/close",
            params={"identifierType": "alias"},
            json={"source": "failover", "note": " ".join(message.details)},
            headers={"Authorization": f"GenieKey {service.apikey}"},
            verify=service.verify_certificate,
            timeout=service.request_timeout,
            allow_redirects=False,
        )
    except requests.RequestException:
        return False
    return answer.status_code in (200, 202)
