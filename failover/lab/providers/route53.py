"""A strict fake of Amazon Route 53: one hosted zone with boto3's API, signatures, limits and delays."""

import math
import re
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import count
from pathlib import Path
from typing import Any

from aiohttp import web

from failover.lab.providers.alias_targets import LoadBalancer, plain_host
from failover.lab.providers.provider_fake import ProviderFake
from failover.lab.providers.route53_answers import ZoneAnswers
from failover.lab.providers.route53_checks import HealthCheck
from failover.lab.providers.route53_records import ChangeBatch, InvalidChange, RRSet, parse_batch, sort_key
from failover.lab.providers.shared import Bucket, ProviderFaults, RecordKey, ZoneServers
from failover.lab.providers.signatures import signature_problem
from failover.lab.providers.xml import element, error_body, from_xml, parse, to_xml
from failover.lab.refusals import FENCE_PREFIX, fence_text

PAGE_MAX = 300
RECORDS_MAX = 10_000
CHECKS_PAGE_MAX = 100
REFERENCE_MAX = 64
"""Most characters of a caller reference. A reference stays used after its health check is deleted."""


@dataclass(slots=True, kw_only=True)
class _Change:
    id: str
    insync_at: float


class Route53Fake(ProviderFake):
    """One hosted zone with its name servers, health checks and limits.

    * `rate`, `burst`: requests of the account (10 a second, 50 at once, as documented since July 2026).
    * `settle_s`: processing time of a change; until then the next one fails with PriorRequestNotComplete.
    * `insync_s`: seconds from PENDING to INSYNC, when the name servers have the change.
    * `changes_rate`, `changes_burst`: changes of single records, counted for the account. Amazon gives no number; one full
      batch surely passes.
    * `checks_rate`, `checks_burst`: health checks that may be created.

    These attributes can be set; the last two take effect with the next `publish()`:

    * `protected`: (name, type) pairs with a record set protection.
    * `private`: the zone has VPCs and no delegation set. Its name servers play the resolver of these networks.
    * `accelerated_recovery`: the AcceleratedRecoveryStatus of a public zone.
    * `load_balancers`: the targets of aliases and health checks, by host name. The name servers answer for them too.
    * `asker_region`: the AWS region from which all queries come.
    """

    def __init__(
        self,
        apex: str,
        *,
        hosted_zone: str = "Z0FAILOVERLAB",
        keys: dict[str, str] | None = None,
        rate: float = 10.0,
        burst: float = 50.0,
        settle_s: float = 0.0,
        insync_s: float = 0.0,
        changes_rate: float = 1000.0,
        changes_burst: float = 1000.0,
        checks_rate: float = 0.5,
        checks_burst: float = 50.0,
        ports: Iterable[int] = (0, 0),
        mono: Callable[[], float] = time.monotonic,
    ) -> None:
        self.apex = apex.rstrip(".").lower() + "."
        super().__init__(ZoneServers(self.apex, ports=ports), Bucket(rate=rate, burst=burst), mono)
        self.hosted_zone = hosted_zone
        self.keys = keys or {"AKIDFAILOVERLAB": "lab-secret"}
        self.settle_s, self.insync_s = settle_s, insync_s
        self.protected: set[RecordKey] = set()
        self.private = False
        self.accelerated_recovery = "DISABLED"
        self.load_balancers: dict[str, LoadBalancer] = {}
        self.asker_region = ""
        self._changed_records = Bucket(rate=changes_rate, burst=changes_burst)
        self._created_checks = Bucket(rate=checks_rate, burst=checks_burst)
        self.changes_made = 0
        self._change_numbers = count(1)
        self._changes: dict[str, _Change] = {}
        self._busy_until = float("-inf")
        self.checks: dict[str, HealthCheck] = {}
        self.checks_page = CHECKS_PAGE_MAX
        self._references: set[str] = set()
        self.rrsets: dict[tuple[str, str, str], RRSet] = {}
        for kind, values in (
            ("NS", self.name_servers.names),
            ("SOA", (f"{self.name_servers.names[0]} host. 1 2 3 4 5",)),
        ):
            self.rrsets[(self.apex, kind, "")] = RRSet(
                name=self.apex, kind=kind, ttl=900, values=tuple(values)
            )

    def write_credentials(self, path: Path) -> Path:
        """Write an AWS credentials file with the first key, readable by its owner only."""
        (key, secret), *_ = self.keys.items()
        path.touch(mode=0o600)
        path.write_text(f"[default]\naws_access_key_id = {key}\naws_secret_access_key = {secret}\n")
        return path

    def set_records(self, name: str, kind: str, ttl: int, *values: str) -> None:
        """Replace a record set, as a person in the console would. Without values, remove it."""
        name = name if name.endswith(".") else f"{name}.{self.apex}"
        for key in [key for key in self.rrsets if key[:2] == (name, kind)]:
            del self.rrsets[key]
        if values:
            self.rrsets[(name, kind, "")] = RRSet(name=name, kind=kind, ttl=ttl, values=tuple(values))
        self.publish()

    def set_weighted(self, name: str, kind: str, ttl: int, weights: Mapping[str, int]) -> None:
        """Create a weighted record for each value, with the identifiers that the product uses."""
        for value, weight in weights.items():
            one = RRSet(
                name=name, kind=kind, ttl=ttl, values=(value,), identifier=f"failover:{value}", weight=weight
            )
            self.rrsets[one.key] = one
        self.publish()

    def put(self, *rows: Mapping[str, Any]) -> None:
        """Create or replace record sets in boto3's format, as their owner would. Raises InvalidChange."""
        self.rrsets = self._after(ChangeBatch(changes=tuple(("UPSERT", RRSet.of(row)) for row in rows)))
        self.publish()

    def rows(self, *names: str) -> list[dict[str, Any]]:
        """The record sets of these names, or of all, as boto3 lists them. The zone's own NS and SOA are left out."""
        wanted = {name.rstrip(".") + "." for name in names}
        return [
            one.row()
            for one in self._in_order()
            if (not wanted or one.name in wanted) and (one.name != self.apex or one.kind not in ("NS", "SOA"))
        ]

    def set_load_balancer(self, host: str, *addresses: str, healthy: bool = True) -> None:
        """Registers a load balancer, replacing any entry with another spelling of its host name."""
        others = {
            name: one for name, one in self.load_balancers.items() if plain_host(name) != plain_host(host)
        }
        self.load_balancers = {**others, host: LoadBalancer(addresses=addresses, healthy=healthy)}
        self.publish()

    def publish(self) -> None:
        """Send the present records to the name servers, with routing and health checks applied."""
        if not self.faults.frozen:
            answers = self._answers()
            self.name_servers.publish(answers.served(), answers.targets())

    def _answers(self) -> ZoneAnswers:
        return ZoneAnswers(
            lax_routing_records(self.rrsets.values()) if self.faults.lax_answers else self.rrsets.values(),
            self.checks,
            apex=self.apex,
            hosted_zone=self.hosted_zone,
            load_balancers=self.load_balancers,
            asker_region=self.asker_region,
        )

    def _after(self, batch: ChangeBatch) -> dict[tuple[str, str, str], RRSet]:
        """Return the record sets that would result from a batch, without storing them."""
        return batch.applied_to(
            self.rrsets,
            apex=self.apex,
            hosted_zone=self.hosted_zone,
            checks=self.checks,
            protected=self.protected,
        )

    def _in_order(self) -> list[RRSet]:
        return sorted(self.rrsets.values(), key=lambda one: sort_key(*one.key))

    def _free_check_id(self) -> str:
        numbers = (f"00000000-0000-4000-8000-{number:012d}" for number in count(len(self._references) + 1))
        return next(number for number in numbers if number not in self.checks)

    # -- the API -------------------------------------------------------------------------------------------------------

    def broken(self) -> web.Response:
        return _error(500, "InternalFailure", "An internal error has occurred.")

    async def answer(self, request: web.Request, body: bytes) -> web.StreamResponse:
        """Check the credentials, then the rate limit, then execute the request."""
        refused = self._auth_or_rate_error(request, body)
        if refused is not None:
            return refused
        return await self._route(request, body)

    def _auth_or_rate_error(self, request: web.Request, body: bytes) -> web.Response | None:
        """The error for wrong credentials or an exceeded rate; None if the request may proceed."""
        if self.faults.expired:
            return _error(403, "ExpiredToken", "The security token included in the request is expired")
        problem = signature_problem(request.method, request.raw_path, request.headers, body, self.keys)
        if problem is not None:
            return _error(403, *problem)
        return _error(400, "Throttling", "Rate exceeded") if self.throttled() else None

    async def _route(self, request: web.Request, body: bytes) -> web.StreamResponse:
        parts = [part for part in request.path.split("/") if part][1:]
        match (request.method, parts):
            case ("POST", ["hostedzone", zone, "rrset"]) if zone == self.hosted_zone:
                return await self._change(request, body)
            case ("GET", ["hostedzone", zone, "rrset"]) if zone == self.hosted_zone:
                return self._list(request)
            case ("GET", ["hostedzone", zone]) if zone == self.hosted_zone:
                return self._zone()
            case ("GET", ["hostedzone", zone, "rrsetprotection"]) if zone == self.hosted_zone:
                return self._protections()
            case ("GET", ["hostedzonelimit", zone, "MAX_RRSETS_BY_ZONE"]) if zone == self.hosted_zone:
                return _answer(
                    "GetHostedZoneLimitResponse",
                    element("Limit", Type="MAX_RRSETS_BY_ZONE", Value=RECORDS_MAX),
                    element("Count", len(self.rrsets)),
                )
            case (_, ["hostedzone" | "hostedzonelimit", zone, *_]):
                return _error(404, "NoSuchHostedZone", f"No hosted zone found with ID: {zone}")
            case ("GET", ["change", number]):
                return self._get_change(number)
            case (method, ["healthcheck", *rest]):
                return self._health_check(method, rest, request.query, body)
        return _error(404, "UnknownOperationException", f"{request.method} {request.path}")

    async def _change(self, request: web.Request, body: bytes) -> web.StreamResponse:
        if self.faults.denied:
            return _error(
                403, "AccessDenied", "User is not authorized to perform: route53:ChangeResourceRecordSets"
            )
        now = self._mono()
        busy = now < self._busy_until
        if self.faults.busy > 0:
            self.faults.busy -= 1
            busy = True
        if busy:
            return _error(
                400,
                "PriorRequestNotComplete",
                "The request was rejected because Route 53 was still processing a prior request.",
            )
        if self.faults.drop_changes > 0:
            self.faults.drop_changes -= 1
            await self._drop_connection(request)
        batch = ChangeBatch(changes=())
        try:
            batch = lax_batch(parse_batch(body), self.rrsets, self.faults)
            if not self._changed_records.take(now, batch.size):
                return _error(400, "Throttling", "Rate exceeded")
            after = self._after(batch)
        except InvalidChange as error:
            self._report_refused_fence(error.code, batch)
            for part in split_by_dns_name(batch) if self.faults.lax_batches else ():
                with suppress(InvalidChange):
                    self.rrsets = self._after(part)
            return _error(400, error.code, error.sentence)
        number = f"C{next(self._change_numbers):08d}"
        if self.faults.loses():
            lost = _Change(id=number, insync_at=math.inf)
            return _answer("ChangeResourceRecordSetsResponse", self._change_info_xml(lost))
        self.rrsets = after
        self.changes_made += 1
        delay_s = math.inf if self.faults.strands_this_change() else self.insync_s
        change = _Change(id=number, insync_at=now + delay_s)
        self._changes[change.id] = change
        self._busy_until = now + self.settle_s
        self.publish_after(delay_s)
        if self.faults.lose_answers > 0:
            self.faults.lose_answers -= 1
            await self._drop_connection(request)
        return _answer("ChangeResourceRecordSetsResponse", self._change_info_xml(change))

    def _report_refused_fence(self, code: str, batch: ChangeBatch) -> None:
        for action, one in batch.changes:
            if action == "CREATE" and one.name.startswith(FENCE_PREFIX):
                held = self.rrsets.get((one.name, "TXT", ""))
                self.on_refused(code, fence_text(one.values), fence_text(held.values if held else ()))

    def _change_info_xml(self, change: _Change) -> str:
        done = self._mono() >= change.insync_at and not self.faults.frozen
        status = "INSYNC" if done else "PENDING"
        return element(
            "ChangeInfo", Id=f"/change/{change.id}", Status=status, SubmittedAt="2026-01-01T00:00:00Z"
        )

    def _get_change(self, number: str) -> web.Response:
        change = self._changes.get(number)
        if change is None:
            return _error(404, "NoSuchChange", f"A change with id {number} does not exist.")
        return _answer("GetChangeResponse", self._change_info_xml(change))

    def _list(self, request: web.Request) -> web.Response:
        query = request.query
        limit = min(int(query.get("maxitems", PAGE_MAX)), PAGE_MAX)
        start = sort_key(query.get("name", "."), query.get("type", ""), query.get("identifier", ""))
        listed = self._in_order()
        if "name" in query:
            listed = [one for one in listed if sort_key(one.name, one.kind, one.identifier) >= start]
        page, rest = listed[:limit], listed[limit:]
        following = ""
        if rest:
            following = element("NextRecordName", rest[0].name) + element("NextRecordType", rest[0].kind)
            if rest[0].identifier:
                following += element("NextRecordIdentifier", rest[0].identifier)
        return _answer(
            "ListResourceRecordSetsResponse",
            f"<ResourceRecordSets>{''.join(self._listed(one) for one in page)}</ResourceRecordSets>",
            element("IsTruncated", "true" if rest else "false"),
            following,
            element("MaxItems", limit),
        )

    def _listed(self, one: RRSet) -> str:
        """Render a record set as XML for a listing, without the fields that a fault removes."""
        whole = to_xml("ResourceRecordSet", one.row())
        if self.faults.untyped:
            return re.sub("<Type>.*?</Type>", "", whole)
        if self.faults.empty:
            return re.sub(
                "<ResourceRecords>.*?</ResourceRecords>", "<ResourceRecords></ResourceRecords>", whole
            )
        return whole

    def _zone(self) -> web.Response:
        zone = {
            "Id": f"/hostedzone/{self.hosted_zone}",
            "Name": self.apex,
            "CallerReference": "lab",
            "Config": {"PrivateZone": self.private},
            "ResourceRecordSetCount": len(self.rrsets),
        }
        if self.private:
            reach = to_xml("VPCs", [{"VPCRegion": "eu-west-1", "VPCId": "vpc-0123456789abcdef0"}])
        else:
            zone["Features"] = {"AcceleratedRecoveryStatus": self.accelerated_recovery}
            servers = "".join(element("NameServer", name.rstrip(".")) for name in self.name_servers.names)
            reach = f"<DelegationSet><NameServers>{servers}</NameServers></DelegationSet>"
        return _answer("GetHostedZoneResponse", to_xml("HostedZone", zone), reach)

    def _protections(self) -> web.Response:
        listed = "".join(
            element("ResourceRecordSetProtection", RecordName=name, RecordType=kind)
            for name, kind in sorted(self.protected)
        )
        return _answer(
            "ListResourceRecordSetProtectionsResponse",
            f"<ResourceRecordSetProtections>{listed}</ResourceRecordSetProtections>",
        )

    def _list_checks(self, query: Mapping[str, str]) -> web.Response:
        limit = min(int(query.get("maxitems", CHECKS_PAGE_MAX)), self.checks_page)
        listed = sorted(self.checks.values(), key=lambda one: one.id)
        listed = [one for one in listed if one.id >= query.get("marker", "")]
        page, rest = listed[:limit], listed[limit:]
        return _answer(
            "ListHealthChecksResponse",
            f"<HealthChecks>{''.join(_check_xml(one) for one in page)}</HealthChecks>",
            element("Marker", query.get("marker", "")),
            element("IsTruncated", "true" if rest else "false"),
            element("NextMarker", rest[0].id) if rest else "",
            element("MaxItems", limit),
        )

    def _health_check(
        self, method: str, rest: list[str], query: Mapping[str, str], body: bytes
    ) -> web.Response:
        """Create (POST), read (GET), update (POST with an id) or delete a health check."""
        if self.faults.checks_denied:
            return _error(403, "AccessDenied", "User is not authorized to perform: route53:ListHealthChecks")
        if method == "GET" and not rest:
            return self._list_checks(query)
        if method == "POST" and not rest:
            return self._create_check(from_xml(parse(body)) or {})
        found = self.checks.get(rest[0]) if rest else None
        if found is None:
            return _error(404, "NoSuchHealthCheck", "No health check exists with the specified ID")
        if method == "DELETE":
            del self.checks[found.id]
            self.publish()
            return _answer("DeleteHealthCheckResponse")
        if method == "POST":
            updated = found.updated(from_xml(parse(body)) or {})
            if updated is None:
                return _error(409, "HealthCheckVersionMismatch", "The version is not the current one")
            if (problem := updated.problem(self.checks)) is not None:
                return _error(400, "InvalidInput", problem)
            self.checks[found.id] = found = updated
            self.publish()
            return _answer("UpdateHealthCheckResponse", _check_xml(found))
        return _answer("GetHealthCheckResponse", _check_xml(found))

    def _create_check(self, request: Mapping[str, Any]) -> web.Response:
        if not self._created_checks.take(self._mono()):
            return _error(400, "Throttling", "Rate exceeded")
        asked = HealthCheck.of({**request, "Id": self._free_check_id()})
        if not 1 <= len(asked.reference) <= REFERENCE_MAX:
            return _error(400, "InvalidInput", f"CallerReference has length at most {REFERENCE_MAX}")
        if (problem := asked.problem(self.checks)) is not None:
            return _error(400, "InvalidInput", problem)
        host = asked.settings.get("FullyQualifiedDomainName", "")
        if self.faults.reserved_hosts_refused and host.endswith(".invalid"):
            return _error(400, "InvalidInput", f"Invalid fully qualified domain name: {host}")
        known = next((one for one in self.checks.values() if one.reference == asked.reference), None)
        if asked.reference in self._references and (known is None or known.settings != asked.settings):
            return _error(409, "HealthCheckAlreadyExists", "A health check with this caller reference exists")
        check = known or asked
        self.checks[check.id] = check
        self._references.add(check.reference)
        answer = _answer("CreateHealthCheckResponse", _check_xml(check), status=201)
        answer.headers["Location"] = f"{self.endpoint}/2013-04-01/healthcheck/{check.id}"
        return answer


def _check_xml(check: HealthCheck) -> str:
    return to_xml("HealthCheck", check.row())


def _answer(name: str, *parts: str, status: int = 200) -> web.Response:
    text = (
        f'<?xml version="1.0"?><{name} xmlns="https://route53.amazonaws.com/doc/2013-04-01/">'
        f"{''.join(parts)}</{name}>"
    )
    return web.Response(text=text, status=status, content_type="text/xml")


def _error(status: int, code: str, sentence: str) -> web.Response:
    return web.Response(text=error_body(code, sentence), status=status, content_type="text/xml")


def lax_batch(
    batch: ChangeBatch, held: Mapping[tuple[str, str, str], RRSet], faults: ProviderFaults
) -> ChangeBatch:
    """Rewrite the batch's deletions to match the current records, for the record types whose comparison `faults` disables."""
    return ChangeBatch(
        changes=tuple(
            (
                action,
                held.get(one.key, one) if action == "DELETE" and faults.skips_match_for(one.kind) else one,
            )
            for action, one in batch.changes
        )
    )


def split_by_dns_name(batch: ChangeBatch) -> list[ChangeBatch]:
    """Splits a batch into one batch per DNS name."""
    names = dict.fromkeys(one.name for _, one in batch.changes)
    return [
        ChangeBatch(changes=tuple(item for item in batch.changes if item[1].name == name)) for name in names
    ]


def lax_routing_records(rrsets: Iterable[RRSet]) -> list[RRSet]:
    """Apply the fault `lax_answers`: drop health checks and turn weight 0 into 1, so that disabled records are still served."""
    return [replace(one, check="", weight=1 if one.weight == 0 else one.weight) for one in rrsets]
