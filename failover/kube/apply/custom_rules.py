"""Readiness rules for custom resources. A kind without its own rule follows the kstatus conventions, or just counts as applied."""

import re
from collections.abc import Callable
from dataclasses import replace

from failover.kube.apply.conditions import (
    APPLIED,
    DETAIL_MAX,
    GENERATION_NOT_OBSERVED,
    READY,
    SERVING,
    UNREPORTED,
    WITHOUT_STATUS,
    Item,
    condition_is_false,
    condition_is_true,
    conditions_of,
    count_of,
    describe_condition,
    failed,
    is_older_generation,
    is_paused_by_manifest,
    pending,
    spec_of,
    status_of,
    waiting,
)
from failover.kube.apply.gateway_rules import gateway_rule
from failover.model.objects import ObjectRef, Progress, Readiness
from failover.model.text import counted, one_line

_ZERO_DURATION = re.compile(r"(0+[a-z]*)+")


def custom_readiness(ref: ObjectRef, item: Item) -> Readiness:
    """The readiness of a custom resource. Raises KeyError, TypeError, ValueError or AttributeError for a malformed status."""
    if rule := _RULES.get((ref.group, ref.kind)) or gateway_rule(ref, item):
        return rule(item)
    return _knative(item) if ref.group.endswith(".knative.dev") else _kstatus_readiness(item)


def _kstatus_readiness(item: Item) -> Readiness:
    """The conventions of kstatus. A controller that names no generation may be reporting on an earlier one."""
    if not status_of(item):
        return WITHOUT_STATUS
    conditions = conditions_of(item)
    ready = conditions.get("Ready")
    named = (one.get("observedGeneration") for one in (status_of(item), ready or {}))
    seen = [one for one in named if str(one).lstrip("-").isdigit()]
    if any(is_older_generation(item, one) for one in seen):
        said = f" ({describe_condition(ready)})" if ready is not None and not condition_is_true(ready) else ""
        return pending(f"{GENERATION_NOT_OBSERVED.detail}{said}")
    if condition_is_true(conditions.get("Stalled")):
        found = failed(describe_condition(conditions["Stalled"]))
    elif condition_is_true(conditions.get("Reconciling")):
        found = pending(describe_condition(conditions["Reconciling"]))
    elif ready is None:
        found = APPLIED
    else:
        found = READY if condition_is_true(ready) else pending(describe_condition(ready))
    return found if seen and ready is not None else replace(found, tentative=True)


# -- Argo Rollouts: `GetRolloutPhase` in utils/rollout/rolloututil.go --------------------------------------------------


def _rollout(item: Item) -> Readiness:
    status, wanted = status_of(item), int(spec_of(item).get("replicas", 1))
    notes = item["metadata"].get("annotations") or {}
    referred = (
        notes.get("rollout.argoproj.io/workload-generation") if spec_of(item).get("workloadRef") else None
    )
    if not status.get("observedGeneration") or is_older_generation(item, status["observedGeneration"]):
        return GENERATION_NOT_OBSERVED
    if referred and status.get("workloadObservedGeneration", referred) != referred:
        return GENERATION_NOT_OBSERVED
    if not wanted and status.get("pauseConditions") and not status.get("abort"):
        detail = (
            f"the Rollout has no replicas in this cluster, and is paused {_describe_pause(item)}: "
            "promote or abort the Rollout before a failover needs to scale it up"
        )
        return waiting(detail)
    if not wanted:
        return READY
    phase, message = status.get("phase"), one_line(status.get("message") or "", DETAIL_MAX)
    if phase == "Degraded" or status.get("abort"):
        return failed(message if phase == "Degraded" and message else "the Rollout's update was aborted")
    if status.get("controllerPause") and not status.get("pauseConditions"):
        return pending("the Rollout is being promoted")
    if phase == "Healthy":
        return SERVING
    new, up = count_of(item, "updatedReplicas"), count_of(item, "availableReplicas")
    pods = f"{new} of {counted(wanted, 'pod')} updated, {up} available"
    if phase != "Paused" and not status.get("pauseConditions"):
        return pending(f"{message}: {pods}" if message else pods)
    if status.get("pauseConditions"):
        if up < wanted:
            return pending(f"the Rollout is paused {_describe_pause(item)}: {pods}")
        detail = f"the Rollout is paused {_describe_pause(item)} ({pods}); failover never promotes it"
        return replace(waiting(detail), runs_template=new > 0, keeps_old_pods=not new)
    if min(new, up) >= wanted and status.get("stableRS") == status.get("currentPodHash"):
        return SERVING
    if new >= count_of(item, "replicas") > up:
        return pending(pods)
    if is_paused_by_manifest(item):
        return replace(waiting(f"the Rollout is paused by its manifest: {pods}"), keeps_old_pods=not new)
    return Readiness(
        progress=Progress.PAUSED,
        detail=f"{pods}; run `kubectl argo rollouts promote` to continue the rollout",
    )


def _describe_pause(item: Item) -> str:
    """Where a Rollout is paused, for example `at step 2 of 4`, counted from 1."""
    reason = status_of(item)["pauseConditions"][0].get("reason")
    steps = ((spec_of(item).get("strategy") or {}).get("canary") or {}).get("steps") or ()
    index = count_of(item, "currentStepIndex")
    where = f"at step {index + 1} of {len(steps)}" if index < len(steps) else "before its promotion"
    return where if reason in ("CanaryPauseStep", "BlueGreenPause") else f"{where} by {reason}"


# -- cert-manager, External Secrets, Knative ---------------------------------------------------------------------------


def _by_ready_condition(item: Item) -> Readiness:
    """Judges a kind whose controller always writes `Ready`."""
    return (
        _kstatus_readiness(item)
        if "Ready" in conditions_of(item)
        else replace(UNREPORTED, needs_patience=True)
    )


def _certificate(item: Item) -> Readiness:
    """Judges a Certificate. `Ready` is false during the first issuance. A failed issuance sets `Issuing` to false, and is retried
    after an hour.
    """
    conditions = conditions_of(item)
    issuing = conditions.get("Issuing") or {}
    has_failed = condition_is_false(issuing) and issuing.get("reason") != "Issued"
    if (
        has_failed
        and not condition_is_true(conditions.get("Ready"))
        and not is_older_generation(item, issuing.get("observedGeneration"))
    ):
        return failed(describe_condition(issuing))
    return _by_ready_condition(item)


def _certificate_request(item: Item) -> Readiness:
    ready = conditions_of(item).get("Ready") or {}
    return (
        failed(describe_condition(ready))
        if ready.get("reason") in ("Failed", "Denied")
        else _by_ready_condition(item)
    )


def _fails_if_unready(item: Item) -> Readiness:
    """Judges a kind for which `Ready=False` is an error. Its controller retries, so an object applied a moment later may clear the
    error.
    """
    ready = conditions_of(item).get("Ready") or {}
    if condition_is_false(ready) and not is_older_generation(item, status_of(item).get("observedGeneration")):
        return replace(failed(describe_condition(ready)), needs_patience=True)
    return _by_ready_condition(item)


def _cluster_external_secret(item: Item) -> Readiness:
    """Judges a ClusterExternalSecret. Older releases report `Ready`, `PartiallyReady` or `NotReady` as separate conditions."""
    conditions = conditions_of(item)
    for name in (one for one in ("NotReady", "PartiallyReady") if condition_is_true(conditions.get(one))):
        return replace(failed(describe_condition(conditions[name])), needs_patience=True)
    return _fails_if_unready(item)


def _external_secret(item: Item) -> Readiness:
    """Judges an ExternalSecret. `syncedResourceVersion` is `GENERATION-HASH`, and stays at its first value if the Secret is never
    refreshed.
    """
    found, spec = _fails_if_unready(item), spec_of(item)
    synced = str(status_of(item).get("syncedResourceVersion") or "").partition("-")[0]
    if found.progress is not Progress.READY or not synced:
        return found
    policy = spec.get("refreshPolicy")
    once = policy == "CreatedOnce" or (
        policy != "OnChange" and _ZERO_DURATION.fullmatch(str(spec.get("refreshInterval")))
    )
    return GENERATION_NOT_OBSERVED if is_older_generation(item, synced) and not once else READY


def _knative(item: Item) -> Readiness:
    """`Ready` is unknown while Knative works, and false once that has failed."""
    return _fails_if_unready(item) if "Ready" in conditions_of(item) else _kstatus_readiness(item)


_RULES: dict[tuple[str, str], Callable[[Item], Readiness]] = {
    ("argoproj.io", "Rollout"): _rollout,
    ("cert-manager.io", "Certificate"): _certificate,
    ("cert-manager.io", "CertificateRequest"): _certificate_request,
    ("cert-manager.io", "Issuer"): _fails_if_unready,
    ("cert-manager.io", "ClusterIssuer"): _fails_if_unready,
    ("external-secrets.io", "ExternalSecret"): _external_secret,
    ("external-secrets.io", "ClusterExternalSecret"): _cluster_external_secret,
    ("external-secrets.io", "PushSecret"): _fails_if_unready,
    ("external-secrets.io", "SecretStore"): _fails_if_unready,
    ("external-secrets.io", "ClusterSecretStore"): _fails_if_unready,
    ("serving.knative.dev", "Service"): _fails_if_unready,
}
