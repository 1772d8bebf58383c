"""Moves traffic by turning the routing controls of Amazon Application Recovery Controller (ARC) on and off, through boto3.

A DNSZone stands for one control panel (`board`). Only the ARC cluster's own regional endpoints are asked, never Route 53's API
or ARC's control plane.
"""

import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeVar

from failover.dnszones.route53.aws_errors import known_errors
from failover.dnszones.steering.routing_records import ALIAS_TTL_S
from failover.dnszones.switches.aws import open_client, translated
from failover.dnszones.switches.port import (
    ANY_NAME,
    BalancerTarget,
    BalancerVendor,
    GlobalBalancer,
    TargetBaselines,
)
from failover.model.errors import (
    LocalFault,
    NotFound,
    OutcomeUnknown,
    Rejected,
    TargetError,
    Throttled,
    Unavailable,
)
from failover.model.members import Weight
from failover.model.zones import Zone

Answer = TypeVar("Answer")

PAGES_MAX = 100
RULE_WAIT_S = 5.5
"""After a change, a safety rule refuses the next one for its wait period: 5 s, unless its owner chose another."""
REFUSALS: dict[str, type[TargetError]] = {
    "EndpointTemporarilyUnavailableException": Unavailable,
    "ResourceNotFoundException": NotFound,
}


class RoutingControls(BalancerVendor):
    """Reads and sets ARC routing controls. The records that follow them are not read, so an alias's TTL is assumed."""

    per_call = 10
    by_name = restates = True
    touched = "the current state of each routing control"
    requests_per_s = 2.0

    def __init__(self, entry: Zone, before_change: Callable[[], None]) -> None:
        super().__init__(entry, before_change)
        self._regions = [region for region, _ in entry.cluster_endpoints]
        self._clients: dict[str, Any] = {}
        self._opening = threading.Lock()
        self._rules_wait_until = 0.0

    def boards(self, remembered: Mapping[str, TargetBaselines]) -> dict[str, GlobalBalancer]:
        """Reads the control panel, which serves all DNS names, with the state of each routing control."""
        positions = self._call_any_region(self._list, changes=False)
        names = [one.name for one in positions]
        twice = next((name for name in names if names.count(name) > 1), "")
        obstacle = f"two routing controls are called {twice}: rename one" if twice else ""
        return {
            ANY_NAME: GlobalBalancer(key="panel", positions=positions, ttl=ALIAS_TTL_S, obstacle=obstacle)
        }

    def set(self, board: GlobalBalancer, states: Mapping[str, Weight]) -> None:
        """Sets all controls in one call, so that safety rules see only the result. Never overrides a rule, but retries after the
        wait period of failover's previous call.
        """
        wait_s = self._rules_wait_until - time.monotonic()
        try:
            self._update(states)
        except Rejected:
            if wait_s <= 0:
                raise
            time.sleep(wait_s)
            self._update(states)

    def touch(self, board: GlobalBalancer, keys: Sequence[str]) -> None:
        """Tests write access by rewriting the current states. Never waits for a safety rule, because the states would become
        stale.
        """
        self._update({key: board.states[key] for key in keys})

    def _update(self, states: Mapping[str, Weight]) -> None:
        entries = [
            {"RoutingControlArn": arn, "RoutingControlState": "On" if on else "Off"}
            for arn, on in states.items()
        ]
        self._call_any_region(
            lambda client: client.update_routing_control_states(UpdateRoutingControlStateEntries=entries),
            changes=True,
        )
        self._rules_wait_until = time.monotonic() + RULE_WAIT_S

    def check_api_endpoints(self) -> dict[str, str]:
        found = dict.fromkeys(sorted(self._regions), "")
        for region in found:
            try:
                self._at(region, self._list, changes=False)
            except TargetError as error:
                found[region] = str(error).removeprefix(f"{self._where}: ")
        return found

    def _list(self, client: Any) -> tuple[BalancerTarget, ...]:
        found: list[BalancerTarget] = []
        page: dict[str, str] = {}
        for _ in range(PAGES_MAX):
            answer = client.list_routing_controls(ControlPanelArn=self._entry.hosted_zone, **page)
            found += [
                BalancerTarget(
                    key=one["RoutingControlArn"],
                    name=one["RoutingControlName"],
                    on={"On": True, "Off": False}[one["RoutingControlState"]],
                )
                for one in answer["RoutingControls"]
            ]
            if not answer.get("NextToken"):
                return tuple(found)
            page = {"NextToken": answer["NextToken"]}
        raise ValueError(f"cannot read all routing controls: the list has more than {PAGES_MAX} pages")

    def _call_any_region(self, call: Callable[[Any], Answer], *, changes: bool) -> Answer:
        """Tries the regional endpoints in turn, moving failed ones to the end. A change with an unknown outcome is not retried."""
        failures: list[TargetError] = []
        for region in tuple(self._regions):
            try:
                return self._at(region, call, changes=changes)
            except (Unavailable, Throttled, OutcomeUnknown) as error:
                self._regions = [*(one for one in self._regions if one != region), region]
                if isinstance(error, OutcomeUnknown):
                    raise
                failures.append(error)
        raise failures[-1]

    def _at(self, region: str, call: Callable[[Any], Answer], *, changes: bool) -> Answer:
        """Makes the call at one region's endpoint, and translates its errors into TargetError."""
        try:
            return call(self._client(region))
        except known_errors() as error:
            failure = translated(error, self._entry, f"ARC in {region}", REFUSALS, changes=changes)
        if isinstance(failure, LocalFault):
            self._clients.clear()  # The next call reads the credentials anew.
        raise failure

    def _client(self, region: str) -> Any:
        with self._opening:
            if (client := self._clients.get(region)) is None:
                client = self._clients[region] = open_client(
                    self._entry,
                    "route53-recovery-cluster",
                    region=region,
                    url=dict(self._entry.cluster_endpoints)[region],
                    write="UpdateRoutingControlStates",
                    before_write=self._before_change,
                )
            return client


SWITCHES = RoutingControls
