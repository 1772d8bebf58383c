"""A simulation check ("oracle") that every page reaches its receiver, such as PagerDuty, and is resolved when its alert ends
(invariant I45).

A resolution must never arrive before its page. This must hold across crashes, so a controller keeps each alert's delivery state
(a "thread") in its store, and backs up the open pages in some of the clusters.
"""

import json
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from failover.lab.simulation import trace
from failover.lab.simulation.fleet import PAGER
from failover.lab.simulation.world import SimulatedWorld
from failover.model.fence_copies import CopyKey
from failover.model.ids import ClusterName
from failover.model.notifier import MessageEvent
from failover.model.verdict import VerdictKind
from failover.paging.incident_pages import FAULT_PARTS
from failover.paging.open_pages import page_backup_clusters, parse_page_copy
from failover.status.condition import Severity
from failover.status.table import kind_of

from .base import Oracle, Runs

COPY_S = 10.0
"""A controller must have backed up an open page after this many seconds of access to a backup cluster, allowing for one failed
attempt.
"""
PATIENCE_S = 400.0
"""How long to wait for deliveries at the end. It exceeds the five minutes after which a refused message is sent again."""


class PagesArrive(Oracle):
    """Checks the messages that the receivers got.

    A page is expected for each confirmed loss that a leader has seen for some seconds, and for each alert thread that the store
    has held.
    """

    invariant, about = (
        "I45",
        "every page is delivered and only then resolved, despite crashes, leader changes and unavailable receivers",
    )
    sees_reads = True
    SEEN_S = 5.0

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.looked_at = float("-inf")
        self.lost_since: dict[tuple[str, str], float] = {}
        self.due: set[str] = set()
        self.unstored_at: dict[str, float] = {}
        """By controller: when it was last seen without a store that takes writes."""
        self.forgotten: set[tuple[str, str]] = set()
        """(notifier, key) of the pages that a dead controller could neither store nor copy in time (docs/development/known-faults.md)."""
        self.copyable_s: dict[tuple[str, str], float] = {}
        """By open page: for how long the controllers could have copied it."""

    def see(self, event: trace.Event) -> None:
        """Track which pages must be delivered (`due`), and which a crash or a restored store has excusably lost (`forgotten`)."""
        if not self.world.policy.notifiers:
            return
        disk = self.world.disk
        for process in self.world.processes:
            if process.alive and (disk.trouble or disk.tearing or self.world.etcd_trouble(process.vantage)):
                self.unstored_at[process.holder] = event.at
        if isinstance(event, trace.ControllerEvent):
            unstored = event.at - self.unstored_at.get(event.holder, float("-inf")) <= self.SEEN_S
            if event.what == "restored" or (event.what == "killed" and unstored):
                had_time = {page for page, seconds in self.copyable_s.items() if seconds >= COPY_S}
                self.forgotten |= (
                    self._unfinished_pages()
                    - self._stored_pages()
                    - had_time
                    - self._backed_up_pages(self.world.clusters)
                )
        if event.at - self.looked_at < 1.0:
            return
        self.looked_at = event.at
        self.lost_since = {key: self.lost_since.get(key, event.at) for key in confirmed_losses(self.world)}
        self.due |= {
            f"incident/{region}"
            for (_, region), at in self.lost_since.items()
            if event.at - at >= self.SEEN_S
        }
        self.due |= {one["topic"]["key"] for one in self._threads()}
        self.forgotten -= self._stored_pages()
        step_s = 1.0 if self._reachable_backup_clusters() else 0.0
        opened = ((notifier, _alert_key(key)) for notifier, key in self.world.receivers.open)
        self.copyable_s = {page: self.copyable_s.get(page, 0.0) + step_s for page in opened}

    def _reachable_backup_clusters(self) -> set[ClusterName]:
        """The clusters that back up the open pages and that every running controller can read."""
        world = self.world
        living = [one for one in world.processes if one.alive]
        return {
            name
            for name in page_backup_clusters(world.policy.fleet)
            if living and world.control_is_up(name)
            if all(
                one.responsive and one.controller and one.controller.context.observed.reads(name)
                for one in living
            )
        }

    def _backed_up_pages(self, clusters: Iterable[ClusterName]) -> set[tuple[str, str]]:
        copies = (parse_page_copy(self.world.clusters[name].copies[CopyKey.PAGES]) for name in clusters)
        pages = (page for copy in copies if copy is not None for page in copy.pages)
        return {(notifier, page.key) for page in pages for notifier in (*page.sent_to, *page.unsure_at)}

    def _threads(self) -> list[dict[str, Any]]:
        stored = json.loads(self.world.disk.documents.get("outbox", (0, "{}"))[1])
        return list(stored.get("threads", ()))

    def _stored_pages(self) -> set[tuple[str, str]]:
        """The pages that the next leader finds in the store, and has to send or to resolve."""
        return {
            (one["notifier"], thread["topic"]["key"])
            for thread in self._threads()
            for one in thread["deliveries"]
            if not one["resolved"] and (one["fired"] or one["unsure"] or not one["refused"])
        }

    def _unfinished_pages(self) -> set[tuple[str, str]]:
        """The pages that are open at a receiver, or due and not delivered yet."""
        world = self.world
        waiting = self.due - {_alert_key(one.message.key) for one in world.receivers.received}
        found = {(notifier, _alert_key(key)) for notifier, key in world.receivers.open}
        return found | {(one.name, key) for one in world.policy.notifiers for key in waiting}

    def settled(self, typed: Sequence[str]) -> None:
        world, fired = self.world, set[tuple[str, str]]()
        for one in world.receivers.received:
            place = (one.notifier, _alert_key(one.message.key))
            if one.message.event is MessageEvent.FIRING:
                fired.add(place)
            else:
                self.must(
                    place in fired,
                    one.at,
                    f"notifier {place[0]} received the resolution of page {place[1]} before the page itself",
                )
        for key in sorted(self.due - {name for _, name in self.forgotten}):
            self.must(key in {name for _, name in fired}, world.mono, f"page {key} was never delivered")
        for notifier, key in stale_open_pages(world):
            self.must(
                (notifier, key) in self.forgotten,
                world.mono,
                f"notifier {notifier} never received the message that page {key} was resolved",
            )


def _alert_key(key: str) -> str:
    return key.split("/", 2)[2]


def names_provider(title: str, provider: str) -> bool:
    """Whether a page's title says that this provider is lost."""
    return title.startswith(f"Provider {provider} (")


def confirmed_losses(world: SimulatedWorld) -> Iterator[tuple[str, str]]:
    """Yield (controller, region) for each cluster whose confirmed loss must page as `incident/REGION`.

    A fault that has healed need not, nor one that has paged under another key before it was confirmed. Nor need a
    region for which the page about its lost provider is open.
    """
    process = world.acting
    if (
        process is not None
        and process.responsive
        and process.controller is not None
        and process.controller.acting
    ):
        for verdict in process.controller.context.judgement.verdicts:
            if verdict.subject.application is None and verdict.kind.no_longer_serves and verdict.confirmed:
                cluster = verdict.subject.cluster
                region = world.full_policy.fleet.region_of[cluster]
                opened = process.controller.notifications.open_alerts
                provider = world.full_policy.fleet.cluster(cluster).provider
                if any(region in one.regions[1:] and names_provider(one.title, provider) for one in opened):
                    continue
                codes = {one.code for one in opened if one.cause == f"region/{region}"}
                lasts = world.was_failing_within(cluster, "", 2.0) or world.blind_vantages(cluster)
                if "incident" in codes or (
                    lasts and all(kind_of(one).part not in FAULT_PARTS for one in codes)
                ):
                    yield process.holder, region


def stale_open_pages(world: SimulatedWorld) -> list[tuple[str, str]]:
    """List (notifier, alert key) of the pages that are still open at a receiver, although their cause has ended.

    Pages about an outage may stay open while any cluster is unhealthy or in hold-down after flapping.
    """
    process = world.acting
    if process is None or process.controller is None:
        return []
    controller, fleet = process.controller, world.full_policy.fleet
    holding = {one.code for one in controller.conditions.conditions.values() if one.severity is Severity.PAGE}
    unwell = any(
        one.kind is not VerdictKind.HEALTHY or one.hold_down_until
        for one in controller.context.judgement.verdicts
        if one.subject.application is None and one.subject.cluster in fleet.region_of
    )
    unwell |= "loss" in holding  # one application still fails there
    holding |= (
        {"incident", "not-moved", "refused", "run-partial", "set-back", "dead-address"} if unwell else set()
    )
    found = ((notifier, _alert_key(key)) for notifier, key in sorted(world.receivers.open))
    return [(notifier, key) for notifier, key in found if key.partition("/")[0] not in holding]


async def wait_for_receivers(world: SimulatedWorld) -> None:
    """Wait until the controller has resolved ended alerts and delivered queued messages.

    The time for a page counts from when its condition first ends, which may be during this wait.
    """
    began, stale_since = world.mono, dict[tuple[str, str], float]()
    while world.policy.notifiers:
        stale = [stale_since.setdefault(page, world.mono) for page in stale_open_pages(world)]
        if world.mono - min(stale, default=began) >= PATIENCE_S:
            return
        process = world.acting
        rows = (
            process.controller.notifications.rows()
            if process is not None and process.controller is not None
            else []
        )
        if not stale and not any(
            one["waiting"] for one in rows if one["name"] != PAGER or one["trouble"] != "refused"
        ):
            return
        await world.clock.sleep(5.0)
