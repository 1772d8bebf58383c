"""Builds the bodies with which `failover deploy` applies Kubernetes objects by server-side apply, and parses the objects that the
API server returns.

failover adds "markers" to each manifest: the application's label, the manifest's digest, and the leader's number ("epoch"), by
which the cluster's admission policy (the "fence") rejects a former leader.
"""

import base64
import json
import sys
from collections.abc import Mapping
from copy import deepcopy
from functools import lru_cache
from typing import Any

from failover.kube.apply.field_owners import is_failover_manager, managed_field_entries, owns_replicas
from failover.kube.apply.immutable import deletes_claims, matches_ignoring_defaults
from failover.kube.apply.readiness import readiness_of
from failover.kube.fence import APPLICATION_LABEL, DIGEST_ANNOTATION, EPOCH_ANNOTATION
from failover.kube.workloads import scaled_objects as keda
from failover.kube.workloads.argo_rollouts import with_live_hash
from failover.kube.workloads.cron_jobs import with_live_suspension
from failover.model.autoscaler_names import SCALED_OBJECT, limit_fields
from failover.model.changes import ObjectChange
from failover.model.ids import Epoch
from failover.model.objects import CREATED_FOR, ObjectRef, ObjectState
from failover.policy.manifests.configuration import ANNOTATION, digest_annotations

ONLY_CREATE = "1"
"""No object ever has this resourceVersion: an apply with it creates, and fails with a conflict where the object exists."""
_STRATEGIES = ("strategy", "updateStrategy")


def body_for_dry_run(body: str, application: str, digest: str, state: ObjectState) -> dict[str, Any]:
    """The body for a dry run, which fails unless the object still matches `state`. The body has no epoch, which the fence allows
    only in dry runs.
    """
    item = _with_markers(body, application, {DIGEST_ANNOTATION: digest})
    if state.exists:
        item["metadata"]["resourceVersion"] = state.resource_version
    _set_replicas(item, state.ref, state.replicas if state.owns_replicas else None, creates=not state.exists)
    return item


def body_to_apply(body: str, change: ObjectChange, epoch: Epoch) -> dict[str, Any]:
    """The body for an apply, which fails unless the object still has the UID and resourceVersion in `change`."""
    marks = {DIGEST_ANNOTATION: change.digest, EPOCH_ANNOTATION: str(int(epoch))}
    item = _with_markers(body, change.application, marks)
    _set_replicas(item, change.object, change.replicas, creates=not change.uid)
    if change.uid:
        item["metadata"] |= {"uid": change.uid, "resourceVersion": change.resource_version}
    else:
        item["metadata"]["resourceVersion"] = ONLY_CREATE
    return item


@lru_cache(maxsize=256)
def _parsed(body: str) -> dict[str, Any]:
    """Parses and normalizes a body. Cached because the same body goes to many clusters: callers must not change the result."""
    found: dict[str, Any] = json.loads(body)
    if (found.get("apiVersion"), found.get("kind")) == ("v1", "Secret"):
        return _string_data_to_data(found)
    if (found.get("apiVersion"), found.get("kind")) == ("batch/v1", "Job"):
        return _with_labels_of_pods(found)
    strategies = [
        (found.get("spec") or {}).get(name) for name in _STRATEGIES if found.get("apiVersion") == "apps/v1"
    ]
    for strategy in strategies:  # charts write this, to have kubectl remove the server's default
        if isinstance(strategy, dict) and strategy.get("rollingUpdate") is None:
            strategy.pop("rollingUpdate", None)
    return found


def _with_labels_of_pods(job: dict[str, Any]) -> dict[str, Any]:
    """Gives a Job without labels those of its pods. The server normally does this, but failover's own label would prevent it."""
    try:
        labels = job["metadata"].get("labels") or {**job["spec"]["template"]["metadata"]["labels"]}
    except KeyError, TypeError:
        return job
    return {**job, "metadata": {**job["metadata"], "labels": labels}}


def _string_data_to_data(secret: dict[str, Any]) -> dict[str, Any]:
    """Moves a Secret's `stringData` into `data`. The server would do so without recording an owner, and a key removed from the
    manifest would then remain.
    """
    texts, data = secret.get("stringData") or {}, secret.get("data") or {}
    if not (isinstance(texts, dict) and isinstance(data, dict)) or not all(
        isinstance(value, str | None) for value in texts.values()
    ):
        return secret  # the server names the mistake
    coded = {
        key: base64.b64encode((value or "").encode(errors="replace")).decode() for key, value in texts.items()
    }
    rest = {key: value for key, value in secret.items() if key != "stringData"}
    return {**rest, "data": {**data, **coded}} if coded else rest


def with_preserved_values(sent: dict[str, Any], live: Mapping[str, Any], held_minimum: int) -> dict[str, Any]:
    """Returns the body `sent` with the values that a deploy must not reset in the `live` object, such as a CronJob's suspension.

    `held_minimum` is an autoscaler minimum that a failover raised, and that stays until the failback.
    """
    spec, was = sent.get("spec"), live.get("spec") or {}
    if not isinstance(spec, dict):
        return sent
    if (
        sent["kind"] == "PersistentVolume"
        and spec.get("claimRef")
        and matches_ignoring_defaults(spec["claimRef"], was.get("claimRef"))
    ):
        return {
            **sent,
            "spec": {**spec, "claimRef": was["claimRef"]},
        }  # one value, to which binding adds the UID
    match sent["kind"]:
        case "Service":
            return with_live_hash(sent, live)
        case "CronJob":
            return with_live_suspension(sent, live)
        case "HorizontalPodAutoscaler" | keda.KIND | keda.JOB_KIND:
            pauses = keda.is_paused_by_failover(live) if live else keda.pauses_in_standby(sent)
            sent = keda.with_live_activation(keda.paused(sent) if pauses else sent, live)
            return sent if sent["kind"] == keda.JOB_KIND else _with_held_limits(sent, live, held_minimum)
    return _with_live_configuration(sent, live)


def _with_live_configuration(sent: dict[str, Any], live: Mapping[str, Any]) -> dict[str, Any]:
    """Keeps the pods' digest of their configuration while the workload's manifest is the one that was applied last.

    The two digests then differ only if an earlier release wrote its own without a key. That is no reason to replace pods.
    """
    wanted, running = digest_annotations(sent), digest_annotations(live)
    if not wanted or not running or wanted[ANNOTATION] == running[ANNOTATION]:
        return sent
    applied = (live["metadata"].get("annotations") or {}).get(DIGEST_ANNOTATION)
    if applied != sent["metadata"]["annotations"][DIGEST_ANNOTATION]:
        return sent
    kept = deepcopy(sent)
    digest_annotations(kept)[ANNOTATION] = running[ANNOTATION]
    return kept


def _with_held_limits(sent: dict[str, Any], live: Mapping[str, Any], held_minimum: int) -> dict[str, Any]:
    """Keeps an autoscaler's replica limits at or above the minimum that a failover raised."""
    spec, (low, high) = sent["spec"], limit_fields(SCALED_OBJECT * (sent["kind"] == keda.KIND))
    held = min(held_minimum, (live.get("spec") or {}).get(low, held_minimum))
    scaled = any(
        is_failover_manager(entry["manager"])
        and entry["operation"] == "Update"
        and "f:spec" in entry["fieldsV1"]
        for entry in managed_field_entries(live)
    )
    least, most = keda.limits_in(sent["kind"], spec)
    if not (held or scaled) or not (isinstance(least, int) and isinstance(most, int) and least <= most):
        return sent
    return {**sent, "spec": {**spec, low: max(least, held), high: max(most, held)}}


def is_unclaimed_account(live: Mapping[str, Any]) -> bool:
    """Whether a `default` ServiceAccount is still as Kubernetes created it: no application or person has configured it."""
    by_people = any(entry["manager"].startswith(("kubectl", "helm")) for entry in managed_field_entries(live))
    return not by_people and APPLICATION_LABEL not in (live["metadata"].get("labels") or {})


def _with_markers(body: str, application: str, annotations: dict[str, str]) -> dict[str, Any]:
    item = _parsed(body)
    metadata = dict(item.get("metadata") or {})
    metadata["labels"] = {**(metadata.get("labels") or {}), APPLICATION_LABEL: application}
    metadata["annotations"] = {**(metadata.get("annotations") or {}), **annotations}
    return {**item, "metadata": metadata}


def _set_replicas(item: dict[str, Any], ref: ObjectRef, replicas: int | None, *, creates: bool) -> None:
    """Sets the replica field. A new workload gets 0 replicas, and scale steps add more later. Without the field, one replica would
    start.
    """
    if (workload := ref.workload) is not None:
        field = workload.api.field
        spec = {key: value for key, value in (item.get("spec") or {}).items() if key != field}
        if creates or replicas is not None:
            spec[field] = 0 if creates else replicas
        item["spec"] = spec
    elif ref.template_only and not creates and replicas is None:  # Argo has scaled it down
        item["spec"] = {key: value for key, value in (item.get("spec") or {}).items() if key != "replicas"}


def read_state(ref: ObjectRef, item: dict[str, Any]) -> ObjectState:
    """Parses an object from the API server, whole or metadata only. Raises KeyError, TypeError, ValueError, AttributeError."""
    metadata = item["metadata"]
    notes = metadata.get("annotations") or {}
    scaled = (ref.workload is not None or ref.template_only) and "spec" in item
    field = ref.workload.api.field if ref.workload is not None else "replicas"
    return ObjectState(
        ref=ref,
        exists=True,
        uid=str(metadata["uid"]),
        resource_version=str(metadata["resourceVersion"]),
        # A hundred clusters have the same ones: interned, they stand in memory once.
        digest=sys.intern(str(notes.get(DIGEST_ANNOTATION, ""))),
        application=sys.intern(str((metadata.get("labels") or {}).get(APPLICATION_LABEL, ""))),
        replicas=int(item["spec"].get(field, 1)) if scaled else None,
        owns_replicas=scaled and owns_replicas(metadata, field),
        deletes_claims=ref.kind == "StatefulSet" and deletes_claims(item),
        readiness=readiness_of(ref, item),
        created_for="" if DIGEST_ANNOTATION in notes else str(notes.get(CREATED_FOR, "")),
    )
