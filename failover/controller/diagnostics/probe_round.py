"""Runs every probe once, for `failover probe`."""

import asyncio
from typing import Any

from failover.controller.clock import SystemClock
from failover.controller.state.observed import workloads_at, workloads_signal, zone_names
from failover.controller.state.probes import probe_targets
from failover.controller.state.selection import selected_policy
from failover.dnszones import open_zones
from failover.kube import open_clusters
from failover.model.errors import TargetError
from failover.model.ids import ClusterName, Subject
from failover.model.observation import ProbeResult, Signal
from failover.model.policy import Policy
from failover.model.records import ZoneState
from failover.model.text import without_name
from failover.policy.certificates import read_certificates
from failover.probes import ProberSet, build_definitions
from failover.probes.cluster_state import nodes_result, read_error_result


def _row(subject: Subject, signal: Signal, result: ProbeResult, address: str = "") -> dict[str, object]:
    return {
        "subject": str(subject),
        "signal": signal.value,
        "address": address,
        "outcome": result.outcome.value,
        "latency_ms": result.latency_ms,
        "detail": without_name(result.detail, subject.cluster),
        "error": result.error,
    }


async def probe_round(policy: Policy) -> dict[str, Any]:
    """Run every probe once from this machine, and read each cluster's nodes and workloads.

    Returns a row for each check (`results`), and the reasons why clusters or zones could not be used (`problems`).
    """
    clusters, problems = open_clusters(policy, SystemClock())
    unread: list[str] = []

    async def read_cluster(policy: Policy, name: ClusterName) -> list[dict[str, object]]:
        """Returns rows for the cluster's nodes and workloads. Reads the whole inventory from the API server."""
        refs = workloads_at(policy, name)
        try:
            seen = await clusters[name].inventory(refs)
        except TargetError as error:
            return [_row(Subject(cluster=name), Signal.WORKLOADS, read_error_result(error))]
        rows = [_row(Subject(cluster=name), Signal.WORKLOADS, nodes_result(seen))]
        for application in policy.applications:
            if name in application.clusters:
                subject = Subject(cluster=name, application=application.name)
                result = workloads_signal(application.workloads_at(name), seen)
                rows.append(_row(subject, Signal.WORKLOADS, result))
        return rows

    async def ask() -> list[dict[str, object]]:
        """Run the probes, read the clusters, close all connections, and return the rows."""
        prober = ProberSet(allow_cidrs=policy.fleet.probe_allow_cidrs)
        servers = {name: cluster.api_server for name, cluster in clusters.items()}
        targets = probe_targets(policy, await _zones_with_named_members(policy, unread))
        definitions = [
            each
            for item in build_definitions(policy, servers, read_certificates, targets)
            for each in item.by_address()
        ]
        try:
            results = await asyncio.gather(*(prober.probe(item) for item in definitions))
            selected = await selected_policy(policy, clusters)
            readings = await asyncio.gather(*(read_cluster(selected, name) for name in clusters))
        finally:
            await prober.close()
            for cluster in clusters.values():
                await cluster.close()
        probed = [
            _row(item.subject, item.signal, result, item.address)
            for item, result in zip(definitions, results, strict=True)
        ]
        return probed + [row for rows in readings for row in rows]

    return {
        "results": await ask(),
        "problems": [f"{name}: {without_name(text, name)}" for name, text in problems.items()] + unread,
    }


async def _zones_with_named_members(policy: Policy, unread: list[str]) -> list[ZoneState]:
    """Reads the zones in which the policy names routing records by identifier. Adds each read error to `unread`."""
    found, wanted = [], {name.zone for one in policy.applications for name in one.dns if name.identifiers}
    for name, zone in open_zones(policy, SystemClock()).items() if wanted else ():
        try:
            found += [await zone.read(zone_names(policy.applications, name)[0], ())] if name in wanted else []
        except TargetError as error:
            unread.append(
                f"{name}: the load balancers behind this zone's routing records are not probed: {error}"
            )
        finally:
            await zone.close()
    return found
