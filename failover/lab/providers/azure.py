"""A strict fake for Azure DNS: one public zone with the API 2018-05-01, its ETags and its errors.

The sources are named in docs/development/provider-details.md.
"""

import json
import uuid
from collections.abc import Callable, Mapping
from typing import Any

from aiohttp import web

from failover.lab.providers.accounts import AZURE_GROUP, AZURE_SUBSCRIPTION
from failover.lab.providers.shared import RecordKey, ServedRecords
from failover.lab.providers.token_zone import TokenZone

VERSION, RECORDS_MAX = "2018-05-01", 20
FIELDS = {
    "A": ("ARecords", "ipv4Address"),
    "AAAA": ("AAAARecords", "ipv6Address"),
    "CNAME": ("CNAMERecord", "cname"),
    "NS": ("NSRecords", "nsdname"),
    "TXT": ("TXTRecords", "value"),
}


class AzureFake(TokenZone):
    """A fake Azure DNS zone. `sets`: the properties of each record set, by relative name and type. `written`: their keys, in write
    order.

    `before_write` is an optional hook, called with the key of each write before the write is validated.
    """

    limit, page_max = (25.0, 250.0), 1000

    def __init__(self, apex: str, **options: Any) -> None:
        super().__init__(apex, **options)
        self.sets: dict[RecordKey, dict[str, Any]] = {}
        self.written: list[RecordKey] = []
        self.before_write: Callable[[RecordKey], None] = lambda _: None
        self._etags: dict[RecordKey, str] = {}
        group = f"/subscriptions/{AZURE_SUBSCRIPTION}/resourceGroups/{AZURE_GROUP}"
        self._id = f"{group}/providers/Microsoft.Network/dnszones/{self.apex}"

    def credentials(self) -> str:
        """A token as `az account get-access-token` prints it."""
        return json.dumps({"accessToken": self.token, "tokenType": "Bearer"})

    def set_records(self, name: str, kind: str, ttl: int, *values: str) -> None:
        """Replace a record set, as a person in the portal would. Without values, remove it."""
        field, part = FIELDS[kind]
        records = [{part: [one.strip('"')] if kind == "TXT" else one} for one in values]
        properties = {"TTL": ttl, field: records[0] if kind == "CNAME" else records} if values else None
        self._write((self._relative(name), kind), properties)

    def put(self, *rows: Mapping[str, Any]) -> None:
        """Create or replace record sets as `rows` gives them."""
        for row in rows:
            self._write((self._relative(row["name"]), row["type"]), dict(row["properties"]))

    def rows(self) -> list[dict[str, Any]]:
        """All record sets, with their absolute names."""
        return [
            {"name": self._fqdn(key), "type": key[1], "properties": self.sets[key]}
            for key in sorted(self.sets)
        ]

    def publish(self) -> None:
        if not self.faults.frozen:
            served = {
                (self._fqdn(key), key[1]): ServedRecords(ttl=held["TTL"], choices=((1.0, values),))
                for key, held in self.sets.items()
                if (values := _values(key[1], held))
            }
            self.name_servers.publish(served)

    def _write(self, key: RecordKey, properties: dict[str, Any] | None) -> None:
        self.sets.pop(key, None)
        self._etags.pop(key, None)
        if properties is not None:
            self.sets[key], self._etags[key] = properties, str(uuid.uuid4())
        self.publish()

    def _relative(self, name: str) -> str:
        return "@" if name == f"{self.apex}." else name.removesuffix(f".{self.apex}.")

    def _fqdn(self, key: RecordKey) -> str:
        return f"{key[0]}.{self.apex}.".removeprefix("@.")

    # -- the API -------------------------------------------------------------------------------------------------------

    def broken(self) -> web.Response:
        return _error(500, "InternalServerError", "Encountered internal server error.")

    async def answer(self, request: web.Request, body: bytes) -> web.StreamResponse:
        if request.headers.get("Authorization") != f"Bearer {self.token}":
            return _error(401, "InvalidAuthenticationToken", "The access token is invalid.")
        if self.faults.expired:
            return _error(
                401, "ExpiredAuthenticationToken", "The access token expiry UTC time is earlier than now."
            )
        if self.throttled():
            refusal = _error(429, "TooManyRequests", "The request is being throttled.")
            refusal.headers["Retry-After"] = "1"
            return refusal
        if request.query.get("api-version") != VERSION:
            return _error(400, "InvalidApiVersionParameter", "The api-version is invalid.")
        if not f"{request.path.lower()}/".startswith(f"{self._id.lower()}/"):
            return _error(
                404, "ParentResourceNotFound", "Can not perform requested operation on nested resource."
            )
        match request.method, request.path[len(self._id) :].split("/")[1:]:
            case "GET", []:
                counts = {"maxNumberOfRecordSets": 10_000, "numberOfRecordSets": len(self.sets) + 2}
                told = {**counts, "nameServers": self.name_servers.names, "zoneType": "Public"}
                return web.json_response(
                    {"id": self._id, "name": self.apex, "location": "global", "properties": told}
                )
            case "GET", ["recordsets" | "all"]:
                return self._list(request)
            case "GET", [kind, name] if (name, kind) in self.sets:
                return web.json_response(self._document((name, kind)))
            case "GET", [_, name]:
                return _dns_service_error(
                    404, "NotFound", f"The resource record '{name}' does not exist in resource group."
                )
            case "PUT" | "DELETE", [kind, name] if kind in FIELDS:
                properties = json.loads(body)["properties"] if body else None
                self.before_write((name, kind))
                return await self._apply(
                    request, lambda: self._change(request.headers, (name, kind), properties)
                )
        return _dns_service_error(400, "BadRequest", "The request is invalid.")

    def _apex_sets(self) -> dict[RecordKey, dict[str, Any]]:
        """The two record sets that Azure creates with a zone, and lists with the others."""
        servers = self.name_servers.names
        return {
            ("@", "NS"): {"TTL": 172_800, "NSRecords": [{"nsdname": one} for one in servers]},
            ("@", "SOA"): {"TTL": 3600, "SOARecord": {"host": servers[0], "serialNumber": 1}},
        }

    def _document(self, key: RecordKey) -> dict[str, Any]:
        told = {
            "targetResource": {},
            **(self.sets.get(key) or self._apex_sets()[key]),
            "fqdn": self._fqdn(key),
            "provisioningState": "Succeeded",
        }
        names = {
            "id": f"{self._id}/{key[1]}/{key[0]}",
            "name": key[0],
            "type": f"Microsoft.Network/dnszones/{key[1]}",
        }
        return {**names, "etag": self._etags.get(key, str(uuid.UUID(int=0))), "properties": told}

    def _list(self, request: web.Request) -> web.Response:
        start = int(request.query.get("$skipToken", 0))
        end = start + min(int(request.query.get("$top", 100)), self.page_max)
        keys = sorted(self._apex_sets() | self.sets)
        page: dict[str, Any] = {"value": [self._document(key) for key in keys[start:end]]}
        if end < len(keys):
            page["nextLink"] = str(request.url.update_query({"$skipToken": end}))
        return web.json_response(page)

    def _change(
        self, headers: Mapping[str, str], key: RecordKey, properties: dict[str, Any] | None
    ) -> web.Response:
        if (refusal := self._refusal(headers, key, properties)) is not None:
            return refusal
        existed = key in self.sets
        self._write(key, properties)
        self.written.append(key)
        if properties is None:
            return web.Response(status=200 if existed else 204)
        return web.json_response(self._document(key), status=200 if existed else 201)

    def _refusal(
        self, headers: Mapping[str, str], key: RecordKey, properties: Mapping[str, Any] | None
    ) -> web.Response | None:
        (name, kind), etag = key, self._etags.get(key)
        if self.faults.denied:
            action = f"Microsoft.Network/dnszones/{kind}/write"
            sentence = f"The client does not have authorization to perform action '{action}'."
            return _error(403, "AuthorizationFailed", sentence)
        if self.faults.busy > 0:
            self.faults.busy -= 1
            return _dns_service_error(409, "Conflict", f"Another operation is pending for {name}.")
        stale = headers.get("If-Match", etag) != etag and not self.faults.lax_fences
        if stale or (etag and headers.get("If-None-Match") == "*"):
            return _dns_service_error(
                412, "PreconditionFailed", f"The Record set {name} has been modified or exists."
            )
        if properties is None:
            return None
        unknown = set(properties) - {"TTL", "metadata", "targetResource", FIELDS[kind][0]}
        if unknown or "TTL" not in properties or len(_values(kind, properties)) > RECORDS_MAX:
            return _dns_service_error(400, "BadRequest", "The record set is invalid.")
        if any(other == name and beside != kind and "CNAME" in (kind, beside) for other, beside in self.sets):
            return _dns_service_error(
                409, "Conflict", "A CNAME record cannot share its name with another record."
            )
        return None


def _values(kind: str, properties: Mapping[str, Any]) -> tuple[str, ...]:
    field, part = FIELDS[kind]
    records = properties.get(field, [])
    found = [one[part] for one in ([records] if isinstance(records, dict) else records)]
    return tuple(" ".join(map(json.dumps, one)) if kind == "TXT" else one for one in found)


def _error(status: int, code: str, message: str) -> web.Response:
    """An error of Resource Manager."""
    return web.json_response({"error": {"code": code, "message": message}}, status=status)


def _dns_service_error(status: int, code: str, message: str) -> web.Response:
    """An error of Azure DNS itself."""
    return web.json_response({"code": code, "message": message}, status=status)
