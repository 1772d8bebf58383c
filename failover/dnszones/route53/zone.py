"""Zones on Amazon Route 53, through boto3.

A change deletes the old records exactly and creates the new ones. It never uses UPSERT, which does not compare.
"""

from collections.abc import Collection, Mapping, Sequence
from functools import cached_property, partial
from typing import Any

from failover.dnszones.change_rules import refuse_wide_records
from failover.dnszones.http.api_readback import ChangeProgress
from failover.dnszones.http.delta import Delta
from failover.dnszones.http.provider_records import LISTED, ProviderRecords, RecordKey
from failover.dnszones.http.zone import MALFORMED, NEVER, RECORD_SETS, ProviderZone
from failover.dnszones.route53.aws_errors import known_errors, translate
from failover.dnszones.route53.client import open_client
from failover.dnszones.route53.health_checks import (
    ALWAYS_FAILS,
    ATTEMPTS_MAX,
    CheckedEndpoint,
    ListedCheck,
    ListedChecks,
    checked_clusters,
    checks_page,
    create_check,
    endpoints_of,
    references_of,
)
from failover.dnszones.route53.health_checks import PAGES_MAX as CHECK_PAGES_MAX
from failover.dnszones.route53.records import identifier_of, name_of, records_of, switched_item
from failover.dnszones.route53.scratch_records import latency_items
from failover.dnszones.route53.stored_checks import StoredChecks
from failover.dnszones.steering.routing_records import HealthCheckIds, RoutingRecord
from failover.dnszones.switches.baselines import Documents
from failover.dnszones.uncached import is_uncached
from failover.dnszones.wire.names import absolute_name
from failover.model.dns_names import canonical_value
from failover.model.errors import LocalFault, Rejected, TargetError, Throttled, Unavailable
from failover.model.ids import ApplicationName
from failover.model.malformed import why_malformed
from failover.model.members import Routing
from failover.model.policy import ClusterEntry, Policy
from failover.model.ports import Store
from failover.model.records import Quota, RecordSet, RecordType, ZoneChange, ZoneState

ELEMENTS_MAX = 1_000
CHARACTERS_MAX = 32_000
PAGE = 300
"""Records in one request of a listing."""
PAGES_MAX = 200
CHECKS_EVERY_S, CHECKS_WHILE_OFF_S, CHECKS_AGAIN_S = 60.0, 5.0, 1.0
BY_CHECK = (Routing.LATENCY, Routing.FAILOVER)
THROTTLED_MAX = 30
"""How often the creation of a health check may be refused because of the account's limits."""


class Route53Zone(ProviderZone):
    """One hosted zone. All zones of an account share 10 requests a second (documented since July 2026).

    Changes need the API, which runs in one region. `prepare` keeps health checks beside weighted records: Route 53 then
    stops answering with a dead endpoint even while that region is down.
    """

    checks_created_per_s, checks_burst = 0.5, 50.0
    _client: Any = None
    _endpoints: tuple[CheckedEndpoint, ...] = ()
    _checks = ListedChecks()
    _checks_read_at = NEVER
    _checks_asked_at = NEVER
    _checks_due_at = NEVER
    _checks_error = ""
    """Why health checks could not be listed the last time; "" if they could."""
    _saw_disabled = False
    """Whether a record was disabled by a health check in any read since the last uncached one began."""

    @cached_property
    def stored_checks(self) -> StoredChecks:
        return StoredChecks(self.entry)

    def use_store(self, store: Store | None, documents: Documents) -> None:
        self.stored_checks.store = store

    def follow(self, policy: Policy) -> None:
        """Takes over a new policy, including the endpoints whose weighted records get a health check."""
        super().follow(policy)
        self.use_checks_of(checked_clusters(policy, self.name))

    def use_checks_of(self, clusters: Sequence[ClusterEntry]) -> None:
        """Keep health checks beside the weighted records of these clusters, if the zone has `prepare: true`."""
        self._endpoints = endpoints_of(self.name, clusters) if self.entry.prepare else ()

    async def find_checks(self, clusters: Sequence[ClusterEntry]) -> tuple[tuple[str, str], ...]:
        """Returns (address, health check id) pairs; the address `OFF` stands for the always-failing check, if one is needed.

        The id is "" where `prepare` would create a check. Changes nothing. Raises TargetError.
        """
        wanted = await self._wanted_checks(clusters)
        listed = await self._list_checks(urgent=True) if wanted else ListedChecks()
        return tuple((item.value, listed.unedited(item)) for item in wanted)

    async def prepare(
        self, clusters: Sequence[ClusterEntry], found: Sequence[tuple[str, str]] = ()
    ) -> tuple[tuple[str, str], ...]:
        """Create each health check that has no id in `found`. Returns the pairs of `find_checks`.

        DNS answers stay the same: the next change of a weighted name puts the checks beside its records. Raises
        TargetError.
        """
        self.use_checks_of(clusters)
        made, existing = [], dict(found)
        for endpoint in await self._wanted_checks(clusters):
            made.append((endpoint.value, existing.get(endpoint.value) or await self._create_check(endpoint)))
        self._checks_due_at = NEVER
        return tuple(made)

    async def _wanted_checks(self, clusters: Sequence[ClusterEntry]) -> tuple[CheckedEndpoint, ...]:
        names = [(name, RecordType.STEERED.value) for name in self._listing.steerings]
        steered = (await self.read(names, ())).record_sets if names else ()
        off = (ALWAYS_FAILS,) if any(one.routing in BY_CHECK for one in steered) else ()
        return (*(endpoints_of(self.name, clusters) if self.entry.prepare else ()), *off)

    async def _create_check(self, endpoint: CheckedEndpoint) -> str:
        """Create one check, at the pace that Route 53 allows an account for this action."""
        budget = self._requests.budget_of(
            "CreateHealthCheck", rate=self.checks_created_per_s, burst=self.checks_burst
        )
        refused = 0
        for reference in references_of(endpoint):
            while True:
                await budget.take(urgent=True)
                try:
                    number = await self._call(create_check, self._ask, endpoint, reference)
                    break
                except Throttled:  # by what others created, or an earlier run of ours
                    refused += 1
                    if refused > THROTTLED_MAX:
                        raise
                    budget.drained()
            if number:
                return number
        raise Rejected(
            f"{self.where}: cannot create a health check for {endpoint.value}: all {ATTEMPTS_MAX} "
            "CallerReference values for these probe settings belong to deleted or edited checks, and Route "
            "53 forbids their reuse; change the endpoint's probe to get new values",
            target=self.name,
        )

    async def _read_checks(self, *, urgent: bool) -> None:
        """List the account's health checks, at most every `CHECKS_EVERY_S`.

        If that fails, the last list stays in use, however old: records can still be read, and a change keeps the checks
        beside them.
        """
        if self._mono() < self._checks_due_at:
            return
        asked_at = self._checks_asked_at = self._mono()
        self._checks_due_at = self._mono() + CHECKS_EVERY_S
        try:
            listed = await self._list_checks(urgent=urgent)
        except TargetError as error:
            self._checks_error = str(error)
        else:
            if asked_at >= self._checks_read_at:  # two listings may end in the other order
                self._checks, self._checks_read_at, self._checks_error = listed, asked_at, ""

    async def _prepare_objects(self, change: ZoneChange) -> None:
        """List the health checks again if one for this change is missing: `dns prepare` may have just created it.

        After a failed listing this waits for its normal time, so that no failover waits for it.
        """
        written = {value for item in change.changes if item.after.weights for value in item.after.values}
        missing = any(one.value in written and not self._checks.of(one) for one in self._endpoints)
        if missing and not self._checks_error:
            self._checks_due_at = NEVER
            await self._read_checks(urgent=True)

    async def _list_checks(self, *, urgent: bool) -> ListedChecks:
        """All health checks of the account. Raises Unavailable if the listing breaks off."""
        rows: list[ListedCheck] = []
        page = partial(checks_page, self._ask, where=self.where, target=self.name)
        marker = ""
        for _ in range(CHECK_PAGES_MAX):
            try:
                found, marker = await self._call(page, marker, urgent=urgent)
            except MALFORMED as error:
                raise Unavailable(
                    f"{self.where}: the answer is not a list of health checks ({why_malformed(error)})",
                    target=self.name,
                ) from None
            rows += found
            if not marker:
                return ListedChecks(tuple(rows))
        raise Unavailable(
            f"{self.where}: cannot read all health checks: the list has more than {CHECK_PAGES_MAX} pages",
            target=self.name,
        )

    async def _read_checks_of(self, records: Sequence[RoutingRecord], *, urgent: bool) -> None:
        """Refreshes the health checks, sooner if a check is missing: `dns prepare` or the record's owner may have just created it."""
        by_check = any(one.routing in BY_CHECK for one in records)
        if not by_check and not any(one.check for one in records):
            return
        known = self._checks_read
        missing = (by_check and not known.off) or any(one.check not in ("", *known.every) for one in records)
        if missing and not (self._checks_error and (known.every or known.off)):
            self._checks_due_at = min(self._checks_due_at, self._checks_asked_at + CHECKS_AGAIN_S)
        elif urgent and any(
            one.check in known.failing for one in records
        ):  # the baseline one may have been deleted
            self._checks_due_at = min(self._checks_due_at, self._checks_asked_at + CHECKS_WHILE_OFF_S)
        await self._read_checks(urgent=urgent)
        if self._checks_read_at == NEVER:
            self._checks_read = await self.stored_checks.recall(HealthCheckIds(unknown=self._checks_error))
        else:
            self._checks_read = self._checks.for_steering()
            if by_check:
                await self.stored_checks.keep(self._checks_read)
        self._saw_disabled |= any(one.check in self._checks_read.failing for one in records)

    def _check_of(self, value: str, held: str) -> str:
        """Chooses the health check id, or "", for the record of the address `value`, which now has the check `held`.

        The check that matches the present probe is preferred. Without one, the record keeps `held`, unless the account's list
        shows that it was deleted. A check that failover did not create always stays.
        """
        for endpoint in self._endpoints if not self._checks.is_foreign(held) else ():
            if endpoint.value == value and (number := self._checks.of(endpoint)):
                return number
        return held if self._checks_read_at == NEVER or self._checks.has(held) else ""

    def _open(self) -> Any:
        """boto3's client, created at the first use."""
        client = self._client  # another thread may reset it meanwhile
        if client is None:
            try:
                self._client = client = open_client(self.entry, self._last_check)
            except TargetError:
                raise
            except known_errors() as error:  # a broken credentials file raises many kinds of errors
                raise translate(error, where=self.where, target=self.name, sent_changes=False) from None
        return client

    def _ask(self, method: str, *, sent_changes: bool = False, **arguments: Any) -> Mapping[str, Any]:
        """One request. Raises TargetError only."""
        client = self._open()
        try:
            found: Mapping[str, Any] = getattr(client, method)(**arguments)
        except TargetError:
            raise
        except known_errors() as error:
            failure = translate(error, where=self.where, target=self.name, sent_changes=sent_changes)
            if isinstance(failure, LocalFault):
                self._client = None  # read the credentials again: somebody may correct the file
            raise failure from None
        return found

    # -- reading -------------------------------------------------------------------------------------------------------

    async def read(
        self, names: Sequence[RecordSet | tuple[str, str]], applications: Sequence[ApplicationName]
    ) -> ZoneState:
        """An uncached read lists the health checks again while a record is disabled, because its own may have been deleted.

        The listing comes first, so that no reading with a later `read_mono` rests on an older list.
        """
        if is_uncached() and self._saw_disabled and not self._checks_error:
            self._checks_due_at = NEVER
            await self._read_checks(urgent=True)
            self._saw_disabled = False
        return await super().read(names, applications)

    async def _fetch(self, keys: Sequence[RecordKey], *, urgent: bool) -> dict[RecordKey, ProviderRecords]:
        if self.entry.prepare:
            await self._read_checks(urgent=urgent)
        return await super()._fetch(keys, urgent=urgent)

    def _grouped(
        self, listed: Sequence[Mapping[str, Any]], names: Collection[str] | None
    ) -> dict[RecordKey, ProviderRecords]:
        groups: dict[RecordKey, list[Mapping[str, Any]]] = {}
        for item in listed:
            name = name_of(item["Name"])
            if item["Type"] in LISTED and (names is None or name in names):
                groups.setdefault((name, item["Type"]), []).append(item)
        return {key: records_of(key, items, self.entry.hosted_zone) for key, items in groups.items()}

    async def _list(self, name: str, *, urgent: bool) -> list[Mapping[str, Any]]:
        """All record sets of a name, or of the zone for "". Raises Unavailable if the listing breaks off."""
        start = {"StartRecordName": name} if name else {}
        found: list[Mapping[str, Any]] = []
        for _ in range(PAGES_MAX):
            page = await self._call(self._page, start, 20 if name else PAGE, urgent=urgent)
            sets = page["ResourceRecordSets"]
            found += [item for item in sets if not name or name_of(item["Name"]) == name]
            if not page["IsTruncated"] or (name and sets and name_of(sets[-1]["Name"]) != name):
                return found
            start = {
                f"StartRecord{part}": page[f"NextRecord{part}"]
                for part in ("Name", "Type", "Identifier")
                if f"NextRecord{part}" in page
            }
        raise Unavailable(
            f"{self.where}: cannot read all record sets: the list has more than {PAGES_MAX} pages",
            target=self.name,
        )

    def _page(self, start: Mapping[str, str], size: int) -> Mapping[str, Any]:
        arguments: dict[str, Any] = {
            "HostedZoneId": self.entry.hosted_zone,
            "MaxItems": str(size),
            **start,
        }
        page = self._ask("list_resource_record_sets", **arguments)
        if "ResourceRecordSets" not in page or "IsTruncated" not in page:
            raise Unavailable(f"{self.where}: the answer is not a list of record sets", target=self.name)
        return page

    # -- changing ------------------------------------------------------------------------------------------------------

    def objects_of(self, record_set: RecordSet) -> tuple[Any, ...]:
        """Builds the API objects of a record set. An existing weighted record keeps its set identifier."""
        if record_set.routing is Routing.LATENCY:
            return latency_items(self.entry, record_set, self._open().meta.partition)
        plain = {"Name": record_set.name, "Type": record_set.record_type.value, "TTL": record_set.ttl}
        if not record_set.weights:
            return ({**plain, "ResourceRecords": [{"Value": value} for value in record_set.values]},)
        seen = self._last_read.get(record_set.key)
        held = {
            canonical_value(record_set.record_type, one.targets[0]): one
            for one in (seen.routed if seen is not None and seen.weights else ())
        }
        found = []
        for value, weight in zip(record_set.values, record_set.weights, strict=True):
            own = held.get(value)
            identifier = own.identifier if own else identifier_of(value)
            managed = identifier == identifier_of(value)
            check = self._check_of(value, own.check if own and (self.entry.prepare or not managed) else "")
            found.append(
                {
                    **plain,
                    "SetIdentifier": identifier,
                    "Weight": weight,
                    "ResourceRecords": [{"Value": value}],
                }
                | ({"HealthCheckId": check} if check else {})
            )
        return tuple(found)

    def with_values(self, held: Any, values: Sequence[str]) -> Any:
        return {**held, "ResourceRecords": [{"Value": value} for value in values]}

    def txt_object(self, name: str, values: Sequence[str], ttl: int) -> Any:
        return self.with_values({"Name": name, "Type": "TXT", "TTL": ttl}, values)

    def switch(self, held: ProviderRecords, records: Mapping[RecordKey, RoutingRecord]) -> Delta:
        """Replaces only the routing records that are in `records`."""
        pairs = [
            (item, records[one.key])
            for item, one in zip(held.raw, held.routed, strict=True)
            if one.key in records
        ]
        return Delta(
            deletions=tuple(item for item, _ in pairs),
            additions=tuple(switched_item(*pair) for pair in pairs),
        )

    def _refuse_oversize(self, change: ZoneChange, delta: Delta) -> None:
        able = self.capabilities
        refuse_wide_records(self.entry, change, plain=able.values_max, weighted=able.weighted_max)
        values = [
            record["Value"]
            for item in (*delta.deletions, *delta.additions)
            for record in item.get("ResourceRecords", ())
        ]
        if len(values) > ELEMENTS_MAX or sum(map(len, values)) > CHARACTERS_MAX:
            raise Rejected(
                f"{self.where}, application {change.application}: {len(change.changes)} DNS names do not fit in "
                f"one batch: it would have {len(values)} values including the deletions, and at most "
                f"{ELEMENTS_MAX} values and {CHARACTERS_MAX} characters are allowed",
                target=self.name,
            )

    def _submit(self, delta: Delta) -> str:
        changes = [{"Action": "DELETE", "ResourceRecordSet": item} for item in delta.deletions]
        changes += [{"Action": "CREATE", "ResourceRecordSet": item} for item in delta.additions]
        answer = self._ask(
            "change_resource_record_sets",
            sent_changes=True,
            HostedZoneId=self.entry.hosted_zone,
            ChangeBatch={"Comment": "failover", "Changes": changes},
        )
        try:
            return str(answer["ChangeInfo"]["Id"]).rpartition("/")[2]
        except (KeyError, TypeError) as error:
            raise translate(error, where=self.where, target=self.name, sent_changes=True) from None

    def _progress(self, change: str) -> ChangeProgress:
        try:
            answer = self._ask("get_change", Id=change)
        except Rejected as error:
            if "NoSuchChange" not in str(error):
                raise
            return ChangeProgress.UNKNOWN
        return (
            ChangeProgress.SETTLED
            if answer.get("ChangeInfo", {}).get("Status") == "INSYNC"
            else ChangeProgress.PENDING
        )

    def _describe(self) -> tuple[tuple[str, ...], tuple[str, ...]]:
        """Returns the hosted zone's name servers, and warnings about its health checks."""
        answer = self._ask("get_hosted_zone", Id=self.entry.hosted_zone)
        found, servers = answer.get("HostedZone", {}), answer.get("DelegationSet", {}).get("NameServers", ())
        if absolute_name(str(found.get("Name", "."))) != self._apex:
            raise Rejected(
                f"{self.where}: the domain of the hosted zone {self.entry.hosted_zone} is "
                f"{found.get('Name', 'unreadable')}, but the policy expects {self._apex}",
                target=self.name,
            )
        self.private = bool(found.get("Config", {}).get("PrivateZone"))
        said = []
        listed = self._checks_read_at > NEVER
        if self._checks_error and self.entry.prepare:
            since = f"{self._mono() - self._checks_read_at:.0f} s ago" if listed else "never"
            said.append(f"the health checks cannot be listed (last success: {since}): {self._checks_error}")
        missing = [item.value for item in self._endpoints if listed and not self._checks.of(item)]
        if missing:
            lack = (
                "has no Route 53 health check that matches its probe in the policy"
                if len(missing) == 1
                else "have no Route 53 health checks that match their probes in the policy"
            )
            said.append(
                f"{', '.join(missing)} {lack}: run `failover dns prepare {self.name}` to create the missing health checks"
            )
        return tuple(servers), tuple(said)

    async def _locked(self, keys: Collection[RecordKey]) -> dict[RecordKey, str]:
        """Names with a record set protection: Route 53 refuses every change of them. Empty if we may not list protections."""
        start: dict[str, Any] = {}
        found: dict[RecordKey, str] = {}
        for _ in range(PAGES_MAX):
            try:
                page = await self._call(
                    partial(
                        self._ask,
                        "list_resource_record_set_protections",
                        HostedZoneId=self.entry.hosted_zone,
                        **start,
                    )
                )
            except LocalFault, Rejected:
                return found
            for item in page.get("ResourceRecordSetProtections", ()):
                if (key := (name_of(item["RecordName"]), item["RecordType"])) in keys:
                    found[key] = (
                        f"{key[0]} {key[1]} has a record set protection, so Route 53 refuses every change to it: delete the protection"
                    )
            if not page.get("NextToken"):
                return found
            start = {"NextToken": page["NextToken"]}
        return found

    async def _record_sets_used(self) -> Quota:
        found = await self._call(
            partial(
                self._ask,
                "get_hosted_zone_limit",
                HostedZoneId=self.entry.hosted_zone,
                Type="MAX_RRSETS_BY_ZONE",
            )
        )
        try:
            return Quota(what=RECORD_SETS, used=int(found["Count"]), limit=int(found["Limit"]["Value"]))
        except MALFORMED as error:
            raise Unavailable(
                f"{self.where}: Route 53's response about the record set limit cannot be parsed ({why_malformed(error)})",
                target=self.name,
            ) from None


ADAPTER = Route53Zone
