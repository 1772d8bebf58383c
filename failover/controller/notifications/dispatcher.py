"""Opens and resolves alerts as conditions come and go, without ever blocking the controller.

A condition is one finding, such as "region east is down". Its alert is recorded in the outbox, where a `Thread` tracks the
alert's messages, and a `Courier` for each notifier delivers them.

The leader does this work. While no controller can lead, a standby controller reports that fact and any incidents, but resolves
nothing.
"""

import asyncio
from collections.abc import Collection, Sequence

from failover.controller.notifications.courier import Courier
from failover.controller.notifications.page_keeper import PageKeeper
from failover.controller.notifications.stored_outbox import StoredOutbox
from failover.controller.state.context import Context
from failover.controller.watchdog import WORK_S
from failover.model.codec import to_plain
from failover.model.ports import Sender
from failover.paging.alert import DECISION_CODES, INCIDENT, PagingAlert
from failover.paging.alerts import active_alerts
from failover.paging.incident_pages import ended_pages
from failover.paging.outbox import (
    advance,
    is_news_to_nobody,
    keys_to_resolve,
    matches_filters,
    record_cleared_alerts,
    sendable_messages,
)
from failover.paging.without_leader import alerts_without_leader
from failover.status.causes import IncidentCause
from failover.status.condition import Condition
from failover.status.document import NotifierRow, Status
from failover.status.of_databases import NO_WRITER
from failover.supervision import cancel_and_wait, start_task

RELEARN_S = 90.0
"""A new leader needs up to a minute to rediscover monitoring gaps and drift. Until then, their absence resolves no alert."""
KNOWN_AT_ONCE = frozenset(
    {"no-controller", "left-by-detach", "detached", "journal", "paused", "doubt", *DECISION_CODES}
)
NO_LEADER_PAGE_S = 10.0
"""How long there must be no leader before a page is sent."""
STEADY_S = 3600.0
"""Undelivered messages are not dropped for this long after a start or clock jump, which can make them look old."""
CONDITIONS_MAX_AGE_S = 30.0
"""A controller whose loop has not looked at the conditions for so long sends no heartbeat."""

CONNECTIVITY_EVERY_S = 3.0
RECONNECT_S = 30.0
"""After the network has returned, a controller learns of the leader within this time."""


def _is_known_early(status: Status, alert: PagingAlert) -> bool:
    """Whether a new leader can already tell that the alert's condition is gone."""
    if alert.code == NO_WRITER:
        return any(
            one["name"] == alert.subject and one["writes"] and not one.get("writes_stopped_at")
            for one in status.get("databases", ())
        )
    return alert.code in KNOWN_AT_ONCE or (alert.code == INCIDENT and not status["warm_up"])


class Isolation:
    """Holds back the page `no-controller` while this controller reaches no receiver.

    Such a controller is probably isolated while another one leads. Its page would arrive when the network returns, and be
    false. Connectivity to the receivers is tested only while no leader is known.
    """

    def __init__(self, context: Context, sender: Sender) -> None:
        self._context, self._sender = context, sender
        self._task: asyncio.Task[None] | None = None
        self._looked_at = self._cut_off_at = self._connected_at = float("-inf")

    def may_page(self, since_mono: float) -> bool:
        """Whether a receiver was in reach after `since_mono`, and the controller was not cut off in the last `RECONNECT_S`."""
        now = self._context.now().mono
        if (self._task is None or self._task.done()) and now - self._looked_at >= CONNECTIVITY_EVERY_S:
            self._looked_at, self._task = (
                now,
                start_task(self._check_connectivity, self._context.report_defect),
            )
        return (
            self._connected_at >= max(since_mono, self._cut_off_at) and now - self._cut_off_at >= RECONNECT_S
        )

    async def _check_connectivity(self) -> None:
        cut_off = False  # a defect here must not keep the page back
        try:
            answers = await asyncio.gather(*map(self._sender.is_cut_off, self._context.policy.notifiers))
            cut_off = all(answers)
        finally:
            if cut_off:
                self._cut_off_at = self._context.now().mono
            else:
                self._connected_at = self._context.now().mono

    async def stop(self) -> None:
        await cancel_and_wait(self._task)


class Dispatcher:
    """Turns conditions into alerts. `unled`: why this controller cannot lead while no other leader is known; "" otherwise."""

    def __init__(self, context: Context, sender: Sender | None, every_s: float) -> None:
        self._context, self._sender, self._every_s = context, sender, every_s
        self._kept = StoredOutbox(context)
        self._copies = PageKeeper(context, self._kept)
        self._isolation = Isolation(context, sender) if sender is not None else None
        self._couriers: dict[str, Courier] = {}
        self._holding: dict[str, PagingAlert] = {}
        self._holds_since: dict[str, float] = {}
        """Since when each active alert without an open thread has been active."""
        self._seen: tuple[Status, Sequence[Condition], Sequence[IncidentCause]] | None = None
        self._seen_at = self._speaks_since = self._warmed_up_at = float("-inf")
        self._role: object = None
        self._task: asyncio.Task[None] | None = None
        self._lost: set[str] = set()
        self._extra_turn: asyncio.Task[None] | None = None
        self.unled = ""
        self.store_unavailable = False

    def observe(
        self, status: Status, conditions: Sequence[Condition], causes: Sequence[IncidentCause]
    ) -> None:
        """Take the latest conditions. The background task starts once the policy has a notifier."""
        if self._sender is not None and (self._context.policy.notifiers or self._task is not None):
            self._seen, self._seen_at = (status, conditions, causes), self._context.now().mono
            self._task = self._task or start_task(self._run, self._context.report_defect, restart=True)
            before, self._lost = self._lost, {row["name"] for row in status["clusters"] if row["confirmed"]}
            if self._lost - before:  # this status may have waited for the DNS changes already
                self._extra_turn = start_task(self._send_now, self._context.report_defect)

    async def _send_now(self) -> None:
        """Page without waiting for the loop: one tick stores the new alert, and a second one sends it."""
        self._tick()
        await self._kept.wait_for_store()
        self._tick()

    async def _run(self) -> None:
        while True:
            with self._context.ports.watchdog.turn("sending notifications", WORK_S):
                self._tick()
            await self._context.ports.clock.sleep(self._every_s)

    def _tick(self) -> None:
        """Update the alerts and start their deliveries if this controller is responsible for them, then save the outbox."""
        context, now = self._context, self._context.now()
        acting = context.leadership.acting(now)
        unled = self.unled and not context.leadership.barred  # a detach has taken the outbox along
        role = context.leadership.epoch if acting else "unled" if unled else None
        if role != self._role:
            self._role, self._speaks_since, self._holding, self._holds_since = role, now.mono, {}, {}
            self._kept.force_reload()
        if role is not None and self._kept.is_known:
            if self._seen is not None and self._seen_at >= self._speaks_since:
                self._follow_conditions(*self._seen, acting=acting)
            self._seen = None
            alive = acting and not context.journal_trouble and now.mono - self._seen_at < CONDITIONS_MAX_AGE_S
            for courier in self._follow_policy():
                courier.turn(self._holding, beats=alive)
        self._kept.keep(follow=role is not None)
        self._copies.turn(sends=role is not None)

    def _follow_policy(self) -> list[Courier]:
        """Return one courier for each notifier in the policy, creating and cancelling couriers as needed."""
        assert self._sender is not None
        notifiers = {one.name: one for one in self._context.policy.notifiers}
        for name in self._couriers.keys() - notifiers.keys():
            self._couriers.pop(name).cancel()
        for name, notifier in notifiers.items():
            if name not in self._couriers:
                self._couriers[name] = Courier(self._context, self._sender, self._kept, notifier)
            self._couriers[name].follow(notifier)
        return list(self._couriers.values())

    def _follow_conditions(
        self,
        status: Status,
        conditions: Sequence[Condition],
        causes: Sequence[IncidentCause],
        *,
        acting: bool,
    ) -> None:
        """Open the alerts whose conditions have lasted long enough, and resolve those whose conditions are gone."""
        policy, now, outbox = self._context.policy, self._context.now(), self._kept.outbox
        opened = {one.key: one for one in outbox.open_alerts}
        alerts = active_alerts(status, conditions, causes, opened.values())
        if not acting:
            shared = self._context.ports.shared_store
            alerts = alerts_without_leader(
                alerts,
                self._context.ports.identity.holder,
                self.unled,
                NO_LEADER_PAGE_S,
                left_behind=shared is not None and shared.has_left,
                etcd_fails=shared is not None and (self.store_unavailable or bool(shared.trouble)),
            )
        self._holding = {one.key: one for one in alerts}
        new = {
            one.key: one.begins_after_s
            for one in alerts
            if one.key not in opened and one.begins_after_s is not None
            if one.incident or any(matches_filters(notifier, one) for notifier in policy.notifiers)
            if not is_news_to_nobody(outbox, policy.notifiers, one)
        }
        self._warmed_up_at = now.mono if status["warm_up"] else self._warmed_up_at
        sure = not status["warm_up"] and now.mono - self._speaks_since >= RELEARN_S
        gone = {
            key
            for key, one in opened.items()
            if acting and key not in self._holding
            if sure or _is_known_early(status, one)
        }
        over = ended_pages(status, opened.values()) & gone
        outbox = record_cleared_alerts(outbox, self._holding, gone, now.wall) if acting else outbox
        since = {key: self._holds_since.get(key, now.mono) for key in new}
        due = {key for key, delay_s in new.items() if now.mono - since[key] >= delay_s}
        due -= self._suppressed_alerts(new)
        self._holds_since = {key: at for key, at in since.items() if key not in due}
        self._kept.outbox = advance(
            outbox,
            self._holding,
            policy.notifiers,
            begin=due,
            end=over | (gone & keys_to_resolve(outbox, now.wall)),
            now=now.wall,
            gives_up=now.mono - self._warmed_up_at >= STEADY_S,
        )

    def _suppressed_alerts(self, new: Collection[str]) -> set[str]:
        """The key of `no-controller`, while this controller may be the only one that is cut off."""
        keys = {key for key in new if self._holding[key].code == "no-controller"}
        return (
            keys if keys and self._isolation and not self._isolation.may_page(self._speaks_since) else set()
        )

    async def outbox_text(self) -> str:
        """Returns the outbox for a detached store, whose leader must also resolve pages recorded only in memory. Raises
        StoreError.
        """
        return await self._kept.as_text()

    @property
    def open_alerts(self) -> list[PagingAlert]:
        return self._kept.outbox.open_alerts

    def passed_test(self, name: str) -> None:
        """Clears a notifier's error after a successful test, and retries its pending messages at once."""
        self._kept.outbox = self._kept.outbox.with_trouble(name, "", self._context.now().wall)
        if name in self._couriers:
            self._couriers[name].try_again()

    def rows(self) -> list[NotifierRow]:
        """The notifiers, for the status."""
        outbox, found = self._kept.outbox, list[NotifierRow]()
        for notifier in self._context.policy.notifiers:
            courier, trouble = self._couriers.get(notifier.name), outbox.trouble_of(notifier.name)
            deliveries = [one for thread in outbox.threads if (one := thread.at(notifier.name)) is not None]
            refusal = next((one.refused for one in deliveries if one.refused), "")
            found.append(
                {
                    "name": notifier.name,
                    "type": notifier.type.value,
                    "waiting": len(list(sendable_messages(outbox, notifier.name))),
                    "trouble": (courier.file_problem if courier else "")
                    or (trouble.sentence if trouble else refusal),
                    "since": to_plain(trouble.since) if trouble else None,
                    "otherwise": notifier.otherwise,
                    "warning": courier.warning if courier else "",
                }
            )
        return found

    async def stop(self) -> None:
        tasks = [task for courier in self._couriers.values() for task in courier.cancel()]
        tasks += [task for task in (self._task, self._extra_turn) if task is not None and task.cancel()]
        await asyncio.gather(*tasks, return_exceptions=True)
        if self._isolation is not None:
            await self._isolation.stop()
        await self._copies.stop()
        await self._kept.stop()
