"""Reads and changes DNS zones at Cloudflare.

A change is sent as one batch, which is one transaction. The batch also replaces the *fence*, the TXT record that names the
leading controller. Name servers do not show the real values of proxied records and flattened CNAMEs, so those are verified
through the API.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

from failover.dnszones.cloudflare.batch import AUTO_TTL_S, batch_of, note_key, ttl_seconds, value_of
from failover.dnszones.cloudflare.client import BURST, REQUESTS_PER_S, CloudflareClient
from failover.dnszones.http.delta import Delta
from failover.dnszones.http.moved_hints import NO_HINTS, MovedHints
from failover.dnszones.http.provider_records import LISTED, ProviderRecords, RecordKey
from failover.dnszones.http.rereading import ProviderRows, RereadingZone
from failover.dnszones.http.zone import MALFORMED, NEVER
from failover.dnszones.live_check import as_zone_problems
from failover.dnszones.wire.names import absolute_name, canonical_record_set
from failover.model.errors import Conflict, LocalFault, NotFound, Rejected, TargetError, Unavailable
from failover.model.inventory import PermissionProblem
from failover.model.malformed import why_malformed
from failover.model.records import PROXIED, WIRE_TYPES, RecordSet, RecordType, ServerAnswer, ZoneChange
from failover.model.text import without_name
from failover.model.zones import Zone

BATCH_MAX = 200
"""Records in one batch on the free plan."""

PAGE, PAGES_MAX = 5_000, 100
BALANCERS_EVERY_S, BALANCERS_DENIED_S = 60.0, 900.0
"""Pauses between two lists of the zone's load balancers: usually, and after the token was refused."""
BALANCERS_FRESH_S = 5.0
"""How long changes reuse a list of load balancers, so that many applications share one request."""

SHADOWED_BY_BALANCER = (
    "a Cloudflare load balancer with this DNS name takes precedence over the records, so changing "
    "them would move no traffic: let failover control the load balancer through a DNSZone with "
    "`provider: cloudflare-lb`, or disable the load balancer"
)


class CloudflareZone(RereadingZone):
    """A Cloudflare zone. A proxied DNS name has no TTL of its own, and resolves to Cloudflare's addresses."""

    requests_per_s, burst = REQUESTS_PER_S, BURST
    direct_max = 1  # requests are scarce, and one page holds most zones
    change_requests = 4

    def __init__(self, zone: Zone, *, mono: Callable[[], float]) -> None:
        super().__init__(zone, mono=mono)
        self._client = CloudflareClient(zone, last_check=self._last_check)
        self._proxied: dict[str, bool] = {}
        self._flattened: set[str] = set()
        self._flattens_all, self._settings_due = False, NEVER
        self._balanced: set[str] = set()
        self._balancers_due, self._balancers_unknown = NEVER, ""

    # -- reading -------------------------------------------------------------------------------------------------------

    async def _list(self, name: str, *, urgent: bool) -> list[Mapping[str, Any]]:
        records = await self._read_all_pages(name, partial(self._page, name), urgent=urgent)
        if self._mono() >= self._balancers_due:
            await self._read_balancers(urgent=urgent)
        return records

    async def _read_balancers(self, *, urgent: bool) -> None:
        """Lists the load balancers. Never raises TargetError: the permission is optional, and their API must not block a failover."""
        pause_s = BALANCERS_EVERY_S
        try:
            listed = await self._read_all_pages(None, self._balancer_page, urgent=urgent)
            self._balanced = {
                absolute_name(one["name"]).to_text() for one in listed if one.get("enabled", True)
            }
            self._balancers_unknown = ""
        except LocalFault:
            self._balanced, pause_s = set(), BALANCERS_DENIED_S
            self._balancers_unknown = "the API token is not allowed to list load balancers. Give it the permission Zone, Load Balancers, Read"
        except (TargetError, *MALFORMED) as error:
            self._balancers_unknown = without_name(str(error), self.name)
        self._balancers_due = self._mono() + pause_s

    def _balancer_page(self, number: int) -> Mapping[str, Any]:
        """One page of load balancers. The SDK assumes a single page, but the API may paginate."""
        options = {"zone_id": self.entry.hosted_zone, "extra_query": {"page": number} if number > 1 else None}
        page = self._client.ask(lambda sdk: sdk.load_balancers.with_raw_response.list(**options))
        whole = {"total_count": len(page["result"]), "total_pages": 1}
        return {**page, "result_info": whole | (page.get("result_info") or {})}

    async def _read_all_pages(
        self, name: str | None, page_of: Callable[[int], Mapping[str, Any]], *, urgent: bool
    ) -> list[Mapping[str, Any]]:
        """Reads all pages and checks the total count, because a change between two pages could hide a record."""
        found: dict[str, Mapping[str, Any]] = {}
        counts = set()
        for number in range(1, PAGES_MAX + 1):
            read = partial(self._call, page_of, number, urgent=urgent)
            page = await self._requests.shared((name, number), read, urgent=urgent)
            found |= {one["id"]: one for one in page["result"]}
            counts.add(page["result_info"]["total_count"])
            if number >= page["result_info"]["total_pages"]:
                break
        if counts != {len(found)}:
            raise Unavailable(
                f"{self.where}: a list from Cloudflare's API is incomplete, or changed while it was read",
                target=self.name,
            )
        return list(found.values())

    def _page(self, name: str, number: int) -> Mapping[str, Any]:
        query = {"page": number, "per_page": PAGE, **({"name": {"exact": name.rstrip(".")}} if name else {})}
        return self._client.ask(
            lambda sdk: sdk.dns.records.with_raw_response.list(zone_id=self.entry.hosted_zone, **query)
        )

    def _grouped(
        self, listed: Sequence[Mapping[str, Any]], names: Collection[str] | None
    ) -> dict[RecordKey, ProviderRecords]:
        groups: dict[RecordKey, list[Mapping[str, Any]]] = {}
        for one in listed:
            name = absolute_name(one["name"]).to_text()
            if one["type"] in LISTED and (names is None or name in names):
                groups.setdefault((name, one["type"]), []).append(one)
        # One proxied record makes Cloudflare proxy all addresses of its name.
        proxied = {name for (name, _), held in groups.items() if any(one.get("proxied") for one in held)}
        self._proxied |= {name: name in proxied for name, _ in groups}
        self._flattened -= {name for name, _ in groups}
        self._flattened |= {
            name for (name, _), held in groups.items() if (held[0].get("settings") or {}).get("flatten_cname")
        }
        found = {
            (name, kind): ProviderRows(
                name=name,
                kind=kind,
                ttl=self._ttl((name, kind), held),
                values=tuple(map(value_of, held)),
                held=tuple(held),
            ).listed()
            for (name, kind), held in groups.items()
        }
        balanced = self._balanced if names is None else self._balanced.intersection(names)
        for name, kind in (
            key for key in (*found, *self._listing.names) if key[0] in balanced and key[1] in WIRE_TYPES
        ):
            absent = ProviderRows(name=name, kind=kind, ttl=AUTO_TTL_S, values=("load balancer",)).listed()
            found[name, kind] = replace(found.get((name, kind), absent), unwritable=SHADOWED_BY_BALANCER)
        return found

    def _ttl(self, key: RecordKey, held: Sequence[Mapping[str, Any]]) -> int:
        """The lowest TTL of the unproxied records. If all are proxied, the policy's TTL, because no repair could change theirs."""
        named = self._listing.names.get(key)
        own = (ttl_seconds(one) for one in held if not one.get("proxied"))
        return min(own, default=named.ttl if named else AUTO_TTL_S)

    async def check(self, names: Sequence[tuple[str, str]]) -> tuple[PermissionProblem, ...]:
        """Also warns if the zone's load balancers are unknown. A name that has one is unwritable, which the caller reports."""
        problems, why = await super().check(names), self._balancers_unknown
        sentence = f"cannot check for Cloudflare load balancers, which would take precedence over DNS records of the same name: {why}"
        return (*problems, *as_zone_problems(self.entry, (), [sentence] if why else []))

    async def verify(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        """Checks that the record sets are in effect: proxied and flattened ones through the API, the others at the name servers."""
        wanted = [canonical_record_set(one) for one in record_sets if not one.unwritable]
        try:
            await self._learn_flattening(wanted)
            unsure = [one for one in wanted if self._proxied.get(one.name, True) or self._is_hidden(one)]
            found = {one.key: one.values for one in await self._read_again(unsure)} if unsure else {}
        except TargetError as error:  # unknown counts as wrong: no name server can tell
            detail = f"the records could not be read from Cloudflare's API: {error}"
            return (ServerAnswer(server=PROXIED, answered=True, matches=False, detail=detail),)
        hidden = [one for one in unsure if self._is_hidden(one)]
        answers = await super().verify([one for one in wanted if one not in hidden])
        wrong = "; ".join(
            f"{one.label} has "
            f"{'a load balancer that overrides its records' if one.name in self._balanced else 'other records than expected'}"
            for one in hidden
            if found.get(one.key) != one.values or one.name in self._balanced
        )
        api = ServerAnswer(server=PROXIED, answered=True, matches=not wrong, detail=wrong)
        return (*answers, api) if hidden else answers

    def _is_hidden(self, held: RecordSet) -> bool:
        """Whether name servers answer with other records: it is proxied, or a CNAME that Cloudflare flattens into addresses."""
        flattened = (
            self._flattens_all or held.name in self._flattened or any(map(self._proxied.get, held.values))
        )
        return bool(self._proxied.get(held.name)) or (held.record_type is RecordType.CNAME and flattened)

    async def _learn_flattening(self, wanted: Sequence[RecordSet]) -> None:
        """Finds out which CNAMEs Cloudflare answers with addresses (flattens). Raises TargetError.

        A CNAME is flattened by a setting of its record or of the zone, or because its target is proxied.
        """
        aliases = [one for one in wanted if one.record_type is RecordType.CNAME]
        inside = {
            value for one in aliases for value in one.values if absolute_name(value).is_subdomain(self._apex)
        }
        for name in sorted({*inside, *(one.name for one in aliases)} - self._proxied.keys()):
            self._grouped(await self._list(name, urgent=True), {name})
            self._proxied.setdefault(name, False)
        if aliases and self._mono() >= self._settings_due:
            self._settings_due = self._mono() + BALANCERS_DENIED_S
            with suppress(TargetError, *MALFORMED):  # the right to read the settings is optional
                self._flattens_all = bool(
                    (await self._call(self._settings, urgent=True))["result"]["flatten_all_cnames"]
                )

    def _settings(self) -> Mapping[str, Any]:
        return self._client.ask(
            lambda sdk: sdk.dns.settings.zone.with_raw_response.get(zone_id=self.entry.hosted_zone)
        )

    async def ask_resolvers(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        """Resolvers never see the origin of a proxied name."""
        seen = [one for one in record_sets if not self._is_hidden(one)]
        return await super().ask_resolvers(seen) if seen else ()

    def _describe(self) -> tuple[tuple[str, ...], tuple[str, ...]]:
        """Returns the zone's name servers and setup warnings. Raises Rejected for a partial zone or another domain."""
        answer = self._client.ask(lambda sdk: sdk.zones.with_raw_response.get(zone_id=self.entry.hosted_zone))
        try:
            zone = answer["result"]
            apex, servers, status = (
                absolute_name(zone["name"]),
                tuple(zone.get("name_servers") or ()),
                zone["status"],
            )
        except MALFORMED as error:
            raise self._unreadable(why_malformed(error)) from None
        if apex != self._apex:
            raise Rejected(
                f"{self.where}: the domain of the Cloudflare zone {self.entry.hosted_zone} "
                f"is {apex}, but the policy expects {self._apex}",
                target=self.name,
            )
        if not servers:
            sentence = (
                "is a partial (CNAME setup) zone, so Cloudflare is not its name server: "
                "publish the DNS name at its authoritative provider"
            )
            if zone.get("type") != "partial":
                raise self._unreadable("the zone has no name servers")
            raise Rejected(f"{self.where}: {sentence}", target=self.name)
        permissions = zone.get("permissions") or ()
        said = [] if status == "active" else [f"has the status {status} at Cloudflare, but should be active"]
        if permissions and "#dns_records:edit" not in permissions:
            said.append(
                "the Cloudflare API token does not appear to be allowed to edit the zone's "
                "records: give the token the permission Zone, DNS, Edit"
            )
        return servers, tuple(said)

    # -- changing ------------------------------------------------------------------------------------------------------

    def _readings(self, change: ZoneChange) -> list[list[RecordKey]]:
        """Also rereads the saved attributes, and the load balancers unless their last listing is fresh or failed."""
        if (
            not self._balancers_unknown
            and self._balancers_due - self._mono() < BALANCERS_EVERY_S - BALANCERS_FRESH_S
        ):
            self._balancers_due = NEVER
        fence, keys = super()._readings(change)
        return [fence, [*keys, *(note_key(name) for name, _ in keys)]]

    def _delta(self, change: ZoneChange, hints: MovedHints = NO_HINTS) -> Delta:
        """Builds Cloudflare's batch now, while the records last read are still those that were compared with the change."""
        delta = super()._delta(change, hints)
        return Delta(additions=(batch_of(delta, self._last_read, salt=self.entry.hosted_zone),))

    def _refuse_oversize(self, change: ZoneChange, delta: Delta) -> None:
        count = sum(len(one) for batch in delta.additions for one in batch.values()) or len(change.changes)
        if count > BATCH_MAX:
            raise self._oversize_error(
                change, f"the change has {count} records, and a Cloudflare batch holds at most {BATCH_MAX}"
            )

    def _submit(self, delta: Delta) -> str:
        """Sends the batch. Cloudflare documents no code for a deleted id, so every refusal is a Conflict until the zone is reread."""
        batch = delta.additions[0] if delta.additions else batch_of(delta, {}, salt="")
        options = {"zone_id": self.entry.hosted_zone, "extra_body": batch}
        try:
            self._client.ask(lambda sdk: sdk.dns.records.with_raw_response.batch(**options), changes=True)
        except (Rejected, NotFound) as error:
            raise Conflict(without_name(str(error), self.name), target=self.name) from None
        return ""


ADAPTER = CloudflareZone
