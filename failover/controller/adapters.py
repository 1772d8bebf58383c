"""Opens the controller's connections to the outside: the store, clusters, DNS zones, databases and probers.

An adapter is the client for one such system, and `Ports` holds all adapters. Their set follows the policy: when cluster `west`
is added or its kubeconfig changes, `OpenPorts.follow` opens a new client without a restart.
"""

import os
import secrets
import socket
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from random import SystemRandom
from typing import TYPE_CHECKING

from failover.controller.clock import InlineCompute, SystemClock
from failover.controller.ports import ApiAddress, Identity, Ports
from failover.controller.watchdog import Watchdog
from failover.databases import OpenDrivers
from failover.dnszones import open_zones
from failover.kube import access_warnings, open_clusters
from failover.model.errors import LocalFault
from failover.model.ids import ClusterName, ZoneName
from failover.model.policy import Policy
from failover.model.ports import Cluster, Compute, DNSZone, ReplicatedStore, Telemetry
from failover.model.telemetry import TelemetryEvent
from failover.notifiers.sender import NetworkSender
from failover.probes import ProberSet
from failover.probes.host_lookup import SystemHostLookup
from failover.prometheus.client import PrometheusClient
from failover.secret_files import read_private_file
from failover.store.processes import boot_id
from failover.store.writer import open_store

if TYPE_CHECKING:
    from failover.kube.cluster import KubeCluster


class SilentTelemetry:
    """Emits nothing: a command reports to its user itself."""

    def emit(self, event: TelemetryEvent) -> None:
        del event


@dataclass(slots=True, kw_only=True)
class OpenPorts:
    """The open adapters (`ports`) to the store, clusters, zones and databases, with methods to update and close them."""

    ports: Ports
    prober: ProberSet
    databases: OpenDrivers
    metrics: PrometheusClient

    async def follow(self, policy: Policy) -> bool:
        """Open and close adapters to match a changed policy or kubeconfig. Returns True if anything changed.

        Each problem is reported once, when it begins; `MonitoringGapWatch` pages for those that last.
        """
        ports = self.ports
        self.prober.allow(policy.fleet.probe_allow_cidrs)
        clusters, problems = open_clusters(policy, ports.clock, ports.clusters)  # type: ignore[arg-type]
        zones = open_zones(policy, ports.clock, ports.zones, store=ports.store)
        await self.databases.follow(policy, clusters)
        new = {name: sentence for name, sentence in problems.items() if ports.closed.get(name) != sentence}
        _report_unopened(ports.telemetry, ports.clock.now().wall, new)
        same = clusters == ports.clusters and zones == ports.zones and problems == ports.closed
        ports.closed, ports.unreadable_keys = problems, _unreadable_keys(policy)
        ports.access_warnings = tuple(access_warnings(clusters, problems, ports.clock.now().wall))
        if same:
            return False
        gone: list[Cluster | DNSZone] = [
            *(item for name, item in ports.clusters.items() if clusters.get(name) is not item),
            *(zone for name, zone in ports.zones.items() if zones.get(name) is not zone),
        ]
        ports.clusters, ports.zones, ports.api_servers = clusters, zones, _api_servers(clusters)
        for old in gone:
            await old.close()
        return True

    async def close(self) -> None:
        """Close every connection and the store."""
        await self.databases.close()
        for cluster in self.ports.clusters.values():
            await cluster.close()
        for zone in self.ports.zones.values():
            await zone.close()
        await self.prober.close()
        await self.metrics.close()
        await self.ports.store.close()


async def open_ports(
    policy: Policy,
    state: Path,
    *,
    telemetry: Telemetry | None = None,
    source: str = "",
    compute: Compute | None = None,
    watchdog: Watchdog | None = None,
    name: str = "",
) -> OpenPorts:
    """Open the adapters for a policy. A cluster or zone that cannot be opened is reported and left out. Raises StoreError.

    `name` identifies this controller in place of its host name, since pods have the same host name in every cluster.
    """
    clock = SystemClock()
    store = await open_store(state, clock)
    teller = telemetry or SilentTelemetry()
    clusters, problems = open_clusters(policy, clock)
    zones = open_zones(policy, clock, store=store)
    databases = OpenDrivers(clock)
    await databases.follow(policy, clusters)
    _report_unopened(teller, clock.now().wall, problems)
    prober = ProberSet(allow_cidrs=policy.fleet.probe_allow_cidrs, source=source)
    metrics = PrometheusClient(clock)
    ports = Ports(
        clock=clock,
        compute=compute or InlineCompute(),
        watchdog=watchdog or Watchdog(),
        store=store,
        shared_store=store if isinstance(store, ReplicatedStore) else None,
        telemetry=teller,
        prober=prober,
        hosts=SystemHostLookup(),
        metrics=metrics,
        sender=NetworkSender(clock),
        clusters=clusters,
        zones=zones,
        databases=databases.drivers,
        closed_databases=databases.closed,
        api_servers=_api_servers(clusters),
        closed=problems,
        access_warnings=tuple(access_warnings(clusters, problems, clock.now().wall)),
        random=SystemRandom(),
        identity=Identity(
            holder=f"{name or f'{socket.gethostname()}-{os.getpid()}'}-{secrets.token_hex(2)}",
            boot_id=boot_id(),
            process=os.getpid(),
            pod=_own_pod(),
        ),
    )
    return OpenPorts(ports=ports, prober=prober, databases=databases, metrics=metrics)


def _api_servers(clusters: dict[ClusterName, KubeCluster]) -> dict[ClusterName, ApiAddress]:
    found = {}
    for name, cluster in clusters.items():
        where = cluster.api_server
        found[name] = ApiAddress(
            address=where.address,
            port=where.port,
            server_name=where.server_name,
            ca_pem=where.ca_pem,
            path=where.path,
        )
    return found


def _unreadable_keys(policy: Policy) -> dict[ZoneName, str]:
    """Zones whose credentials file is gone or broken. An open zone still works with what it has read."""
    found = {}
    for zone in policy.zones:
        for file in filter(None, (zone.tsig_key_file, zone.credentials_file)):
            try:
                read_private_file(Path(file))
            except LocalFault as error:
                found[zone.name] = str(error)
    return found


def _report_unopened(telemetry: Telemetry, at: datetime, problems: Mapping[ClusterName, str]) -> None:
    """Report the clusters that cannot be opened, with one event per reason, since many may share a kubeconfig."""
    reasons: dict[str, list[ClusterName]] = {}
    for name, sentence in problems.items():
        reasons.setdefault(sentence.removeprefix(f"cluster {name}: "), []).append(name)
    for reason, names in reasons.items():
        who = f"cluster {names[0]}" if len(names) == 1 else f"clusters {', '.join(names)}"
        telemetry.emit(TelemetryEvent(name="target.closed", at=at, sentence=f"{who}: {reason}"))


def _own_pod() -> str:
    host = socket.gethostname()
    return host if "KUBERNETES_SERVICE_HOST" in os.environ and host.startswith("failover-controller-") else ""
