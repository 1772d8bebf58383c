"""A strict fake of one listener of AWS Global Accelerator, for the lab and for tests.

A listener has an endpoint group in each AWS region. `failover` moves traffic by setting a group's traffic dial, from 0 to 100
percent. The sources are named in docs/development/provider-details.md.
"""

import json
import struct
from collections.abc import Sequence

from aiohttp import web

from failover.lab.providers.arc import KEY
from failover.lab.providers.signatures import signature_problem
from failover.lab.providers.switches import TOKEN, MemberSetup, Row, SwitchFake

LISTENER = "arn:aws:globalaccelerator::111122223333:accelerator/example/listener/web"
REGIONS = ("eu-west-1", "us-east-1", "us-west-2", "ap-south-1", "sa-east-1", "eu-north-1", "ca-central-1")
JSON = "application/x-amz-json-1.1"


class GlobalAcceleratorFake(SwitchFake):
    """A fake listener. For each DNS name, it holds the endpoint `groups` and, by region, the `addresses` behind them.

    A real accelerator does not route through DNS, but the lab imitates it with a name server.
    """

    @staticmethod
    def written(name: str, places: Sequence[MemberSetup]) -> Row:
        """Builds a listener with an endpoint group per cluster. An endpoint's id is its address, since the lab has no ARNs for
        them.
        """
        groups = [
            {
                "EndpointGroupArn": f"{LISTENER}/endpoint-group/{one.name}",
                "EndpointGroupRegion": region,
                "TrafficDialPercentage": 100.0 * one.on,
                "EndpointDescriptions": [
                    {
                        "EndpointId": one.address,
                        "Weight": 128,
                        "HealthState": "HEALTHY",
                    }
                ],
            }
            for one, region in zip(places, REGIONS, strict=False)
        ]
        addresses = {region: one.address for one, region in zip(places, REGIONS, strict=False)}
        return {"name": name, "groups": groups, "addresses": addresses}

    @staticmethod
    def zone_fields(endpoint: str) -> Row:
        return {"listener": LISTENER, "endpoint": endpoint}

    def credentials(self) -> str:
        return f"[default]\naws_access_key_id = {KEY}\naws_secret_access_key = {TOKEN}\n"

    def served(self, name: str) -> list[str]:
        row = self.held[name]
        on = [one for one in row["groups"] if one["TrafficDialPercentage"]]
        return [row["addresses"][one["EndpointGroupRegion"]] for one in on or row["groups"]]

    def broken(self) -> web.Response:
        """The response for an internal error. The API reference gives it the status 400, like every other error."""
        return _error("InternalServiceErrorException", "There was an internal error.")

    async def answer(self, request: web.Request, body: bytes) -> web.StreamResponse:
        if self.faults.expired:
            return _error("ExpiredTokenException", "The security token included in the request is expired")
        if problem := signature_problem(
            request.method, request.raw_path, request.headers, body, {KEY: TOKEN}, "us-west-2"
        ):
            return _error("InvalidSignatureException", problem[1])
        if self.throttled():
            return _error("ThrottlingException", "Rate exceeded")
        sent, groups = json.loads(body), [one for row in self.held.values() for one in row["groups"]]
        match request.headers.get("X-Amz-Target", "").removeprefix("GlobalAccelerator_V20180706."):
            case "ListEndpointGroups" if sent.get("ListenerArn") == LISTENER:
                start = int(sent.get("NextToken", 0))
                end = start + min(self.page_size, sent.get("MaxResults", 10))
                more = {"NextToken": str(end)} if end < len(groups) else {}
                return web.json_response({"EndpointGroups": groups[start:end], **more}, content_type=JSON)
            case "UpdateEndpointGroup":
                return await self._update(request, sent, groups)
        return _error("ListenerNotFoundException", "The listener that you specified doesn't exist.")

    async def _update(self, request: web.Request, sent: Row, groups: Sequence[Row]) -> web.Response:
        if self.faults.denied:
            said = "User is not authorized to perform: globalaccelerator:UpdateEndpointGroup"
            return _error("AccessDeniedException", said)
        group = next((one for one in groups if one["EndpointGroupArn"] == sent["EndpointGroupArn"]), None)
        dial = sent.get("TrafficDialPercentage", 100.0)
        if group is None:
            return _error("EndpointGroupNotFoundException", "The endpoint group doesn't exist.")
        if not 0 <= dial <= 100 or sent.keys() - {"EndpointGroupArn", "TrafficDialPercentage"}:
            return _error("InvalidArgumentException", "An argument that you specified is invalid.")
        (group["TrafficDialPercentage"],) = struct.unpack("f", struct.pack("f", dial))
        return await self._changed(request, web.json_response({"EndpointGroup": group}, content_type=JSON))


def _error(code: str, message: str) -> web.Response:
    return web.json_response({"__type": code, "Message": message}, status=400, content_type=JSON)
