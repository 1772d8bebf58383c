"""A fake DNS zone in memory, for simulations and tests. It has the preconditions, errors and delays of `RFC2136Zone`, but no
sockets.

`ZoneWorld` is the zone's true state, and `InMemoryZone` is one controller's client for it. A "fence" is an application's TXT
record that identifies the leader; a change fails if that record is not as expected. Like a provider with an API, the fake also
holds "steered" DNS names, whose routing records (such as weighted ones) another tool owns.
"""

import asyncio
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from random import Random
from typing import Any

from failover.dnszones.change_rules import refuse_unsafe_change
from failover.dnszones.http.api_readback import ApiReadBack, ChangeProgress
from failover.dnszones.http.listing import ListedNames
from failover.dnszones.live_check import as_zone_problems, refused_updates
from failover.dnszones.neighbours import NameFinding, ZonePolicyContext, findings
from failover.dnszones.rfc2136.update_message import ATOMIC_NAMES
from failover.dnszones.steering.routing_records import RoutingRecord
from failover.dnszones.steering.steered_sets import Steering
from failover.dnszones.steering.withheld import AnswerSampler, is_health_checked
from failover.dnszones.wire.names import absolute_name, canonical_record_set, rdata_type
from failover.lab.fakes.routed_name import RoutedName, fallbacks_of
from failover.lab.nameserver.faults import Faults
from failover.model.errors import Conflict, FencedOff, LocalFault, OutcomeUnknown, Rejected, Unavailable
from failover.model.fences import fence_text, why_fenced_off
from failover.model.ids import ApplicationName
from failover.model.inventory import PermissionProblem
from failover.model.members import Fallback, Member
from failover.model.permit import Permit
from failover.model.policy import Policy
from failover.model.ports import Clock
from failover.model.records import (
    CAPABILITIES,
    FenceRecord,
    Quota,
    RecordSet,
    RecordType,
    ServerAnswer,
    ZoneCapabilities,
    ZoneChange,
    ZoneState,
)
from failover.model.values import replace, value_type
from failover.model.zones import Zone

TSIG_FUDGE_S = 300.0

RecordKey = tuple[str, str]


@value_type
class Version:
    """One version of the zone, served by the primary since `since_mono`. `routed`: the names with routing records."""

    serial: int
    since_mono: float
    record_sets: Mapping[RecordKey, RecordSet]
    fences: Mapping[ApplicationName, FenceRecord]
    routed: Mapping[str, RoutedName] = field(default_factory=dict)


@dataclass(slots=True)
class InMemoryNameServer:
    """One authoritative server. `lag_s`: delay after the primary. `stopped`: it refuses connections."""

    name: str
    lag_s: float = 0.0
    stopped: bool = False
    faults: Faults = field(default_factory=Faults)
    frozen_at: Version | None = None

    @property
    def answers(self) -> bool:
        return not (self.stopped or self.faults.silent or self.faults.servfail)


class ZoneWorld:
    """The true state of one zone, shared by the clients of all controllers.

    `servers`: the name servers in the policy's order; the first is the primary. `strand`: how many of the next changes are
    accepted but reach no server until a further change, as can happen at a provider with an API. `unhealthy`: the set
    identifiers of the routing records whose targets the provider finds unhealthy. `other_records`: those that only
    `check` looks at, such as another tool's TXT record.
    """

    def __init__(self, zone: Zone, clock: Clock) -> None:
        self.zone = zone
        self.clock = clock
        self.servers = [
            InMemoryNameServer(name=f"{server.address} port {server.port}") for server in zone.authoritative
        ]
        self.updates = 0
        self.strand = 0
        self.resolvers_keep_s = 0.0
        self.unhealthy: set[str] = set()
        self.refused_types: set[RecordType] = set()
        """The record types that the credentials may not change."""
        self.other_records: dict[RecordKey, tuple[str, ...]] = {}
        self._undelivered: Version | None = None
        self._versions = [Version(serial=1, since_mono=float("-inf"), record_sets={}, fences={})]
        self._update_times: list[float] = []

    @property
    def primary(self) -> InMemoryNameServer:
        return self.servers[0]

    @property
    def current(self) -> Version:
        return self._versions[-1]

    def versions_since(self, mono: float) -> list[Version]:
        """Every version that was current at some moment since then, newest last."""
        ends = [item.since_mono for item in self._versions[1:]] + [float("inf")]
        return [item for item, end in zip(self._versions, ends, strict=True) if end >= mono]

    def set_records(self, *record_sets: RecordSet, remove: Sequence[RecordKey] = ()) -> None:
        """Change record sets without checking fences, as another tool would."""
        wanted = [canonical_record_set(item) for item in record_sets]
        kept = {key: item for key, item in self.current.record_sets.items() if key not in remove}
        self._publish(record_sets={**kept, **{item.key: item for item in wanted}})

    def set_routing(self, name: str, records: Sequence[RoutingRecord]) -> None:
        """Write the routing records of a DNS name, as their owner does. The TXT record stays."""
        held = self.current.routed.get(name) or RoutedName(name=name, records=())
        self._publish(routed={**self.current.routed, name: replace(held, records=tuple(records))})

    def is_healthy(self, record: RoutingRecord) -> bool:
        """Whether the provider finds the target of a routing record healthy."""
        return record.identifier not in self.unhealthy

    def set_fence(self, fence: FenceRecord) -> None:
        """Write a fence, as another owner or leader would."""
        fences = {**self.current.fences, fence.application: FenceRecord.parse(fence.text)}
        self._publish(fences=fences)

    @property
    def pending(self) -> bool:
        """True if an accepted change is not reaching the servers."""
        return self._undelivered is not None

    def seen_by(self, server: InMemoryNameServer) -> Version:
        """The version that a server serves now."""
        if self._undelivered is not None:
            return self._undelivered
        if server.faults.frozen_content:
            if server.frozen_at is None:
                server.frozen_at = self._version_at_lag(server.lag_s)
            return server.frozen_at
        server.frozen_at = None
        return self._version_at_lag(server.lag_s)

    def resolved(self) -> Version:
        """The version that a resolver returns now."""
        return self._version_at_lag(self.servers[-1].lag_s + self.resolvers_keep_s)

    def apply(self, change: ZoneChange) -> str:
        """Apply a change if all its preconditions hold. Returns "", or the precondition that failed."""
        current, routed = self.current, dict(self.current.routed)
        for item in change.changes:
            if item.after.steered:
                held = routed.get(item.after.name)
                if held is None or (after := held.changed(item)) is None:
                    return item.after.name
                routed[after.name] = after
                continue
            here = current.record_sets.get(canonical_record_set(item.after).key)
            if values_of(here) != values_of(item.before):
                return f"{item.after.name} {item.after.record_type}"
            if item.before is None and (other := self._conflicting_record(item.after)):
                return f"the conflicting record {other}"
        if fence_text(current.fences.get(change.application)) != fence_text(change.fence_before):
            return "the fence record"
        if not self.primary.faults.ignore_updates:
            self._undelivered = self.current if self.strand > 0 else None
            self.strand -= self._undelivered is not None
            fence = FenceRecord.parse(change.fence_after.text)
            wanted = [canonical_record_set(item.after) for item in change.changes if not item.after.steered]
            self._publish(
                record_sets={**current.record_sets, **{item.key: item for item in wanted}},
                fences={**current.fences, change.application: fence},
                routed=routed,
            )
            self.updates += 1
        return ""

    def throttled(self) -> bool:
        """True if the rate limit refuses one more update now; otherwise the update counts."""
        limit = self.primary.faults.updates_per_s
        if limit <= 0:
            return False
        now = self.clock.now().mono
        self._update_times = [at for at in self._update_times if now - at < 1.0]
        if len(self._update_times) >= limit:
            return True
        self._update_times.append(now)
        return False

    def _conflicting_record(self, wanted: RecordSet) -> str:
        name = canonical_record_set(wanted).name
        for owner, kind in self.current.record_sets:
            either = RecordType.CNAME in (wanted.record_type, kind)
            if owner == name and kind != wanted.record_type and either:
                return f"{owner} {kind}"
        return ""

    def _version_at_lag(self, lag_s: float) -> Version:
        limit = self.clock.now().mono - lag_s
        old_enough = (version for version in reversed(self._versions) if version.since_mono <= limit)
        return next(old_enough, self._versions[0])

    def _publish(self, **content: Any) -> None:
        """Add a version in which these fields are new."""
        now = self.clock.now().mono
        following = replace(self.current, serial=self.current.serial + 1, since_mono=now, **content)
        oldest = now - max((server.lag_s for server in self.servers), default=0.0) - self.resolvers_keep_s
        needed = max(
            (index for index, item in enumerate(self._versions) if item.since_mono <= oldest), default=0
        )
        self._versions = [*self._versions[needed:], following]


class InMemoryZone:
    """Implements the controller's `DNSZone` interface on a `ZoneWorld`. `delay_s`: one-way latency to the name servers."""

    def __init__(self, world: ZoneWorld, *, delay_s: float = 0.002) -> None:
        self.name = world.zone.name
        self.private = False
        self._world = world
        self._zone = world.zone
        self._clock = world.clock
        self._delay_s = delay_s
        self._applications: defaultdict[ApplicationName, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._serial: int | None = None
        self._sampler, self._dice = AnswerSampler(), Random(self.name)  # noqa: S311 - reproducible, not secret
        self._keys: dict[tuple[str, str], RecordKey] = {}
        """Names and types that were asked for, in the zone's spelling: parsing a name costs more than the rest of a read."""
        self._listing = ListedNames(others=Steering(zone=self.name))
        self._around = ZonePolicyContext()
        self._api = ApiReadBack(
            self._zone.provider, mono=lambda: self._clock.now().mono, progress=_settled, read=self._read_again
        )

    def follow(self, policy: Policy) -> None:
        """Take the steered DNS names from this policy."""
        self._listing = ListedNames.of(policy, self.name)
        self._around = ZonePolicyContext.of(policy, self.name)

    @property
    def capabilities(self) -> ZoneCapabilities:
        """The capabilities of the zone's provider."""
        return CAPABILITIES[self._zone.provider]

    async def read(
        self, names: Sequence[RecordSet | tuple[str, str]], applications: Sequence[ApplicationName]
    ) -> ZoneState:
        """Read record sets and fences: all, or an error. Includes a CNAME where an address was asked for, like
        RFC2136Zone.
        """
        began = self._clock.now().mono
        pairs = [item.key if isinstance(item, RecordSet) else item for item in names]
        asked = {self._key_of(name, kind) for name, kind in pairs}
        await self._reach(sent_changes=False)
        version = self._world.current
        found = {key: version.record_sets[key] for key in asked if key in version.record_sets}
        for name, kind in asked:
            alias = (name, RecordType.CNAME.value)
            if kind == RecordType.STEERED and name in version.routed:
                found[name, kind] = self._steered(version.routed[name])
            elif alias in version.record_sets:
                found[alias] = version.record_sets[alias]
        await self._clock.sleep(self._delay_s)
        return ZoneState(
            zone=self.name,
            record_sets=tuple(found[key] for key in sorted(found)),
            fences=tuple(version.fences[item] for item in applications if item in version.fences),
            serial=version.serial,
            read_mono=began,
        )

    async def change(self, permit: Permit, change: ZoneChange) -> None:
        """Send a change. The permit is checked before it leaves, the preconditions when it arrives, like RFC2136Zone."""
        refuse_unsafe_change(self._zone, permit, change)
        where = f"zone {self.name}, application {change.application}"
        if len(change.changes) > ATOMIC_NAMES:
            raise Rejected(
                f"{where}: {len(change.changes)} DNS names are too many for one atomic update",
                target=self.name,
            )
        async with self._applications[change.application]:
            if not permit.is_valid_at(self._clock.now().mono):
                raise Unavailable(
                    f"{where}: the time limit for sending change {permit.intent} has expired; nothing was sent",
                    target=self.name,
                )
            await self._reach(sent_changes=True)
            faults = self._world.primary.faults
            if faults.drop_updates > 0:
                faults.drop_updates -= 1
                await self._lose_answer(where)
            types = {item.after.record_type for item in change.changes}
            if faults.refuse_updates or types & self._world.refused_types:
                raise Rejected(f"{where}: the primary refuses updates (REFUSED)", target=self.name)
            if self._world.throttled():
                raise OutcomeUnknown(f"{where}: the primary answers SERVFAIL to an update", target=self.name)
            different, self._api.changed_at = self._world.apply(change), self._clock.now().mono
            fence = self._world.current.fences.get(change.application)
            if not different and faults.lose_answers > 0:
                faults.lose_answers -= 1
                await self._lose_answer(where)
            await self._clock.sleep(self._delay_s)
            if different:
                if fence is not None and (foreign := why_fenced_off(fence, change.fence_after)):
                    raise FencedOff(f"{where}: {foreign}", target=self.name)
                raise Conflict(
                    f"{where}: the update was rejected, because {different} changed after failover read the zone; nothing was changed",
                    target=self.name,
                )
            if fence_text(fence) != change.fence_after.text:
                raise OutcomeUnknown(
                    f"{where}: the update was accepted, but its outcome is unknown: the fence TXT record, "
                    "which identifies the leader, differs from the record that was sent",
                    target=self.name,
                )
            self._serial = self._world.current.serial

    async def verify(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        """Compare all servers with these record sets, in parallel. A silent server takes the whole timeout.

        For a steered DNS name, only the servers' serials are checked, and the routing records are read from the API.
        """
        wanted = [canonical_record_set(item) for item in record_sets if not item.steered]
        steered = tuple(item for item in record_sets if item.steered and not item.unwritable)
        await self._clock.sleep(self._delay_s)
        serial = self._serial if self._serial is not None else self._world.current.serial
        answers = tuple(self._answer_of(server, wanted, serial) for server in self._world.servers)
        waits = any(server.faults.silent for server in self._world.servers)
        await self._clock.sleep(self._zone.timeout_s if waits else self._delay_s)
        if self._world.pending:
            own = ServerAnswer(
                server="its API", answered=True, matches=False, detail="under way", pending=True
            )
            return (*answers, own)
        return (*answers, *await self._api.answer(steered, alone=False)) if steered else answers

    async def ask_resolvers(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        """The answers of resolvers. They ask the last server, and cache for `resolvers_keep_s`."""
        wanted = [canonical_record_set(item) for item in record_sets]
        version = self._world.resolved()
        right = all(
            not self._fallbacks(item, [("resolver", version)])
            if item.steered
            else item.same_data(version.record_sets.get(item.key))
            for item in wanted
        )
        await self._clock.sleep(self._delay_s)
        return tuple(
            ServerAnswer(
                server=f"resolver {resolver.address} port {resolver.port}",
                answered=True,
                matches=right,
                detail="" if right else "an old answer",
            )
            for resolver in self._zone.resolvers
        )

    async def withheld(self, held: RecordSet) -> frozenset[str]:
        """Sample the reachable servers' answers, and judge them as the real adapters do."""
        if not is_health_checked(held):
            return frozenset()
        return await self._sampler.withheld(held, partial(self._sample, held))

    async def _sample(self, held: RecordSet, count: int, beside: Member | None) -> list[str]:
        """Draw answers. A client `beside` a member gets that member if it is served, and otherwise the first one that is."""
        values = {one.records[0].identifier: one.value for one in held.members}
        servers, given = self._answering(), list[str]()
        for number, server in enumerate(servers):
            if (routed := self._world.seen_by(server).routed.get(held.name)) is None:
                return []
            shares = routed.shares(self._world.is_healthy, min(one.record_type for one in routed.records))
            served, times = (
                [values.get(one.identifier, "") for one in shares],
                len(range(number, count, len(servers))),
            )
            if beside is None:
                given += self._dice.choices(served, list(shares.values()), k=times)
            else:
                given += [beside.value if beside.value in served else served[0]] * times
        return given if all(given) else []

    async def fallbacks(self, record_sets: Sequence[RecordSet]) -> tuple[Fallback, ...]:
        """Check whether the reachable servers still answer with routing records that should get no clients."""
        await self._clock.sleep(2 * self._delay_s)
        served = [(server.name, self._world.seen_by(server)) for server in self._answering()]
        return tuple(one for held in record_sets if held.steered for one in self._fallbacks(held, served))

    async def check(self, names: Sequence[tuple[str, str]]) -> tuple[PermissionProblem, ...]:
        """Report the problems that the active faults cause."""
        try:
            state = await self.read(names, ())
        except (Unavailable, LocalFault, Rejected) as error:
            return (PermissionProblem(target=self.name, sentence=str(error)),)
        problems: list[str | NameFinding] = []
        if self._world.primary.faults.refuse_updates:
            problems.append(refused_updates(f"zone {self.name}: the primary refuses updates (REFUSED)"))
        asked = {(self._absolute_name(name), kind) for name, kind in names}
        for name, kind in sorted(asked):
            if kind in self._world.refused_types:
                problems.append(refused_updates(f"the primary refuses updates of {name} {kind}", name, kind))
        for item in state.record_sets:
            if item.key not in asked:
                problems.append(f"{item.name}: a CNAME exists where another record type is expected")
        if others := self._world.other_records:
            records = {item.key: item.values for item in state.record_sets} | others
            beside = findings(sorted(asked), records, self._around, self._absolute_name(self._zone.apex))
            problems += (finding for finding in beside if finding.stays)
        found = list(as_zone_problems(self._zone, problems))
        for server in self._world.servers:
            if not server.answers:
                sentence = f"name server {server.name} does not answer for {self._zone.apex}"
                found.append(PermissionProblem(target=self.name, sentence=sentence, warning=True))
        return tuple(found)

    async def quotas(self) -> tuple[Quota, ...]:
        """Name servers have no quotas."""
        return ()

    def forget(self) -> None:
        """Forget the serial of our last change."""
        self._serial = None
        self._api.forget()

    async def close(self) -> None:
        """Do nothing: there are no connections."""

    def _answering(self) -> list[InMemoryNameServer]:
        return [server for server in self._world.servers if server.answers]

    def _steered(self, held: RoutedName) -> RecordSet:
        return held.read(self._listing.steerings.get(held.name, self._listing.others))

    async def _read_again(self, record_sets: Sequence[RecordSet]) -> tuple[RecordSet, ...]:
        return (await self.read(record_sets, ())).record_sets

    def _fallbacks(self, held: RecordSet, served: Sequence[tuple[str, Version]]) -> list[Fallback]:
        answers = [
            (server, version.routed[held.name].answered(self._world.is_healthy))
            for server, version in served
            if held.name in version.routed
        ]
        return list(fallbacks_of(held, answers))

    async def _reach(self, *, sent_changes: bool) -> None:
        """Reach the primary. Raises the errors that come before it looks at the content."""
        primary = self._world.primary
        target = f"zone {self.name}: primary {primary.name}"
        await self._clock.sleep(self._delay_s)
        if primary.stopped:
            raise Unavailable(f"{target} cannot be reached: connection refused", target=self.name)
        if primary.faults.silent:
            if sent_changes:
                await self._lose_answer(target)
            await self._clock.sleep(self._zone.timeout_s)
            raise Unavailable(f"{target} gave no usable answer: no answer in time", target=self.name)
        if primary.faults.delay_s:
            await self._clock.sleep(primary.faults.delay_s)
        if abs(primary.faults.clock_offset_s) > TSIG_FUDGE_S:
            raise LocalFault(f"{target} says that this machine's clock is wrong (BADTIME)", target=self.name)
        if primary.faults.rejects_key:
            raise LocalFault(f"{target} has a different secret for the TSIG key (BADSIG)", target=self.name)
        if primary.faults.servfail:
            kind = OutcomeUnknown if sent_changes else Unavailable
            raise kind(f"{target} answers SERVFAIL", target=self.name)

    async def _lose_answer(self, where: str) -> None:
        await self._clock.sleep(self._zone.timeout_s)
        raise OutcomeUnknown(
            f"{where}: an update was sent, but its outcome is unknown: no answer in time", target=self.name
        )

    def _answer_of(
        self, server: InMemoryNameServer, wanted: Sequence[RecordSet], serial: int
    ) -> ServerAnswer:
        if not server.answers:
            return ServerAnswer(server=server.name, answered=False, matches=False, detail="no answer")
        version = self._world.seen_by(server)
        if version.serial < serial:
            lags = f"the server lags: it has serial {version.serial}, and the primary had {serial}"
            return ServerAnswer(
                server=server.name, answered=True, matches=False, serial=version.serial, detail=lags
            )
        differences = [
            f"{item.name} {item.record_type}"
            for item in wanted
            if not item.same_data(version.record_sets.get(item.key))
        ]
        detail = ""
        if differences:
            detail = f"{len(differences)} of {len(wanted)} record sets differ from the expected records, for example {differences[0]}"
        return ServerAnswer(
            server=server.name, answered=True, matches=not differences, serial=version.serial, detail=detail
        )

    def _key_of(self, name: str, kind: str) -> RecordKey:
        """Raises Rejected for a type that failover does not manage, and for a name outside the zone."""
        if (name, kind) not in self._keys:
            if kind != RecordType.STEERED:
                rdata_type(kind)
            self._keys[name, kind] = (self._absolute_name(name), kind)
        return self._keys[name, kind]

    def _absolute_name(self, name: str) -> str:
        absolute = absolute_name(name)
        if not absolute.is_subdomain(absolute_name(self._zone.apex)):
            raise Rejected(f"zone {self.name}: {name} lies outside {self._zone.apex}", target=self.name)
        return absolute.to_text()


async def _settled(change: str) -> ChangeProgress:
    """Report every change as settled. `ZoneWorld.pending` simulates unsettled changes instead."""
    del change
    return ChangeProgress.SETTLED


def values_of(record_set: RecordSet | None) -> tuple[str, ...]:
    """Values in canonical form; () for None."""
    return () if record_set is None else canonical_record_set(record_set).values
