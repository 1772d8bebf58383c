"""A strict fake of Google Cloud DNS: one managed zone with the REST API v1, tokens, quotas and delays."""

import asyncio
import json
import math
import time
from collections.abc import Callable, Iterable, Mapping
from copy import deepcopy
from itertools import count
from pathlib import Path
from typing import Any

from aiohttp import web

from failover.lab.providers.clouddns_records import CloudDnsRefusal, apply
from failover.lab.providers.clouddns_routing import as_listed, served
from failover.lab.providers.provider_fake import ProviderFake
from failover.lab.providers.service_account import Account
from failover.lab.providers.shared import Bucket, RecordKey, ServedRecords, ZoneServers
from failover.lab.refusals import FENCE_PREFIX, fence_text

QUOTA = {
    "rrsetAdditionsPerChange": 1000,
    "rrsetDeletionsPerChange": 1000,
    "totalRrdataSizePerChange": 100_000,
    "resourceRecordsPerRrset": 100,
    "rrsetsPerManagedZone": 10_000,
    "itemsPerRoutingPolicy": 100,
}
PAGE_MAX = 1000
PRIVATE_NAME_SERVER = "ns-gcp-private.googledomains.com."
"""The name server that every private zone lists. It cannot be queried."""


class CloudDNSFake(ProviderFake):
    """One managed zone with its name servers, tokens and limits.

    * `rate`, `burst`: requests of the project.
    * `settle_s`: seconds from `pending` to `done`.
    * `behind_s`: seconds from `done` until the name servers have the change.

    These attributes can be set; the last two take effect with the next `publish()`:

    * `private`: the zone answers inside its networks only. Its name servers play the resolver of these networks.
    * `token_s`: delay of its token endpoint.
    * `unhealthy`: the addresses of health-checked targets that fail.
    * `asker_region`: the Google Cloud region from which all queries come.
    """

    def __init__(
        self,
        apex: str,
        *,
        project: str = "failover-lab",
        managed_zone: str = "lab",
        rate: float = 10.0,
        burst: float = 50.0,
        settle_s: float = 0.0,
        behind_s: float = 0.0,
        quota: Mapping[str, int] | None = None,
        ports: Iterable[int] = (0, 0),
        account: Account | None = None,
        mono: Callable[[], float] = time.monotonic,
    ) -> None:
        self.apex = apex.rstrip(".").lower() + "."
        super().__init__(
            ZoneServers(self.apex, ports=ports, lag_s=behind_s), Bucket(rate=rate, burst=burst), mono
        )
        self.project, self.managed_zone = project, managed_zone
        self.settle_s = settle_s
        self.private = False
        self.token_s = 0.0
        self.unhealthy: set[str] = set()
        self.asker_region = ""
        self._change_numbers = count(1)
        self.quota = {**QUOTA, **(quota or {})}
        self.account = account or Account.generate()
        self._changes: dict[str, tuple[dict[str, Any], float]] = {}
        self.rrsets: dict[tuple[str, str], dict[str, Any]] = {}
        soa = f"{self.name_servers.names[0]} host. 1 21600 3600 259200 300"
        for kind, values in (("NS", list(self.name_servers.names)), ("SOA", [soa])):
            self.rrsets[(self.apex, kind)] = _rrset(self.apex, kind, 21600, values)

    def write_credentials(self, path: Path) -> Path:
        """Write a service account's key file, readable by its owner only. The file names this fake as its token endpoint."""
        path.touch(mode=0o600)
        path.write_text(json.dumps(self.account.document(self.project, f"{self.endpoint}/token")))
        return path

    def set_records(self, name: str, kind: str, ttl: int, *values: str) -> None:
        """Replace a record set, as a person in the console would. Without values, remove it."""
        name = name if name.endswith(".") else f"{name}.{self.apex}"
        self.rrsets.pop((name, kind), None)
        if values:
            self.rrsets[(name, kind)] = _rrset(name, kind, ttl, list(values))
        self.publish()

    def put(self, *rows: Mapping[str, Any]) -> None:
        """Create or replace record sets in the API's format, as their owner would. Raises CloudDnsRefusal."""
        held = [self.rrsets[key] for row in rows if (key := (row["name"], row["type"])) in self.rrsets]
        change = {"deletions": held, "additions": deepcopy(list(rows))}
        self.rrsets = apply(change, self.rrsets, apex=self.apex, quota=self.quota)
        self.publish()

    def rows(self, *names: str) -> list[dict[str, Any]]:
        """The record sets of these names, or of all, as the API lists them. The zone's own NS and SOA are left out."""
        wanted = {name.rstrip(".") + "." for name in names}
        return [
            as_listed(item)
            for (name, kind), item in sorted(self.rrsets.items())
            if (not wanted or name in wanted) and (name != self.apex or kind not in ("NS", "SOA"))
        ]

    def publish(self) -> None:
        """Send the present records to the name servers, with routing and health applied."""
        if not self.faults.frozen:
            self.name_servers.publish(self._served())

    def _served(self) -> dict[RecordKey, ServedRecords]:
        return served(
            self.rrsets.values(), apex=self.apex, unhealthy=self.unhealthy, asker_region=self.asker_region
        )

    # -- the API -------------------------------------------------------------------------------------------------------

    def broken(self) -> web.Response:
        return _error(503, "backendError", "Backend Error")

    async def answer(self, request: web.Request, body: bytes) -> web.StreamResponse:
        """Issue tokens, or check the token, then the rate limit, then execute the request."""
        if request.path == "/token":
            await asyncio.sleep(self.token_s)
            return self._token(body)
        if self.faults.expired or not self.account.knows(request.headers.get("Authorization", "")):
            return _error(401, "authError", "Request had invalid authentication credentials.")
        if self.throttled():
            return _error(403, "rateLimitExceeded", "Rate Limit Exceeded")
        return await self._route(request, body)

    def _token(self, body: bytes) -> web.Response:
        token = None if self.faults.expired else self.account.exchange(body.decode(errors="replace"))
        if token is None:
            told = {
                "error": "invalid_grant",
                "error_description": "Invalid JWT Signature, or it has expired.",
            }
            return web.json_response(told, status=400)
        return web.json_response({"access_token": token, "expires_in": 3600, "token_type": "Bearer"})

    async def _route(self, request: web.Request, body: bytes) -> web.StreamResponse:
        parts = [part for part in request.path.split("/") if part][2:]
        if len(parts) < 2 or parts[:2] != ["projects", self.project]:
            return _error(403, "forbidden", "Forbidden")
        match (request.method, parts[2:]):
            case ("GET", []):
                quota = dict(self.quota)
                return web.json_response({"kind": "dns#project", "id": self.project, "quota": quota})
            case (_, ["managedZones", zone, *_]) if zone != self.managed_zone:
                return _error(
                    404, "notFound", f"The 'parameters.managedZone' resource named '{zone}' does not exist."
                )
            case ("GET", ["managedZones", _]):
                return web.json_response(self._zone_document())
            case ("GET", ["managedZones", _, "rrsets"]):
                return self._list(request)
            case ("POST", ["managedZones", _, "changes"]):
                return await self._change(request, body)
            case ("GET", ["managedZones", _, "changes", number]) if number in self._changes:
                return web.json_response(self._change_now(number))
        return _error(404, "notFound", "Not Found")

    def _zone_document(self) -> dict[str, Any]:
        zone = {"kind": "dns#managedZone", "name": self.managed_zone, "dnsName": self.apex}
        if not self.private:
            return {**zone, "nameServers": list(self.name_servers.names), "visibility": "public"}
        network = {
            "kind": "dns#managedZonePrivateVisibilityConfigNetwork",
            "networkUrl": f"https://www.googleapis.com/compute/v1/projects/{self.project}/global/networks/default",
        }
        return {
            **zone,
            "nameServers": [PRIVATE_NAME_SERVER],
            "visibility": "private",
            "privateVisibilityConfig": {
                "kind": "dns#managedZonePrivateVisibilityConfig",
                "networks": [network],
            },
        }

    def _list(self, request: web.Request) -> web.Response:
        name, kind = request.query.get("name"), request.query.get("type")
        if kind and not name:
            return _error(400, "invalid", "Invalid value for 'parameters.type': a name is needed")
        listed = [
            item
            for key, item in sorted(self.rrsets.items())
            if (not name or key[0] == name) and (not kind or key[1] == kind)
        ]
        start = int(request.query.get("pageToken", 0))
        limit = min(int(request.query.get("maxResults", 100)), PAGE_MAX)
        answer: dict[str, Any] = {"kind": "dns#resourceRecordSetsListResponse"}
        missing = {"type"} if self.faults.untyped else {"rrdatas"} if self.faults.empty else set()
        answer["rrsets"] = [
            {key: value for key, value in as_listed(item).items() if key not in missing}
            for item in listed[start : start + limit]
        ]
        if start + limit < len(listed):
            answer["nextPageToken"] = str(start + limit)
        return web.json_response(answer)

    async def _change(self, request: web.Request, body: bytes) -> web.StreamResponse:
        if self.faults.denied:
            return _error(403, "forbidden", "The caller lacks permission dns.changes.create")
        if self.faults.busy > 0:
            self.faults.busy -= 1
            return _error(429, "rateLimitExceeded", "Too many changes at once")
        if self.faults.drop_changes > 0:
            self.faults.drop_changes -= 1
            await self._drop_connection(request)
        try:
            asked = json.loads(body)
            for at, one in enumerate(asked.get("deletions", ())):
                if self.faults.skips_match_for(one["type"]):
                    asked["deletions"][at] = self.rrsets.get((one["name"], one["type"]), one)
            after = apply(asked, self.rrsets, apex=self.apex, quota=self.quota)
        except ValueError:
            return _error(400, "parseError", "Parse Error")
        except CloudDnsRefusal as error:
            self._report_refused_fence(error.reason, asked)
            return _error(error.status, error.reason, error.sentence)
        number = str(next(self._change_numbers))
        if self.faults.loses():
            return web.json_response(_change_document(number, asked, done=False))
        self.rrsets = after
        delay_s = math.inf if self.faults.strands_this_change() else self.settle_s
        self._changes[number] = (asked, self._mono() + delay_s)
        self.publish_after(delay_s)
        if self.faults.lose_answers > 0:
            self.faults.lose_answers -= 1
            await self._drop_connection(request)
        return web.json_response(self._change_now(number))

    def _report_refused_fence(self, reason: str, asked: Mapping[str, Any]) -> None:
        for one in asked.get("additions", []):
            if str(one.get("name", "")).startswith(FENCE_PREFIX):
                held = self.rrsets.get((one["name"], "TXT"), {})
                self.on_refused(
                    reason, fence_text(one.get("rrdatas", ())), fence_text(held.get("rrdatas", ()))
                )

    def _change_now(self, number: str) -> dict[str, Any]:
        asked, done_at = self._changes[number]
        return _change_document(number, asked, done=self._mono() >= done_at and not self.faults.frozen)


def _change_document(number: str, asked: Mapping[str, Any], *, done: bool) -> dict[str, Any]:
    return {
        "kind": "dns#change",
        "id": number,
        "startTime": "2026-01-01T00:00:00Z",
        "status": "done" if done else "pending",
        "additions": asked.get("additions", []),
        "deletions": asked.get("deletions", []),
    }


def _rrset(name: str, kind: str, ttl: int, values: list[str]) -> dict[str, Any]:
    return {"kind": "dns#resourceRecordSet", "name": name, "type": kind, "ttl": ttl, "rrdatas": values}


def _error(status: int, reason: str, sentence: str) -> web.Response:
    errors = [{"domain": "global", "reason": reason, "message": sentence}]
    return web.json_response(
        {"error": {"code": status, "message": sentence, "errors": errors}}, status=status
    )
