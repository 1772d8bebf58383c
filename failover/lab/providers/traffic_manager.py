"""A strict fake of one profile of Azure Traffic Manager, for the lab and for tests.

A profile divides the traffic of a DNS name among endpoints, here one for each cluster. The API can read the profile, and enable
or disable an endpoint. The sources are named in docs/development/provider-details.md.
"""

import json
from collections.abc import Mapping, Sequence

from aiohttp import web

from failover.lab.providers.accounts import AZURE_GROUP, AZURE_SUBSCRIPTION
from failover.lab.providers.switches import TOKEN, TTL, MemberSetup, Row, SwitchFake

PROFILE = "lab"
TYPE = "Microsoft.Network/trafficManagerProfiles"
ID = f"/subscriptions/{AZURE_SUBSCRIPTION}/resourceGroups/{AZURE_GROUP}/providers/{TYPE}/{PROFILE}"
STATUSES = ("Enabled", "Disabled")
KINDS = {one[0].lower() + one[1:]: one for one in ("ExternalEndpoints", "AzureEndpoints", "NestedEndpoints")}


class TrafficManagerFake(SwitchFake):
    """A fake Traffic Manager. It holds a `profile` for each DNS name, but the API serves only that of the first name.

    * `busy`: this many changes are refused with 409, because another change of the profile is in progress.
    * `monitored`: by endpoint name, the monitor status after the endpoint is enabled. The default is Online.
    """

    busy = 0
    monitored: Mapping[str, str] = {}

    @staticmethod
    def written(name: str, places: Sequence[MemberSetup]) -> Row:
        """Build the initial weighted profile of a DNS name, with one endpoint for each cluster in `places`."""
        endpoints = [
            {
                "id": f"{ID}/externalEndpoints/{one.name}",
                "name": one.name,
                "type": f"{TYPE}/externalEndpoints",
                "properties": {
                    "target": one.address,
                    "endpointStatus": STATUSES[not one.on],
                    "endpointMonitorStatus": "Online" if one.on else "Disabled",
                    "weight": 50,
                    "priority": rank,
                    "targetResourceId": None,
                    "endpointLocation": None,
                },
            }
            for rank, one in enumerate(places, 1)
        ]
        dns = {"relativeName": PROFILE, "fqdn": f"{PROFILE}.trafficmanager.example", "ttl": TTL}
        own = {
            "profileStatus": "Enabled",
            "trafficRoutingMethod": "Weighted",
            "dnsConfig": dns,
            "endpoints": endpoints,
        }
        return {
            "name": name,
            "profile": {"id": ID, "name": PROFILE, "type": TYPE, "location": "global", "properties": own},
        }

    @staticmethod
    def zone_fields(endpoint: str) -> Row:
        where = {"subscription": AZURE_SUBSCRIPTION, "resourceGroup": AZURE_GROUP}
        return {**where, "trafficManagerProfile": PROFILE, "endpoint": endpoint}

    def credentials(self) -> str:
        return json.dumps({"accessToken": TOKEN})

    def served(self, name: str) -> list[str]:
        profile = self.held[name]["profile"]["properties"]
        endpoints = sorted(
            (one["properties"] for one in profile["endpoints"]), key=lambda one: one["priority"]
        )
        eligible = [
            one
            for one in endpoints
            if one["endpointStatus"] == "Enabled" and one["endpointMonitorStatus"] != "Stopped"
        ]
        healthy = [one for one in eligible if one["endpointMonitorStatus"] != "Degraded"]
        on = [one["target"] for one in healthy or eligible]
        return on[:1] if profile["trafficRoutingMethod"] == "Priority" else on

    def broken(self) -> web.Response:
        return _error(500, "InternalServerError", "An error has occurred.")

    async def answer(self, request: web.Request, body: bytes) -> web.StreamResponse:
        if self.faults.expired or request.headers.get("Authorization") != f"Bearer {TOKEN}":
            return _error(
                401,
                "ExpiredAuthenticationToken",
                "The access token expiry UTC time is earlier than current UTC time.",
            )
        if "api-version" not in request.query:
            return _error(
                400,
                "MissingApiVersionParameter",
                "The api-version query parameter is required for all requests.",
            )
        if self.throttled():
            answer = _error(429, "TooManyRequests", "The request is being throttled.")
            answer.headers["Retry-After"] = "1"
            return answer
        profile, path = next(iter(self.held.values()))["profile"], request.path.lower()
        if (request.method, path) == ("GET", ID.lower()):
            return web.json_response(profile)
        endpoint = next(
            (one for one in profile["properties"]["endpoints"] if one["id"].lower() == path), None
        )
        if request.method != "PATCH" or endpoint is None:
            return web.json_response({"code": "NotFound", "message": f"{path} does not exist."}, status=404)
        if self.faults.denied:
            said = f"The client does not have authorization to perform action '{endpoint['type']}/write'."
            return _error(403, "AuthorizationFailed", said)
        if self.busy > 0:
            self.busy -= 1
            return _error(409, "Conflict", "Conflicting changes were detected.")
        sent = json.loads(body)
        named = {"name": endpoint["name"], "type": f"{TYPE}/{KINDS[endpoint['type'].rpartition('/')[2]]}"}
        if sent not in [
            {**named, "properties": one} for one in ({}, *({"endpointStatus": one} for one in STATUSES))
        ]:
            return _error(400, "BadRequest", "This fake accepts only name, type and endpointStatus.")
        if status := sent["properties"].get("endpointStatus"):
            monitor = self.monitored.get(endpoint["name"], "Online") if status == "Enabled" else "Disabled"
            endpoint["properties"] |= {"endpointStatus": status, "endpointMonitorStatus": monitor}
        return await self._changed(request, web.json_response(endpoint))


def _error(status: int, code: str, message: str) -> web.Response:
    return web.json_response({"error": {"code": code, "message": message}}, status=status)
