"""Annotates the CronJobs and KEDA objects in an application's manifests that must not be active in every cluster.

With `jobs: once` in the policy, a CronJob runs in only one cluster; the code calls this "due once". A CronJob that `jobs` does
not cover runs in every cluster, and gets a warning. KEDA objects that start event consumers are marked to pause in standby
clusters, so that the consumers run only in clusters that serve traffic.
"""

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from failover.model.codec import canonical_json
from failover.model.cron_jobs import DUE_ONCE, PAUSES_IN_STANDBY
from failover.model.objects import JobScope, Manifest, ObjectRef
from failover.model.reasons import Problem
from failover.policy.manifests.objects import ValidatedObject

KEDA_PAUSE_ANNOTATIONS = frozenset({"autoscaling.keda.sh/paused", "autoscaling.keda.sh/paused-replicas"})


def single_cluster_cron_jobs(
    manifests: Sequence[Manifest],
    scopes: Mapping[ObjectRef, JobScope],
    written: Mapping[ObjectRef, ValidatedObject],
    *,
    clusters: int,
    awaits_suspension: bool,
    step_templates: Collection[ObjectRef],
) -> tuple[set[ObjectRef], list[Problem]]:
    """Returns the CronJobs to run in only one cluster, and warnings. `clusters` is the number of clusters with the manifests.

    A CronJob that its manifest or an override suspends is left as written. `step_templates` should all be such.
    """
    found, warnings = set(), []
    for item in (one for one in manifests if one.ref.is_cron_job):
        suspended = {_is_suspended(body) for body in (item.body, *(body for _, body in item.varied))}
        sentence = ""
        if scopes.get(item.ref) is JobScope.ONCE and suspended == {False}:
            found.add(item.ref)
            if clusters != 1 and "startingDeadlineSeconds" not in (json.loads(item.body).get("spec") or {}):
                sentence = (
                    "has no `startingDeadlineSeconds`, so a cluster that returns from an outage starts a missed Job "
                    "that another cluster has already run: set this field, for example to 120"
                )
                if not awaits_suspension:
                    sentence += ". If a Job must never run twice, also set `resumeCronJobs: when-suspended` in the Application"
        elif scopes.get(item.ref) is JobScope.ONCE and len(suspended) > 1:
            sentence = (
                "this CronJob will not move in a failover, because `overrides` decide in which "
                "clusters it runs: remove `spec.suspend` from the overrides"
            )
        elif item.ref not in scopes and suspended != {True} and clusters != 1:
            sentence = (
                "runs in every cluster of the placement at each scheduled time. In the Application, set "
                "`jobs: once` to run in one cluster only, or `jobs: each` to confirm all clusters. For this "
                f"CronJob alone, write `jobs: {{{item.ref.name}: once}}`"
            )
        if item.ref in step_templates and suspended != {True}:
            also = "moves and resumes it under `jobs: once`" if item.ref in found else "leaves it running"
            sentence = (
                f"is the template of a step, but is not suspended in every cluster. failover {also}, so its Job also "
                "starts on its schedule, outside any move: set `spec.suspend: true`"
            )
        if sentence:
            warnings.append(written[item.ref].written.problem(("kind",), sentence, warning=True))
    return found, warnings


def mark_single_cluster(cron_job: Manifest) -> Manifest:
    """Marks a CronJob to run in one cluster. An apply then leaves `suspend` alone, because moves between clusters set it."""
    return replace(_annotated(cron_job, DUE_ONCE), traits=replace(cron_job.traits, due_once=True))


def with_standby_pause(item: Manifest) -> Manifest:
    """Marks a ScaledJob, or a ScaledObject that scales to zero, to be paused in standby clusters.

    Skips objects whose manifest or overrides already set a pause annotation.
    """

    def consumes(data: dict[str, Any]) -> bool:
        spec, notes = data.get("spec") or {}, data["metadata"].get("annotations") or {}
        idles = not spec.get("minReplicaCount") or spec.get("idleReplicaCount") is not None
        return (idles or item.ref.kind == "ScaledJob") and KEDA_PAUSE_ANNOTATIONS.isdisjoint(notes)

    bodies = (item.body, *(body for _, body in item.varied))
    if not item.ref.is_keda_object or not all(consumes(json.loads(body)) for body in bodies):
        return item
    return replace(_annotated(item, PAUSES_IN_STANDBY), traits=replace(item.traits, pauses_in_standby=True))


def _annotated(item: Manifest, mark: str) -> Manifest:
    def marked(body: str) -> str:
        data = json.loads(body)
        data["metadata"]["annotations"] = {**(data["metadata"].get("annotations") or {}), mark: "true"}
        return canonical_json(data)

    return replace(
        item, body=marked(item.body), varied=tuple((cluster, marked(body)) for cluster, body in item.varied)
    )


def _is_suspended(body: str) -> bool:
    return bool((json.loads(body).get("spec") or {}).get("suspend"))
