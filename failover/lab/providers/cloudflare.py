"""A strict fake of Cloudflare DNS for the lab and for tests: one zone behind the API v4, with token checks, batch changes and a
rate limit.

The sources are named in docs/development/provider-details.md. A batch that names an unknown record id fails with error 81044;
this is inferred from what Cloudflare does for a single deletion.
"""

import json
import math
import secrets
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Address, IPv6Address
from typing import Any

from aiohttp import web

from failover.lab.providers import cloudflare_answers as answers
from failover.lab.providers.accounts import CLOUDFLARE_ZONE
from failover.lab.providers.shared import RecordKey, ServedRecords
from failover.lab.providers.token_zone import TokenZone
from failover.lab.refusals import FENCE_PREFIX, fence_text

BATCH_MAX, LOCKED_OUT_S = 200, 300
PROXIABLE = ("A", "AAAA", "CNAME")
DEFAULTS: dict[str, Any] = {"ttl": 1, "proxied": False, "comment": None, "tags": [], "settings": {}}
FIELDS = {"name", "type", "content", "data", "private_routing", *DEFAULTS}

StoredRecord = dict[str, Any]


class CloudflareRefusal(Exception):
    """An error of the API, with its code and message."""


class CloudflareFake(TokenZone):
    """A fake Cloudflare zone that has the limits of the free plan, but allows tags on records.

    Tests can set these attributes:

    * `edge`: the address that DNS returns for proxied names. It is on loopback, because vantages connect to it. With "", DNS
    returns the origins' addresses, since the lab has no proxy. Their TTL is then one second, because a proxy would follow a
    change at once.
    * `balancers`: whether each load balancer is enabled, by name. None means that the token may not list them.
    * `partial`: the zone has Cloudflare's CNAME setup. `flattens_all`: the zone's setting `flatten_all_cnames`.
    * `gone`: the error (status, code, message) for a record id that does not exist.
    * `locked_out_s`: how long all requests are refused once the rate limit is exceeded.
    * `ttl_min`: the shortest TTL besides "Auto", in seconds.
    """

    limit, page_max, ttl_min = (4.0, 1200.0), 5000, 60

    def __init__(self, apex: str, **options: Any) -> None:
        super().__init__(apex, **options)
        self.records: dict[str, StoredRecord] = {}
        self.balancers: dict[str, bool] | None = {}
        self.partial = self.flattens_all = False
        self.gone = (404, 81044, "Record does not exist.")
        self.edge, self.locked_out_s, self._locked_until = "127.0.0.250", LOCKED_OUT_S, 0.0

    def set_records(self, name: str, kind: str, ttl: int, *values: str) -> None:
        """Replace the records of a name and type, as a person in the dashboard would."""
        name = self._full_name(name)
        self.records = {
            key: one for key, one in self.records.items() if (one["name"], one["type"]) != (name, kind)
        }
        for value in values:
            number = secrets.token_hex(16)
            content = value.rstrip(".") if kind == "CNAME" else value
            self.records[number] = {
                **DEFAULTS,
                "id": number,
                "name": name,
                "type": kind,
                "ttl": ttl,
                "content": content,
            }
        self.publish()

    def put(self, *rows: Mapping[str, Any]) -> None:
        """Replace the records of these names and types, in the API's format. Raises CloudflareRefusal."""
        keys = {(self._full_name(row["name"]), row["type"]) for row in rows}
        held = [one for one in self.records.values() if (one["name"], one["type"]) in keys]
        self.records, _ = self._after({"deletes": held, "posts": rows})
        self.publish()

    def rows(self) -> list[StoredRecord]:
        """All records without their ids."""
        found = sorted(self.records.values(), key=lambda one: (one["name"], one["type"], one["content"]))
        return [{key: value for key, value in one.items() if key != "id"} for one in found]

    def publish(self) -> None:
        if self.faults.frozen:
            return
        proxied = {one["name"] for one in self.records.values() if one["proxied"] and self.edge}
        groups: dict[RecordKey, list[StoredRecord]] = {}
        for one in self.records.values():
            if one["name"] not in proxied or one["type"] not in PROXIABLE:
                groups.setdefault((one["name"] + ".", one["type"]), []).append(one)
        for key, (one, *_) in [pair for pair in groups.items() if pair[0][1] == "CNAME" and self.edge]:
            if self.flattens_all or one.get("settings", {}).get("flatten_cname") or one["content"] in proxied:
                proxied.add(groups.pop(key)[0]["name"])
        groups |= {(name + ".", "A"): [{"ttl": 1, "content": self.edge}] for name in proxied}
        self.name_servers.publish(
            {
                key: ServedRecords(
                    ttl=min(
                        300 if one["ttl"] == 1 and not one.get("proxied") else one["ttl"] for one in held
                    ),
                    choices=((1.0, tuple(one["content"] for one in held)),),
                )
                for key, held in groups.items()
            }
        )

    def _full_name(self, name: str) -> str:
        name = name.rstrip(".").lower()
        return (
            self.apex
            if name == "@"
            else name
            if f".{name}".endswith(f".{self.apex}")
            else f"{name}.{self.apex}"
        )

    # -- the API -------------------------------------------------------------------------------------------------------

    def broken(self) -> web.Response:
        return answers.error(500, 10001, "Internal server error")

    async def answer(self, request: web.Request, body: bytes) -> web.StreamResponse:
        if self.faults.expired or request.headers.get("Authorization") != f"Bearer {self.token}":
            return answers.error(403, 9109, "Invalid access token")
        if self._mono() >= self._locked_until and self.throttled():
            self._locked_until = self._mono() + self.locked_out_s
        if (left_s := self._locked_until - self._mono()) > 0:
            refusal = answers.error(429, 971, "Please wait and consider throttling your request speed")
            refusal.headers["Retry-After"] = str(math.ceil(left_s))
            return refusal
        match request.method, request.path.strip("/").split("/"):
            case _, ["zones", zone, *_] if zone != CLOUDFLARE_ZONE:
                return answers.error(403, 10000, "Authentication error")
            case "GET", ["zones", _]:
                permissions = [
                    "#zone:read",
                    "#dns_records:read",
                    *([] if self.faults.denied else ["#dns_records:edit"]),
                ]
                servers = [one.rstrip(".") for one in self.name_servers.names]
                told = {
                    "name": self.apex,
                    "status": "active",
                    "name_servers": servers,
                    "permissions": permissions,
                }
                if self.partial:
                    told = {"name": self.apex, "status": "active", "type": "partial"}
                return answers.result({"id": CLOUDFLARE_ZONE, **told})
            case "GET", ["zones", _, "dns_settings"]:
                return answers.result({"flatten_all_cnames": self.flattens_all})
            case "GET", ["zones", _, "dns_records"]:
                return self._list(request.query)
            case "GET", ["zones", _, "load_balancers"]:
                if self.balancers is None:
                    return answers.error(403, 10000, "Authentication error")
                listed = [{"id": name, "name": name, "enabled": on} for name, on in self.balancers.items()]
                return self._page(listed, request.query)
            case "POST", ["zones", _, "dns_records", "batch"]:
                return await self._apply(request, lambda: self._batch(json.loads(body)))
        return answers.error(400, 7000, "No route for that URI")

    def _list(self, query: Mapping[str, str]) -> web.Response:
        if unknown := set(query) - {"name.exact", "page", "per_page"}:
            return answers.error(
                400,
                1004,
                f"The fake Cloudflare API does not support the parameters {', '.join(sorted(unknown))}",
            )
        name = query.get("name.exact", "").lower()
        found = [one for one in self.records.values() if name in ("", one["name"])]
        missing = "type" if self.faults.untyped else "content" if self.faults.empty else ""
        return self._page([{key: one[key] for key in one if key != missing} for one in found], query)

    def _page(self, found: list[StoredRecord], query: Mapping[str, str]) -> web.Response:
        page, size = int(query.get("page", 1)), min(int(query.get("per_page", 100)), self.page_max)
        return answers.page_of(found, page, size)

    def _batch(self, asked: Mapping[str, Any]) -> web.Response:
        if self.faults.denied:
            return answers.error(403, 10000, "Authentication error")
        try:
            if sum(map(len, asked.values())) > BATCH_MAX or set(asked) - {
                "deletes",
                "patches",
                "puts",
                "posts",
            }:
                raise CloudflareRefusal(1004, "DNS Validation Error")
            self.records, done = self._after(asked)
        except CloudflareRefusal as error:
            for one in asked.get("posts", ()):
                if one["name"].startswith(FENCE_PREFIX):
                    held = [row["content"] for row in self.records.values() if row["name"] == one["name"]]
                    self.on_refused(str(error.args[0]), fence_text([one["content"]]), fence_text(held))
            return answers.error(self.gone[0] if error.args == self.gone[1:] else 400, *error.args)
        self.publish()
        return answers.result(done)

    def _after(
        self, asked: Mapping[str, Any]
    ) -> tuple[dict[str, StoredRecord], dict[str, list[StoredRecord]]]:
        """Return the records after a batch, and the batch's result. Raises CloudflareRefusal at the first error."""
        records, done = dict(self.records), dict[str, list[StoredRecord]]()
        for action in ("deletes", "patches", "puts", "posts"):
            for one in asked.get(action, ()):
                number = secrets.token_hex(16) if action == "posts" else one.get("id")
                held = records.pop(number, None)
                if held is None and action != "posts":
                    if action == "deletes" and self.faults.lax_fences:
                        continue
                    raise CloudflareRefusal(*self.gone[1:])
                if action != "deletes":
                    base = held if held and action == "patches" else DEFAULTS
                    held = records[number] = self._validated_record(
                        {**base, **one, "id": number}, records.values()
                    )
                done.setdefault(action, []).append(held or {})
        return records, done

    def _validated_record(self, one: StoredRecord, others: Iterable[StoredRecord]) -> StoredRecord:
        if "data" in one:
            one["content"] = "{priority} {target} {value}".format(**one["data"])
        if set(one) - FIELDS - {"id"} or not {"name", "type", "content"} <= set(one):
            raise CloudflareRefusal(1004, "DNS Validation Error")
        one["name"], kind = self._full_name(one["name"]), one["type"]
        if one["ttl"] != 1 and not self.ttl_min <= one["ttl"] <= 86400:
            raise CloudflareRefusal(
                9021, f"TTL must be between {self.ttl_min} and 86400 seconds, or 1 for Automatic."
            )
        if one["proxied"] and kind not in PROXIABLE:
            raise CloudflareRefusal(9004, "This record type cannot be proxied.")
        try:
            {"A": IPv4Address, "AAAA": IPv6Address}.get(kind, str)(one["content"])
        except ValueError:
            raise CloudflareRefusal(9005, f"Content for {kind} record is invalid.") from None
        for other in (row for row in others if row["name"] == one["name"]):
            kinds = {kind, other["type"]}
            if (other["type"], other["content"]) == (kind, one["content"]):
                raise CloudflareRefusal(81058, "An identical record already exists.")
            if kind == "CNAME" and kinds <= set(PROXIABLE):
                raise CloudflareRefusal(81053, "An A, AAAA, or CNAME record with that host already exists.")
            if "CNAME" in kinds and kinds <= set(PROXIABLE):
                raise CloudflareRefusal(81054, "A CNAME record with that host already exists.")
        return {**one, "ttl": 1} if one["proxied"] else one
