"""Creates, changes and removes the temporary (scratch) DNS records with which `failover dns selftest` tests a provider.

The records are changed just as in a real failover. Every change needs a permit from the safety rules, and also replaces the
fence: a TXT record that names the current writer, so that a change from an outdated writer fails. The fence also shows when a
second selftest has taken the records over.
"""

import asyncio
import secrets
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, TypeVar

from failover.controller.clock import SystemClock
from failover.controller.diagnostics.zone_discovery import policy_with_only_names
from failover.dnszones import open_zone
from failover.dnszones.adapter import ZoneAdapter
from failover.dnszones.steering.baseline_txt import baseline_txt_key
from failover.execution.guards.permits import grant_scratch
from failover.model.errors import Conflict, FencedOff, OutcomeUnknown, Refused, Throttled
from failover.model.ids import ClusterName, Epoch
from failover.model.members import Routing
from failover.model.permit import Permit
from failover.model.policy import Policy
from failover.model.reasons import Refusal
from failover.model.records import FenceRecord, RecordChange, RecordSet, RecordType, ZoneChange, ZoneState
from failover.model.scratch_names import SCRATCH, scratch_root
from failover.model.values import replace
from failover.model.zones import DNSName, Zone

T = TypeVar("T")

ADDRESSES = ("192.0.2.1", "192.0.2.2")
"""Reserved for documentation (RFC 5737). Each address is also the identifier of its routing record."""
WEIGHTS = (200, 1)
"""Uneven, so that nearly every DNS answer contains the routing record that the test disables."""
TTL_S = 1
REMOVALS_MAX = 5
THROTTLED_MAX = 5


class SelftestSuperseded(FencedOff):
    """Another selftest has begun. The newer one takes the scratch names, because it cannot tell an older one from a crash."""


class ScratchRecordsGone(Conflict):
    """The scratch records do not exist. A newer selftest removes them before it creates its own."""


async def _retry_if_throttled[T](request: Callable[[], Awaitable[T]]) -> T:
    """Repeat a request that the provider throttled, and so did not apply. The adapter's rate limiter provides the delay."""
    for _ in range(THROTTLED_MAX):
        with suppress(Throttled):
            return await request()
    return await request()


class ScratchZone:
    """The scratch records of one selftest.

    `zone` and `other` are two independent clients of the same zone, for testing concurrent edits. The three record sets, as
    first created, are `plain` (ordinary A records), `members` (weighted, where the provider supports that) and `latency`
    (latency routing).
    """

    def __init__(self, policy: Policy, entry: Zone) -> None:
        self.entry, self._owner, self._clock = entry, policy.fleet.name, SystemClock()
        self._holder, self._changes = secrets.token_hex(8), 0
        self.epoch = Epoch(int(self._clock.now().wall.timestamp() * 1000))
        self._sending: asyncio.Future[Any] | None = None
        self.zone, self.other = (open_zone(entry, mono=self.mono) for _ in range(2))
        steers = self.zone.capabilities.steers
        self.plain = self._record_set("plain")
        self.members = self._record_set("members", weights=WEIGHTS if steers else ())
        self.latency = self._record_set("latency", routing=Routing.LATENCY)
        self._steered = (self.members.name, self.latency.name) if steers else ()
        names = [
            DNSName(
                name=name,
                zone=entry.name,
                record_type=RecordType.STEERED,
                ttl=TTL_S,
                clusters=(),
                identifiers=tuple((ClusterName(address), address) for address in ADDRESSES),
            )
            for name in self._steered
        ]
        # A cluster of the fleet may have one of the scratch addresses, but no member here is a cluster's.
        no_clusters = replace(policy, fleet=replace(policy.fleet, clusters=()))
        for adapter in (self.zone, self.other):
            adapter.follow(policy_with_only_names(no_clusters, names))

    def _record_set(self, label: str, **routing: Any) -> RecordSet:
        name = f"{label}.{scratch_root(self.entry.apex)}"
        ttl = max(TTL_S, self.zone.capabilities.minimum_ttl)
        return RecordSet(name=name, record_type=RecordType.A, ttl=ttl, values=ADDRESSES, **routing)

    def mono(self) -> float:
        return self._clock.now().mono

    async def read(
        self, record_sets: Sequence[RecordSet], by: ZoneAdapter | None = None
    ) -> tuple[list[RecordSet], FenceRecord]:
        """Read these record sets as a run would, and this selftest's fence. `by` chooses the client.

        Raises SelftestSuperseded, TargetError.
        """
        keys = [
            (one.name, RecordType.STEERED if one.name in self._steered else RecordType.A)
            for one in record_sets
        ]
        return self._require_own_records(
            await _retry_if_throttled(lambda: (by or self.zone).read(keys, [SCRATCH])), keys
        )

    async def read_as_owner(self) -> tuple[RecordSet, FenceRecord]:
        """Read `members` as plain addresses, to imitate an edit by another tool, which saves no weight for a failback.

        Raises SelftestSuperseded, TargetError.
        """
        keys = [(self.members.name, RecordType.A)]
        (held,), fence = self._require_own_records(
            await _retry_if_throttled(lambda: self.zone.read(keys, [SCRATCH])), keys
        )
        return held, fence

    def _require_own_records(
        self, state: ZoneState, keys: Sequence[tuple[str, RecordType]]
    ) -> tuple[list[RecordSet], FenceRecord]:
        fence, found = state.fence(SCRATCH), [held for key in keys if (held := state.find(*key))]
        if fence is not None and fence.holder != self._holder:
            raise SelftestSuperseded(
                "another selftest has taken over the temporary test records; run one at a time"
            )
        if fence is None or len(found) < len(keys):
            raise ScratchRecordsGone(
                "the temporary test records are gone: another selftest has removed them, or the provider has lost them"
            )
        return found, fence

    def next_fence(self, epoch: Epoch | None = None) -> FenceRecord:
        """A fence that no earlier change has written."""
        self._changes += 1
        return FenceRecord(
            owner=self._owner,
            application=SCRATCH,
            plan=f"change-{self._changes}",
            generation="-",
            epoch=epoch or self.epoch,
            holder=self._holder,
        )

    async def change(
        self,
        moves: Sequence[tuple[RecordSet | None, RecordSet]],
        before: FenceRecord | None,
        after: FenceRecord | None = None,
        by: ZoneAdapter | None = None,
    ) -> None:
        """Apply the (old, new) record sets in `moves` atomically, and replace the fence `before` with `after`. Raises TargetError."""
        change = ZoneChange(
            zone=self.entry.name,
            application=SCRATCH,
            changes=tuple(RecordChange(before=old, after=new) for old, new in moves),
            fence_before=before,
            fence_after=after or self.next_fence(),
        )
        permit = partial(self._permit, [new.name for _, new in moves], change.fence_after.epoch)
        await _retry_if_throttled(lambda: self._send((by or self.zone).change(permit(), change)))

    async def remove(self, *, of_others: bool) -> int:
        """Delete the scratch records, verify that none is left, and return their number.

        With `of_others`, another selftest's records are deleted too. Raises SelftestSuperseded, TargetError.
        """
        if self._sending is not None:
            await asyncio.gather(self._sending, return_exceptions=True)
        keys = [one.key for one in (self.plain, self.members, self.latency)]
        keys += [baseline_txt_key(name, RecordType.STEERED) for name in self._steered]
        removed = 0
        for _ in range(REMOVALS_MAX):
            fence = (await _retry_if_throttled(lambda: self.zone.read([], [SCRATCH]))).fence(SCRATCH)
            if fence is not None and fence.holder != self._holder and not of_others:
                raise SelftestSuperseded(
                    "another selftest has taken over the temporary test records, and will remove them"
                )
            permit = self._permit([name for name, _ in keys], self.epoch)
            with suppress(Conflict, OutcomeUnknown, Throttled):
                if not (count := await self._send(self.zone.remove_scratch(permit, keys, fence))):
                    return removed
                removed += count
        raise Conflict(f"the temporary test records still exist after {REMOVALS_MAX} attempts to delete them")

    async def _send(self, request: Awaitable[T]) -> T:
        """Send a request that survives Ctrl-C, so that `remove` can wait for it. Otherwise it could land after the removal."""
        self._sending = sending = asyncio.ensure_future(request)
        return await asyncio.shield(sending)

    def _permit(self, names: Sequence[str], epoch: Epoch) -> Permit:
        found = grant_scratch(self.entry, SCRATCH, names, epoch=epoch, now_mono=self.mono())
        if isinstance(found, Refusal):
            raise Refused([found])
        return found

    async def close(self) -> None:
        await asyncio.gather(self.zone.close(), self.other.close())
