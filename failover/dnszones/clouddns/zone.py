"""Zones on Google Cloud DNS.

Uses the transport and credentials of Google's own client, with plain JSON for record sets and changes: its
`ResourceRecordSet` raises KeyError on routing policies. A deletion must match exactly, which makes
every change a compare-and-swap.
"""

import contextlib
from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import deepcopy
from functools import partial
from pathlib import Path
from typing import Any

from failover.dnszones.change_rules import refuse_wide_records
from failover.dnszones.clouddns.google_errors import TokenAnswer, known_errors, no_credentials, translate
from failover.dnszones.http.api_readback import ChangeProgress
from failover.dnszones.http.delta import Delta
from failover.dnszones.http.last_check import CONNECT_MAX_S
from failover.dnszones.http.provider_records import LISTED, ProviderRecords, RecordKey
from failover.dnszones.http.zone import MALFORMED, RECORD_SETS, ProviderZone
from failover.dnszones.steering.routing_records import RoutingRecord
from failover.dnszones.wire.names import absolute_name
from failover.model.dns_names import canonical_value
from failover.model.errors import LocalFault, Rejected, TargetError, Unavailable
from failover.model.malformed import why_malformed
from failover.model.members import Routing
from failover.model.records import WIRE_TYPES, Quota, RecordSet, ZoneChange
from failover.secret_files import read_private_file

ADDITIONS_MAX, DELETIONS_MAX, SIZE_MAX = 1_000, 1_000, 100_000
"""Documented limits of one change, until the project's own quotas have been read."""

PAGE = 1_000
PAGES_MAX = 200
GEO_ROUTED = "routed by geography, and with that routing policy Cloud DNS cannot disable the record of just one cluster"


class CloudDNSZone(ProviderZone):
    """One managed zone. The default limit of a project is 600 requests a minute."""

    _client: Any = None
    _quota: Mapping[str, int] = {}
    _token_answer = TokenAnswer()

    def _open(self) -> Any:
        client = self._client  # another thread may reset it meanwhile
        if client is None:
            from google.cloud import dns as google
            from google.oauth2 import service_account

            entry, credentials = self.entry, None
            try:
                if entry.credentials_file:
                    read_private_file(Path(entry.credentials_file), "service account file")
                    credentials = service_account.Credentials.from_service_account_file(  # type: ignore[no-untyped-call]
                        entry.credentials_file, scopes=google.Client.SCOPE
                    )
                options = {"api_endpoint": entry.endpoint} if entry.endpoint else None
                client = google.Client(project=entry.project, credentials=credentials, client_options=options)
                # `requests` calls this after the token was fetched, right before it sends.
                client._http.auth = self._before_request
                client._http._auth_request.session.hooks["response"].append(self._token_answer)
                self._client = client
            except TargetError:
                raise
            except known_errors() as error:  # any file may be named as a service account file
                raise no_credentials(error, where=self.where, target=self.name) from None
        return client

    def _ask(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        data: Mapping[str, Any] | None = None,
    ) -> Mapping[str, Any]:
        """One request. `path`: below the project. Raises TargetError only."""
        self._token_answer.status = 0
        try:
            client = self._open()
            found = client._connection.api_request(
                method=method,
                path=f"/projects/{self.entry.project}{path}",
                query_params=dict(query or {}),
                data=data,
                timeout=(min(self.entry.timeout_s, CONNECT_MAX_S), self.entry.timeout_s),
            )
        except TargetError:
            raise
        except known_errors() as error:
            failure = translate(
                error,
                where=self.where,
                target=self.name,
                sent_changes=method == "POST",
                token_status=self._token_answer.status,
            )
            if isinstance(failure, LocalFault):
                self._client = None  # read the credentials again: somebody may correct the file
            raise failure from None
        if not isinstance(found, Mapping):
            raise translate(
                ValueError("the answer is not a JSON object"),
                where=self.where,
                target=self.name,
                sent_changes=method == "POST",
            )
        return found

    # -- reading -------------------------------------------------------------------------------------------------------

    @property
    def _zone_path(self) -> str:
        return f"/managedZones/{self.entry.hosted_zone}"

    def _grouped(
        self, listed: Sequence[Mapping[str, Any]], names: Collection[str] | None
    ) -> dict[RecordKey, ProviderRecords]:
        """Converts the API's record sets and keys them by name and type. Keeps only `names`, if given."""
        found = [_records(item) for item in listed if item["type"] in LISTED]
        return {(item.name, item.kind): item for item in found if names is None or item.name in names}

    async def _list(self, name: str, *, urgent: bool) -> list[Mapping[str, Any]]:
        """All record sets of a name, or of the zone for "". Raises Unavailable if the listing breaks off."""
        query = {"maxResults": str(PAGE), **({"name": name} if name else {})}
        found: list[Mapping[str, Any]] = []
        for _ in range(PAGES_MAX):
            page = await self._call(self._page, dict(query), urgent=urgent)
            found += page["rrsets"]
            if "nextPageToken" not in page:
                return found
            query["pageToken"] = page["nextPageToken"]
        raise Unavailable(
            f"{self.where}: cannot read all record sets: the list has more than {PAGES_MAX} pages",
            target=self.name,
        )

    def _page(self, query: Mapping[str, str]) -> Mapping[str, Any]:
        page = self._ask("GET", f"{self._zone_path}/rrsets", query=query)
        if not isinstance(page.get("rrsets"), list):
            raise Unavailable(f"{self.where}: the answer is not a list of record sets", target=self.name)
        return page

    # -- changing ------------------------------------------------------------------------------------------------------

    def objects_of(self, record_set: RecordSet) -> tuple[Any, ...]:
        """Builds the API object of a record set. Existing weighted items keep their order."""
        plain = {"name": record_set.name, "type": record_set.record_type.value, "ttl": record_set.ttl}
        if not record_set.weights:
            return ({**plain, "rrdatas": list(record_set.values)},)
        seen = self._last_read.get(record_set.key)
        held = [canonical_value(record_set.record_type, value) for value in (seen.values if seen else ())]
        values = dict.fromkeys(value for value in (*held, *record_set.values) if value in record_set.values)
        items = [{"weight": float(record_set.weight_of(value)), "rrdatas": [value]} for value in values]
        return ({**plain, "routingPolicy": {"wrr": {"items": items}}},)

    def with_values(self, held: Any, values: Sequence[str]) -> Any:
        return {**held, "rrdatas": list(values)}

    def txt_object(self, name: str, values: Sequence[str], ttl: int) -> Any:
        return {"name": name, "type": "TXT", "ttl": ttl, "rrdatas": list(values)}

    def switch(self, held: ProviderRecords, records: Mapping[RecordKey, RoutingRecord]) -> Delta:
        """Changes the weights of routing records. Cloud DNS keeps all records of a type as items of one object."""
        after = deepcopy(held.raw[0])
        for item, one in zip(after["routingPolicy"]["wrr"]["items"], held.routed, strict=True):
            if records.get(one.key, one).weight != one.weight:
                item["weight"] = float(records[one.key].weight)
        return Delta(deletions=held.raw, additions=(after,))

    async def _read_limits(self) -> None:
        if not self._quota:
            with contextlib.suppress(TargetError):  # Cloud DNS itself refuses a change over an unknown quota
                await self._call(self._read_quota, urgent=True)

    def _refuse_oversize(self, change: ZoneChange, delta: Delta) -> None:
        able = self.capabilities
        refuse_wide_records(
            self.entry,
            change,
            plain=self._quota.get("resourceRecordsPerRrset", able.values_max),
            weighted=self._quota.get("itemsPerRoutingPolicy", able.weighted_max),
        )
        size = sum(len(value) for item in (*delta.deletions, *delta.additions) for value in _values(item))
        limits = (
            (len(delta.additions), self._quota.get("rrsetAdditionsPerChange", ADDITIONS_MAX), "additions"),
            (len(delta.deletions), self._quota.get("rrsetDeletionsPerChange", DELETIONS_MAX), "deletions"),
            (size, self._quota.get("totalRrdataSizePerChange", SIZE_MAX), "bytes"),
        )
        for count, most, what in limits:
            if count > most:
                raise Rejected(
                    f"{self.where}, application {change.application}: {len(change.changes)} DNS names do not fit in one "
                    f"atomic change: it would have {count} {what}, and at most {most} are allowed",
                    target=self.name,
                )

    def _before_request(self, request: Any) -> Any:
        if request.method == "POST":
            self._last_check()
        return request

    def _submit(self, delta: Delta) -> str:
        data = {"additions": list(delta.additions), "deletions": list(delta.deletions)}
        answer = self._ask("POST", f"{self._zone_path}/changes", data=data)
        if "id" not in answer:
            raise translate(
                ValueError("the answer has no id"), where=self.where, target=self.name, sent_changes=True
            )
        return str(answer["id"])

    def _progress(self, change: str) -> ChangeProgress:
        done = self._ask("GET", f"{self._zone_path}/changes/{change}").get("status") == "done"
        return ChangeProgress.SETTLED if done else ChangeProgress.PENDING

    def _read_quota(self) -> None:
        found = self._ask("GET", "").get("quota", {})
        self._quota = {key: int(value) for key, value in found.items() if str(value).isdigit()}

    async def _record_sets_used(self) -> Quota:
        try:
            await self._call(self._read_quota)
            most = self._quota.get("rrsetsPerManagedZone")
            if most is None:
                raise Unavailable(
                    f"{self.where}: Cloud DNS did not report the project's quota rrsetsPerManagedZone",
                    target=self.name,
                )
            return Quota(what=RECORD_SETS, used=len(await self._list("", urgent=False)), limit=most)
        except MALFORMED as error:
            raise self._unreadable(why_malformed(error)) from None

    def _describe(self) -> tuple[tuple[str, ...], tuple[str, ...]]:
        """Returns the zone's public name servers, and warnings about quotas. Raises Rejected if the zone has another domain."""
        found = self._ask("GET", self._zone_path)
        if absolute_name(str(found.get("dnsName", "."))) != self._apex:
            raise Rejected(
                f"{self.where}: the domain of the managed zone {self.entry.hosted_zone} is "
                f"{found.get('dnsName', 'unreadable')}, but the policy expects {self._apex}",
                target=self.name,
            )
        self.private = found.get("visibility") == "private"
        said = []
        try:
            self._read_quota()
        except TargetError as error:
            said.append(f"the project's quotas could not be read: {error}")
        able = min(
            self._quota.get("rrsetAdditionsPerChange", ADDITIONS_MAX),
            self._quota.get("rrsetDeletionsPerChange", DELETIONS_MAX),
        )
        if able <= self.capabilities.atomic_names:
            said.append(f"the project's quota allows only {able} record sets in one change")
        return () if self.private else tuple(found.get("nameServers", ())), tuple(said)


def _values(item: Mapping[str, Any]) -> Iterator[str]:
    yield from item.get("rrdatas", ())
    for one in item.get("routingPolicy", {}).get("wrr", {}).get("items", ()):
        yield from one.get("rrdatas", ())


def _records(item: Mapping[str, Any]) -> ProviderRecords:
    name, kind, ttl = absolute_name(str(item["name"])).to_text(), str(item["type"]), int(item.get("ttl", 0))
    raw = ({key: value for key, value in item.items() if key != "signatureRrdatas"},)
    routed = tuple(_routing_records(item, kind, ttl))
    found = partial(
        ProviderRecords, name=name, kind=kind, ttl=ttl, raw=raw, routed=routed if kind in WIRE_TYPES else ()
    )
    policy = item.get("routingPolicy")
    if policy is None:
        return found(values=tuple(item.get("rrdatas", ())))
    items = policy.get("wrr", {}).get("items", [])
    values = tuple(value for one in items for value in one.get("rrdatas", ()))
    simple = all(len(one.get("rrdatas", ())) == 1 and "healthCheckedTargets" not in one for one in items)
    if not items or not simple or len(set(values)) < len(values) or any(one.weight % 1 for one in routed):
        word = next((word for word in ("geo", "primaryBackup", "wrr") if word in policy), "other")
        return found(values=(f"{word} routing policy",), described=True)
    return found(values=values, weights=tuple(int(one.weight) for one in routed))


def _routing_records(item: Mapping[str, Any], kind: str, ttl: int) -> Iterator[RoutingRecord]:
    """The routing records of a record set. Routing policy items have no identifier, so their addresses are used."""
    record, policy = partial(RoutingRecord, record_type=kind, ttl=ttl), item.get("routingPolicy")
    if policy is None:
        yield record(identifier="", targets=tuple(item.get("rrdatas", ())))
    elif items := policy.get("wrr", {}).get("items"):
        for one in items:
            yield record(
                identifier=",".join(_targets(one)),
                targets=_targets(one),
                routing=Routing.WEIGHTED,
                weight=float(one.get("weight", 0)),
                watches_target="healthCheckedTargets" in one,
            )
    else:
        backup = policy.get("primaryBackup", {})
        places = (policy.get("geo") or backup.get("backupGeoTargets", {})).get("items", [])
        places = [
            *places,
            *([{"healthCheckedTargets": backup["primaryTargets"]}] if "primaryTargets" in backup else []),
        ]
        other = (
            GEO_ROUTED
            if "geo" in policy
            else "a primary-backup policy, whose targets cannot be enabled or disabled individually"
        )
        for one in places or [{}]:
            yield record(identifier=",".join(_targets(one)), targets=_targets(one), other=other)


def _targets(item: Mapping[str, Any]) -> tuple[str, ...]:
    checked = item.get("healthCheckedTargets", {})
    balancers = (one["ipAddress"] for one in checked.get("internalLoadBalancers", ()))
    return tuple(sorted((*item.get("rrdatas", ()), *checked.get("externalEndpoints", ()), *balancers)))


ADAPTER = CloudDNSZone
