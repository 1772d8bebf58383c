"""Each pager of apprise, judged by what it has open. A fake replaces the transport of `requests`, so nothing is sent."""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import pytest
import requests
from apprise.plugins import N_MGR

from failover.controller.clock import SystemClock
from failover.controller.notifications.trial import send_trials
from failover.model.errors import Unavailable
from failover.model.notifier import Message, MessageEvent, Notifier, NotifierType
from failover.notifiers.by_apprise import PAGERS, send_by_apprise
from failover.notifiers.sender import NetworkSender
from tests.notifiers.test_sender import MESSAGE, NOW, private
from tests.support.policies import policy

UUID = "01234567-89ab-cdef-0123-456789abcdef"
APPROVAL = replace(MESSAGE, key="failover/test/approval/run 1?#", code="approval")
"""Has the title of MESSAGE, so that only the key tells them apart."""


@dataclass(frozen=True)
class Api:
    """A vendor's API: the field that identifies a page, the field and value that close it, and what marks it as urgent."""

    url: str
    key: str
    closes: tuple[str, str] | None
    urgent: str = ""


APIS = {
    "amonit": Api("amonit://token@instance", "alias", ("action", "resolve"), '"P1"'),
    "firehydrant": Api("firehydrant://token", "idempotency_key", ("status", "CLOSED"), '"HIGH"'),
    "goalert": Api(f"goalert://127.0.0.1/{UUID}", "dedup", ("action", "close")),
    "goalerts": Api(f"goalerts://127.0.0.1/{UUID}", "dedup", ("action", "close")),
    "ilert": Api("ilert://key", "alertKey", ("eventType", "RESOLVE"), '"HIGH"'),
    "incidentio": Api("incidentio://source/token", "deduplication_key", ("status", "resolved")),
    "jira": Api("jira://key", "alias", None, '"P1"'),
    "opsgenie": Api("opsgenie://key", "alias", None, '"P1"'),
    "opsimate": Api("opsimate://key@127.0.0.1", "id", ("status", "resolved"), '"critical"'),
    "opsimates": Api("opsimates://key@127.0.0.1", "id", ("status", "resolved"), '"critical"'),
    "pagerduty": Api("pagerduty://routing@key", "dedup_key", ("event_action", "resolve"), '"critical"'),
    "pagertree": Api("pagertree://int_0123456789", "id", ("event_type", "resolve"), '"critical"'),
    "signl4": Api("signl4://secret", "X-S4-ExternalID", ("X-S4-Status", "resolved")),
    "splunk": Api("splunk://routing@key", "entity_id", ("message_type", "RECOVERY"), '"CRITICAL"'),
    "squadcast": Api("squadcast://key", "event_id", ("status", "resolve"), '"P1"'),
    "teampager": Api("teampager://0123456789/tpwh_secret", "dedupKey", ("status", "resolved")),
    "victorops": Api("victorops://routing@key", "entity_id", ("message_type", "RECOVERY"), '"CRITICAL"'),
}


@dataclass
class FakePager:
    """`open`: the request that opened each page. Like the vendors, it ignores a second request for an open key."""

    api: Api
    open: dict[str, dict[str, Any]] = field(default_factory=dict)
    received: list[requests.PreparedRequest] = field(default_factory=list)
    status: int = 200

    def send(self, request: requests.PreparedRequest, **_: object) -> requests.Response:
        self.received.append(request)
        body = json.loads(request.body or "{}")
        if closing := re.search(r"/v2/alerts/([^/?]+)/close\?identifierType=alias$", request.path_url):
            assert request.headers["Authorization"] == "GenieKey key"
            self.open.pop(unquote(closing[1]), None)
        elif self.api.closes in body.items():
            self.open.pop(body[self.api.key], None)
        else:
            self.open.setdefault(body.get(self.api.key) or str(len(self.received)), body)
        answer = requests.Response()
        answer.status_code, answer._content, answer.request = self.status, b'{"requestId": "1"}', request
        return answer


PagerFactory = Callable[[str], FakePager]


@pytest.fixture(autouse=True)
def fake_pager(monkeypatch: pytest.MonkeyPatch) -> PagerFactory:
    def install(scheme: str) -> FakePager:
        pager = FakePager(APIS[scheme])
        monkeypatch.setattr(requests.adapters.HTTPAdapter, "send", pager.send)
        return pager

    install("opsgenie")  # also a test that asks for no pager must not reach the network
    return install


def ended(message: Message) -> Message:
    return replace(message, event=MessageEvent.RESOLVED, ended=NOW)


def test_every_scheme_that_takes_a_key_is_covered() -> None:
    """Fails when a new version of apprise brings another pager."""
    keyed = set()
    for plugin in N_MGR.plugins():
        if {"dedup", "alias", "entity_id", "external_id"} & plugin.template_args.keys():
            keyed |= plugin.schemas(plugin)
    assert keyed == PAGERS.keys() == APIS.keys()


@pytest.mark.parametrize("scheme", APIS)
async def test_the_end_of_a_page_or_a_test_resolves_it_alone(
    fake_pager: PagerFactory, tmp_path: Path, scheme: str
) -> None:
    pager, clock = fake_pager(scheme), SystemClock()
    url_file = private(tmp_path / "url", pager.api.url)
    notifier = Notifier(name="pager", type=NotifierType.APPRISE, url_file=url_file)

    async def send_as_a_new_leader(message: Message) -> None:
        await NetworkSender(clock, deadline_s=600).send(notifier, message)

    await send_as_a_new_leader(MESSAGE)
    (outage,) = pager.open
    assert pager.api.urgent in json.dumps(pager.open[outage])
    await send_as_a_new_leader(replace(MESSAGE, title="The same page in other words"))
    await send_as_a_new_leader(APPROVAL)
    assert len(pager.open) == 2
    await send_as_a_new_leader(ended(APPROVAL))
    assert list(pager.open) == [outage]

    sender = NetworkSender(clock, deadline_s=600)
    (trial,) = await send_trials(policy(notifiers=(notifier,)), sender, clock, name="", actor="ada", hold_s=0)
    assert (trial["resolved"], list(pager.open)) == (True, [outage])
    await send_as_a_new_leader(ended(MESSAGE))
    assert not pager.open


@pytest.mark.parametrize("scheme", APIS)
@pytest.mark.parametrize(("severity", "code"), [("warn", "name-lacks"), ("info", "drill-began")])
def test_a_lesser_alert_arrives_without_urgency_and_is_closed(
    fake_pager: PagerFactory, scheme: str, severity: str, code: str
) -> None:
    pager, message = fake_pager(scheme), replace(MESSAGE, severity=severity, code=code)
    send_by_apprise(pager.api.url, message)
    (request,) = pager.open.values()
    assert not pager.api.urgent or pager.api.urgent not in json.dumps(request)
    send_by_apprise(pager.api.url, ended(message))
    assert not pager.open


@pytest.mark.parametrize(
    ("scheme", "url", "kept"),
    [
        ("splunk", "splunk://routing@key/fixed?action=critical", "CRITICAL"),
        ("splunk", "https://alert.victorops.com/integrations/generic/20131114/alert/key/routing", "CRITICAL"),
        (
            "opsgenie",
            "OPSGENIE://key/@first/@second?alias=fixed&priority=P2&region=eu",
            '"P2".*first.*second',
        ),
        ("pagerduty", "pagerduty://routing@key?dedup=fixed&action=trigger&+team=shop", "shop"),
        ("pagertree", "pagertree://int_0123456789?tid=fixed&urgency=high", '"high"'),
        ("signl4", "signl4://secret?external_id=fixed&status=new", '"new"'),
    ],
)
def test_a_url_keeps_its_settings_but_cannot_merge_pages_or_keep_them_open(
    fake_pager: PagerFactory, scheme: str, url: str, kept: str
) -> None:
    pager = fake_pager(scheme)
    for message in (MESSAGE, APPROVAL, ended(APPROVAL)):
        send_by_apprise(url, message)
    (request,) = pager.open.values()
    assert re.search(kept, json.dumps(request))
    assert len({request.url.split("/")[2] for request in pager.received}) == 1, "all go to the same region"


@pytest.mark.parametrize("scheme", APIS)
def test_a_refused_resolution_is_no_success(fake_pager: PagerFactory, scheme: str) -> None:
    pager = fake_pager(scheme)
    pager.status = 401
    with pytest.raises(Unavailable):
        send_by_apprise(pager.api.url, ended(MESSAGE))


def test_a_long_page_keeps_pagerdutys_limits_and_its_command(fake_pager: PagerFactory) -> None:
    pager = fake_pager("pagerduty")
    send_by_apprise(pager.api.url, replace(MESSAGE, key="k" * 400, details=("word " * 300,)))
    ((key, request),) = pager.open.items()
    assert len(key) <= 255
    assert len(request["payload"]["summary"]) <= 1024
    assert "Run: failover status" in request["payload"]["custom_details"]["details"]


def test_of_two_urls_only_the_pager_gets_the_end_of_an_event(fake_pager: PagerFactory) -> None:
    pager, event = fake_pager("opsgenie"), replace(MESSAGE, code="drill-began", severity="info")
    for message in (event, ended(event)):
        send_by_apprise("json://127.0.0.1/chat opsgenie://key", message)
    paths = [request.path_url.split("/")[1] for request in pager.received]
    assert sorted(paths) == ["chat", "v2", "v2"]
