"""Each type of notifier against receivers that keep their limits, and against receivers that misbehave."""

import os
import socket
import time
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from failover.controller.clock import SystemClock
from failover.model.errors import LocalFault, OutcomeUnknown, Rejected, Throttled, Unavailable
from failover.model.notifier import Message, MessageEvent, Notifier, NotifierType
from failover.notifiers.sender import NetworkSender
from failover.paging.requests import signature
from tests.notifiers.standins import ROUTING_KEY, SLACK_PATH, StandIns, markup_in, write_reply

NOW = datetime(2026, 1, 1, tzinfo=UTC)
MESSAGE = Message(
    key="failover/test/incident/north",
    event=MessageEvent.FIRING,
    fleet="test",
    code="incident",
    severity="page",
    title="Region north is DOWN",
    began=NOW,
    since=NOW,
    commands=("failover status",),
    runbook="https://page.test/runbooks/region-lost.md",
    link="https://page.test",
)
HOSTILE = "<!channel> <@U123> @here <https://evil.test|click> *bold* [x](https://evil.test) & " * 200
SECRET = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
send = NetworkSender(SystemClock(), deadline_s=600).send
"""Waits for the receiver, however busy the machine is. Tests of the deadline set their own."""


def private(path: Path, text: str, encoding: str = "utf-8") -> str:
    path.write_text(text, encoding=encoding)
    path.chmod(0o600)
    return str(path)


def pagerduty(standins: StandIns, folder: Path, key: str = ROUTING_KEY) -> Notifier:
    return Notifier(
        name="pager",
        type=NotifierType.PAGERDUTY,
        url=f"{standins.url}/v2/enqueue",
        secret_file=private(folder / "key", key),
    )


def slack(standins: StandIns, folder: Path, path: str = SLACK_PATH) -> Notifier:
    return Notifier(
        name="chat", type=NotifierType.SLACK, url_file=private(folder / "url", standins.url + path)
    )


async def test_only_a_receiver_that_the_network_does_not_reach_is_cut_off(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    sender = NetworkSender(SystemClock(), deadline_s=2)
    with socket.create_server(("127.0.0.1", 0), backlog=0) as server:
        url = f"http://127.0.0.1:{server.getsockname()[1]}/hook"
        hook = Notifier(name="hook", type=NotifierType.WEBHOOK, url=url)
        assert not await sender.is_cut_off(hook)
        assert await sender.is_cut_off(hook)  # the backlog is full, so packets are dropped
    assert not await sender.is_cut_off(hook)  # refused


async def test_pagerduty_takes_the_longest_message_and_resolves_it_under_its_key(
    standins: StandIns, tmp_path: Path
) -> None:
    notifier = pagerduty(standins, tmp_path)
    message = replace(
        MESSAGE, key="ü" * 400, title=HOSTILE, applications=tuple(f"app-{n}" for n in range(100_000))
    )
    await send(notifier, message)
    await send(notifier, message)
    assert len(standins.pages) == len(standins.incidents) == 1
    await send(notifier, replace(message, event=MessageEvent.RESOLVED, ended=NOW))
    assert not standins.incidents
    with pytest.raises(Rejected, match="HTTP 400: Invalid routing key"):
        await send(pagerduty(standins, tmp_path, "f" * 32), message)


async def test_text_from_clusters_is_no_markup_in_slack(standins: StandIns, tmp_path: Path) -> None:
    notifier = slack(standins, tmp_path)
    await send(notifier, replace(MESSAGE, title=HOSTILE, details=(HOSTILE,), commands=(HOSTILE,)))
    assert markup_in(standins.taken[0].body) == [
        f"<{MESSAGE.runbook}|Runbook>",
        "<https://page.test|Live page>",
    ]
    standins.taken[0] = replace(standins.taken[0], at=time.time() + 60)
    with pytest.raises(Throttled) as throttled:
        await send(notifier, MESSAGE)
    assert throttled.value.retry_after_s == 1
    with pytest.raises(Rejected, match="HTTP 410: channel_is_archived"):
        await send(replace(notifier, url_file="", url=f"{standins.url}/services/T0/B0/old"), MESSAGE)


async def test_a_webhook_is_signed_and_each_attempt_has_the_same_id(
    standins: StandIns, tmp_path: Path
) -> None:
    known = signature(SECRET, "msg_p5jXN8AQM9LWM0D4loKWxJek", 1614265330, b'{"test": 2432232314}')
    assert known == "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=", "the test vector of Standard Webhooks"
    file = private(tmp_path / "secret", f"{SECRET}\r\n", "utf-16")
    notifier = Notifier(name="hook", type=NotifierType.WEBHOOK, url=f"{standins.url}/hook", secret_file=file)
    for message in (MESSAGE, MESSAGE, replace(MESSAGE, event=MessageEvent.RESOLVED, ended=NOW)):
        await send(notifier, message)
    first, again, resolved = (one.headers["webhook-id"] for one in standins.taken)
    assert first == again != resolved
    last = standins.taken[-1]
    assert last.headers["webhook-signature"] == signature(
        SECRET, resolved, int(last.headers["webhook-timestamp"]), last.raw
    )
    assert (last.body["type"], last.body["data"]["key"]) == ("failover.resolved", MESSAGE.key)


async def test_apprise_delivers_and_its_failure_is_no_success(standins: StandIns, tmp_path: Path) -> None:
    url = standins.url.replace("http", "json")
    notifier = Notifier(
        name="mail", type=NotifierType.APPRISE, url_file=private(tmp_path / "url", f"{url}/apprise")
    )
    await send(notifier, MESSAGE)
    assert standins.taken[0].body["title"] == "[test] Region north is DOWN"
    assert f"Runbook: {MESSAGE.runbook}" in standins.taken[0].body["message"]
    standins.instead["/apprise"] = lambda handler: write_reply(handler, 500)
    with pytest.raises(Unavailable):
        await send(notifier, MESSAGE)
    with pytest.raises(LocalFault, match="does not understand"):
        await send(replace(notifier, url_file="", url="nosuch://x"), MESSAGE)


@pytest.mark.parametrize(
    ("answer", "error", "words"),
    [
        (lambda handler: time.sleep(3), OutcomeUnknown, "does not answer within 1 s"),
        (lambda handler: None, OutcomeUnknown, "interrupted"),
        (
            lambda handler: handler.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nok"),
            OutcomeUnknown,
            "interrupted",
        ),
        (lambda handler: handler.wfile.write(b"\x00\xff garbage\r\n\r\n"), OutcomeUnknown, "not valid HTTP"),
        (
            lambda handler: write_reply(handler, 200, "<html>" + "log in " * 10**6),
            OutcomeUnknown,
            "not a valid slack confirmation",
        ),
        (lambda handler: write_reply(handler, 307, "", {"Location": "/elsewhere"}), Rejected, "redirects"),
        (
            lambda handler: write_reply(handler, 404, f"no route {handler.path}"),
            Rejected,
            r"rejected.* \(HTTP 404\)",
        ),
        (lambda handler: write_reply(handler, 500, "\x1b[31m"), Unavailable, "HTTP 500"),
        (
            lambda handler: write_reply(handler, 503, "", {"Retry-After": "Fri, 01 Jan 2100 00:00:00 GMT"}),
            Throttled,
            "503",
        ),
    ],
)
async def test_a_receiver_that_misbehaves_gets_a_sentence_without_the_secret(
    standins: StandIns, tmp_path: Path, answer: object, error: type[Exception], words: str
) -> None:
    standins.instead[SLACK_PATH] = answer
    deadline_s = 1 if "within" in words else 10
    with pytest.raises(error, match=words) as raised:
        await NetworkSender(SystemClock(), deadline_s=deadline_s).send(slack(standins, tmp_path), MESSAGE)
    assert "s3cr3t" not in str(raised.value)
    assert str(raised.value).isprintable()
    assert not standins.taken


async def test_a_secret_file_that_others_may_read_is_told_and_loses_no_page(
    standins: StandIns, tmp_path: Path
) -> None:
    notifier = pagerduty(standins, tmp_path)
    (tmp_path / "key").chmod(0o644)
    assert "may be read by others (mode 0644)" in await NetworkSender(SystemClock()).check(notifier)
    await send(notifier, MESSAGE)
    assert standins.pages == [MESSAGE.key]
    (tmp_path / "key").chmod(0o666)
    with pytest.raises(LocalFault, match="world-writable"):
        await send(notifier, MESSAGE)
