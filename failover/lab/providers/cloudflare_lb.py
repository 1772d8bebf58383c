"""A strict fake of Cloudflare Load Balancing for the lab and for tests, based on the types of Cloudflare's SDK.

A load balancer divides the traffic of a DNS name among pools of origin addresses, here one pool for each cluster. The API can
edit load balancers, but only read pools.
"""

import hashlib
import json
from collections.abc import Sequence

from aiohttp import web

from failover.lab.providers import cloudflare_answers as answers
from failover.lab.providers.accounts import CLOUDFLARE_ZONE
from failover.lab.providers.switches import TOKEN, TTL, MemberSetup, Row, SwitchFake

ACCOUNT = "a" * 32
POOL_MAP_FIELDS = ("region_pools", "country_pools", "pop_pools")
EDITABLE = {"description", "default_pools", "fallback_pool", "random_steering", *POOL_MAP_FIELDS}


def id_of(name: str) -> str:
    """The id of the pool or balancer with this name."""
    return hashlib.sha256(name.encode()).hexdigest()[:32]


class CloudflareLBFake(SwitchFake):
    """A fake Cloudflare Load Balancing API. For each DNS name, it holds a `balancer` and the `pools` that the balancer uses.

    If `merges` is set, a PATCH merges a map instead of replacing it. No source says which of the two Cloudflare does.
    """

    merges = False

    @staticmethod
    def written(name: str, places: Sequence[MemberSetup]) -> Row:
        """Build the initial load balancer of a DNS name, with one pool for each cluster in `places`.

        The first pool is also the fallback. A pool that is normally off has weight 0.
        """
        ids = [id_of(one.name) for one in places]
        weights = {id_of(one.name): 0.5 if one.on else 0 for one in places}
        balancer = {
            "id": id_of(name),
            "name": name.rstrip("."),
            "description": "the shop",
            "enabled": True,
            "proxied": False,
            "ttl": TTL,
        }
        balancer |= {"steering_policy": "random", "default_pools": ids, "fallback_pool": ids[0]}
        balancer |= {"random_steering": {"default_weight": 1, "pool_weights": weights}} | {
            one: {} for one in POOL_MAP_FIELDS
        }
        pools = [
            {
                "id": id_of(one.name),
                "name": one.name,
                "enabled": True,
                "origins": [{"address": one.address, "enabled": True}],
            }
            for one in places
        ]
        return {"name": name, "balancer": balancer, "pools": pools}

    @staticmethod
    def zone_fields(endpoint: str) -> Row:
        return {"zoneId": CLOUDFLARE_ZONE, "account": ACCOUNT, "endpoint": endpoint}

    def credentials(self) -> str:
        return TOKEN

    @property
    def pools(self) -> dict[str, Row]:
        return {one["id"]: one for row in self.held.values() for one in row["pools"]}

    def served(self, name: str) -> list[str]:
        balancer = self.held[name]["balancer"]
        pools = [
            one
            for one in balancer["default_pools"]
            if len(self._origins(one)) >= self.pools[one].get("minimum_origins", 1)
        ]
        if balancer["steering_policy"] == "random":
            weights = balancer["random_steering"]
            pools = [one for one in pools if weights["pool_weights"].get(one, weights["default_weight"])]
        else:
            pools = pools[:1]
        return [one for pool in pools or [balancer["fallback_pool"]] for one in self._origins(pool)]

    def _origins(self, pool: str) -> list[str]:
        """The addresses that get the clients of a pool."""
        origins = self.pools[pool]["origins"] if self.pools[pool]["enabled"] else []
        return [one["address"] for one in origins if one["enabled"] and one.get("weight", 1)]

    def broken(self) -> web.Response:
        return answers.error(500, 1000, "internal server error")

    async def answer(self, request: web.Request, body: bytes) -> web.StreamResponse:
        if self.faults.expired or request.headers.get("Authorization") != f"Bearer {TOKEN}":
            return answers.error(401, 10000, "Authentication error")
        if self.throttled():
            answer = answers.error(429, 971, "Please wait and consider throttling your request speed")
            answer.headers["Retry-After"] = "1"
            return answer
        balancers = {row["balancer"]["id"]: row["balancer"] for row in self.held.values()}
        match request.method, request.path.strip("/").split("/"):
            case "GET", ["zones", zone, "load_balancers"] if zone == CLOUDFLARE_ZONE:
                return self._page(request, list(balancers.values()))
            case "GET", ["accounts", account, "load_balancers", "pools"] if account == ACCOUNT:
                return self._page(request, list(self.pools.values()))
            case "PATCH", ["zones", zone, "load_balancers", key] if (
                zone == CLOUDFLARE_ZONE and key in balancers
            ):
                if self.faults.denied:
                    return answers.error(403, 10000, "Authentication error")
                fields = _merged(balancers[key], json.loads(body)) if self.merges else json.loads(body)
                if problem := self._problem(fields, balancers[key] | fields):
                    return answers.error(400, 1002, f"{problem}: validation failed")
                balancers[key] |= fields
                return await self._changed(request, answers.result(balancers[key]))
        return answers.error(
            404, 7003, f"Could not route to {request.path}, perhaps your object identifier is invalid?"
        )

    def _problem(self, fields: Row, after: Row) -> str:
        """Return why a PATCH of `fields` is invalid, or "". `after` is the load balancer with the PATCH applied."""
        lists = [after["default_pools"], *(pools for one in POOL_MAP_FIELDS for pools in after[one].values())]
        weights = after["random_steering"].get("pool_weights", {})
        named = {after["fallback_pool"], *weights, *(pool for one in lists for pool in one)}
        rules = {
            "a field is unknown": fields.keys() <= EDITABLE,
            "a list of pools is empty or repeats one": all(
                one and len(set(one)) == len(one) for one in lists
            ),
            "a pool does not exist": named <= self.pools.keys(),
            "a weight is not between 0 and 1": all(0 <= one <= 1 for one in weights.values()),
        }
        return next((problem for problem, holds in rules.items() if not holds), "")

    def _page(self, request: web.Request, items: list[Row]) -> web.Response:
        page, size = int(request.query.get("page", 1)), self.page_size
        return answers.page_of(items, page, size)


def _merged(held: Row, sent: Row) -> Row:
    """Return the fields of a PATCH (`sent`), with each map merged into the corresponding stored map in `held`."""
    return {
        key: held.get(key, {}) | _merged(held.get(key, {}), one) if isinstance(one, dict) else one
        for key, one in sent.items()
    }
