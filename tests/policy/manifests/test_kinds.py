"""What the policy makes of other kinds of workload, and of PodDisruptionBudgets."""

import json
from pathlib import Path
from typing import Any

import pytest

from failover.model.errors import PolicyError
from tests.policy.facts import mentions
from tests.policy.manifests.web import objects, thing, told, warned, workload
from tests.support.served_fleet import DEFINITIONS, EVERYWHERE, loaded

WEB = {"matchLabels": {"app": "web"}}
SIX = workload("web", replicas=6)
HOLDER = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
ROLLOUT = thing("Rollout", "web", "argoproj.io/v1alpha1", spec={"replicas": 6, "workloadRef": HOLDER})
LIMITS = {"scaleTargetRef": HOLDER, "maxReplicas": 9}
POOL = "kind: Pool, apiVersion: example.com/v1"


def named(fields: str) -> str:
    return f"workloads: [{{namespace: shop, name: web, placement: {EVERYWHERE}, {fields}}}]"


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        ("kind: Pool", "needs `apiVersion`"),
        ("kind: Rolout", "Rollout"),
        ("kind: Pool, apiVersion: v1", "apiVersion"),
        (f"{POOL}, plural: a/b", "plural"),
        (f"{POOL}, replicasField: .spec.size", "replicasField"),
        ("kind: Rollout, plural: rollouts", "plural: does not apply ... Rollout"),
        ("replicasField: size", "replicasField: does not apply ... Deployment"),
        ("kind: DaemonSet, apiVersion: apps/v1", "has no `scale` subresource"),
    ],
)
def test_a_bad_kind_is_refused_with_its_place(tmp_path: Path, fields: str, said: str) -> None:
    with pytest.raises(PolicyError) as error:
        loaded(tmp_path, SIX, more=named(fields))
    problem = error.value.problems[-1]
    assert "web.yaml:10:" in str(problem)
    assert mentions(str(problem), said)
    assert "^[" not in str(problem), "a sentence, and no pattern"


@pytest.mark.parametrize(
    ("spec", "before", "more", "warns"),
    [
        ({"replicas": 3}, "", "", True),
        ({"size": 3}, f"{json.dumps(DEFINITIONS[-1])}\n", "", True),
        ({"size": 3}, "", "", False),
        ({"replicas": 3}, "", named(POOL), False),
    ],
    ids=["replicas", "definition", "no-sign", "named"],
)
def test_a_kind_that_runs_whole_is_told(
    tmp_path: Path, spec: Any, before: str, more: str, warns: bool
) -> None:
    result = loaded(tmp_path, before + thing("Pool", "web", "example.com/v1", spec=spec), more=more)
    assert not told(tmp_path, result)
    assert ("not listed as a workload" in warned(tmp_path, result)) == warns


def test_a_named_kind_whose_manifest_has_other_replicas_than_a_number_is_refused(tmp_path: Path) -> None:
    pool = thing("Pool", "web", "example.com/v1", spec={"size": "large"})
    (problem,) = told(tmp_path, loaded(tmp_path, pool, more=named(f"{POOL}, replicasField: size")))
    assert "spec.size" in problem


def test_a_named_kind_whose_replicas_may_be_in_another_field_is_refused(tmp_path: Path) -> None:
    pool = thing("Pool", "web", "example.com/v1", spec={"size": 6})
    (problem,) = told(tmp_path, loaded(tmp_path, pool, more=named(POOL)))
    assert mentions(problem, "(size) ... `replicasField`")


def test_the_holder_of_a_template_cannot_be_a_workload(tmp_path: Path) -> None:
    assert "Deployment/shop/web `replicas: 0`" in warned(tmp_path, loaded(tmp_path, ROLLOUT + SIX))
    result = loaded(tmp_path, ROLLOUT + SIX, more=named("kind: Deployment"))
    assert "only provides the pod template" in told(tmp_path, result)[0]


def limit_of(folder: Path, manifests: str, spec: dict[str, Any], **policy: str) -> dict[str, Any]:
    budget = thing("PodDisruptionBudget", "web", "policy/v1", spec={"selector": WEB, **spec})
    found = objects(folder, loaded(folder, manifests + budget, **policy))
    (body,) = (one.body for one in found.values() if one.ref.kind == "PodDisruptionBudget")
    return {key: value for key, value in json.loads(body)["spec"].items() if key != "selector"}


@pytest.mark.parametrize(
    ("manifests", "spec", "share"),
    [
        (SIX, {"minAvailable": 4}, "33%"),
        (SIX, {"minAvailable": 1}, "50%"),
        (SIX, {"minAvailable": 7}, "0%"),
        (workload("web", replicas=200), {"minAvailable": 199}, "1%"),
        (SIX + workload("cart", replicas=4), {"minAvailable": 8, "selector": {}}, "20%"),
        (
            SIX,
            {"minAvailable": 5, "selector": {"matchExpressions": [{"key": "app", "operator": "Exists"}]}},
            "16%",
        ),
        (ROLLOUT + workload("web", replicas=0), {"minAvailable": 4}, "33%"),
    ],
    ids=["share", "cap", "all", "one-of-many", "two-workloads", "expression", "workload-ref"],
)
def test_an_absolute_minimum_becomes_a_share(tmp_path: Path, manifests: str, spec: Any, share: str) -> None:
    assert limit_of(tmp_path, manifests, spec) == {"maxUnavailable": share}


@pytest.mark.parametrize(
    ("manifests", "spec", "policy"),
    [
        (SIX, {"minAvailable": "60%"}, {}),
        (SIX, {"maxUnavailable": 1}, {}),
        (SIX, {"minAvailable": 4}, {"more": "replicas: each"}),
        (SIX, {"minAvailable": 4}, {"placement": "[{cluster: north-1}]"}),
        (SIX, {"minAvailable": 4}, {"more": named("writers: single")}),
        (workload("cart", replicas=6), {"minAvailable": 4}, {}),
        (
            workload("web") + thing("HorizontalPodAutoscaler", "web", "autoscaling/v2", spec=LIMITS),
            {"minAvailable": 1},
            {},
        ),
    ],
    ids=["percentage", "maximum", "each", "one-cluster", "single-writer", "other-pods", "autoscaler"],
)
def test_other_budgets_stay_as_written(tmp_path: Path, manifests: str, spec: Any, policy: Any) -> None:
    assert limit_of(tmp_path, manifests, spec, **policy) == spec
