"""Saves the controller's state that is not in the journal, and loads it after a restart or a change of leader.

That state is the clusters' health, inventories (nodes and workloads) and identities (UIDs), the demand (replicas that clients
need), the databases' last answers, the incidents and the status document. Each cluster's *ledger*, the list of objects that `failover` manages
there, is saved too.
"""

import asyncio
import hashlib
import json
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import Any

import msgspec

from failover.controller.pace import Pace
from failover.controller.state.context import Context
from failover.controller.state.databases import DATABASES_KEY
from failover.controller.state.failed_counts import FAILED_COUNTS_KEY
from failover.controller.state.images import IMAGES_KEY
from failover.controller.status.document import STATUS_KEY
from failover.controller.status.incident_log import INCIDENTS_KEY, IncidentLog
from failover.controller.watchdog import WORK_S
from failover.health import DurableHealth, durable, restore
from failover.model.codec import canonical_json, from_newer, later
from failover.model.errors import Conflict, StoreError
from failover.model.ids import ApplicationName, ClusterName, Subject
from failover.model.inventory import ClusterInventory
from failover.model.policy import WorkloadRef
from failover.model.time import Now
from failover.model.traffic_history import TRAFFIC_KEY, traffic_history_from
from failover.status.document import Status
from failover.store.schema import HEALTH_KEY
from failover.supervision import cancel_and_wait, start_task

DEMAND_KEY = "demand"
IDENTITIES_KEY = "identities"
USERS_KEY, ISSUERS_KEY = "users", "issuers"
INVENTORY_KEY = "inventory/"
OBJECTS_KEY = "objects/"
"""The key prefix of each cluster's object ledger, for readers without a controller. A controller derives it from the journal."""
BACKOFF_FACTOR, BACKOFF_MAX_S = 5.0, 5.0
"""After a slow save, wait BACKOFF_FACTOR times its duration. Otherwise saving the status would delay a run of 100,000 steps."""
LEDGERS_MAX = 10
"""The maximum number of ledgers per save. A deploy changes every cluster's ledger, and must not wait for them all."""
STANDALONE_STATUS_KEYS = ("pause", "cordons", "owed", "runs", "moves")
"""The keys of the status that a command without a controller can fill reliably."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredInventory:
    """The last inventory of a cluster as it is stored (`inventory.taken_mono` is meaningless there)."""

    taken_at: datetime
    inventory: ClusterInventory
    left_running: tuple[WorkloadRef, ...] = later(())
    """Workloads that still run there, although the cluster has left their placement."""


class StatePersistence:
    """Loads state at the start and saves it regularly, in a task of its own: a slow store must not delay verdicts.

    `alone` is true for a command that runs without a controller. It has probed nothing, so saved health stays as it was, with
    its age. `pace` gives the intervals between saves.
    """

    def __init__(
        self,
        context: Context,
        status: Callable[[], Status],
        incidents: IncidentLog,
        *,
        alone: bool,
        pace: Pace,
    ) -> None:
        self._context = context
        self._store = context.ports.store
        self._status = status
        self._incidents = incidents
        self._outline: tuple[object, ...] = ()
        self._incidents_owed = False
        self._own_incidents = ""
        """The incidents as this process last stored them."""
        self._alone = alone
        self._pace = pace
        self._versions: dict[str, int] = {}
        self._written: dict[str, bytes] = {}
        """By key: a hash of the stored text. The texts themselves are large in a large fleet."""
        self._saved_at: dict[ClusterName, float] = {}
        self._saved_images: dict[ClusterName, object] = {}
        self._images_epoch: int | None = None
        self._ledger_at: dict[ClusterName, float] = {}
        self._last: dict[str, float] = {}
        self._only_urgent = False
        self._took_s: dict[str, float] = {}
        self._held: frozenset[tuple[Subject, float]] = frozenset()
        self._identities: dict[ClusterName, str] = {}
        self._saving: asyncio.Task[None] | None = None
        self._writing = asyncio.Lock()

    async def load(self) -> Status | None:
        """Load health, demand, identities and the last inventories. Returns the status that was stored last."""
        context = self._context
        saved = await self._read(HEALTH_KEY)
        if saved is not None:
            previous: DurableHealth = from_newer(DurableHealth, json.loads(saved))
            context.health = restore(previous, context.now(), boot_id=context.ports.identity.boot_id)
        await self.load_demand()
        await self.load_identities()
        await self.load_incidents()
        await self.load_inventories()
        await self._load_images(context.observed.inventories)
        if kept := await self._read(DATABASES_KEY):
            context.databases.restore(kept, context.now())
        context.add_later_scales()
        status = await self.stored_status()
        for row in status.get("applications", ()) if status else ():
            context.checks.restore(ApplicationName(row["name"]), row.get("checks_passed", ()))
        context.observed.zone_health.refusals.restore(status.get("zones", ()) if status else ())
        return status

    async def stored_status(self) -> Status | None:
        """The status that the last leader has stored."""
        text = await self._read(STATUS_KEY)
        status: Status | None = json.loads(text) if text else None
        return status

    async def load_traffic(self, status: Status | None) -> None:
        """Continues the traffic history of the last leader, who stored `status`."""
        document = None
        with suppress(ValueError):
            document = json.loads(await self._read(TRAFFIC_KEY) or "null")
        self._context.shares.continue_from(traffic_history_from(document), status)

    async def load_demand(self) -> None:
        """Load the demand that the last leader knew. A standby's own count is wrong: it does not follow the journal, so it
        does not know which replicas runs have moved since it started.
        """
        demand = await self._read(DEMAND_KEY)
        if demand is not None:
            self._context.demand.restore(json.loads(demand))
        if (failed_counts := await self._read(FAILED_COUNTS_KEY)) is not None:
            self._context.failed_counts.restore(failed_counts)

    async def load_identities(self) -> None:
        """Loads the identities of all clusters. A person may have accepted a new one while this controller was a standby."""
        for key in (USERS_KEY, ISSUERS_KEY):
            await self._read(key)  # so that ours replace those of the last leader
        identities = await self._read(IDENTITIES_KEY)
        if identities is not None:
            self._context.observed.identities.update(json.loads(identities))

    async def load_incidents(self) -> None:
        """Takes over the last leader's incidents and clocks. If that was this process, its memory is newer."""
        if (text := await self._read(INCIDENTS_KEY)) and text != self._own_incidents:
            self._incidents.restore(text, with_clocks=True)

    async def _follow_incidents(self) -> None:
        """A standby that has to page without the store must know the leader's incidents."""
        shared = self._context.ports.shared_store
        if shared is None or shared.trouble:
            return
        with suppress(StoreError):  # following the journal reports the same error
            found = await self._store.get(INCIDENTS_KEY)
            if found and found[1] != self._own_incidents and self._context.leadership.epoch is None:
                self._incidents.restore(found[1], with_clocks=False)

    async def _read(self, key: str) -> str | None:
        found = await self._store.get(key)
        if found is None:
            return None
        self._versions[key], text = found
        self._written[key] = _digest(text)
        return text

    async def load_inventories(self) -> None:
        """Load the last inventories with their true age, so that a cluster that is down now is still known."""
        now, observed = self._context.now(), self._context.observed
        for entry in (one for one in self._context.policy.fleet.clusters if not observed.reads(one.name)):
            found = await self._read(INVENTORY_KEY + entry.name)
            if found is None:
                continue
            kept: StoredInventory = from_newer(StoredInventory, json.loads(found))
            age_s = max(0.0, (now.wall - kept.taken_at).total_seconds())
            seen = replace(kept.inventory, taken_mono=now.mono - age_s)
            known = observed.inventories.get(entry.name)
            if known is None or (not observed.reads(entry.name) and known.taken_mono < seen.taken_mono):
                observed.inventories[entry.name] = seen
                observed.former.restore(entry.name, kept.left_running)
        self._context.select_workloads()

    async def _load_images(self, clusters: Iterable[ClusterName]) -> None:
        """Takes over the image histories that another process has stored since this one last read or wrote them."""
        for name in list(clusters):
            known = self._written.get(IMAGES_KEY + name)
            if (text := await self._read(IMAGES_KEY + name)) and _digest(text) != known:
                self._context.images.restore(name, text)

    # -- saving --------------------------------------------------------------------------------------------------------

    def save(self, now: Now, *, only_urgent: bool = False) -> None:
        """Start to save what is due, unless saving is under way. Only the leader saves.

        `only_urgent`: the status and other periodic documents wait. A new hold-down, for example, does not.
        """
        self._only_urgent = only_urgent
        if self._saving is not None and not self._saving.done():
            return
        if not self._context.leadership.acting(now):
            if self._context.ports.shared_store and self._claim_if_due(
                "follow", now, self._pace.status_every_s
            ):
                self._saving = start_task(self._follow_incidents, self._context.report_defect)
        elif self._anything_due(now):
            self._saving = start_task(partial(self._save_watched, now), self._context.report_defect)

    def _anything_due(self, now: Now) -> bool:
        context, pace = self._context, self._pace
        return (
            self._is_due("status", now, pace.status_every_s)
            or self._is_due("rest", now, pace.save_every_s)
            or self._hold_downs(now) != self._held
            or self._incidents.outline != self._outline
            or context.demand.usual.has_new_workloads
            or context.doubt != context.operator_state.doubt
            or context.observed.identities != self._identities
        )

    async def publish(self) -> None:
        """Write the status document and health at once, after a person's command."""
        try:
            await self._write_health(self._context.now())
            await self._context.save_required_review()
            await self._write_identities()
            await self._write_status()
        except (StoreError, Conflict) as error:
            self._context.note_store_error(error)

    async def keep_inventories(self) -> None:
        """Save the inventories: a later evacuation needs to know what ran in the lost cluster."""
        try:
            await self._save_inventories(self._context.now())
        except (StoreError, Conflict) as error:
            self._context.note_store_error(error)

    async def stop(self) -> None:
        """Cancel the saving that is under way."""
        await cancel_and_wait(self._saving)

    async def _save_watched(self, now: Now) -> None:
        with self._context.ports.watchdog.turn("saving the status", WORK_S):
            await self._save(now)

    async def _save(self, now: Now) -> None:
        """Save the status document often and the rest less often, and read operator state that another process may have
        written.
        """
        context = self._context
        self._watch_disk()
        try:
            if self._claim_if_due("status", now, self._pace.status_every_s):
                await context.load_operator_state()
                await self._write_users()
                await self._write_status()
                self._took_s["status"] = context.now().mono - now.mono
            if self._incidents.outline != self._outline:
                await self._write_incidents()
            if self._hold_downs(now) != self._held:
                await self._write_health(now)
            await context.save_required_review()
            await self._write_identities()
            if self._claim_if_due("rest", now, self._pace.save_every_s):
                await self._write_health(now)
                await self._write(DEMAND_KEY, canonical_json(context.demand.dump()))
                await self._write_failed_counts(now)
                await self._save_inventories(now)
                await self._save_ledger()
                await self._save_traffic(now)
                if self._incidents_owed or (self._incidents.is_active and not self._alone):
                    await self._write_incidents()
                self._took_s["rest"] = context.now().mono - now.mono
            elif context.demand.usual.has_new_workloads:
                await self._write(DEMAND_KEY, canonical_json(context.demand.dump()))
        except (StoreError, Conflict) as error:
            context.note_store_error(error)

    def _watch_disk(self) -> None:
        """Report once that the store's disk is full and the journal uses its reserve, and once that this is over."""
        context, warning = self._context, self._store.disk_warning
        if bool(warning) != context.disk_full:
            context.disk_full = bool(warning)
            sentence = (
                warning
                or "the store's disk has free space again, and the space reserved for the journal is restored"
            )
            context.emit_event("journal.reserve", sentence)

    def _hold_downs(self, now: Now) -> frozenset[tuple[Subject, float]]:
        """Returns when each flapping cluster may get replicas again. A new hold-down is saved at once, so no crash shortens it."""
        return frozenset(
            (subject, history.hold_until)
            for subject, history in self._context.health.histories.items()
            if history.hold_until is not None and history.hold_until > now.mono
        )

    async def _write_identities(self) -> None:
        """Save the identity of each cluster, so that a kubeconfig that reaches another one is noticed after a restart."""
        identities = dict(self._context.observed.identities)
        if identities and identities != self._identities:
            await self._write(IDENTITIES_KEY, canonical_json(identities))
            self._identities = identities

    async def _write_incidents(self) -> None:
        """A failed write is repeated with the next periodic save, so that a broken store is not asked at every tick."""
        self._outline, text = self._incidents.outline, self._incidents.dump()
        self._incidents_owed = True
        await self._write(INCIDENTS_KEY, text)
        if self._written.get(INCIDENTS_KEY) == _digest(text):
            self._own_incidents, self._incidents_owed = text, False

    async def _write_users(self) -> None:
        """Saves the policy's users and issuers for the dashboard, which reads only the store."""
        policy = self._context.policy
        for key, entries in ((USERS_KEY, policy.users), (ISSUERS_KEY, policy.issuers)):
            if entries or key in self._written:
                await self._write(key, canonical_json(entries))

    async def _write_failed_counts(self, now: Now) -> None:
        if self._context.failed_counts.current(now.wall) or FAILED_COUNTS_KEY in self._written:
            await self._write(FAILED_COUNTS_KEY, self._context.failed_counts.dump(now.wall))

    async def _write_health(self, now: Now) -> None:
        self._held = self._hold_downs(now)
        health = durable(self._context.health, now, boot_id=self._context.ports.identity.boot_id)
        await self._write(HEALTH_KEY, canonical_json(health))

    def _is_due(self, what: str, now: Now, every_s: float) -> bool:
        rest_s = min(BACKOFF_MAX_S, BACKOFF_FACTOR * self._took_s.get(what, 0.0))
        return not self._only_urgent and now.mono - self._last.get(what, float("-inf")) >= every_s + rest_s

    def _claim_if_due(self, what: str, now: Now, every_s: float) -> bool:
        """Returns whether saving `what` is due, and if so restarts its interval."""
        if not self._is_due(what, now, every_s):
            return False
        self._last[what] = now.mono
        return True

    async def _save_inventories(self, now: Now) -> None:
        if kept_databases := self._context.databases.dump(self._context.now()):
            await self._write(DATABASES_KEY, kept_databases)
        for name, seen in list(self._context.observed.inventories.items()):  # grows while we write
            if self._saved_at.get(name) == seen.taken_mono:
                continue
            self._saved_at[name] = seen.taken_mono
            kept = StoredInventory(
                taken_at=now.wall_of(seen.taken_mono),
                inventory=replace(seen, taken_mono=0.0),
                left_running=self._context.observed.former.running_in(name),
            )
            await self._write(INVENTORY_KEY + name, canonical_json(kept))
        await self._save_images()

    async def _save_images(self) -> None:
        """A new leader first loads its predecessor's histories. It does so here, because no failover must wait for them."""
        context = self._context
        if self._images_epoch != (epoch := context.leadership.epoch):
            await self._load_images(context.policy.fleet.region_of)
            self._images_epoch = epoch
        for name, histories in context.note_images().items():
            if self._saved_images.get(name) is not histories and name in context.images.histories:
                await self._write(IMAGES_KEY + name, text := context.images.dump(name))
                if self._written.get(IMAGES_KEY + name) == _digest(text):
                    self._saved_images[name] = histories

    async def _save_ledger(self) -> None:
        """Saves up to `LEDGERS_MAX` changed ledgers, starting with those that have waited longest."""
        ledger, now = self._context.ledger, self._context.now().mono
        waiting = sorted(ledger.changed, key=lambda name: (self._ledger_at.get(name, float("-inf")), name))
        for cluster in waiting[:LEDGERS_MAX]:
            ledger.changed.discard(cluster)
            self._ledger_at[cluster] = now
            key, text = OBJECTS_KEY + cluster, canonical_json(ledger.rows(cluster))
            try:
                await self._write(key, text)
            finally:
                if self._written.get(key) != _digest(text):
                    ledger.changed.add(cluster)  # it is tried again

    async def _save_traffic(self, now: Now) -> None:
        if (due := self._context.shares.due(now)) is None:
            return
        key, history = due
        if key != TRAFFIC_KEY:
            await self._read(key)  # another leader may have used the slot
        text = json.dumps(history.to_document(), separators=(",", ":"))
        await self._write(key, text)
        if self._written.get(key) == _digest(text):
            self._context.shares.note_stored(key, history, now)

    async def _write_status(self) -> None:
        document: dict[str, Any] = dict(self._status())
        if self._alone:
            found = await self._store.get(STATUS_KEY)
            known = json.loads(found[1]) if found else document
            document = known | {key: document[key] for key in STANDALONE_STATUS_KEYS}
        await self._write(STATUS_KEY, status_json(document))

    async def _write(self, key: str, text: str) -> None:
        mark = _digest(text)
        async with self._writing:
            if self._written.get(key) == mark:
                return
            epoch = self._context.leadership.epoch
            try:
                version = await self._store.cas(key, self._versions.get(key, 0), text, epoch=epoch)
            except Conflict:  # another process wrote meanwhile; ours is newer and comes next time
                found = await self._store.get(key)
                self._versions[key] = found[0] if found else 0
                return
            self._versions[key] = version
            self._written[key] = mark
            self._context.clear_store_error()


def status_json(document: dict[str, Any]) -> str:
    """Encodes plain data several times faster than `canonical_json`. Floats may be spelled differently, so no hash may rely on it."""
    try:
        return msgspec.json.encode(document, order="sorted").decode()
    except TypeError:  # msgspec sorts only text keys, and refuses subclasses of float
        return canonical_json(document)


def _digest(text: str) -> bytes:
    return hashlib.blake2b(text.encode(), digest_size=16).digest()
