"""The base class of adapters for DNS providers with an HTTP API: reads records, sends one change at a time, and verifies it.

Each change also replaces the application's *fence*, the TXT record that names the leading controller. A *steered* name has
records that another tool owns. An `urgent` request may use the part of the rate limit that is reserved for failovers.

The vendors' SDKs are synchronous. They run in a few threads that belong to the zone, each request with its own time limit, so
that a provider that hangs delays nothing else.
"""

import asyncio
import math
import time
from abc import abstractmethod
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from functools import partial
from typing import Any

from failover.dnszones.address_hints import HTTPS
from failover.dnszones.change_rules import refuse_unsafe_change
from failover.dnszones.conflicts import UnexplainedConflict
from failover.dnszones.http.api_readback import ApiReadBack, ChangeProgress
from failover.dnszones.http.delta import Delta, ProviderObjects, delta_of, keys_of
from failover.dnszones.http.last_check import PreSendCheck
from failover.dnszones.http.listing import Listed, ListedNames, obstacles_of, routing_records
from failover.dnszones.http.live_check import ADDRESSES, check_zone
from failover.dnszones.http.moved_hints import NO_HINTS, MovedHints, hints_of
from failover.dnszones.http.provider_records import (
    ProviderRecords,
    RecordKey,
    fence_key,
    fences_of,
)
from failover.dnszones.http.requests import Answer, ZoneRequests
from failover.dnszones.http.scratch_removal import ScratchRemoval
from failover.dnszones.rate_budget import is_urgent
from failover.dnszones.readback.authoritative import verify_server
from failover.dnszones.readback.delegated_servers import PublishedServers
from failover.dnszones.steering.baseline_txt import baseline_txt_key
from failover.dnszones.steering.routing_records import HealthCheckIds, RoutingRecord
from failover.dnszones.steering.steered_sets import Steering
from failover.dnszones.wire.names import absolute_name, canonical_record_set, rdata_type
from failover.model.addresses import is_address
from failover.model.errors import Conflict, LocalFault, Rejected, TargetError, Throttled, Unavailable
from failover.model.fences import UNREADABLE_OWNER
from failover.model.ids import ApplicationName
from failover.model.inventory import PermissionProblem
from failover.model.malformed import why_malformed
from failover.model.permit import Permit
from failover.model.policy import Policy
from failover.model.records import (
    FenceRecord,
    Quota,
    RecordSet,
    RecordType,
    ServerAnswer,
    ZoneChange,
    ZoneState,
)
from failover.model.zones import Zone, ZoneServer

MALFORMED = (KeyError, IndexError, TypeError, ValueError, AttributeError)
"""Errors of taking apart an answer that is valid JSON or XML but not what the API documents."""

DIRECT_MAX = 4
"""Up to so many names are read one by one. For more, the whole zone is listed, which takes fewer requests."""

RECORD_SETS = "record sets of the zone"
NEVER = float("-inf")
RETRY_FOR_S = 30.0
"""How long a change is sent again while the provider refuses it because of its limits. A refused change does nothing."""

HINTS_BY_ATTEMPT = (True, True, False)
"""Whether each attempt includes address hints. An unexplained conflict may be a race, so it is retried. The last attempt omits the
hints, in case changes to HTTPS records are forbidden.
"""

RETRY_FIRST_S, RETRY_MAX_S = 0.05, 0.25
OBSTACLES_EVERY_S = 300.0
"""How often a zone with steered DNS names is listed in full, to find other tools' ownership records."""

URGENT_AFTER_CHANGE_S = 60.0
"""Reads in this time after a change belong to it: they may use the part of the budget that is reserved for failovers."""


class ProviderZone(ScratchRemoval, ProviderObjects):
    """One zone behind an HTTP API. A subclass has the provider's requests and objects.

    Its methods that are not `async` run in the zone's threads, and raise the errors of `model.errors` only.
    `requests_per_s`, `burst`: the provider's limit for one account. `change_requests`: the usual cost of a change.
    """

    requests_per_s, burst = 10.0, 50.0
    direct_max, change_requests = DIRECT_MAX, 1

    def __init__(self, zone: Zone, *, mono: Callable[[], float]) -> None:
        super().__init__(zone, mono=mono)
        self._requests = ZoneRequests(zone, rate=self.requests_per_s, burst=self.burst)
        self._last_check = PreSendCheck()
        self._writing = asyncio.Lock()
        self._last_read: dict[RecordKey, ProviderRecords] = {}
        self._changes = 0
        self._owners: dict[RecordKey, ApplicationName] = {}
        self._fences: dict[ApplicationName, FenceRecord] = {}
        self._listing = ListedNames(others=Steering(zone=zone.name))
        self._checks_read = HealthCheckIds()
        self._obstacles: dict[str, str] = {}
        self._obstacles_at = NEVER
        self._api = ApiReadBack(
            zone.provider,
            mono=mono,
            progress=lambda change: self._call(self._progress, change, urgent=True),
            read=self._read_again,
        )

    def follow(self, policy: Policy) -> None:
        """Also picks up the policy's steered DNS names."""
        super().follow(policy)
        listing = ListedNames.of(policy, self.name)
        if (listing.names, listing.endpoints) != (self._listing.names, self._listing.endpoints):
            self._listing, self._obstacles_at = listing, NEVER

    # -- the provider's part -------------------------------------------------------------------------------------------

    @abstractmethod
    async def _list(self, name: str, *, urgent: bool) -> list[Mapping[str, Any]]:
        """All record sets of a name, or of the zone for "". Raises TargetError, also if the listing breaks off."""

    @abstractmethod
    def _grouped(
        self, listed: Sequence[Mapping[str, Any]], names: Collection[str] | None
    ) -> dict[RecordKey, ProviderRecords]:
        """Groups the API's objects by name and type. Keeps only the types in LISTED, and only `names` if given."""

    async def _read_checks_of(self, records: Sequence[RoutingRecord], *, urgent: bool) -> None:
        """Bring `_checks_read` up to date for the records of steered names. Never raises TargetError."""

    async def _prepare_objects(self, change: ZoneChange) -> None:
        """Read what `objects_of` needs for this change. Never raises TargetError."""

    async def _read_limits(self) -> None:
        """Read the limits that `_refuse_oversize` applies, once. Never raises TargetError: the documented limits then hold."""

    @abstractmethod
    def _refuse_oversize(self, change: ZoneChange, delta: Delta) -> None:
        """Raise Rejected for a change that is too large for one atomic request."""

    @abstractmethod
    def _submit(self, delta: Delta) -> str:
        """Send the change once. Returns the provider's id of it. Raises Conflict if a precondition failed.

        The SDK calls `_last_check` after its last wait before it sends, for credentials as well.
        """

    @abstractmethod
    def _progress(self, change: str) -> ChangeProgress:
        """Whether the provider says that its name servers have the change. That is no proof: they are asked as well."""

    async def _locked(self, keys: Collection[RecordKey]) -> dict[RecordKey, str]:
        """A sentence for each of these record sets that the provider has locked against changes. Raises TargetError."""
        return {}

    async def _record_sets_used(self) -> Quota | None:
        """The number of record sets in the zone, and the limit, if the provider tells one. Raises TargetError."""
        return None

    @abstractmethod
    def _describe(self) -> tuple[tuple[str, ...], tuple[str, ...]]:
        """Returns the zone's name servers, and warnings about quotas and credentials.

        Sets `private`. Raises TargetError if there is no zone.
        """

    # -- the DNSZone port ----------------------------------------------------------------------------------------------

    async def read(
        self, names: Sequence[RecordSet | tuple[str, str]], applications: Sequence[ApplicationName]
    ) -> ZoneState:
        """The record sets and fences asked for, each complete, and any CNAME or foreign kind of record in their place."""
        began = self._mono()
        pairs = [item.key if isinstance(item, RecordSet) else item for item in names]
        asked = list(
            dict.fromkeys(
                (self._require_in_zone(name), kind)
                for name, kind in pairs
                if kind == RecordType.STEERED or rdata_type(kind)
            )
        )
        fence_keys = [fence_key(item, self._apex) for item in applications]
        changes = self._changes
        found = await self._fetch([*asked, *fence_keys], urgent=self._is_urgent())
        for key in [*keys_of(asked), *fence_keys, *((name, HTTPS) for name, _ in asked)]:
            self._last_read.pop(key, None)
        self._last_read.update(found)
        fences = fences_of(found, applications, self._apex)
        if (
            changes == self._changes and not self._writing.locked()
        ):  # else the answer may be older than our change
            self._remember_fences(asked if len(applications) == 1 else (), applications, fences)
        return ZoneState(
            zone=self.name,
            record_sets=self._record_sets(asked, found),
            fences=fences,
            serial=0,
            read_mono=began,
        )

    def turn(self) -> AbstractAsyncContextManager[None]:
        return self._requests.turn(self.change_requests)

    async def change(self, permit: Permit, change: ZoneChange) -> None:
        """One atomic change, fence included: deletes the old record sets exactly as they are and creates the new ones.

        Raises Conflict or FencedOff (nothing changed), Rejected, LocalFault, Throttled, Unavailable, OutcomeUnknown.
        """
        refuse_unsafe_change(self.entry, permit, change)
        await self._prepare_objects(change)
        await self._read_limits()
        async with self._writing:
            for with_hints in HINTS_BY_ATTEMPT:
                try:
                    await self._change_once(permit, change, with_hints=with_hints)
                    return
                except Conflict as error:
                    explained = await self._explain_conflict(change, str(error))
                    if not isinstance(explained, UnexplainedConflict):
                        raise explained from None
                    said = str(error)
        raise Rejected(f"{self.where}: {self.entry.provider} refuses the change: {said}", target=self.name)

    async def _change_once(self, permit: Permit, change: ZoneChange, *, with_hints: bool) -> None:
        hints = hints_of(change, self._last_read, self.with_values)
        if not with_hints:
            hints = replace(hints, moved={})
        try:
            delta = self._delta(change, hints)
            self._refuse_oversize(change, delta)
        except Rejected:
            hints = replace(hints, moved={})
            delta = self._delta(change, hints)
            self._refuse_oversize(change, delta)
        self._api.changed_at = self._mono()
        self._fences.pop(change.application, None)  # unknown until the change has ended
        keys = [canonical_record_set(item.after).key for item in change.changes]
        try:
            hints = await self._send(change, delta, hints, partial(self._require_valid, permit))
            fence = FenceRecord.parse(change.fence_after.text)
            self._remember_fences(keys, (change.application,), (fence,))
        finally:
            self._changes += 1
            for key in [*keys_of(keys), *hints.held, fence_key(change.application, self._apex)]:
                self._last_read.pop(key, None)
        self._last_read.update(hints.after)

    async def _explain_conflict(self, change: ZoneChange, said: str) -> TargetError:
        """Also looks for other records at the name of a new CNAME, which the API refuses to create beside them."""
        explained = await super()._explain_conflict(change, said)
        names = {
            absolute_name(item.after.name).to_text()
            for item in change.changes
            if item.after.record_type is RecordType.CNAME
        }
        others = sorted(
            f"{name} {kind}" for name, kind in self._last_read if name in names and kind != "CNAME"
        )
        if others and isinstance(explained, UnexplainedConflict):
            return Conflict(
                f"{self.where}: cannot create a CNAME, because it conflicts with {', '.join(others)} ({said})",
                target=self.name,
            )
        return explained

    async def _send(
        self, change: ZoneChange, delta: Delta, hints: MovedHints, require_permit: Callable[[], None]
    ) -> MovedHints:
        """Send the change, and again without the HTTPS records if the provider refuses it: their hints must not hold up a
        failover. Returns the hints as they are now.
        """
        try:
            self._api.change = await self._submit_with_retries(delta, require_permit)
        except Rejected, LocalFault:
            if not hints.moved:
                raise
            hints = replace(hints, moved={})
            self._api.change = await self._submit_with_retries(self._delta(change, hints), require_permit)
        return hints

    async def verify(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        """Verify the records at every authoritative server, and ask the API for weights and changes in progress.

        These providers' serials do not reflect changes, so each server must also serve the latest fence written or read for
        these record sets. If that fence is unknown, only records are compared. Answers for a steered DNS name vary by client,
        so servers are checked only for its fence. A private zone is verified through the API alone.
        """
        wanted = tuple(canonical_record_set(item) for item in record_sets if not item.unwritable)
        owners = dict.fromkeys(self._owners[item.key] for item in wanted if item.key in self._owners)
        fences = tuple(self._fences[item] for item in owners if item in self._fences)

        async def ask(server: ZoneServer, own: bool) -> ServerAnswer:
            return await verify_server(
                server,
                [item for item in wanted if not item.steered],
                self._apex,
                timeout_s=self.entry.timeout_s,
                expected_serial=None,
                expected_fences=fences if own else (),
            )

        answers = (
            () if self.private else await self._ask_servers(ask)
        )  # the first time, this tells whether it is private
        return (*(() if self.private else answers), *await self._api.answer(wanted, alone=self.private))

    async def check(self, names: Sequence[tuple[str, str]]) -> tuple[PermissionProblem, ...]:
        """Every problem that would hinder a failover in this zone. Changes nothing."""
        return await check_zone(
            self.entry,
            names,
            read=self.read,
            describe=partial(self._call, self._describe),
            is_private=lambda: self.private,
            quotas=self.quotas,
            delegated=self.delegated,
            list_all=self.list_all,
            locked=self._locked,
            around=self.around,
        )

    async def list_all(self, *, urgent: bool = False) -> Listed:
        """All records in the zone. Raises TargetError."""
        try:
            listed = self._grouped(await self._list("", urgent=urgent), None)
        except MALFORMED as error:
            raise self._unreadable(why_malformed(error)) from None
        self._obstacles = obstacles_of(self._listing.names, listed, self._apex.to_text())
        self._listing, self._obstacles_at = self._listing.through(listed), self._mono()
        return listed

    async def checks_of(self, records: Sequence[RoutingRecord]) -> HealthCheckIds:
        """The account's health checks, as far as these records need them. Never raises TargetError."""
        await self._read_checks_of(records, urgent=False)
        return self._checks_read

    async def quotas(self) -> tuple[Quota, ...]:
        """The zone's record sets, and the requests left by our own count. Other programs may use the account as well."""
        record_sets = await self._record_sets_used()
        budget = self._requests.budget
        used = min(max(math.ceil(budget.burst - budget.left), 0), int(budget.burst))
        requests = Quota(what="requests at once", used=used, limit=int(budget.burst), lasting=False)
        return (requests,) if record_sets is None else (record_sets, requests)

    def forget(self) -> None:
        """Forget our last change and the fences: another leader may have changed the zone since."""
        self._api.forget()
        self._last_read.clear()
        self._fences.clear()

    async def close(self) -> None:
        """End the threads. The zone may be used again afterwards."""
        self._requests.close()

    # -- reading -------------------------------------------------------------------------------------------------------

    async def _fetch(self, keys: Sequence[RecordKey], *, urgent: bool) -> dict[RecordKey, ProviderRecords]:
        """The provider's records of these names. Raises Unavailable for an answer that the API does not document.

        A record set without values cannot exist: such an answer is an error, and never read as "no records".
        """
        names, steered = (
            {name for name, _ in keys},
            [name for name, kind in keys if kind == RecordType.STEERED],
        )
        memories = {key: baseline_txt_key(*key)[0] for key in keys if key[1] != "TXT"}
        try:
            listed: list[Mapping[str, Any]] = []
            for name in sorted(names) if len(names) <= self.direct_max else [""]:
                listed += await self._list(name, urgent=urgent)
            found = self._grouped(listed, {*names, *memories.values()})
            for key, name in memories.items() if len(names) <= self.direct_max else ():
                if key[0] in steered or (key in found and found[key].weights):
                    found |= self._grouped(await self._list(name, urgent=urgent), (name,))
        except MALFORMED as error:
            raise self._unreadable(why_malformed(error)) from None
        if empty := next((item for item in found.values() if not item.values), None):
            raise self._unreadable(f"{empty.name} {empty.kind} without any value")
        if steered:
            await self._read_checks_of(
                [one for name in steered for one in routing_records(name, found)], urgent=urgent
            )
            if self._obstacles_at == NEVER or (
                not urgent and self._mono() - self._obstacles_at > OBSTACLES_EVERY_S
            ):
                await self.list_all(urgent=urgent)
        return found

    def _record_sets(self, asked: Sequence[RecordKey], listed: Listed) -> tuple[RecordSet, ...]:
        """The existing record sets among those asked for, and each CNAME in the place of one."""
        keys = {
            *asked,
            *((name, RecordType.CNAME.value) for name, kind in asked if kind != RecordType.STEERED),
        }
        return tuple(found for key in sorted(keys) if (found := self._as_read(key, listed)) is not None)

    async def _read_again(self, record_sets: Sequence[RecordSet]) -> tuple[RecordSet, ...]:
        keys = [item.key for item in record_sets]
        return self._record_sets(keys, await self._fetch(keys, urgent=True))

    def _unreadable(self, detail: str) -> Unavailable:
        return Unavailable(
            f"{self.where}: the API's answer is not a list of record sets ({detail})", target=self.name
        )

    def _require_in_zone(self, name: str) -> str:
        """The absolute name. Raises Rejected if it lies outside the zone."""
        absolute = absolute_name(name)
        if not absolute.is_subdomain(self._apex):
            raise Rejected(f"{self.where}: {name} lies outside {self.entry.apex}", target=self.name)
        return absolute.to_text()

    async def _published(self) -> PublishedServers:
        """The name servers that the provider assigned, with those of their addresses that the zone itself holds."""
        urgent = self._is_urgent()
        try:
            servers, _ = await self._call(self._describe, urgent=urgent)
            names = [absolute_name(name) for name in servers]
        except MALFORMED as error:
            raise self._unreadable(why_malformed(error)) from None
        inside = [name.to_text() for name in names if name.is_subdomain(self._apex)]
        keys = [(name, kind.value) for name in inside for kind in ADDRESSES]
        addresses = {name.to_text(): frozenset[str]() for name in names}
        for item in (await self._fetch(keys, urgent=urgent) if keys else {}).values():
            if item.kind in ADDRESSES:
                addresses[item.name] |= {value for value in item.values if is_address(value)}
        return PublishedServers(addresses=addresses, own=True)

    def _remember_fences(
        self,
        keys: Iterable[RecordKey],
        applications: Iterable[ApplicationName],
        fences: Iterable[FenceRecord],
    ) -> None:
        """Remember these applications' present fences, and that the record sets belong to the first of them."""
        applications = tuple(applications)
        self._owners.update((key, applications[0]) for key in keys)
        found = {item.application: item for item in fences if item.owner != UNREADABLE_OWNER}
        for application in applications:
            self._fences.pop(application, None)
        self._fences.update(found)

    # -- requests ------------------------------------------------------------------------------------------------------

    def _is_urgent(self) -> bool:
        return is_urgent() or self._mono() - self._api.changed_at < URGENT_AFTER_CHANGE_S

    async def _call(self, function: Callable[..., Answer], *arguments: Any, urgent: bool = False) -> Answer:
        """Run one request in a thread, within the account's budget."""
        return await self._requests.call(function, *arguments, urgent=urgent)

    # -- changing ------------------------------------------------------------------------------------------------------

    async def _submit_with_retries(self, delta: Delta, require_permit: Callable[[], None]) -> str:
        """Send the change, and send it again for a while if the provider refuses it because of its limits."""
        deadline, wait_s = time.monotonic() + RETRY_FOR_S, RETRY_FIRST_S
        while True:
            try:
                return await self._call(self._submit_checked, delta, require_permit, urgent=True)
            except Throttled:
                if time.monotonic() + wait_s > deadline:
                    raise
            await asyncio.sleep(wait_s)
            wait_s = min(wait_s * 2, RETRY_MAX_S)

    def _submit_checked(self, delta: Delta, require_permit: Callable[[], None]) -> str:
        with self._last_check.of(require_permit):
            return self._submit(delta)

    def _delta(self, change: ZoneChange, hints: MovedHints = NO_HINTS) -> Delta:
        """The change in the provider's objects. Raises Conflict if it needs records as they were read, and they have changed."""
        return delta_of(
            change,
            hints,
            objects=self,
            listed=self._last_read,
            as_read=self._as_read,
            checks=self._checks_read,
            apex=self._apex,
        )

    def _as_read(self, key: RecordKey, listed: Listed | None = None) -> RecordSet | None:
        """Builds the record set for `key` from `listed`, by default from the records read last. None if it does not exist."""
        obstacle = self._obstacles.get(key[0], "")
        return self._listing.record_set(
            key, self._last_read if listed is None else listed, self._checks_read, obstacle
        )
