"""The routing records of a lab with `steer`, as their owner wrote them before the controller started."""

from collections.abc import Iterator
from itertools import cycle
from typing import Any

from failover.lab.providers.switch_fakes import SWITCH_FAKES
from failover.lab.providers.switches import Place
from failover.lab.topology import ZONE, Lab, LabCluster

WEIGHTS = (50, 30, 20)
"""The clusters' weights in turn. At Cloud DNS they are hundredths."""

BALANCERS_ZONE = "Z0LABBALANCERS"
TTL = 5


def owner_records(lab: Lab, provider: str) -> list[dict[str, Any]]:
    """The record sets of all applications in the shape of the provider's API; none in a lab without `steer`."""
    if not lab.steer:
        return []
    names = [f"{application.name}.{ZONE}." for application in lab.applications]
    if provider in SWITCH_FAKES:
        places = [Place(one.name, one.address) for one in lab.clusters]
        return [SWITCH_FAKES[provider].written(name, places) for name in names]
    if provider == "route53":
        return [_alias(lab, name, cluster, weight) for name in names for cluster, weight in _weighted(lab)]
    items = [{"weight": weight / 100, "rrdatas": [cluster.address]} for cluster, weight in _weighted(lab)]
    return [
        {"name": name, "type": "A", "ttl": TTL, "routingPolicy": {"wrr": {"items": items}}} for name in names
    ]


def _weighted(lab: Lab) -> Iterator[tuple[LabCluster, int]]:
    return zip(lab.clusters, cycle(WEIGHTS))


def _alias(lab: Lab, name: str, cluster: LabCluster, weight: int) -> dict[str, Any]:
    return {
        "Name": name,
        "Type": "A",
        "SetIdentifier": f"alb-{cluster.name}",
        "Weight": weight,
        "AliasTarget": {
            "HostedZoneId": BALANCERS_ZONE,
            "DNSName": f"dualstack.{lab.hostname_of(cluster)}.",
            "EvaluateTargetHealth": True,
        },
    }
