"""Asks the forecast about a fleet that is not installed, with a policy and a controller that exist only in memory.

The policy is the one that `init` would write, as `install` completes it, and in mode auto. No probe and no DNS query is sent:
each endpoint is assumed to serve, and each DNS name to point to the clusters that route it and run its application.
"""

import dataclasses
import os
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import Any

from failover.cli.assessment.clusters import SeenCluster
from failover.cli.membership.application_names import ProposedName
from failover.cli.membership.application_workloads import RunningWorkloads, propose_workloads
from failover.cli.membership.files import ASSUMED, document_text
from failover.cli.membership.first_policies import application_text
from failover.cli.membership.joining import OWN_MACHINES, set_endpoint
from failover.controller.adapters import SilentTelemetry
from failover.controller.assembly import Host, assemble
from failover.controller.clock import InlineCompute, SystemClock
from failover.controller.decisions.single_probe import probe_and_judge
from failover.controller.policies.policy_watcher import PolicySource
from failover.controller.ports import Identity, Ports
from failover.controller.status.survivability import survivability_row
from failover.kube.joining.viewing import ViewedCluster
from failover.lab.fakes.store import InMemoryStore, StoreDisk
from failover.model.dns_names import absolute_name
from failover.model.ids import ClusterName, Domain, DomainKind, ZoneName
from failover.model.inventory import ClusterInventory
from failover.model.observation import Outcome, ProbeDefinition, ProbeResult
from failover.model.policy import Application, Mode, Policy, WorkloadRef
from failover.model.records import RecordSet, RecordType, ZoneState
from failover.model.values import replace
from failover.model.zones import DNSName, Zone
from failover.policy.loader import load_texts
from failover.policy.yaml_writer import block_yaml
from failover.probes.host_lookup import SystemHostLookup

AMPLE = {"cpu": "100000", "memory": "400000Gi", "pods": "1000000"}
"""Stands in for nodes that may not be listed, so that the forecast finds every obstacle other than capacity."""
SPARE_ADDRESSES = IPv4Network("198.18.0.0/15")
"""For endpoints without an IPv4 address, so that every name can be assumed to have A records. Reserved by RFC 2544."""
ZONE, TTL_S = ZoneName("assumed"), 60


@dataclass(frozen=True, slots=True, kw_only=True)
class DraftForecast:
    """`row`: as `survivability -o json` prints it. `errors`: why a cluster has no inventory."""

    row: Mapping[str, Any]
    inventories: Mapping[ClusterName, ClusterInventory]
    errors: Mapping[ClusterName, str]


def region_in_policy(cluster: SeenCluster) -> str:
    """A cluster whose region is unknown gets one of its own."""
    return cluster.region or f"of-{cluster.name}"[:63].rstrip("-.")


def draft_policy(
    clusters: Sequence[SeenCluster],
    applications: Mapping[str, RunningWorkloads],
    left_out: Collection[WorkloadRef],
) -> Policy:
    """Raises PolicyError."""
    regions = dict.fromkeys(map(region_in_policy, clusters))
    vantages = [{"name": region, "region": region, "controller": True} for region in regions]
    texts = {Path("fleet.yaml"): block_yaml(_document("Fleet", "first-look", {"vantages": vantages}))}
    for number, cluster in enumerate(clusters):
        texts[Path(f"cluster/{cluster.name}.yaml")] = _cluster_text(cluster, SPARE_ADDRESSES[number])
    names = [cluster.name for cluster in clusters]
    for name, workloads in applications.items():
        proposed = propose_workloads(name, workloads, left_out, names)
        texts[Path(f"application/{name}.yaml")] = application_text(name, proposed)
    policy = load_texts(texts, {}, Path()).policy
    # The loader refuses mode auto with too few vantages. Set afterwards, it lets the forecast say what that would mean.
    automatic = tuple(replace(application, mode=Mode.AUTO) for application in policy.applications)
    return replace(policy, applications=automatic)


def with_names(policy: Policy, names: Mapping[str, Sequence[ProposedName]]) -> Policy:
    """Adds the DNS names that `init` would write, in one zone that failover may change."""

    def published(application: Application) -> Application:
        usable = (
            DNSName(
                name=absolute_name(str(proposed.entry["name"])),
                zone=ZONE,
                record_type=RecordType.A,
                ttl=TTL_S,
                clusters=tuple(map(ClusterName, proposed.clusters)),
            )
            for proposed in names[application.name]
            if not proposed.obstacle
        )
        return replace(application, dns=tuple(usable), dns_without_zone=())

    zone = Zone(name=ZONE, apex=".", authoritative=(), adopt=True)
    return replace(policy, zones=(zone,), applications=tuple(map(published, policy.applications)))


def _assumed_records(policy: Policy, clusters: Sequence[SeenCluster]) -> Iterator[RecordSet]:
    running = {
        (cluster.name, workload.ref.namespace)
        for cluster in clusters
        for workload in cluster.workloads
        if workload.replicas and not workload.infrastructure
    }
    for application in policy.applications:
        for name in application.dns:
            serving = [cluster for cluster in name.clusters if (cluster, application.name) in running]
            addresses = (
                address
                for cluster in serving or name.clusters
                for address in policy.fleet.cluster(cluster).ipv4
            )
            yield RecordSet(
                name=name.name, record_type=name.record_type, ttl=name.ttl, values=tuple(sorted(addresses))
            )


def _cluster_text(cluster: SeenCluster, spare: IPv4Address) -> str:
    region = region_in_policy(cluster)
    spec: dict[str, Any] = {
        "provider": OWN_MACHINES,
        "region": region,
        "datacenter": region,
        "access": {"kubeconfig": os.devnull},
        "fence": "policy",
    }
    if (endpoint := cluster.endpoint) is not None:
        set_endpoint(spec, dataclasses.replace(endpoint, ipv4=endpoint.ipv4 or (str(spare),)), None)
    if cluster.nodes is None:
        spec[ASSUMED] = AMPLE
    return document_text("", _document("Cluster", cluster.name, spec), cluster.growth)


def _document(kind: str, name: str, spec: Mapping[str, Any]) -> dict[str, Any]:
    return {"apiVersion": "failover/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec}


class _AssumedServing:
    async def probe(self, definition: ProbeDefinition) -> ProbeResult:
        del definition
        return ProbeResult(outcome=Outcome.OK)


async def forecast_losses(clusters: Sequence[SeenCluster], policy: Policy) -> DraftForecast:
    """Read each cluster's inventory, and forecast the loss of each region."""
    clock = SystemClock()
    readable = {
        name: ViewedCluster(name, cluster.config, clock, reads_nodes=cluster.nodes is not None)
        for cluster in clusters
        if cluster.config is not None and (name := ClusterName(cluster.name))
    }
    ports = Ports(
        clock=clock,
        compute=InlineCompute(),
        store=InMemoryStore(StoreDisk(), clock),
        telemetry=SilentTelemetry(),
        prober=_AssumedServing(),
        hosts=SystemHostLookup(),
        clusters=readable,
        zones={},
        api_servers={},
        identity=Identity(holder="assess", boot_id="", process=os.getpid()),
    )
    try:
        controller = assemble(ports, policy, Host(source=PolicySource(Path(os.devnull)), alone=True))
        context = controller.context
        context.judgement = await probe_and_judge(context, controller.definitions)
        context.select_workloads()
        records = tuple(_assumed_records(policy, clusters))
        context.observed.zones[ZONE] = ZoneState(zone=ZONE, record_sets=records, read_mono=clock.now().mono)
        regions = [Domain(kind=DomainKind.REGION, name=region) for region in policy.fleet.regions()]
        return DraftForecast(
            row=survivability_row(await context.survivability(regions)),
            inventories=context.observed.inventories,
            errors=context.observed.inventory_errors,
        )
    finally:
        for cluster in readable.values():
            await cluster.close()
