"""Runs ministack, an independent imitation of Route 53, with a zone for the contract suite.

ministack has an API and no name servers. Two of the lab's name servers serve the records that boto3 lists there again
and again. `LACKS` names the tests that ministack cannot pass; one that passes after all is a failure, so that the list
stays true.
"""

import asyncio
import contextlib
import socket
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import boto3

from failover.dnszones import open_zone
from failover.lab.free_ports import free_ports
from failover.lab.providers.alias_targets import LoadBalancer
from failover.lab.providers.route53_answers import ZoneAnswers
from failover.lab.providers.route53_checks import HealthCheck
from failover.lab.providers.route53_records import RRSet
from failover.lab.providers.shared import ZoneServers
from failover.model.ports import DNSZone
from failover.model.zones import Zone, ZoneServer
from tests.servers.observers import program
from tests.servers.process import Process

from .worlds import APEX, ZONE

STARTS_WITHIN_S = 60.0
MIRROR_EVERY_S = 0.05

LACKS = {
    "test_an_address_where_a_cname_shall_be_is_a_conflict": "a CNAME may stand beside an address there",
    "test_a_cname_where_an_address_shall_be_is_seen_and_never_passed_over": "a CNAME may stand beside an address there",
    "test_a_sound_zone_passes_the_check_and_is_unchanged_by_it": "it tells no quota, and four name servers that do not exist",
}
"""The feature that ministack lacks, by name of the contract test."""


def run_ministack(folder: Path, services: str = "route53") -> Iterator[str]:
    """The URL of a ministack on loopback, until the caller is done with it."""
    (port,) = free_ports(1)
    environment = {
        "BIND_HOST": "127.0.0.1",
        "GATEWAY_PORT": str(port),
        "EDGE_PORT": str(port),
        "MINISTACK_HOST": "127.0.0.1",
        "GATEWAY_HOST": "127.0.0.1",
        "MINISTACK_PORT": str(port),
        "SERVICES": services,
        "DOCKER_HOST": f"unix://{folder}/no-docker",  # its RDS would start containers
        "IOT_MTLS_PORT": "0",
    }
    process = Process("ministack", [program("ministack")], folder=folder, environment=environment)
    process.start()
    try:
        deadline = time.monotonic() + STARTS_WITHIN_S
        while not _listens(port):
            assert time.monotonic() < deadline, f"ministack does not listen:\n{process.log_tail()}"
            time.sleep(0.1)
        yield f"http://127.0.0.1:{port}"
    finally:
        process.kill()


def _listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class MinistackWorld:
    """One hosted zone at ministack, and its mirror. `client`: boto3's. `load_balancers`: the targets of aliases."""

    zone: Zone

    def __init__(self, url: str, directory: Path) -> None:
        self._url = url
        self._directory = directory
        self._behind = ZoneServers(f"{APEX}.")
        self._opened: list[DNSZone] = []
        self._mirroring: asyncio.Task[None] | None = None
        self.load_balancers: dict[str, LoadBalancer] = {}
        self.client: Any = boto3.client(
            "route53",
            region_name="us-east-1",
            endpoint_url=url,
            aws_access_key_id="test",
            aws_secret_access_key="test",
        )

    async def start(self) -> None:
        made = await asyncio.to_thread(
            self.client.create_hosted_zone, Name=APEX, CallerReference=str(time.monotonic_ns())
        )
        await self._behind.start()
        credentials = self._directory / "credentials"
        credentials.touch(mode=0o600)
        credentials.write_text("[default]\naws_access_key_id = test\naws_secret_access_key = test\n")
        self.zone = Zone(
            name=ZONE,
            apex=APEX,
            provider="route53",
            authoritative=tuple(
                ZoneServer(address=item.address, port=item.port) for item in self._behind.servers
            ),
            hosted_zone=str(made["HostedZone"]["Id"]).rpartition("/")[2],
            credentials_file=str(credentials),
            endpoint=self._url,
            requests_per_s=1000.0,
            timeout_s=10.0,
        )
        await self._copy()
        self._mirroring = asyncio.create_task(self._mirror())

    async def make_private(self) -> None:
        """Go on with an empty private zone."""
        made = await asyncio.to_thread(
            self.client.create_hosted_zone,
            Name=APEX,
            CallerReference=str(time.monotonic_ns()),
            VPC={"VPCRegion": "eu-west-1", "VPCId": "vpc-0123456789abcdef0"},
            HostedZoneConfig={"PrivateZone": True},
        )
        self.zone = replace(self.zone, hosted_zone=str(made["HostedZone"]["Id"]).rpartition("/")[2])

    async def _mirror(self) -> None:
        while True:
            await asyncio.sleep(MIRROR_EVERY_S)
            await self._copy()

    async def _copy(self) -> None:
        rrsets = await asyncio.to_thread(self._list)
        checks = await asyncio.to_thread(self._checks) if any(item.check for item in rrsets) else {}
        answers = ZoneAnswers(
            rrsets,
            checks,
            apex=f"{APEX}.",
            hosted_zone=self.zone.hosted_zone,
            load_balancers=self.load_balancers,
        )
        self._behind.publish(answers.served(), answers.targets())

    def _list(self) -> list[RRSet]:
        pages = self.client.get_paginator("list_resource_record_sets")
        return [
            RRSet.of(item)
            for page in pages.paginate(HostedZoneId=self.zone.hosted_zone)
            for item in page["ResourceRecordSets"]
        ]

    def _checks(self) -> dict[str, HealthCheck]:
        """ministack lists a flag that was set as `True`, which boto3 reads as false."""
        pages = self.client.get_paginator("list_health_checks").paginate()
        listed = [item for page in pages for item in page["HealthChecks"]]
        for config in (item["HealthCheckConfig"] for item in listed):
            config.update(dict.fromkeys(config.keys() & {"Disabled", "Inverted"}, True))
        return {item["Id"]: HealthCheck.of(item) for item in listed}

    def open(self, **changed: Any) -> DNSZone:
        zone = open_zone(replace(self.zone, **changed), mono=time.monotonic)
        self._opened.append(zone)
        return zone

    async def outside(self, name: str, kind: str, ttl: int, *values: str) -> None:
        """Change a record set as somebody in the console would."""
        owner = f"{name}.{APEX}."
        held = [
            item for item in await asyncio.to_thread(self._list) if (item.name, item.kind) == (owner, kind)
        ]
        wanted = [RRSet(name=owner, kind=kind, ttl=ttl, values=values)] if values else []
        changes = [
            {"Action": action, "ResourceRecordSet": item.row()}
            for action, items in (("DELETE", held), ("CREATE", wanted))
            for item in items
        ]
        await asyncio.to_thread(
            self.client.change_resource_record_sets,
            HostedZoneId=self.zone.hosted_zone,
            ChangeBatch={"Changes": changes},
        )

    async def close(self) -> None:
        if self._mirroring is not None:
            self._mirroring.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._mirroring
        for zone in self._opened:
            await zone.close()
        await self._behind.stop()
