"""Moves traffic between the endpoint groups of one listener (`board`) of AWS Global Accelerator.

A change sets one group's traffic dial, the percentage of traffic that the group accepts, and nothing else.
"""

import re
import threading
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

from failover.dnszones.route53.aws_errors import known_errors
from failover.dnszones.switches.aws import open_client, translated
from failover.dnszones.switches.port import (
    ANY_NAME,
    BalancerTarget,
    BalancerVendor,
    GlobalBalancer,
    TargetBaselines,
)
from failover.model.errors import LocalFault, NotFound, OutcomeUnknown, TargetError, Unavailable
from failover.model.members import Weight
from failover.model.records import FULL_WEIGHT
from failover.model.zones import Zone

API_REGION = "us-west-2"
PAGES_MAX = 100
SETTLING_S = 60
"""Used instead of a TTL: the time allowed for new connections to follow a dial. AWS states no bound."""
DIAL_DIGITS = 4
"""The API may keep a dial as a 32-bit float."""
REFUSALS: dict[str, type[TargetError]] = {
    "ListenerNotFoundException": NotFound,
    "EndpointGroupNotFoundException": NotFound,
    "TransactionInProgressException": Unavailable,
}
_LOAD_BALANCER = re.compile(r"arn:[^:]+:elasticloadbalancing:([^:]+):\d*:loadbalancer/\w+/([^/]+)/(\w+)")


class Accelerator(BalancerVendor):
    """Reads and sets the traffic dials of a listener's endpoint groups, each named by its AWS region."""

    restates = True
    touched = "the current traffic dial of each endpoint group"
    terraform = ("aws_globalaccelerator_endpoint_group", "traffic_dial_percentage")

    def __init__(self, entry: Zone, before_change: Callable[[], None]) -> None:
        super().__init__(entry, before_change)
        self._opened: Any = None
        self._opening = threading.Lock()

    def boards(self, remembered: Mapping[str, TargetBaselines]) -> dict[str, GlobalBalancer]:
        """Reads the listener, which serves all DNS names, with all its endpoint groups."""
        groups: list[Mapping[str, Any]] = []
        page: dict[str, str] = {}
        for _ in range(PAGES_MAX):
            answer = self._ask("list_endpoint_groups", ListenerArn=self._entry.hosted_zone, **page)
            groups += answer["EndpointGroups"]
            if not answer.get("NextToken"):
                positions = tuple(_position(one, self.hosts) for one in groups)
                arns = {one["EndpointGroupRegion"]: one["EndpointGroupArn"] for one in groups}
                board = GlobalBalancer(
                    key="listener", positions=positions, ttl=SETTLING_S, raw=arns, by_place=True
                )
                return {ANY_NAME: board}
            page = {"NextToken": answer["NextToken"]}
        raise ValueError(f"cannot read all endpoint groups: the list has more than {PAGES_MAX} pages")

    def set(self, board: GlobalBalancer, states: Mapping[str, Weight]) -> None:
        ((region, dial),) = states.items()
        self._ask(
            "update_endpoint_group", EndpointGroupArn=board.raw[region], TrafficDialPercentage=float(dial)
        )

    def touch(self, board: GlobalBalancer, keys: Sequence[str]) -> None:
        """Tests write access by rewriting the current traffic dial. The value must be sent, because the API documents a default of
        100 if it is omitted.
        """
        self.set(board, {key: board.states[key] for key in keys})

    def _ask(self, operation: str, **parameters: object) -> Any:
        changes = operation == "update_endpoint_group"
        refusals = REFUSALS | {"InternalServiceErrorException": OutcomeUnknown if changes else Unavailable}
        try:
            return getattr(self._client(), operation)(**parameters)
        except known_errors() as error:
            api = f"Global Accelerator's API in {API_REGION}"
            failure = translated(error, self._entry, api, refusals, changes=changes)
        if isinstance(failure, LocalFault):
            self._opened = None  # The next call reads the credentials anew.
        raise failure

    def _client(self) -> Any:
        with self._opening:
            client = self._opened = self._opened or open_client(
                self._entry,
                "globalaccelerator",
                region=API_REGION,
                url=self._entry.endpoint,
                write="UpdateEndpointGroup",
                before_write=self._before_change,
            )
            return client


def _position(group: Mapping[str, Any], hosts: Collection[str]) -> BalancerTarget:
    """Converts an endpoint group. The key is its region: a listener has one group in each, and a recreated group has a new ARN."""
    dial, endpoints = (
        round(group["TrafficDialPercentage"], DIAL_DIGITS),
        group.get("EndpointDescriptions", ()),
    )
    weighted = [one for one in endpoints if one.get("Weight", 1)]
    fault = ""
    if not weighted:
        fault = "has no endpoint with a weight above 0, so the endpoint group gets no clients: add such an endpoint"
    elif dial and all(one.get("HealthState") == "UNHEALTHY" for one in weighted):
        fault = "has no healthy endpoint, so the accelerator sends its clients to other regions"
    targets = (_hosts_of(one["EndpointId"], hosts) or [one["EndpointId"]] for one in weighted or endpoints)
    return BalancerTarget(
        key=group["EndpointGroupRegion"],
        name=group["EndpointGroupRegion"],
        on=bool(dial),
        dial=int(dial) if dial == int(dial) else dial,
        targets=tuple(sorted(one for found in targets for one in found)),
        weight=FULL_WEIGHT if weighted else 0,
        fault=fault,
    )


def _hosts_of(endpoint: str, hosts: Collection[str]) -> list[str]:
    """The host names among `hosts` that AWS gives the load balancer with this ARN.

    They are `NAME-NUMBER.REGION.elb.…`, or `NAME-ID.elb.REGION.…` for a network load balancer.
    """
    if (found := _LOAD_BALANCER.fullmatch(endpoint)) is None:
        return []
    region, name, identifier = (re.escape(one.lower()) for one in found.groups())
    host = re.compile(rf"(internal-)?{name}(-\d{{6,}}|-{identifier})?\.({region}\.elb|elb\.{region})\.")
    return [one for one in hosts if host.match(one)]


SWITCHES = Accelerator
