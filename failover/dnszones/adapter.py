"""The base class of every DNS provider's adapter, with the behaviour that does not depend on the provider.

A change needs a `Permit`, the safety rules' time-limited approval. A *fence* is a TXT record that names the current leader, so
that a former leader's changes fail. *Scratch* records are the temporary records of a DNS selftest.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Sequence
from functools import cached_property

from failover.dnszones.conflicts import explain_conflict
from failover.dnszones.neighbours import ZonePolicyContext
from failover.dnszones.readback.delegated_servers import DelegatedServers, PublishedServers
from failover.dnszones.readback.fallbacks import fallbacks
from failover.dnszones.readback.resolvers import resolver_answers
from failover.dnszones.readback.samples import SampledAnswers
from failover.dnszones.steering.withheld import AnswerSampler, is_health_checked
from failover.dnszones.switches.baselines import Documents
from failover.dnszones.wire.names import absolute_name
from failover.model.errors import Conflict, Rejected, TargetError, Unavailable
from failover.model.members import Fallback
from failover.model.permit import Permit
from failover.model.policy import Policy
from failover.model.ports import DNSZone, Store
from failover.model.records import (
    CAPABILITIES,
    SWITCHES,
    FenceRecord,
    RecordSet,
    ServerAnswer,
    ZoneCapabilities,
    ZoneChange,
)
from failover.model.scratch_names import is_scratch
from failover.model.zones import Zone, ZoneServer


class ZoneAdapter(DNSZone, ABC):
    """Reads and changes one DNS zone.

    `entry` is the zone's document in the policy, and `around` what the rest of the policy means for it. `where` names the zone
    in error messages.
    """

    def __init__(self, zone: Zone, *, mono: Callable[[], float]) -> None:
        self.name = zone.name
        self.entry = zone
        self.where = f"zone {zone.name}"
        self._apex = absolute_name(zone.apex)
        self._mono = mono
        self.around = ZonePolicyContext()
        self.private = False
        self.delegated = DelegatedServers(zone, mono=mono, published=self._published)

    @property
    def capabilities(self) -> ZoneCapabilities:
        """The provider's documented abilities and limits."""
        return CAPABILITIES[self.entry.provider]

    def use_store(self, store: Store | None, documents: Documents) -> None:
        """Gives the adapter the store, or only the store's documents for a read-only command."""

    def follow(self, policy: Policy) -> None:
        """Follow a new policy: the other providers that serve this zone, and the clusters."""
        self.around = ZonePolicyContext.of(policy, self.name)
        self.delegated.beside(
            tuple(
                one
                for one in policy.zones
                if one.apex == self.entry.apex and one.name != self.name and one.provider not in SWITCHES
            )
        )

    @abstractmethod
    async def _published(self) -> PublishedServers:
        """The zone's own name servers. Raises TargetError."""

    async def ask_resolvers(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        """The answers of the recursive servers under `resolvers`."""
        return await resolver_answers(self.entry, record_sets)

    @cached_property
    def _sampler(self) -> AnswerSampler:
        return AnswerSampler()

    async def withheld(self, held: RecordSet) -> frozenset[str]:
        """Samples the name servers for routing records that the provider finds unhealthy. A private zone has none to ask."""
        if self.private or not is_health_checked(held):
            return frozenset()
        return await self._sampler.withheld(held, SampledAnswers(self.entry, held).ask)

    async def fallbacks(self, record_sets: Sequence[RecordSet]) -> tuple[Fallback, ...]:
        """Finds disabled routing records that the zone's name servers (for a private zone, its resolvers) still return."""
        servers = (
            self.entry.resolvers if self.private or not self.entry.authoritative else self.entry.authoritative
        )
        return await fallbacks(self.entry, servers, record_sets)

    async def remove_scratch(
        self, permit: Permit, keys: Sequence[tuple[str, str]], fence: FenceRecord | None
    ) -> int:
        """Delete these record sets of a selftest and its `fence`, in one atomic change. Returns how many existed.

        Raises Rejected for any other name (I14), Conflict if the zone has another fence, and the errors of `change`.
        """
        if permit.target != self.name:
            raise Rejected(
                f"{self.where}: cannot delete the selftest's records: the safety checks "
                f"approved a change to {permit.target}, not to this zone",
                target=self.name,
            )
        for name, kind in keys:
            if kind not in ("A", "TXT") or not is_scratch(name, self.entry.apex):
                raise Rejected(
                    f"{self.where}: refusing to delete the record {name} {kind}: a DNS "
                    "selftest may delete only its own temporary records",
                    target=self.name,
                )
        return await self._remove(permit, keys, fence)

    @abstractmethod
    async def _remove(
        self, permit: Permit, keys: Sequence[tuple[str, str]], fence: FenceRecord | None
    ) -> int:
        """Deletes scratch records. Must read the fence last, to notice records that another selftest has just created."""

    def _require_scratch_fence(self, found: Sequence[FenceRecord], expected: FenceRecord | None) -> None:
        if next(iter(found), None) != expected:
            raise Conflict(
                f"{self.where}: another DNS selftest has changed this selftest's temporary records",
                target=self.name,
            )

    async def _ask_servers(
        self, ask: Callable[[ZoneServer, bool], Awaitable[ServerAnswer]]
    ) -> tuple[ServerAnswer, ...]:
        """Ask all servers at once: those under `authoritative`, in that order, then the others that clients are sent to.

        The second argument of `ask` is False for a server that may belong to another provider: it has another serial and fence.
        """
        listed = asyncio.gather(*(ask(server, True) for server in self.entry.authoritative))
        answers, delegated = await asyncio.gather(listed, self.delegated.answers(ask))
        return (*answers, *delegated)

    def _require_valid(self, permit: Permit) -> None:
        """Call this right before a change is sent (I22). Raises Unavailable once the permit has expired."""
        if not permit.is_valid_at(self._mono()):
            raise Unavailable(
                f"{self.where}: the time allowed for sending change {permit.intent} has expired, because this "
                "controller's leadership has ended or is about to end; nothing was sent",
                target=self.name,
            )

    async def _explain_conflict(self, change: ZoneChange, said: str) -> TargetError:
        """The error of a change whose precondition failed. Reads the zone again to tell FencedOff from Conflict."""
        try:
            state = await self.read([item.after for item in change.changes], [change.application])
        except TargetError as error:
            return Conflict(
                f"{self.where}, application {change.application}: somebody else changed the records ({said}), and they "
                f"cannot be read now: {error}",
                target=self.name,
            )
        return explain_conflict(state, change, said)
