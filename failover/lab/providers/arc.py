"""A strict fake of an AWS Application Recovery Controller (ARC) cluster, for the lab and for tests.

ARC holds routing controls: on/off switches that decide which addresses a DNS name returns. The ARC cluster's five regional
endpoints are paths on one port. Route 53's own API never answers here. The sources are named in
docs/development/provider-details.md.
"""

import json
from collections.abc import Iterable, Sequence

from aiohttp import web

from failover.lab.providers.signatures import signature_problem
from failover.lab.providers.switches import TOKEN, MemberSetup, Row, SwitchFake

REGIONS = ("us-east-1", "us-west-2", "eu-west-1", "ap-northeast-1", "ap-southeast-2")
PANEL = "arn:aws:route53-recovery-control::111122223333:controlpanel/lab"
KEY = "AKIALABSWITCH"
CONTROLS_PER_CALL = 10
JSON = "application/x-amz-json-1.0"


class ArcFake(SwitchFake):
    """The fake ARC cluster. For each DNS name, it holds the routing `controls` and the `addresses` that they switch.

    Tests can set these attributes:

    * `unavailable`: the regions whose endpoints refuse requests.
    * `on_range`: the minimum and maximum number of controls that ARC's safety rule allows to be on.
    * `busy`: how many of the next changes are refused as concurrent.
    * `wait_s`: how long the safety rule blocks further changes after a change.
    """

    def __init__(self, apex: str, *, ports: Iterable[int] = (0, 0)) -> None:
        super().__init__(apex, ports=ports)
        self.unavailable: set[str] = set()
        self.on_range, self.busy = (1, 100), 0
        self.wait_s, self._waits_until = 0.0, 0.0

    @staticmethod
    def written(name: str, places: Sequence[MemberSetup]) -> Row:
        """Build the initial data of a DNS name, with one routing control for each of `places`."""
        controls = [
            {
                "ControlPanelArn": PANEL,
                "RoutingControlArn": f"{PANEL}/routingcontrol/{one.name}",
                "RoutingControlName": one.name,
                "RoutingControlState": "On" if one.on else "Off",
            }
            for one in places
        ]
        return {"name": name, "controls": controls, "addresses": {one.name: one.address for one in places}}

    @staticmethod
    def zone_fields(endpoint: str) -> Row:
        return {"controlPanel": PANEL, "clusterEndpoints": {one: f"{endpoint}/{one}/v1" for one in REGIONS}}

    def credentials(self) -> str:
        return f"[default]\naws_access_key_id = {KEY}\naws_secret_access_key = {TOKEN}\n"

    def served(self, name: str) -> list[str]:
        row = self.held[name]
        on = [one["RoutingControlName"] for one in row["controls"] if one["RoutingControlState"] == "On"]
        return [row["addresses"][one] for one in on or row["addresses"]]

    def broken(self) -> web.Response:
        return _error(
            "InternalServerException", "There was an unexpected error during processing of the request."
        )

    async def answer(self, request: web.Request, body: bytes) -> web.StreamResponse:
        region = request.path.split("/")[1]
        if region not in REGIONS or (region == REGIONS[0] and self.faults.us_east_1):
            await self._drop_connection(request)
        if region in self.unavailable:
            return _error("EndpointTemporarilyUnavailableException", "The cluster endpoint isn't available.")
        if self.faults.expired:
            return _error("ExpiredTokenException", "The security token included in the request is expired")
        if problem := signature_problem(
            request.method, request.raw_path, request.headers, body, {KEY: TOKEN}, region
        ):
            return _error("InvalidSignatureException", problem[1])
        if self.throttled():
            return _error("ThrottlingException", "Rate exceeded")
        sent = json.loads(body)
        controls = {one["RoutingControlArn"]: one for row in self.held.values() for one in row["controls"]}
        match request.headers.get("X-Amz-Target"):
            case "ToggleCustomerAPI.ListRoutingControls" if sent.get("ControlPanelArn") == PANEL:
                start = int(sent.get("NextToken", 0))
                end = start + self.page_size
                more = {"NextToken": str(end)} if end < len(controls) else {}
                return web.json_response(
                    {"RoutingControls": [*controls.values()][start:end], **more}, content_type=JSON
                )
            case "ToggleCustomerAPI.UpdateRoutingControlStates":
                return await self._update(request, sent, controls)
        return _error("ResourceNotFoundException", "The control panel was not found.")

    async def _update(self, request: web.Request, sent: Row, controls: dict[str, Row]) -> web.Response:
        if self.faults.denied:
            said = "User is not authorized to perform: route53-recovery-cluster:UpdateRoutingControlStates"
            return _error("AccessDeniedException", said)
        states = {
            one["RoutingControlArn"]: one["RoutingControlState"]
            for one in sent["UpdateRoutingControlStateEntries"]
        }
        if not states or not set(states.values()) <= {"On", "Off"} or "SafetyRulesToOverride" in sent:
            return _error("ValidationException", "The request is not valid.")
        if not states.keys() <= controls.keys():
            return _error("ResourceNotFoundException", "The routing control was not found.")
        if len(states) > CONTROLS_PER_CALL:
            return _error("ServiceLimitExceededException", "The call has too many routing controls.")
        if self.busy > 0:
            self.busy -= 1
            return _error("ConflictException", "Another update is under way.")
        on = sum(states.get(arn, one["RoutingControlState"]) == "On" for arn, one in controls.items())
        if not self.on_range[0] <= on <= self.on_range[1] or self._mono() < self._waits_until:
            return _error("ConflictException", f"The update is blocked by {PANEL}/safetyrule/lab")
        self._waits_until = self._mono() + self.wait_s
        for arn, state in states.items():
            controls[arn]["RoutingControlState"] = state
        return await self._changed(request, web.json_response({}, content_type=JSON))


def _error(code: str, message: str) -> web.Response:
    """Build an ARC error response. Every refusal has status 400, even for an unavailable endpoint, so only `code` tells them
    apart.
    """
    status = 500 if code == "InternalServerException" else 400
    body = {"__type": code, "message": message}
    if code in ("ConflictException", "ResourceNotFoundException"):
        body |= {"resourceId": PANEL, "resourceType": "ControlPanel"}
    return web.json_response(body, status=status, content_type=JSON)
