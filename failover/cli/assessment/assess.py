"""Puts the first look together: the clusters, their applications, the forecast of each loss, and the findings."""

import asyncio
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any

from failover.cli import exit_codes
from failover.cli.assessment.clusters import SeenCluster, read_clusters
from failover.cli.assessment.findings import FirstLook, missing_parts, unknowns
from failover.cli.assessment.forecast import draft_policy, forecast_losses, region_in_policy, with_names
from failover.cli.exit_codes import Stop
from failover.cli.membership.application_names import propose_names
from failover.cli.membership.application_workloads import (
    RunningWorkloads,
    by_cluster,
    by_workload,
    split_workloads,
)
from failover.cli.membership.joining import as_name
from failover.model.policy import WorkloadRef
from failover.model.text import join_abbreviated, without_name

WORST_FIRST = ("no", "unknown", "person", "automatic")
Row = dict[str, Any]


def assess(kubeconfig: str, contexts: Sequence[str], regions: Sequence[str], endpoint: str) -> Row:
    """The first look as plain data. `regions`: each `CONTEXT=REGION`. Raises Stop, PolicyError."""
    if endpoint and not (
        endpoint.startswith("service/") and all(endpoint.split("/")) and endpoint.count("/") == 2
    ):
        raise Stop(exit_codes.USAGE, f"--endpoint {endpoint}: write service/NAMESPACE/NAME")
    given = _regions_by_context(regions, contexts)
    clusters = asyncio.run(read_clusters(kubeconfig, contexts, given, endpoint.removeprefix("service/")))
    look = _look_at(clusters)
    return {
        "clusters": [_cluster_row(cluster) for cluster in look.clusters],
        "applications": [_application_row(name, look) for name in look.applications],
        "losses": _losses(look),
        "reserve": _reserve(look),
        "missing": [asdict(finding) for finding in missing_parts(look)],
        "unknown": [asdict(finding) for finding in unknowns(look)],
    }


def _regions_by_context(options: Sequence[str], contexts: Collection[str]) -> dict[str, str]:
    regions = {}
    for option in options:
        context, _, region = option.rpartition("=")
        if context not in contexts or not as_name(region):
            sentence = f"--region {option}: write CONTEXT=REGION, with one of the contexts {join_abbreviated(contexts)}"
            raise Stop(exit_codes.USAGE, sentence)
        regions[context] = as_name(region)
    return regions


def _look_at(clusters: Sequence[SeenCluster]) -> FirstLook:
    if all(cluster.error for cluster in clusters):
        reasons = "".join(f"\n  {cluster.context}: {cluster.error}" for cluster in clusters)
        raise Stop(exit_codes.ERROR, f"no cluster could be read:{reasons}")
    running = by_workload({cluster.name: cluster.workloads for cluster in clusters})
    applications, add_ons = _every_application(running)
    policy = draft_policy(clusters, applications, add_ons)
    names = propose_names(
        {name: by_cluster(workloads) for name, workloads in applications.items()},
        {cluster.name: cluster.routes for cluster in clusters},
        {str(entry.name): entry for entry in policy.fleet.clusters},
    )
    forecast = asyncio.run(forecast_losses(clusters, with_names(policy, names)))
    errors = {str(name): without_name(error, name) for name, error in forecast.errors.items()}
    if any(cluster.name in errors and not cluster.error for cluster in clusters):
        # A cluster was surveyed, but its inventory failed. It must count as unread throughout.
        return _look_at([_unread(cluster, errors.get(cluster.name, "")) for cluster in clusters])
    return FirstLook(
        clusters=clusters, applications=applications, add_ons=add_ons, names=names, forecast=forecast
    )


def _unread(cluster: SeenCluster, error: str) -> SeenCluster:
    if not error or cluster.error:
        return cluster
    return replace(cluster, error=error, config=None, ingress=None, workloads=(), routes=())


def _every_application(
    running: RunningWorkloads,
) -> tuple[dict[str, RunningWorkloads], dict[WorkloadRef, str]]:
    """The applications of `init`, with the workloads that it leaves out because only one cluster has them.

    Those are what a loss would cost. Also returns the add-ons, each with the reason why it is one.
    """
    shared, left_out = split_workloads(running)
    applications = {name: dict(workloads) for name, workloads in shared.items()}
    for ref, places in running.items():
        workload, *others = places.values()
        if not others and workload.infrastructure:
            left_out[ref] = workload.infrastructure
        elif not others and workload.replicas:
            applications.setdefault(ref.namespace, {})[ref] = places
            left_out.pop(ref, None)
    return {name: applications[name] for name in sorted(applications)}, left_out


def _cluster_row(cluster: SeenCluster) -> Row:
    return {
        "name": cluster.name,
        "context": cluster.context,
        "region": cluster.region or None,
        "nodes": cluster.nodes,
        "endpoint": sorted(cluster.ingress.addresses) if cluster.ingress else [],
        "error": cluster.error,
    }


def _application_row(name: str, look: FirstLook) -> Row:
    workloads = look.applications[name]
    return {
        "name": name,
        "workloads": [str(ref) for ref in workloads],
        "replicas": {
            cluster: sum(workload.replicas for workload in running)
            for cluster, running in by_cluster(workloads).items()
        },
        "dns": [proposed.entry["name"] for proposed in look.names[name]],
    }


def _losses(look: FirstLook) -> list[Row]:
    outcomes = {outcome["domains"][0]: outcome for outcome in look.forecast.row["outcomes"]}
    regions: dict[str, list[SeenCluster]] = {}
    for cluster in look.clusters:
        regions.setdefault(f"region/{region_in_policy(cluster)}", []).append(cluster)
    return [_loss(look, outcomes[region], lost) for region, lost in regions.items()]


def _loss(look: FirstLook, outcome: Mapping[str, Any], lost: Sequence[SeenCluster]) -> Row:
    answers = [_within_evidence(look, outcome, answer, lost) for answer in outcome["forecast"]]
    unread = [cluster.name for cluster in lost if cluster.error]
    given = {answer["answer"] for answer in answers} | ({"unknown"} if unread else set())
    return {
        "domain": lost[0].domain,
        "clusters": [cluster.name for cluster in lost],
        "unread": unread,
        "answer": min(given, key=WORST_FIRST.index, default="unaffected"),
        "forecast": answers,
    }


def _within_evidence(
    look: FirstLook, outcome: Mapping[str, Any], forecast: Mapping[str, Any], lost: Sequence[SeenCluster]
) -> Row:
    """The forecast for one application, turned to unknown where it rests on something that the look had to assume."""
    name, answer, why = forecast["application"], forecast["answer"], forecast["why"]
    unread = [cluster.name for cluster in look.clusters if cluster.error and cluster not in lost]
    if answer == "no" and unread:
        answer, why = (
            "unknown",
            f"{why}; but {join_abbreviated(unread)} could not be read, and might take over",
        )
    elif answer in ("automatic", "person") and (conditions := list(_conditions(look, outcome, name, lost))):
        provided = f"only if {', and '.join(conditions)}"
        if answer == "automatic":
            answer, why = "unknown", f"failover could move it by itself, but {provided}"
        else:
            why = f"{why}; a person could move it {provided}"
    return {"application": name, "answer": answer, "why": why}


def _conditions(
    look: FirstLook, outcome: Mapping[str, Any], application: str, lost: Sequence[SeenCluster]
) -> Iterator[str]:
    """The assumptions behind a move, as clauses that follow "if"."""
    homes = by_cluster(look.applications[application])
    survivors = [cluster for cluster in look.clusters if cluster.name in homes and cluster not in lost]
    if unmeasured := [cluster.name for cluster in survivors if cluster.nodes is None]:
        yield f"its replicas fit in {join_abbreviated(unmeasured)}"
    elif application in outcome["need_new_nodes"]:
        yield "the other clusters add nodes in time"
    if any(not cluster.region for cluster in look.clusters):
        yield "each cluster of unknown region has a region to itself"
    if any(cluster.error for cluster in lost):
        yield "the lost replicas that could not be counted fit too"
    if stalled := [cluster.name for cluster in survivors if look.stalled(application, cluster.name)]:
        yield f"its pods become ready in {join_abbreviated(stalled)}"
    lost_names = {cluster.name for cluster in lost}
    unmanaged = (
        name for name in look.names[application] if name.obstacle and lost_names & set(name.clusters)
    )
    if hosts := [str(name.entry["name"]) for name in unmanaged]:
        yield f"the other clusters serve {join_abbreviated(hosts)}"


def _reserve(look: FirstLook) -> list[Row]:
    """What each cluster must keep free. Capacity that was only assumed is not reported as free."""
    by_name = {cluster.name: cluster for cluster in look.clusters}
    domains = {f"region/{region_in_policy(cluster)}": cluster.domain for cluster in look.clusters}
    rows = []
    for row in look.forecast.row["reserve"]:
        measured = by_name[row["cluster"]].nodes is not None
        needs = [
            {
                **need,
                "free": need["free"] if measured else None,
                "loss": domains.get(need["loss"], need["loss"]),
            }
            for need in row["needs"]
        ]
        rows.append({"cluster": row["cluster"], "needs": needs})
    return rows
