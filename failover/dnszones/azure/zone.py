"""Reads and changes public zones at Azure DNS, which cannot change several record sets atomically.

The *fence* is an application's TXT record with the *epoch*, a number that rises with each new leading controller. A change
writes one record set at a time under `If-Match`: additions first, removals last, and then the fence. A written fence therefore
proves that the whole change was applied.

Until the fence has a new leader's epoch, that leader marks the record sets with the epoch in their metadata, and removes the
mark afterwards. A former leader reads the fence after the record sets, so the mark, the newer fence or a changed ETag stops it.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

import dns.rdata

from failover.dnszones.azure.client import AzureClient, AzureResourceMissing
from failover.dnszones.change_rules import refuse_wide_records
from failover.dnszones.http.delta import Delta
from failover.dnszones.http.provider_records import LISTED, ProviderRecords, RecordKey
from failover.dnszones.http.rereading import ProviderRows, RereadingZone, old_and_new_rows, txt_value
from failover.dnszones.http.zone import MALFORMED, RECORD_SETS
from failover.dnszones.live_check import as_zone_problems
from failover.dnszones.neighbours import ALIAS
from failover.dnszones.wire.names import absolute_name
from failover.model.dns_names import canonical_value
from failover.model.errors import Conflict, FencedOff, OutcomeUnknown, TargetError, Unavailable
from failover.model.inventory import PermissionProblem
from failover.model.malformed import why_malformed
from failover.model.permit import Permit
from failover.model.policy import Policy
from failover.model.records import WIRE_TYPES, Quota, RecordType, ZoneChange
from failover.model.served_records import with_possible_ipv6
from failover.model.text import join_abbreviated
from failover.model.zones import Zone

EPOCH = "failover_epoch"
"""The key in a record set's metadata."""

PAGE, PAGES_MAX = 1_000, 200
WRITES, LISTINGS = (0.25, 25.0), (0.07, 12.0)
"""(share of the account's rate, burst): below a zone's 200 updates and 60 listings a minute."""


class AzureZone(RereadingZone):
    """One zone, whose name at Azure is its apex."""

    def __init__(self, zone: Zone, *, mono: Callable[[], float]) -> None:
        super().__init__(zone, mono=mono)
        self._client = AzureClient(zone, "azure.mgmt.dns.DnsManagementClient", last_check=self._last_check)
        self._path = (zone.resource_group, self._apex.to_text(omit_final_dot=True))
        self._applications: dict[RecordKey, str] = {}
        self._mark: dict[str, str] = {}
        self._written: list[Mapping[str, Any]] = []

    def follow(self, policy: Policy) -> None:
        """Also follow which application has which record set."""
        super().follow(policy)
        self._applications = {
            (one.name, one.record_type.value): application.name
            for application in with_possible_ipv6(policy).applications
            for one in application.dns
            if one.zone == self.name
        }

    async def _wait_for_rate_limit(self, limit: tuple[float, float], *, urgent: bool) -> None:
        rate = self._requests.budget.rate * limit[0]
        await self._requests.budget_of(f"{self._path} {limit}", rate=rate, burst=limit[1]).take(urgent=urgent)

    def _relative(self, name: str) -> str:
        return absolute_name(name).relativize(self._apex).to_text()

    # -- reading -------------------------------------------------------------------------------------------------------

    async def _list(self, name: str, *, urgent: bool) -> list[Mapping[str, Any]]:
        """Lists the zone, or one DNS name. A name is read type by type, because listings have a low rate limit."""
        found: list[Mapping[str, Any]] = []
        if name:
            for kind in ("TXT",) if name.startswith("_failover-") else [one.value for one in WIRE_TYPES]:
                found += await self._call(self._get, name, kind, urgent=urgent)
            return found
        link = None
        for _ in range(PAGES_MAX):
            await self._wait_for_rate_limit(LISTINGS, urgent=urgent)
            page, link = await self._call(self._page, link, urgent=urgent)
            found += page
            if not link:
                return found
        raise Unavailable(
            f"{self.where}: cannot read all record sets: the list has more than {PAGES_MAX} pages",
            target=self.name,
        )

    def _get(self, name: str, kind: str) -> list[Mapping[str, Any]]:
        path = (*self._path, self._relative(name), kind)
        try:
            return [self._client.ask(lambda sdk, **options: sdk.record_sets.get(*path, **options).as_dict())]
        except AzureResourceMissing:
            return []

    def _page(self, link: str | None) -> tuple[list[Mapping[str, Any]], str | None]:
        def request(sdk: Any, **options: Any) -> tuple[list[Mapping[str, Any]], str | None]:
            pages = sdk.record_sets.list_by_dns_zone(*self._path, top=PAGE, **options).by_page(link)
            return [one.as_dict() for one in next(pages)], pages.continuation_token

        return self._client.ask(request)

    def _grouped(
        self, listed: Sequence[Mapping[str, Any]], names: Collection[str] | None
    ) -> dict[RecordKey, ProviderRecords]:
        found = {}
        for one in listed:
            name, kind = absolute_name(one["fqdn"]).to_text(), one["type"].rpartition("/")[2]
            if kind not in LISTED or (names is not None and name not in names):
                continue
            rows = ProviderRows(
                name=name, kind=kind, ttl=int(one["ttl"]), values=_values(kind, one), held=(one,)
            )
            target = one.get("target_resource", {}).get("id")
            if kind in WIRE_TYPES and (target or not rows.values):
                what = f"{ALIAS}{target}" if target else "empty record set"
                why = f"the DNS name is an {what}, which failover never replaces: replace it with plain records yourself"
                found[name, kind] = replace(rows.listed(), values=(what,), unwritable=why)
            elif rows.values:
                found[name, kind] = rows.listed()
        return found

    async def check(self, names: Sequence[tuple[str, str]]) -> tuple[PermissionProblem, ...]:
        """Also warns of record sets that still have the epoch mark."""
        problems = await super().check(names)
        marked = [
            " ".join(key) for key in names if key in self._last_read and _epoch_of(self._last_read[key])
        ]
        sentence = (
            f"the metadata of {join_abbreviated(marked)} still has failover's temporary key {EPOCH}: "
            "the application's next DNS changes will remove it"
        )
        return (*problems, *as_zone_problems(self.entry, (), [sentence] if marked else []))

    def _zone(self) -> Any:
        return self._client.ask(lambda sdk, **options: sdk.zones.get(*self._path, **options))

    async def _record_sets_used(self) -> Quota:
        zone = await self._call(self._zone)
        try:
            used, limit = int(zone.number_of_record_sets), int(zone.max_number_of_record_sets)
        except MALFORMED as error:
            raise self._unreadable(why_malformed(error)) from None
        return Quota(what=RECORD_SETS, used=used, limit=limit)

    def _describe(self) -> tuple[tuple[str, ...], tuple[str, ...]]:
        return tuple(getattr(self._zone(), "name_servers", None) or ()), ()

    # -- changing ------------------------------------------------------------------------------------------------------

    async def _change_once(self, permit: Permit, change: ZoneChange, *, with_hints: bool) -> None:
        epoch, before = change.fence_after.epoch, change.fence_before
        self._mark, self._written = {} if before and before.epoch == epoch else {EPOCH: str(epoch)}, []
        await super()._change_once(permit, change, with_hints=with_hints)
        with suppress(TargetError, *MALFORMED):  # the change is whole, and `check` names a key that stays
            await self._unmark(permit, change)

    async def _unmark(self, permit: Permit, change: ZoneChange) -> None:
        """Removes the epoch mark from the record sets just written, and from a few that earlier changes left marked."""
        own = (one for one in self._last_read.items() if self._applications.get(one[0]) == change.application)
        left = [(key, one) for key, one in own if _epoch_of(one)][: self.capabilities.atomic_names]
        known = dict(left) | self._grouped(self._written, None)
        self._mark = {}
        for key, one in known.items():
            if 0 < _epoch_of(one) <= change.fence_after.epoch and not one.unwritable:
                self._last_read.pop(key, None)
                with suppress(Conflict):
                    same = Delta(deletions=one.raw, additions=one.raw)
                    await self._submit_with_retries(same, partial(self._require_valid, permit))

    def _readings(self, change: ZoneChange) -> list[list[RecordKey]]:
        """Reads the fence last, because a newer leader removes its epoch mark only after writing the fence."""
        return super()._readings(change)[::-1]

    def _compared(self, change: ZoneChange) -> ZoneChange:
        """Also raises FencedOff for a newer epoch mark, which appears before the newer fence does."""
        compared, own_epoch = super()._compared(change), change.fence_after.epoch
        for item in (one for one in compared.changes if one.before is not None):
            if (epoch := _epoch_of(self._last_read[item.after.key])) > own_epoch:
                raise FencedOff(
                    f"{self.where}: a newer leader has written {item.after.label}, so this controller may not change it: the record "
                    f"set's metadata {EPOCH} shows leader epoch {epoch}, and this controller's epoch is {own_epoch}",
                    target=self.name,
                )
        return compared

    def _refuse_oversize(self, change: ZoneChange, delta: Delta) -> None:
        able = self.capabilities
        refuse_wide_records(self.entry, change, plain=able.values_max, weighted=0)
        if len(change.changes) > able.atomic_names:
            raise self._oversize_error(
                change, f"at most {able.atomic_names} record sets can be written in one change"
            )

    async def _submit_with_retries(self, delta: Delta, require_permit: Callable[[], None]) -> str:
        """Writes the record sets one by one. Raises OutcomeUnknown if only some were written: the zone has to be read again."""
        moves = sorted(old_and_new_rows(delta), key=lambda move: _write_order(*move))
        for written, (old, new) in enumerate(moves):
            one = Delta(deletions=(old,) if old else (), additions=(new,) if new else ())
            try:
                await self._wait_for_rate_limit(WRITES, urgent=True)
                await super()._submit_with_retries(one, require_permit)
            except TargetError as error:
                if not written:
                    raise
                raise OutcomeUnknown(
                    f"{error}; {written} of {len(moves)} record sets were written before this error",
                    target=self.name,
                ) from None
        return ""

    def _submit(self, delta: Delta) -> str:
        ((old, new),) = old_and_new_rows(delta)
        rows, held = (*delta.additions, *delta.deletions)[0], old.held[0] if old else {}
        path = (*self._path, self._relative(rows.name), rows.kind)

        def request(sdk: Any, **options: Any) -> None:
            condition = {"if_match": held["etag"]} if old else {"if_none_match": "*"}
            if new is None:
                sdk.record_sets.delete(*path, **condition, **options)
                return
            metadata = {key: value for key, value in held.get("metadata", {}).items() if key != EPOCH}
            metadata |= {} if new.kind == "TXT" else self._mark
            body = {"ttl": new.ttl, "metadata": metadata or None, **_records(new, held)}
            self._written.append(
                sdk.record_sets.create_or_update(*path, body, **condition, **options).as_dict()
            )

        self._client.ask(request, changes=True)
        return ""


def _epoch_of(listed: ProviderRecords) -> int:
    """The epoch in a record set's metadata; 0 if it has none."""
    epoch = listed.raw[0].held[0].get("metadata", {}).get(EPOCH, "")
    return int(epoch) if epoch.isdecimal() else 0


def _write_order(old: ProviderRows | None, new: ProviderRows | None) -> tuple[bool, bool, bool]:
    """Orders the writes: gains, replacements, losses, the fence."""
    before, after = (set(one.values if one else ()) for one in (old, new))
    is_fence = any(one and one.kind == "TXT" for one in (old, new))
    return is_fence, bool(before - after), not after - before


def _values(kind: str, held: Mapping[str, Any]) -> tuple[str, ...]:
    if kind == "TXT":
        return tuple(txt_value(one["value"]) for one in held.get("txt_records", ()))
    if kind == "NS":
        return tuple(absolute_name(one["nsdname"]).to_text() for one in held.get("ns_records", ()))
    records = [*held.get("a_records", ()), *held.get("aaaa_records", ()), held.get("cname_record", {})]
    return tuple(canonical_value(RecordType(kind), value) for one in records for value in one.values())


def _records(rows: ProviderRows, held: Mapping[str, Any]) -> dict[str, Any]:
    if rows.kind == "CNAME":
        dotted = held.get("cname_record", {}).get("cname", "").endswith(".")  # as its owner spells it
        return {"cname_record": {"cname": rows.values[0] if dotted else rows.values[0].rstrip(".")}}
    if rows.kind == "TXT":
        parsed: list[Any] = [dns.rdata.from_text("IN", "TXT", value) for value in rows.values]
        return {"txt_records": [{"value": [text.decode() for text in one.strings]} for one in parsed]}
    field, key = ("a_records", "ipv4_address") if rows.kind == "A" else ("aaaa_records", "ipv6_address")
    return {field: [{key: value} for value in rows.values]}


ADAPTER = AzureZone
