"""Records as their owners write them, a policy that steers them, and boto3 as their witness."""

import asyncio
import uuid
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import boto3
import botocore.config

from failover.model.ids import ClusterName
from failover.model.policy import PlacementRule, Policy, Workload
from failover.model.records import RecordType
from failover.model.zones import DNSName, Zone
from tests.support.policies import NAME, WEB, policy

Row = dict[str, Any]
ADDRESSES = {"north": "198.51.100.11", "south": "198.51.100.21", "west": "198.51.100.31"}


def host(region: str) -> str:
    return f"{region}-1.example.net."


def alias(region: str, kind: str = "A", *, name: str = NAME, target: str = "", **routing: Any) -> Row:
    to = {
        "HostedZoneId": "ZELB",
        "DNSName": target or f"dualstack.{host(region)}",
        "EvaluateTargetHealth": True,
    }
    return {"Name": name, "Type": kind, "SetIdentifier": region, **routing, "AliasTarget": to}


def valued(identifier: str, kind: str, *values: str, name: str = NAME, **routing: Any) -> Row:
    records = [{"Value": value} for value in values]
    named = {"SetIdentifier": identifier} if identifier else {}
    return {"Name": name, "Type": kind, **named, **routing, "TTL": 1, "ResourceRecords": records}


def mark(name: str, owner: str, **routing: Any) -> Row:
    """The TXT record by which external-dns claims a name."""
    return valued(
        owner if routing else "",
        "TXT",
        f'"heritage=external-dns,external-dns/owner={owner}"',
        name=name,
        **routing,
    )


def weighted_items(name: str = NAME, **weights: float) -> Row:
    items = [{"weight": weight, "rrdatas": [ADDRESSES[region]]} for region, weight in weights.items()]
    return {"name": name, "type": "A", "ttl": 1, "routingPolicy": {"wrr": {"items": items}}}


def steering(zone: Zone, *regions: str, **name: Any) -> Policy:
    """A policy whose application runs in these regions. Its zone adopts nothing, and resolves at its own name server."""
    made, clusters = policy(), tuple(ClusterName(f"{region}-1") for region in regions)
    told = {
        "name": NAME,
        "zone": zone.name,
        "record_type": RecordType.STEERED,
        "ttl": 1,
        "clusters": clusters,
    }
    shop = replace(
        made.applications[0],
        workloads=(Workload(ref=WEB, placement=tuple(PlacementRule(cluster=one) for one in clusters)),),
        dns=(DNSName(**told | name),),
        failback_steps=(100,),
    )
    zone = replace(
        zone,
        apex=f"{zone.apex.rstrip('.')}.",
        adopt=False,
        resolvers=zone.resolvers or zone.authoritative[:1],
    )
    return replace(made, zones=(zone,), applications=(shop,))


class Owner:
    """Writes and lists a hosted zone through boto3."""

    def __init__(self, zone: Zone) -> None:
        self._zone, self._at_ministack = zone.hosted_zone, zone.hosted_zone != "Z0FAILOVERLAB"
        self._client = boto3.client(
            "route53",
            region_name="us-east-1",
            endpoint_url=zone.endpoint,
            aws_access_key_id="AKIDFAILOVERLAB",
            aws_secret_access_key="lab-secret",
            config=botocore.config.Config(proxies={}),
        )

    async def write(self, rows: Sequence[Row]) -> None:
        batch = {"Changes": [{"Action": "UPSERT", "ResourceRecordSet": row} for row in rows]}
        await asyncio.to_thread(
            self._client.change_resource_record_sets, HostedZoneId=self._zone, ChangeBatch=batch
        )

    async def check(self, **config: Any) -> str:
        made = await asyncio.to_thread(
            self._client.create_health_check, CallerReference=str(uuid.uuid4()), HealthCheckConfig=config
        )
        return str(made["HealthCheck"]["Id"])

    async def always_fails(self, check: str) -> bool:
        config = (await asyncio.to_thread(self._client.get_health_check, HealthCheckId=check))["HealthCheck"][
            "HealthCheckConfig"
        ]
        # ministack spells both as `True`, which boto3 reads as false.
        return (
            {"Disabled", "Inverted"} <= config.keys()
            if self._at_ministack
            else bool(config["Disabled"] and config["Inverted"])
        )

    async def rows(self) -> list[Row]:
        """Every record but the fence, in one order."""
        listed = await asyncio.to_thread(self._client.list_resource_record_sets, HostedZoneId=self._zone)
        rows = [row for row in listed["ResourceRecordSets"] if not row["Name"].startswith("_failover-fence")]
        return sorted(rows, key=lambda row: (row["Name"], row["Type"], row.get("SetIdentifier", "")))

    async def of(self, field: str, kind: str = "A", name: str = NAME) -> dict[str, Any]:
        """One field of each member, by its set identifier."""
        return {
            row["SetIdentifier"]: row.get(field)
            for row in await self.rows()
            if (row["Name"], row["Type"]) == (name, kind)
        }
