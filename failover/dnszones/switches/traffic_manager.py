"""Moves traffic between the endpoints of one Azure Traffic Manager profile (`board`).

A change sets `endpointStatus` of one endpoint, and nothing else. `touch` tests write access with an empty update.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from failover.dnszones.azure.client import AzureClient
from failover.dnszones.switches.port import (
    ANY_NAME,
    BalancerTarget,
    BalancerVendor,
    GlobalBalancer,
    TargetBaselines,
)
from failover.model.members import Weight
from failover.model.zones import Zone

CLIENT = "azure.mgmt.trafficmanager.TrafficManagerManagementClient"
REROUTING_METHODS = ("Priority", "Weighted", "Performance", "MultiValue")
"""The routing methods that send the clients of a disabled endpoint to another."""
NO_TRAFFIC_STATUSES = {
    "Stopped": "is Stopped in Traffic Manager, so it gets no clients: start the endpoint's web app, or enable its child profile",
    "Inactive": "is Inactive, so it gets no clients: enable the endpoint's Traffic Manager profile",
}
"""By `endpointMonitorStatus`, after Azure's page on endpoint monitoring. A disabled endpoint only shows Disabled."""
FAULTS = NO_TRAFFIC_STATUSES | {
    "Degraded": "is Degraded, so Traffic Manager sends it clients only while no endpoint is healthy"
}


class TrafficManager(BalancerVendor):
    """Enables and disables the endpoints of one Traffic Manager profile."""

    touched = "an empty update to each endpoint"
    requests_per_s = 2.0
    terraform = ("", "enabled")

    def __init__(self, entry: Zone, before_change: Callable[[], None]) -> None:
        super().__init__(entry, before_change)
        self._client = AzureClient(entry, CLIENT, last_check=before_change)
        self._profile = (entry.resource_group, entry.hosted_zone)

    def boards(self, remembered: Mapping[str, TargetBaselines]) -> dict[str, GlobalBalancer]:
        """Reads the profile, which serves all DNS names, with its endpoints."""
        answer = self._client.ask(
            lambda sdk, **options: sdk.profiles.get(*self._profile, **options).as_dict()
        )
        profile = answer["properties"]
        method, endpoints = profile["trafficRoutingMethod"], profile["endpoints"]
        board = GlobalBalancer(
            key="profile",
            positions=tuple(_position(one, method) for one in endpoints),
            ttl=int(profile["dnsConfig"]["ttl"]),
            obstacle=_obstacle(profile),
            by_place=method == "Performance",
        )
        return {ANY_NAME: board}

    def set(self, board: GlobalBalancer, states: Mapping[str, Weight]) -> None:
        ((key, on),) = states.items()
        self._patch(key, {"endpointStatus": "Enabled" if on else "Disabled"})

    def touch(self, board: GlobalBalancer, keys: Sequence[str]) -> None:
        (key,) = keys
        self._patch(key, {})

    def _patch(self, key: str, properties: Mapping[str, str]) -> None:
        kind, _, name = key.partition("/")
        # Azure's own clients repeat the name and the type of the path.
        body = {
            "name": name,
            "type": f"Microsoft.Network/trafficManagerProfiles/{kind}",
            "properties": properties,
        }
        self._client.ask(
            lambda sdk, **options: sdk.endpoints.update(*self._profile, kind, name, body, **options),
            changes=True,
        )


def _position(endpoint: Mapping[str, Any], method: str) -> BalancerTarget:
    """Converts an endpoint from Azure's JSON. `method` is the profile's routing method."""
    own, kind = endpoint["properties"], endpoint["type"].rpartition("/")[2]
    monitored = own.get("endpointMonitorStatus")
    return BalancerTarget(
        key=f"{kind[0].upper()}{kind[1:]}/{endpoint['name']}",
        name=endpoint["name"],
        on={"Enabled": True, "Disabled": False}[own["endpointStatus"]],
        targets=(own["target"],) if own.get("target") else (),
        weight=0 if monitored in NO_TRAFFIC_STATUSES else int(own["weight"]) if method == "Weighted" else 1,
        rank=int(own["priority"]) if method == "Priority" else 0,
        fault=FAULTS.get(monitored, ""),
        resource=f"azurerm_traffic_manager_{kind.lower().removesuffix('endpoints')}_endpoint",
    )


def _obstacle(profile: Mapping[str, Any]) -> str:
    """Says why failover cannot steer this profile. Empty if it can."""
    if (method := profile["trafficRoutingMethod"]) not in REROUTING_METHODS:
        return (
            f"the Traffic Manager profile routes by the method {method}, which does not send the "
            "clients of a disabled endpoint elsewhere: nest a Priority profile in each endpoint, "
            "and let failover control the nested profile"
        )
    return (
        "the DNS name's Traffic Manager profile is disabled: enable it"
        if profile["profileStatus"] != "Enabled"
        else ""
    )


SWITCHES = TrafficManager
