"""Checks Application documents for mistakes that the schema cannot catch.

For example, every cluster and zone that an application names must exist, and no DNS name or workload may belong to two
applications. In mode `auto`, each of the application's clusters needs a `fence` setting, which says how the cluster rejects
changes from a former leader.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.documents import build_workload_entry
from failover.policy.lint.dns_names import check_atomic, check_dns_name
from failover.policy.lint.known_names import KnownNames, placement_clusters
from failover.policy.lint.name_endpoints import check_name_endpoints
from failover.policy.lint.paths import check_ca_bundle
from failover.policy.lint.placement import check_placement, check_survives
from failover.policy.lint.probes import check_probe
from failover.policy.lint.selectors import check_selectors
from failover.policy.lint.windows import check_windows


def check_applications(items: Sequence[Parsed], known: KnownNames) -> Iterator[Problem]:
    """Yields the errors and warnings of all Application documents. `known` holds the names that the policy defines."""
    last = max((item.document.spec.tier for item in items), default=0)
    owners: dict[tuple[str, str], tuple[str, str]] = {}
    workloads: dict[tuple[str, str, str], str] = {}
    bundles: dict[str, str] = {}
    yield from check_name_endpoints(items, known)
    yield from check_selectors(items)
    for item in items:
        yield from _check_auto_fences(item, known)
        for number, one in enumerate(item.document.spec.workloads):
            yield from _check_workload(item, number, one, known, workloads)
        for number, one in enumerate(item.document.spec.dns):
            yield from check_dns_name(item, number, one, known, owners)
        yield from _check_manifest_fields(item, known)
        yield from check_atomic(item, known)
        yield from _check_spec(item)
        if item.document.spec.on_shortage == "shed" and item.document.spec.tier == last:
            sentence = (
                "`shed` has no effect: it scales down lower-priority applications, but this "
                f"application already has the lowest priority (tier {last})"
            )
            yield item.marked.problem(("spec", "onShortage"), sentence, warning=True)
        yield from check_survives(item, known)
        yield from check_windows(item, known)
        if item.document.spec.probe is not None:
            yield from check_ca_bundle(item, ("spec", "probe"), item.document.spec.probe, bundles)
            yield from check_probe(item, ("spec", "probe"), item.document.spec.probe)


def _check_spec(item: Parsed) -> Iterator[Problem]:
    """Checks that the application has something to protect, and that its fields fit together."""
    spec = item.document.spec
    if not spec.workloads and not spec.dns and not spec.has_manifests:
        sentence = "has neither manifests nor workloads nor dns: there is nothing to protect"
        yield item.marked.problem(("spec",), sentence)
    if spec.on_shortage is None:
        yield item.marked.problem(
            ("spec",),
            "onShortage is missing: choose partial (move what fits), hold (move nothing) "
            "or shed (scale down lower-priority applications)",
        )
    if spec.rto == 0:
        yield item.marked.problem(("spec", "rto"), "must be longer than 0s")
    elif spec.rto is not None and not spec.dns and not item.repaired:
        sentence = (
            "is measured by requests to the application's DNS names, but the "
            "application has no DNS name: add `dns`, or remove `rto`"
        )
        yield item.marked.problem(("spec", "rto"), sentence)
    if spec.load is not None and spec.load.utilisation is not None and spec.load.utilisation <= 1:
        sentence = f"is a percentage: for {spec.load.utilisation:.0%}, write {100 * spec.load.utilisation:g}"
        yield item.marked.problem(("spec", "load", "utilisation"), sentence)
    if spec.load is not None and spec.load.requests_per_replica and spec.metrics is None:
        sentence = "needs the present request rate: add `metrics`, or state `utilisation` instead"
        yield item.marked.problem(("spec", "load", "requestsPerReplica"), sentence)
    steps = spec.failback_steps
    if not steps or steps[-1] != 100 or sorted(set(steps)) != steps:
        yield item.marked.problem(("spec", "failbackSteps"), "must increase and end with 100")


def _check_auto_fences(item: Parsed, known: KnownNames) -> Iterator[Problem]:
    spec = item.document.spec
    if spec.mode != "auto":
        return
    used = placement_clusters(spec, known)
    for name in sorted(used & set(known.fences)):
        if known.fences[name] is None:
            sentence = (
                f"mode auto requires a `fence` setting for cluster {name}: set `fence: "
                "policy` or `fence: best-effort` in that cluster's entry"
            )
            yield item.marked.problem(("spec", "mode"), sentence)


def _check_workload(
    item: Parsed, number: int, one: Any, known: KnownNames, seen: dict[tuple[str, str, str], str]
) -> Iterator[Problem]:
    """Checks entry `number` of `workloads`. `seen` maps each workload checked so far to its application, and is updated."""
    path = ("spec", "workloads", number)
    owner = item.document.metadata.name
    for name in [*([one.name] if one.name else []), *one.names]:
        key = (one.kind, one.namespace, name)
        if key in seen:
            yield item.marked.problem(
                path, f"{one.kind} {one.namespace}/{name} already belongs to application {seen[key]}"
            )
        seen.setdefault(key, owner)
    if one.replicas == "each" and one.writers == "single":
        sentence = (
            "`replicas: each` runs the workload in every cluster, but `writers: single` "
            "allows only one cluster: remove one of the two settings"
        )
        yield item.marked.problem((*path, "replicas"), sentence)
    if not one.placement:
        sentence = "is missing: list the workload's clusters here, or in the placement of the application"
        yield item.marked.problem((*path, "placement"), sentence)
    else:
        yield from check_placement(
            item, path, one, known, inherited=one.placement is item.document.spec.placement
        )


def _check_manifest_fields(item: Parsed, known: KnownNames) -> Iterator[Problem]:
    """Checks the policy fields about manifests. The manifests are read separately, so errors in them never block the policy."""
    spec = item.document.spec
    if not spec.has_manifests:
        used = any(one.placement is spec.placement for one in spec.workloads)
        if used and spec.placement:
            yield from check_placement(
                item, ("spec",), build_workload_entry("Deployment", "", [], spec.placement), known
            )
        for field in (*(() if used else ("placement",)), "overrides", "namespace", "values", "jobs"):
            if getattr(spec, field):
                sentence = (
                    "applies to the objects of `manifests`, which is missing: set `manifests` to their folder"
                )
                yield item.marked.problem(("spec", field), sentence, key=True)
        return
    for field in ("overrides", "values", "jobs") if spec.manifests is None else ():
        if getattr(spec, field):
            sentence = (
                "applies to the manifests that the application's team deploys: move this field "
                "into the Application document in the team's repository"
            )
            yield item.marked.problem(("spec", field), sentence, key=True)
    if not spec.placed:
        yield item.marked.problem(
            ("spec", "placement"), "is missing: list the clusters to deploy the manifests to"
        )
    if spec.placement:
        yield from check_placement(item, ("spec",), spec.placed[-1], known)
    for at, one in enumerate(spec.overrides):
        if sentence := known.domain_problem(one.where):
            yield item.marked.problem(("spec", "overrides", at, "where"), sentence)
