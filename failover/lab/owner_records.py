"""Builds the DNS records that a lab's fake provider holds before the controller starts.

They look as if another tool, their "owner" (Terraform, for example), had created them. In a lab with `steer`, they are routing
records, such as one weighted record for each cluster, which the controller may adjust but does not own.
"""

from collections.abc import Iterator
from itertools import cycle
from typing import Any

from failover.lab.topology import ZONE, Lab, LabApplication, LabCluster, ttl_s
from failover.model.records import CAPABILITIES

WEIGHTS = (50, 30, 20)
"""The weights of the first, second and third cluster, repeated for further clusters. Cloud DNS gets them divided by 100."""

BALANCERS_ZONE = "Z0LABBALANCERS"
TTL = 5


def owner_records(lab: Lab, provider: str) -> list[dict[str, Any]]:
    """Return the initial records of all applications, in the format of the provider's API.

    Cloudflare and Azure DNS always get plain A records. Other providers get records here only if the lab has `steer`.
    """
    if provider in ("cloudflare", "azure"):
        return [row for one in lab.applications for row in _annotated(lab, one, provider)]
    if not lab.steer:
        return []
    names = [f"{application.name}.{ZONE}." for application in lab.applications]
    if CAPABILITIES[provider].switch:
        from failover.lab.providers.switch_fakes import SWITCH_FAKES
        from failover.lab.providers.switches import MemberSetup

        places = [MemberSetup(one.name, one.address) for one in lab.clusters]
        return [SWITCH_FAKES[provider].written(name, places) for name in names]
    if provider == "route53":
        return [_alias(lab, name, cluster, weight) for name in names for cluster, weight in _weighted(lab)]
    items = [{"weight": weight / 100, "rrdatas": [cluster.address]} for cluster, weight in _weighted(lab)]
    return [
        {"name": name, "type": "A", "ttl": TTL, "routingPolicy": {"wrr": {"items": items}}} for name in names
    ]


def _weighted(lab: Lab) -> Iterator[tuple[LabCluster, int]]:
    return zip(lab.serving, cycle(WEIGHTS))


def _alias(lab: Lab, name: str, cluster: LabCluster, weight: int) -> dict[str, Any]:
    """Build the weighted Route 53 alias record that points `name` to one cluster's load balancer."""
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


def _annotated(lab: Lab, application: LabApplication, provider: str) -> list[dict[str, Any]]:
    """Plain A records with the extras that the provider allows: metadata at Azure; comments, tags and proxying at Cloudflare."""
    name, clusters = f"{application.name}.{ZONE}", lab.initial_clusters(application)
    if provider == "azure":
        records = [{"ipv4Address": address} for address in sorted(one.address for one in clusters)]
        properties = {"TTL": ttl_s(lab), "metadata": {"team": application.name}, "ARecords": records}
        return [{"name": f"{name}.", "type": "A", "properties": properties}]
    common = {"name": name, "type": "A", "ttl": 1, "proxied": True, "settings": {}}
    return [
        {
            **common,
            "content": one.address,
            "comment": f"ingress of {one.name}",
            "tags": [f"cluster:{one.name}"],
        }
        for one in clusters
    ]
