"""Chooses the health probe that `failover join` writes for a cluster, by trying the cluster's endpoint (`way_in`) from this
machine.

HTTPS is preferred, then HTTP, then a plain TCP connection. `run_probe` afterwards tests the probe as the policy defines it.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from failover.cli.membership.endpoint import private_ranges
from failover.kube.joining.owner import ServiceEndpoint
from failover.model.ids import ClusterName, Subject
from failover.model.observation import ProbeDefinition, ProbeKind, ProbeResult, Signal
from failover.model.policy import Policy
from failover.policy.certificates import read_certificates
from failover.probes import ProberSet, build_definitions

TIMEOUT_S = 3.0
HEALTHY_STATUSES = [200, 204, 301, 302, 303, 307, 308, 404]
"""HTTP statuses that a healthy ingress controller returns for an unknown host, depending on its Ingresses."""


def connection_probe(way_in: ServiceEndpoint) -> dict[str, Any]:
    """Return a TCP probe, which passes at any listening server."""
    return {"kind": "tcp", "port": way_in.port}


def is_generated_probe(probe: Mapping[str, Any]) -> bool:
    """Whether the probe has only settings that `join` generates, so that `join` may replace it."""
    return (
        probe.keys() <= {"kind", "port", "statuses"}
        and probe.get("statuses", HEALTHY_STATUSES) == HEALTHY_STATUSES
    )


async def request_probe(way_in: ServiceEndpoint) -> dict[str, Any] | None:
    """Return the first HTTPS or HTTP probe that passes now, or None.

    A request is better than a TCP probe, because many load balancers accept connections without any backend.
    """
    prober = ProberSet(allow_cidrs=tuple(private_ranges(way_in)))
    first, *others = (*way_in.ipv4, *way_in.ipv6) or (way_in.hostname,)
    try:
        for kind, port in _candidate_probes(way_in):
            definition = ProbeDefinition(
                subject=Subject(cluster=ClusterName("")),
                signal=Signal.DATA_PLANE,
                probe=kind,
                address=first,
                more_addresses=tuple(others),
                port=port,
                server_name=way_in.hostname,
                host=way_in.hostname,
                statuses=tuple(HEALTHY_STATUSES),
                interval_s=TIMEOUT_S,
                timeout_s=TIMEOUT_S,
            )
            if (await prober.probe(definition)).outcome.is_success:
                return {"kind": kind.value, "port": port, "statuses": list(HEALTHY_STATUSES)}
    finally:
        await prober.close()
    return None


def _candidate_probes(way_in: ServiceEndpoint) -> Iterator[tuple[ProbeKind, int]]:
    """Yield HTTPS, then HTTP: an ingress controller's default certificate is unverifiable and changes at each start."""
    yield ProbeKind.HTTPS, way_in.port
    yield ProbeKind.HTTP, way_in.plain_port or way_in.port


async def run_probe(policy: Policy, cluster: ClusterName) -> ProbeResult | None:
    """Probe the cluster's endpoint once from this machine. Returns None if the cluster has no endpoint."""
    alone = replace(
        policy, fleet=replace(policy.fleet, clusters=(policy.fleet.cluster(cluster),)), applications=()
    )
    prober = ProberSet(allow_cidrs=policy.fleet.probe_allow_cidrs)
    try:
        for definition in build_definitions(alone, {}, read_certificates):
            return await prober.probe(definition)
    finally:
        await prober.close()
    return None
