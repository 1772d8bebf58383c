"""Acquires and renews the lease in the store that makes this controller the leader.

A leader is `acting`, and may make changes, from when it has read the journal until shortly before the lease ends (invariant
I22). The `epoch` is a number that rises with each new leader. A separate task renews the lease.
"""

from collections.abc import Callable

from failover.controller.ports import Ports
from failover.controller.watchdog import ELECTION_S
from failover.model.errors import FailoverError, NotLeader, StoreError
from failover.model.ids import Epoch
from failover.model.ports import Lease
from failover.model.time import Now
from failover.model.timing import Timing


class Leadership:
    """Acquires, renews and releases the lease.

    `standby` says why this process does not lead, and is "" while it does. `barred` says why it must never lead again.
    `held_by_another` is true if the latest attempt found another controller's lease.
    """

    def __init__(self, ports: Ports, timing: Callable[[], Timing]) -> None:
        self._ports = ports
        self._timing = timing
        self.lease: Lease | None = None
        self.standby = "not started"
        self.trouble = self.barred = ""
        self._knows_history = self.held_by_another = False

    @property
    def epoch(self) -> Epoch | None:
        return self.lease.epoch if self.lease else None

    def acting(self, now: Now) -> bool:
        """Whether changes may be sent now."""
        return self.lease is not None and now.mono < self.acting_until

    @property
    def acting_until(self) -> float:
        """The monotonic second after which nothing is sent: the end of the lease minus the margin. -inf before the journal is
        read.
        """
        if self.lease is None or not self._knows_history:
            return float("-inf")
        return self.lease.expires_mono - self._timing().lease_margin_s

    async def try_acquire(self, *, minimum_epoch: int = 0, take_over: bool = False) -> bool:
        """Tries once to get the lease. Returns False if this process cannot lead; `standby` says why. Raises StoreError.

        The lease keeps others from writing to the journal. The caller then reads their entries and calls `begin`.
        """
        identity = self._ports.identity
        self._knows_history = False
        if self.barred:
            self.standby = self.barred
            return False
        try:
            self.lease = await self._ports.store.acquire(
                identity.holder,
                boot_id=identity.boot_id,
                process=identity.process,
                seconds=self._timing().lease_s,
                minimum_epoch=minimum_epoch,
                take_over=take_over,
            )
        except NotLeader as error:
            self.standby, self.held_by_another = str(error), True
            return False
        except StoreError:
            self.held_by_another = False
            raise
        self.held_by_another = False
        if self.barred:
            await self.give_up()
            return False
        self.standby = ""
        return True

    def begin(self) -> None:
        """Allows changes from now on. The runs, operator state and journal head must be up to date."""
        self._forget_own_changes()
        self._knows_history = True

    async def keep(self, on_lost: Callable[[str], None]) -> None:
        """Renew the lease until it is lost, then report that and return."""
        while self.lease is not None:
            await self._ports.clock.sleep(self._timing().lease_renew_s)
            lease = self.lease
            if lease is None:
                return
            try:
                with self._ports.watchdog.turn("the renewal of the lease", ELECTION_S):
                    renewed = await self._ports.store.renew(lease, seconds=self._timing().lease_s)
                self.lease = renewed if self.lease is lease else self.lease
                self.trouble = ""
            except NotLeader as error:
                if self.lease is not None and self.lease is not lease:
                    continue  # we lead anew meanwhile, with a higher epoch
                self.lose(str(error))
                on_lost(str(error))
                return
            except StoreError as error:
                self.trouble = str(error)
                if not self.acting(self._ports.clock.now()):
                    self.lose(str(error))
                    on_lost(str(error))
                    return

    def lose(self, sentence: str) -> None:
        """Stops leading at once."""
        self.lease = None
        self.standby = sentence
        self._forget_own_changes()

    def _forget_own_changes(self) -> None:
        """Clears the zones' record of our last change. Another leader may change them, so it no longer predicts what they serve."""
        for zone in self._ports.zones.values():
            zone.forget()

    async def give_up(self) -> None:
        """Release the lease, so that a successor need not wait for its end."""
        lease, self.lease = self.lease, None
        if lease is not None:
            try:
                await self._ports.store.release(lease)
            except FailoverError as error:
                self.trouble = str(error)
        self.standby = "stopped"
