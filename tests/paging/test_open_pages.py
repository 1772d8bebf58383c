"""A page that the store lacks is resolved all the same, because a few clusters keep a copy of the open pages."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from failover.lab.fakes.cluster import InMemoryCluster
from failover.lab.fakes.store import StoreDisk
from failover.lab.virtual import run_virtual
from failover.model.fence_copies import CopyKey, encode_copy
from failover.model.ids import ClusterName
from failover.model.notifier import MessageEvent
from failover.paging.alerts import PagingAlert
from failover.paging.open_pages import (
    PAGES_BYTES_MAX,
    PageCopy,
    adopt,
    open_pages,
    pages_that_fit,
    parse_page_copy,
    unrecorded_pages,
)
from failover.paging.outbox import (
    Outbox,
    PageDelivery,
    Thread,
    advance,
    merge_outboxes,
    sendable_messages,
    with_finished,
)
from tests.controller.test_baseline_copies import restore
from tests.paging.stories import CHAT, INCIDENT, PAGER, a_told_fleet
from tests.support.fake_fleet import FakeFleet

NOON = datetime(2026, 1, 1, 12, tzinfo=UTC)
TOPIC = PagingAlert(
    key="refused", code="refused", severity="page", title="A run was refused", details=("A detail.",)
)
SENT = Thread(topic=TOPIC, began=NOON, deliveries=(PageDelivery(notifier="pager", fired=True),))
(PAGE,) = open_pages(Outbox(threads=(SENT,)))
LATER = NOON + timedelta(minutes=1)


def copied(fleet: FakeFleet, cluster: str = "west-1") -> set[str]:
    copy = parse_page_copy(fleet.clusters[ClusterName(cluster)].copies[CopyKey.PAGES])
    return {one.key for one in copy.pages} if copy else set()


def messages(fleet: FakeFleet, notifier: str) -> list[MessageEvent]:
    received = (one for one in fleet.receivers.received if one.notifier == notifier)
    return [one.message.event for one in received if one.message.key.endswith(INCIDENT)]


@pytest.mark.parametrize("still_lost", [True, False])
def test_a_page_that_was_sent_after_the_backup_is_resolved_and_wakes_nobody_again(still_lost: bool) -> None:
    async def story() -> None:
        fleet = await a_told_fleet(PAGER, replace(CHAT, severities=("page",)))
        backup = fleet.disk.copy()
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: INCIDENT in copied(fleet), seconds=60)
        await fleet.clock.sleep(20)
        if not still_lost:
            fleet.revive_cluster("north-1")
        await restore(fleet, backup)
        if still_lost:
            await fleet.clock.sleep(200)
            assert MessageEvent.RESOLVED not in messages(fleet, "pager")
            fleet.revive_cluster("north-1")
        await fleet.until(lambda: MessageEvent.RESOLVED in messages(fleet, "pager"), seconds=600, step=1.0)
        await fleet.until(lambda: INCIDENT not in copied(fleet), seconds=5)
        assert fleet.receivers.pages("pager").count(INCIDENT) == 1
        assert messages(fleet, "chat") == [MessageEvent.FIRING, MessageEvent.RESOLVED]
        await fleet.stop()

    run_virtual(story())


def test_the_pages_of_a_controller_without_store_and_lease_are_resolved_after_its_death() -> None:
    async def story() -> None:
        fleet = await a_told_fleet()
        assert fleet.controller is not None
        store: Any = fleet.controller.ports.store
        store._disk = StoreDisk(trouble="the store does not answer")
        await fleet.until(lambda: "no-controller" in copied(fleet), seconds=60)
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: copied(fleet) >= {"no-controller", INCIDENT}, seconds=30)
        await fleet.clock.sleep(3)
        await fleet.crash()
        fleet.revive_cluster("north-1")
        fleet.boot()
        await fleet.until(lambda: not fleet.receivers.open and not copied(fleet), seconds=500, step=1.0)
        assert messages(fleet, "pager") == [MessageEvent.FIRING, MessageEvent.RESOLVED]
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(("store_returns", "pages"), [(True, 0), (False, 1)])
def test_a_controller_that_was_cut_off_pages_only_if_still_none_acts(store_returns: bool, pages: int) -> None:
    async def story() -> None:
        fleet = await a_told_fleet()
        assert fleet.controller is not None
        store: Any = fleet.controller.ports.store
        disk, store._disk = store._disk, StoreDisk(trouble="the store does not answer")
        fleet.receivers.cut_off = True
        await fleet.clock.sleep(120)
        fleet.receivers.cut_off = False
        await fleet.clock.sleep(15)
        if store_returns:
            store._disk = disk
        await fleet.clock.sleep(60)
        assert fleet.receivers.pages("pager").count("no-controller") == pages
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("store_knows", [True, False])
def test_an_outdated_copy_neither_repeats_a_resolution_nor_hides_the_next_page(store_knows: bool) -> None:
    async def story() -> None:
        fleet = await a_told_fleet()
        west = fleet.clusters[ClusterName("west-1")]
        backup = fleet.disk.copy()
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: INCIDENT in copied(fleet), seconds=60)
        await fleet.clock.sleep(3)
        outdated = west.copies[CopyKey.PAGES]
        fleet.revive_cluster("north-1")
        await fleet.until(lambda: INCIDENT not in copied(fleet), seconds=600, step=1.0)
        west.copies[CopyKey.PAGES] = outdated
        if store_knows:
            await fleet.crash()
            fleet.boot()
            await fleet.until(lambda: INCIDENT not in copied(fleet), seconds=30)
            await fleet.clock.sleep(200)
            assert messages(fleet, "pager") == [MessageEvent.FIRING, MessageEvent.RESOLVED]
        else:
            fleet.kill_cluster("north-1")
            await restore(fleet, backup)
            await fleet.until(lambda: fleet.receivers.pages("pager").count(INCIDENT) == 2, seconds=90)
        await fleet.stop()

    run_virtual(story())


def test_no_page_waits_for_the_copy(monkeypatch: pytest.MonkeyPatch) -> None:
    async def hang(cluster: InMemoryCluster, key: CopyKey) -> None:
        await cluster._world.clock.sleep(3600)

    async def story() -> None:
        fleet = await a_told_fleet()
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: INCIDENT in fleet.receivers.pages("pager"), seconds=30)
        await fleet.stop()

    monkeypatch.setattr(InMemoryCluster, "read_copy", hang)
    run_virtual(story())


@pytest.mark.parametrize(
    ("own", "owed"),
    [
        (SENT, []),
        (replace(SENT, began=LATER), []),
        (replace(SENT, began=LATER, deliveries=(PageDelivery(notifier="pager"),)), [MessageEvent.FIRING]),
        (replace(SENT, began=LATER, ended=LATER, deliveries=()), [MessageEvent.RESOLVED]),
        (
            replace(
                SENT, ended=LATER, deliveries=(PageDelivery(notifier="pager", fired=True, resolved=True),)
            ),
            [],
        ),
    ],
)
def test_a_page_joins_the_thread_that_has_its_key(own: Thread, owed: list[MessageEvent]) -> None:
    outbox = adopt(Outbox(threads=(own,)), [PAGE], {"pager"})
    assert [one.id for one in outbox.threads] == [own.id]
    assert [event for _, event in sendable_messages(outbox, "pager")] == owed
    assert adopt(outbox, [PAGE], {"pager"}) == outbox


def test_a_page_that_was_on_its_way_is_sent_before_it_is_resolved() -> None:
    sending = replace(SENT, ended=LATER, deliveries=(PageDelivery(notifier="pager"),))
    outbox = adopt(Outbox(), open_pages(Outbox(threads=(sending,))), {"pager"})
    assert [event for _, event in sendable_messages(outbox, "pager")] == [MessageEvent.FIRING]


def test_a_page_of_a_notifier_that_was_removed_is_not_adopted() -> None:
    assert adopt(Outbox(), [PAGE], {"chat"}) == Outbox()


def test_a_copy_is_bounded_prefers_pages_and_holds_no_details() -> None:
    warnings = [replace(PAGE, key=f"warning/{number}", severity="warn") for number in range(1000)]
    pages, left_out = pages_that_fit([*warnings, replace(PAGE, began=LATER)])
    text = encode_copy(copy := PageCopy(fleet="production", pages=pages, left_out=left_out))
    assert (pages[0].key, len(pages) + left_out, parse_page_copy(text)) == ("refused", 1001, copy)
    assert len(text) < PAGES_BYTES_MAX + 200
    assert "A detail" not in text


@pytest.mark.parametrize("change", [{"severity": "loud"}, {"code": "incident"}, {"began": "noon"}])
def test_a_copy_with_an_unusable_page_counts_as_damaged(change: dict[str, Any]) -> None:
    assert (
        parse_page_copy(encode_copy(PageCopy(fleet="production", pages=(replace(PAGE, **change),)))) is None
    )


def test_a_restored_page_keeps_the_cause_that_the_leader_finds_for_it() -> None:
    restored, found = adopt(Outbox(), [PAGE], {"pager"}), replace(TOPIC, cause="region/north")
    after = advance(restored, {found.key: found}, [PAGER], begin=(), end=(), now=LATER)
    stored = merge_outboxes(restored, after, restored, keep_open=True)
    assert [one.cause for one in stored.open_alerts] == ["region/north"]


def test_only_a_delivered_page_without_any_other_record_is_kept_on_the_volume() -> None:
    assert unrecorded_pages([PAGE], Outbox(), [replace(PAGE, began=LATER)]) == (PAGE,)
    assert not unrecorded_pages([PAGE], Outbox(), [PAGE])
    assert not unrecorded_pages([PAGE], Outbox(threads=(SENT,)), [])
    assert not unrecorded_pages([PAGE], with_finished(Outbox(), [SENT]), [])
    assert not unrecorded_pages([replace(PAGE, sent_to=(), unsure_at=("pager",))], Outbox(), [])
