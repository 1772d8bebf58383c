"""Who is paged when, by the shipped controller in virtual time. The receivers are the witnesses."""

import json
from dataclasses import replace

import pytest

from failover.lab.virtual import run_virtual
from failover.model.errors import OutcomeUnknown, Rejected, StoreUnavailable, Throttled, Unavailable
from failover.model.journal import RunState
from failover.model.notifier import MessageEvent, Notifier, NotifierType
from failover.model.policy import Mode
from failover.model.timing import Timing
from failover.status.conditions import conditions_of
from tests.controller.test_region_loss_in_virtual_time import PERSON, runs
from tests.paging.stories import (
    CHAT,
    INCIDENT,
    PAGER,
    a_told_fleet,
    flap_three_times,
    many_applications,
)
from tests.support.fake_fleet import FakeFleet


def events(fleet: FakeFleet, notifier: str = "pager") -> list[str]:
    return [one.message.event for one in fleet.receivers.received if one.notifier == notifier]


def sentence(fleet: FakeFleet, code: str) -> str:
    found = conditions_of(fleet.controller.status(), fleet.clock.now().wall.timestamp())
    return next((one.sentence for one in found if one.code == code), "")


@pytest.mark.parametrize("mode", [Mode.AUTO, Mode.APPROVE, Mode.RECOMMEND])
def test_a_region_that_flaps_pages_once_and_once_for_each_later_decision(mode: Mode) -> None:
    async def story() -> None:
        fleet = await many_applications(12, mode, Timing())
        decisions = await flap_three_times(fleet, down_s=70, up_s=90)
        pages = fleet.receivers.pages("pager")
        assert (pages[0], len(pages), decisions > 0) == (INCIDENT, max(1, decisions), mode is Mode.APPROVE), (
            pages
        )
        assert ("pager", f"failover/test/{INCIDENT}") in fleet.receivers.open, "north is held down"
        await fleet.clock.sleep(60)
        await fleet.controller.command({**PERSON, "verb": "ack"})
        await fleet.until(lambda: not fleet.receivers.open, seconds=400, step=5)
        assert fleet.receivers.pages("pager") == pages
        await fleet.stop()

    run_virtual(story())


def test_a_page_says_what_happened_what_automation_does_and_what_to_type() -> None:
    async def story() -> None:
        fleet = await a_told_fleet(mode=Mode.RECOMMEND)
        fleet.kill_cluster("north-1")
        judged = lambda: fleet.controller.context.judgement.of_cluster("north-1").confirmed  # noqa: E731
        await fleet.until(judged, seconds=60)
        assert await fleet.until(lambda: fleet.receivers.received, seconds=30) < 2
        message = fleet.receivers.received[0].message
        assert message.title.startswith("Region north is D")
        assert any("does not move shop: you" in one for one in message.details)
        assert message.commands[0] == "failover evacuate region/north"
        assert (message.runbook, message.applications) == ("runbooks/region-lost.md", ("shop",))
        await fleet.stop()

    run_virtual(story())


def test_a_dead_receiver_delays_no_failover_and_gets_its_messages_in_order_from_the_next_leader() -> None:
    async def story() -> None:
        fleet = await a_told_fleet(replace(PAGER, otherwise="chat"), CHAT)
        fleet.receivers.faults["pager"] = lambda: Unavailable("the receiver cannot be reached")
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: runs(fleet) and runs(fleet)[0].state is RunState.DONE, seconds=15)
        await fleet.until(lambda: fleet.receivers.pages("chat") == [INCIDENT], seconds=40)
        assert "Notifier pager fails: the receiver cannot be reached. Its messages go to chat" in sentence(
            fleet, "notifier"
        )
        fleet.revive_cluster("north-1")
        await fleet.until(lambda: events(fleet, "chat") == ["firing", "resolved"], seconds=400, step=1)
        await fleet.crash()
        fleet.boot()
        fleet.receivers.faults.clear()
        await fleet.clock.sleep(30)
        assert events(fleet) == ["firing", "resolved"]
        assert "alert ended at" in fleet.receivers.received[-2].message.details[0]
        assert sentence(fleet, "notifier") == ""
        await fleet.stop()

    run_virtual(story())


def test_a_new_leader_neither_pages_again_nor_resolves_what_it_has_not_judged() -> None:
    async def story() -> None:
        fleet = await a_told_fleet(mode=Mode.RECOMMEND)
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(30)
        await fleet.crash()
        version, text = fleet.disk.documents["outbox"]
        fleet.disk.documents["outbox"] = (
            version + 1,
            json.dumps(json.loads(text) | {"of_a_later_release": 1}),
        )
        fleet.boot()
        await fleet.clock.sleep(200)
        assert events(fleet) == ["firing"]
        fleet.revive_cluster("north-1")
        await fleet.until(lambda: events(fleet) == ["firing", "resolved"], seconds=400, step=1)
        await fleet.stop()

    run_virtual(story())


def test_a_refused_message_goes_to_otherwise_at_once_and_the_status_says_so() -> None:
    async def story() -> None:
        fleet = await a_told_fleet(replace(PAGER, otherwise="chat"), CHAT)
        asked = []
        fleet.receivers.faults["pager"] = lambda: (
            asked.append(1) or Rejected("the receiver refuses (HTTP 400)")
        )
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: asked, seconds=30)
        await fleet.until(lambda: fleet.receivers.pages("chat") == [INCIDENT], seconds=1)
        await fleet.clock.sleep(100)
        assert len(asked) == 1
        assert "HTTP 400" in sentence(fleet, "notifier")
        fleet.receivers.faults.clear()
        await fleet.controller.command({**PERSON, "verb": "notify-test", "name": "pager"})
        await fleet.until(lambda: INCIDENT in fleet.receivers.pages("pager"), seconds=2)
        assert sentence(fleet, "notifier") == ""
        await fleet.stop()

    run_virtual(story())


def test_retry_after_is_kept_and_a_message_that_broke_off_comes_again_under_its_key() -> None:
    async def story() -> None:
        fleet = await a_told_fleet()
        errors, times = [Throttled("wait", retry_after_s=77), OutcomeUnknown("broke off")], []
        fleet.receivers.faults["pager"] = lambda: (
            times.append(fleet.clock.now().mono) or (errors.pop(0) if errors else None)
        )
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(150)
        assert 77 <= times[1] - times[0] < 80
        assert (events(fleet), fleet.receivers.pages("pager")) == (["firing", "firing"], [INCIDENT])
        await fleet.stop()

    run_virtual(story())


def test_without_a_store_messages_go_from_memory_and_a_standby_says_that_no_controller_acts(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def away(*_: object, **__: object) -> None:
        raise StoreUnavailable("the store is locked")

    async def story() -> None:
        fleet = await a_told_fleet()
        for method in ("get", "cas", "renew", "acquire", "append_batch"):
            monkeypatch.setattr(fleet.controller.ports.store, method, away)
        await fleet.until(lambda: "no-controller" in fleet.receivers.pages("pager"), seconds=40)
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: INCIDENT in fleet.receivers.pages("pager"), seconds=20)
        (detail,) = fleet.receivers.received[-1].message.details
        assert "no controller is the leader" in detail
        monkeypatch.undo()
        fleet.revive_cluster("north-1")
        await fleet.until(lambda: not fleet.receivers.open, seconds=500, step=1)
        await fleet.stop()

    run_virtual(story())


def test_heartbeats_come_while_a_controller_acts_and_alerts_are_repeated() -> None:
    async def story() -> None:
        switch = Notifier(name="switch", type=NotifierType.WEBHOOK, severities=(), heartbeat_s=60)
        fleet = await a_told_fleet(switch, Notifier(name="alerts", type=NotifierType.ALERTMANAGER))
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(200)
        assert events(fleet, "switch") == [MessageEvent.HEARTBEAT] * 4
        assert events(fleet, "alerts") == [MessageEvent.FIRING] * 4
        await fleet.crash()
        await fleet.clock.sleep(200)
        assert len(fleet.receivers.received) == 8
        await fleet.stop()

    run_virtual(story())


def test_severity_and_applications_choose_the_receivers() -> None:
    async def story() -> None:
        fleet = await a_told_fleet(
            PAGER,
            replace(CHAT, severities=("page", "warn")),
            replace(PAGER, name="shop", applications=("shop",), severities=("page", "warn")),
            replace(PAGER, name="other", applications=("other",)),
        )
        await fleet.controller.command({**PERSON, "verb": "pause", "reason": "upgrade"})
        await fleet.clock.sleep(40)
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(60)
        told = {name: fleet.receivers.pages(name) for name in ("pager", "chat", "shop", "other")}
        needs = [INCIDENT]
        assert told == {"pager": needs, "chat": ["paused/warn", *needs], "shop": needs, "other": []}
        await fleet.stop()

    run_virtual(story())
