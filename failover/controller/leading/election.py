"""Leader election: acquires the lease, loads the leader's state, renews the lease, and hands it over.

Only the controller that holds the lease in the store makes changes. Each new leader takes a higher number, its epoch, and
writes that into a marker (fence) in the clusters and DNS zones that it changes. A fence at epoch 8 rejects the leader of epoch
7. A fence above every epoch in the journal means that an unknown leader was at work, so a person must review the fleet.
"""

import asyncio
from contextlib import suppress
from dataclasses import dataclass

from failover.controller.leading.fence_sweep import DETACH_EPOCH_GAP
from failover.controller.leading.peers import Peers
from failover.controller.leading.standby import Standby
from failover.controller.notifications.dispatcher import Dispatcher
from failover.controller.policies.policy_in_force import ActivePolicy
from failover.controller.state.context import Context
from failover.controller.state.observation_queue import Inbox
from failover.controller.status.missed_rpos import MissedRpos
from failover.controller.status.service import ServiceRows
from failover.controller.storage.journal_reader import JournalReader
from failover.controller.storage.persistence import StatePersistence
from failover.controller.watchdog import ELECTION_S
from failover.health import restart_warm_up
from failover.model.errors import StoreDoubt, StoreError, StoreUnavailable
from failover.model.store_member import LEFT_BEHIND

TRY_EVERY_S = 1.0
TRY_UNLED_EVERY_S = 0.2
"""While another controller holds the lease but has fallen silent, so that it is taken as soon as it ends."""
READ_FENCES_S = 3.0
WARM_S = 3.0
"""A standby controller that followed the store this recently has current verdicts, and skips the warm-up on becoming leader."""


@dataclass(frozen=True, slots=True)
class Election:
    """Acquires and gives up the lease for one controller."""

    context: Context
    inbox: Inbox
    peers: Peers
    reader: JournalReader
    standby: Standby
    in_force: ActivePolicy
    persistence: StatePersistence
    notifications: Dispatcher
    service: ServiceRows
    rpos: MissedRpos

    async def run(self) -> None:
        """Lead or stand by until cancelled.

        First reads the fences of the clusters and zones that answer quickly; the others are compared later.
        """
        context, ports = self.context, self.context.ports
        with suppress(TimeoutError):
            async with asyncio.timeout(READ_FENCES_S):
                await context.observed.refresh(context.policy, ports.clusters, ports.zones)
        while True:
            try:
                await self._lead_or_stand_by()
            except StoreError as error:
                context.note_store_error(error)
                acts = any(one["state"] == "acts" for one in self.peers.rows())
                led = acts or self.inbox.hears_of_leader(context.now())
                left = ports.shared_store is not None and ports.shared_store.has_left
                self.notifications.unled = "" if led and not left else str(error)
                self.notifications.store_unavailable = isinstance(error, StoreUnavailable)
            is_lease_orphaned = context.leadership.held_by_another and not self.knows_leader()
            await ports.clock.sleep(TRY_UNLED_EVERY_S if is_lease_orphaned else TRY_EVERY_S)

    def knows_leader(self) -> bool:
        """Whether this controller leads, or knows of a leader from a peer's note, a vantage, or a lease on the same disk."""
        context, now = self.context, self.context.now()
        if context.leadership.acting(now) or self.inbox.hears_of_leader(now):
            return True
        return self.peers.another_leads if context.ports.shared_store else context.leadership.held_by_another

    async def _lead_or_stand_by(self) -> None:
        context = self.context
        with context.ports.watchdog.turn("the election", ELECTION_S):
            leads = await self._try_to_lead()
        if leads:
            await context.leadership.keep(
                lambda why: context.notice("leader.lost", f"leadership lost: {why}")
            )

    async def _try_to_lead(self) -> bool:
        """Returns whether this controller has the lease. If not, it does a standby controller's duties."""
        context, leadership = self.context, self.context.leadership
        before = leadership.standby
        if leadership.lease is None and self.peers.unfit:
            raise StoreDoubt(f"this controller cannot become the leader: {self.peers.unfit}")
        if leadership.lease is not None or (not self.peers.preferred_leader and await self.lead_once()):
            return True
        leadership.trouble = ""  # a standby renews no lease, so its last failed renewal is of the past
        context.clear_store_error()
        if context.observed.identity_mismatches:  # the leader may have accepted a rebuilt cluster
            await self.persistence.load_identities()
        if before.partition(";")[0] != leadership.standby.partition(";")[0]:
            context.emit_event("standby", f"standing by: {leadership.standby}")
        return False

    async def lead_once(self, *, take_over: bool = False, reviewed: bool = False) -> bool:
        """Tries to become the leader, with an epoch one above the highest in the store and in every readable fence.

        A fence above every epoch in the store means that a leader unknown to the store has made changes (I28). `reviewed`: a
        person has already checked that.
        """
        context, fence = self.context, self.context.observed.highest_fence()
        await self._step_down_if_detached()
        if not await context.leadership.try_acquire(minimum_epoch=fence, take_over=take_over):
            self.notifications.unled = ""
            return False
        try:
            await self._load_leader_state(reviewed)
        except Exception as error:
            self.notifications.unled = f"it cannot read the store: {error}"
            await context.leadership.give_up()  # it could not act, and would keep others from leading
            raise
        epoch, self.notifications.unled = context.leadership.epoch, ""
        context.emit_event("leader", f"{context.ports.identity.holder} is the leader with epoch {epoch}")
        return True

    async def _load_leader_state(self, reviewed: bool) -> None:
        """Read the whole journal, operator state, demand and identities before anything is decided."""
        context, followed_at, self.standby.followed_at = self.context, self.standby.followed_at, None
        warm = followed_at is not None and context.now().mono - followed_at < WARM_S
        await self.reader.catch_up()
        await context.load_operator_state()
        if context.policy.has_selectors:  # the last leader may have seen more of a cluster that is lost
            await self.persistence.load_inventories()
        await self.persistence.load_demand()
        context.note_demand(context.policy)
        await self.persistence.load_identities()
        await self.persistence.load_incidents()
        if (status := await self.persistence.stored_status()) is not None:
            self.service.continue_from(status)
            self.rpos.continue_from(status)
        await self.persistence.load_traffic(status)
        await self.in_force.load_releases()
        if not reviewed:
            self.compare_with_fences(context.journal.epoch)
        await context.begin_to_lead()
        if not warm:
            context.health = restart_warm_up(context.health, context.now(), "leadership")
        context.leadership.begin()

    async def pass_newer_fence(self) -> None:
        """After `failover resume`, takes an epoch above a fence that would otherwise reject all of this controller's changes."""
        leadership = self.context.leadership
        if leadership.epoch is not None and self.context.observed.highest_fence() > leadership.epoch:
            await leadership.give_up()
            await self.lead_once(reviewed=True)

    def compare_with_fences(self, known: int) -> None:
        """Block changes until a person has reviewed the fleet, if a fence holds an epoch above `known`, the journal's highest."""
        fence = self.context.observed.highest_fence(self.context.policy.fleet.name)
        if fence > known:
            self.context.require_operator_review(
                f"a fence carries epoch {fence}, but this journal ends at epoch {known}: the fleet was changed by a newer leader "
                "that this journal does not know. Either the journal was restored or replaced, or another controller is making "
                "changes with a separate journal. Check which, then run `failover resume`"
            )

    async def hand_over(self) -> bool:
        """Gives the lease up if another controller should have it."""
        context = self.context
        if await self._step_down_if_detached():
            context.emit_event("standby", LEFT_BEHIND)
        elif better := self.peers.preferred_leader:
            context.emit_event("standby", f"handing over leadership to {better}")
        else:
            return False
        await context.leadership.give_up()
        return True

    async def _step_down_if_detached(self) -> bool:
        """Stops leading if another controller ran `store detach`, which shows as a fence far above this journal's epoch."""
        context, shared = self.context, self.context.ports.shared_store
        if shared is None or shared.trouble or not context.journal.head:
            return False
        fence = context.observed.highest_fence(context.policy.fleet.name)
        if fence > context.journal.epoch + DETACH_EPOCH_GAP // 2:
            await self.reader.catch_up()  # after an attach, the journal's end has that epoch too
        if behind := fence > context.journal.epoch + DETACH_EPOCH_GAP // 2:
            shared.leave(LEFT_BEHIND)
        return behind
