"""The meaning of ready for custom kinds, with statuses as their controllers write them. Every object is at generation 2."""

from typing import Any

import pytest

from failover.kube.apply.custom_rules import custom_readiness
from failover.kube.apply.ready_rules import readiness_of
from failover.model.objects import ObjectRef, Progress, Readiness

Item = dict[str, Any]
GATEWAY = "gateway.networking.k8s.io"
EDGE, INNER = {"name": "edge"}, {"name": "inner"}


def judged(group: str, kind: str, spec: Item, status: Item) -> Readiness:
    ref = ObjectRef(group=group, kind=kind, namespace="shop", name="web")
    return readiness_of(
        ref, {"metadata": {"generation": 2, "namespace": "shop"}, "spec": spec, "status": status}
    )


def says(seen: int | None = 2, **conditions: str) -> Item:
    """`Accepted="False Invalid"`: a condition's status and reason."""
    generation = {} if seen is None else {"observedGeneration": seen}
    parts = {name: text.partition(" ") for name, text in conditions.items()}
    return {
        "conditions": [
            {"type": name, "status": one[0], "reason": one[2], **generation} for name, one in parts.items()
        ]
    }


def by(parent: Item, seen: int = 2, **conditions: str) -> Item:
    return {"parentRef": parent, **says(seen, **conditions)}


@pytest.mark.parametrize("kind", ["HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute", "UDPRoute"])
@pytest.mark.parametrize(
    ("parents", "reports", "progress", "words"),
    [
        ([EDGE], [], "waiting", "Gateway edge has not reported"),
        ([], [], "applied", ""),
        ([EDGE], [by({**EDGE, "namespace": "shop", "kind": "Gateway"}, Accepted="True")], "ready", ""),
        ([EDGE], [by(EDGE, Accepted="False NoMatchingParent")], "failed", "Gateway edge: NoMatchingParent"),
        (
            [EDGE],
            [by(EDGE, Accepted="True", ResolvedRefs="False BackendNotFound")],
            "failed",
            "BackendNotFound",
        ),
        (
            [EDGE],
            [by(EDGE, Accepted="True", PartiallyInvalid="True UnsupportedValue")],
            "failed",
            "UnsupportedValue",
        ),
        ([EDGE], [by(EDGE, Accepted="Unknown Pending")], "pending", "Pending"),
        ([EDGE], [by(EDGE, 1, Accepted="True")], "pending", "has not seen"),
        ([EDGE], [by(EDGE, 1, Accepted="False NoMatchingParent")], "pending", "has not seen"),
        ([EDGE], [by(EDGE, Accepted="True"), by(INNER, 1, Accepted="False NoMatchingParent")], "ready", ""),
        ([EDGE, INNER], [by(EDGE, Accepted="True")], "waiting", "Gateway inner"),
        ([EDGE, INNER], [by(INNER, Accepted="False NotAllowedByListeners")], "failed", "Gateway inner"),
    ],
)
def test_a_route_is_judged_by_the_parents_that_it_names(
    kind: str, parents: list[Item], reports: list[Item], progress: str, words: str
) -> None:
    found = judged(GATEWAY, kind, {"parentRefs": parents}, {"parents": reports})
    assert (found.progress, words in found.detail) == (progress, True)
    assert found.needs_patience or progress != "waiting"


def listener(**conditions: str) -> Item:
    return {
        **says(Accepted="True", Programmed="True"),
        "listeners": [{"name": "https", **says(2, **conditions)}],
    }


@pytest.mark.parametrize(
    ("group", "kind", "status", "progress"),
    [
        (GATEWAY, "GatewayClass", says(Accepted="True"), "ready"),
        (GATEWAY, "GatewayClass", says(Accepted="False InvalidParameters"), "failed"),
        (GATEWAY, "Gateway", says(None, Accepted="Unknown Pending", Programmed="Unknown Pending"), "waiting"),
        (GATEWAY, "Gateway", says(Accepted="True", Programmed="False AddressNotAssigned"), "waiting"),
        (GATEWAY, "Gateway", says(Accepted="True", Programmed="False Pending"), "pending"),
        (GATEWAY, "Gateway", listener(Accepted="True", Conflicted="False"), "ready"),
        (GATEWAY, "Gateway", listener(Conflicted="True HostnameConflict"), "failed"),
        (
            GATEWAY,
            "Gateway",
            listener(ResolvedRefs="False InvalidCertificateRef", Programmed="False Invalid"),
            "pending",
        ),
        (GATEWAY, "ListenerSet", says(Accepted="False NotAllowed"), "failed"),
        (GATEWAY, "BackendTLSPolicy", {}, "waiting"),
        (GATEWAY, "ReferenceGrant", {}, "applied"),
        (
            "example.com",
            "RatePolicy",
            {"ancestors": [{"ancestorRef": EDGE, **says(Accepted="False Conflicted")}]},
            "failed",
        ),
        ("cert-manager.io", "Certificate", says(Ready="True"), "ready"),
        ("cert-manager.io", "Certificate", says(1, Ready="True"), "pending"),
        ("cert-manager.io", "Certificate", says(Ready="False DoesNotExist", Issuing="True"), "pending"),
        (
            "cert-manager.io",
            "Certificate",
            says(Ready="False DoesNotExist", Issuing="False Failed"),
            "failed",
        ),
        ("cert-manager.io", "ClusterIssuer", {}, "waiting"),
        (
            "external-secrets.io",
            "ExternalSecret",
            {**says(None, Ready="True"), "syncedResourceVersion": "2-ab"},
            "ready",
        ),
        (
            "external-secrets.io",
            "ExternalSecret",
            {**says(None, Ready="True"), "syncedResourceVersion": "1-ab"},
            "pending",
        ),
        ("external-secrets.io", "ExternalSecret", says(None, Ready="False SecretSyncedError"), "failed"),
        ("serving.knative.dev", "Service", {**says(None, Ready="True"), "observedGeneration": 2}, "ready"),
        (
            "serving.knative.dev",
            "Service",
            {**says(None, Ready="Unknown"), "observedGeneration": 2},
            "pending",
        ),
        ("serving.knative.dev", "Service", {**says(None, Ready="False"), "observedGeneration": 1}, "pending"),
        ("eventing.knative.dev", "Trigger", {**says(None, Ready="False"), "observedGeneration": 2}, "failed"),
        ("example.com", "Queue", {}, "applied"),
        ("example.com", "Queue", {"phase": "Broken"}, "applied"),
        ("networking.k8s.io", "Ingress", {}, "applied"),
        ("", "ConfigMap", {}, "ready"),
    ],
)
def test_each_kind_is_judged_by_its_own_conditions(
    group: str, kind: str, status: Item, progress: str
) -> None:
    found = judged(group, kind, {"listeners": [{"name": "https"}]}, status)
    assert found.progress == progress
    assert found.blocks_deploy == (progress in ("pending", "failed"))


AT_STEP = {
    "phase": "Paused",
    "pauseConditions": [{"reason": "CanaryPauseStep"}],
    "currentStepIndex": 1,
    "updatedReplicas": 1,
}


@pytest.mark.parametrize(
    ("replicas", "status", "progress", "words"),
    [
        (4, {"phase": "Healthy"}, "ready", ""),
        (4, {"phase": "Healthy", "observedGeneration": "1"}, "pending", "has not seen"),
        (
            4,
            {"phase": "Progressing", "message": "more replicas need to be updated"},
            "pending",
            "more replicas",
        ),
        (4, {"phase": "Degraded", "message": "RolloutAborted: metric"}, "failed", "RolloutAborted: metric"),
        (4, {**AT_STEP, "abort": True}, "failed", "aborted"),
        (
            4,
            AT_STEP,
            "waiting",
            "at step 2 of 2 (1 of 4 pods updated, 4 available); failover never promotes it",
        ),
        (4, {**AT_STEP, "availableReplicas": 3}, "pending", "3 available"),
        (4, {**AT_STEP, "pauseConditions": [], "controllerPause": True}, "pending", "promoted"),
        (4, {"phase": "Paused", "updatedReplicas": 0}, "paused", "promote` to continue"),
        (0, {"phase": "Progressing"}, "ready", ""),
    ],
)
def test_a_rollout_is_judged_by_its_phase(replicas: int, status: Item, progress: str, words: str) -> None:
    spec = {"replicas": replicas, "strategy": {"canary": {"steps": [{"setWeight": 25}, {"pause": {}}]}}}
    found = judged(
        "argoproj.io",
        "Rollout",
        spec,
        {"observedGeneration": "2", "replicas": 4, "availableReplicas": 4, **status},
    )
    assert (found.progress, words in found.detail) == (progress, True)
    assert found.runs_template == (replicas > 0 and progress in ("ready", "waiting"))


@pytest.mark.parametrize(
    ("group", "kind", "spec", "status", "progress"),
    [
        ("argoproj.io", "Rollout", {"replicas": 0}, {"observedGeneration": "1", "pauseConditions": [{"reason": "BlueGreenPause"}]}, Progress.WAITING),
        ("external-secrets.io", "ClusterExternalSecret", {}, {"conditions": [{"type": "NotReady", "status": "True"}]}, Progress.FAILED),
        ("cert-manager.io", "Issuer", {}, {"conditions": [{"type": "Ready", "status": "False"}]}, Progress.FAILED),
    ],
)  # fmt: skip
def test_what_looks_idle_and_is_not_ready(
    group: str, kind: str, spec: dict[str, Any], status: dict[str, Any], progress: Progress
) -> None:
    ref = ObjectRef(group=group, kind=kind, namespace="shop", name="web")
    item = {"metadata": {"generation": 1}, "spec": spec, "status": status}
    assert custom_readiness(ref, item).progress is progress
