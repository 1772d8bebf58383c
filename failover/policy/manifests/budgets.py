"""Converts PodDisruptionBudgets to percentages when a workload's replicas are divided among clusters.

An absolute `minAvailable` assumes all replicas, so it would block every eviction in a cluster that runs only some. A percentage
works for any replica count, so a failover need not change it. For example, `minAvailable: 8` of 10 becomes `maxUnavailable:
20%`.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from failover.model.codec import canonical_json
from failover.model.objects import Manifest, ObjectRef
from failover.model.policy import Workload
from failover.model.replicas import ReplicaMode
from failover.policy.manifests.objects import ValidatedObject
from failover.policy.manifests.workloads import template_of
from failover.policy.released import default_mode

PERCENT_MAX = 50
"""The cap on `maxUnavailable`. A higher percentage could allow evicting all pods of one cluster."""


def with_percentage_budgets(
    manifests: Sequence[Manifest],
    written: Mapping[ObjectRef, ValidatedObject],
    workloads: Mapping[ObjectRef, Workload],
) -> Iterator[Manifest]:
    """Yields the manifests, with each absolute `minAvailable` over divided workloads converted to a `maxUnavailable` percentage."""
    scaled = [one for one in manifests if one.ref in workloads]
    for item in manifests:
        spec = json.loads(item.body).get("spec") if item.ref.kind == "PodDisruptionBudget" else None
        least = spec.get("minAvailable") if isinstance(spec, dict) and item.ref.group == "policy" else None
        if spec is None or type(least) is not int or least <= 0 or spec.get("maxUnavailable") is not None:
            yield item
            continue
        covered = [
            one
            for one in scaled
            if one.ref.namespace == item.ref.namespace and one.replicas != 0
            if _selects(spec.get("selector"), template_of(written[one.ref], written))
        ]
        divided = all(_is_divided(one, workloads[one.ref], several=len(scaled) > 1) for one in covered)
        yield (
            _to_percentage(item, least, sum(one.replicas or 0 for one in covered))
            if covered and divided
            else item
        )


def _is_divided(manifest: Manifest, workload: Workload, *, several: bool) -> bool:
    """Whether the workload's replicas are divided among clusters.

    False with an autoscaler, whose limits apply per cluster, and for a single writer, which runs in one cluster.
    """
    mode = workload.replicas or default_mode(manifest.replicas, manifest.traits, several=several)
    return (
        manifest.replicas is not None
        and mode is ReplicaMode.DIVIDED
        and len(workload.placement) > 1
        and not workload.has_single_writer(by_volume=manifest.traits.single_writer)
    )


def _to_percentage(budget: Manifest, least: int, total: int) -> Manifest:
    """Converts `minAvailable` of `least` out of `total` replicas to a `maxUnavailable` percentage. Limits set by overrides are
    kept.

    Kubernetes rounds the pod count up, so the percentage is rounded down, but never rounded to 0, which would block every
    eviction.
    """
    spare = total - least
    share = f"{min(PERCENT_MAX, max(1, spare * 100 // total)) if spare > 0 else 0}%"

    def rewritten(body: str) -> str:
        data = json.loads(body)
        if data["spec"].get("minAvailable") != least or data["spec"].get("maxUnavailable") is not None:
            return body
        del data["spec"]["minAvailable"]
        return canonical_json({**data, "spec": {**data["spec"], "maxUnavailable": share}})

    said = (
        f"the PodDisruptionBudget is converted: minAvailable {least} of {total} replicas in "
        f"all clusters becomes maxUnavailable {share} in each cluster"
    )
    return replace(
        budget,
        body=rewritten(budget.body),
        varied=tuple((cluster, rewritten(body)) for cluster, body in budget.varied),
        traits=replace(budget.traits, rewritten=said),
    )


def _selects(selector: Any, workload: ValidatedObject) -> bool:
    """Whether a selector matches the workload's pods. An empty selector matches all pods in its namespace."""
    labels = workload.written.get("spec", "template", "metadata", "labels")
    if not isinstance(selector, dict) or not isinstance(labels, dict):
        return False
    equal, terms = selector.get("matchLabels") or {}, selector.get("matchExpressions") or []
    return (
        isinstance(equal, dict)
        and isinstance(terms, list)
        and all(labels.get(key) == value for key, value in equal.items())
        and all(isinstance(term, dict) and _matches_expression(term, labels) for term in terms)
    )


def _matches_expression(term: Mapping[str, Any], labels: Mapping[str, Any]) -> bool:
    key, values = str(term.get("key")), term.get("values")
    among = isinstance(values, list) and key in labels and labels[key] in values
    answers = {"In": among, "NotIn": not among, "Exists": key in labels, "DoesNotExist": key not in labels}
    return answers.get(str(term.get("operator")), False)
