"""What the tests of the providers' stand-ins share: the vendors' clients on loopback, and DNS queries."""

import asyncio
from collections import Counter
from typing import Any

import boto3
import botocore.config
import dns.asyncquery
import dns.message

from failover.lab.providers.provider_fake import ProviderFake
from tests.support.providers import Route53Console

APEX = "example.test."
SHOP = f"shop.{APEX}"
Row = dict[str, Any]


class Route53Api:
    """boto3 at a stand-in, without blocking the loop that serves it."""

    def __init__(self, fake: Route53Console) -> None:
        self.fake = fake
        (key, secret), *_ = fake.keys.items()
        self._client = boto3.client(
            "route53",
            endpoint_url=fake.endpoint,
            region_name="us-east-1",
            aws_access_key_id=key,
            aws_secret_access_key=secret,
            config=botocore.config.Config(proxies={}, retries={"total_max_attempts": 1}),
        )

    async def call(self, operation: str, **arguments: Any) -> Row:
        return await asyncio.to_thread(getattr(self._client, operation), **arguments)

    async def change(self, action: str, *rows: Row) -> str:
        """Send one batch. Returns the id of the change."""
        batch = {"Changes": [{"Action": action, "ResourceRecordSet": row} for row in rows]}
        answer = await self.call(
            "change_resource_record_sets", HostedZoneId=self.fake.hosted_zone, ChangeBatch=batch
        )
        return str(answer["ChangeInfo"]["Id"])

    async def listed(self) -> list[Row]:
        """All record sets except the zone's own."""
        page = await self.call("list_resource_record_sets", HostedZoneId=self.fake.hosted_zone)
        return [row for row in page["ResourceRecordSets"] if row["Type"] not in ("NS", "SOA")]

    async def create_check(self, **config: Any) -> str:
        """Create a health check. Returns its id."""
        made = await self.call(
            "create_health_check", CallerReference=f"check-{len(self.fake.checks)}", HealthCheckConfig=config
        )
        return str(made["HealthCheck"]["Id"])


async def ask(fake: ProviderFake, name: str = SHOP, kind: str = "A") -> dns.message.Message:
    """One answer of the first name server."""
    server = fake.name_servers.servers[0]
    question = dns.message.make_query(name, kind)
    return await dns.asyncquery.udp(question, server.address, port=server.port, timeout=30)


async def counted(fake: ProviderFake, name: str = SHOP, kind: str = "A", *, queries: int) -> Counter[str]:
    """How often each answer came. An answer is its sorted values, joined by blanks."""
    answers = [await ask(fake, name, kind) for _ in range(queries)]
    return Counter(" ".join(sorted(str(item) for rrset in one.answer for item in rrset)) for one in answers)


async def answered(fake: ProviderFake, name: str = SHOP, kind: str = "A") -> set[str]:
    """The different answers to a name. One with a share of a quarter is missed once in 10^10 calls."""
    return set(await counted(fake, name, kind, queries=80))
