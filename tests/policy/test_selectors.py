"""Entries of `workloads` without a name: what they find, what is refused, and the permissions that they get."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.kube.permissions.rbac import manifest
from failover.model.errors import PolicyError
from failover.model.ids import ApplicationName, ClusterName
from failover.model.listings import ListedWorkload, WorkloadListing
from failover.model.policy import Policy, WorkloadRef
from failover.policy import load
from failover.policy.selection import with_selected
from tests.policy.test_zones import POLICIES

EAST, A = ClusterName("east"), ApplicationName("a")


def loaded(folder: Path, more: dict[str, Any] | None = None, **entries: list[dict[str, Any]]) -> Policy:
    """The example policy, and an application for each keyword. All their entries are in the namespace `web`."""
    for path in POLICIES.glob("*.yaml"):
        (folder / path.name).write_text(path.read_text())
    spec = {"onShortage": "hold", "placement": [{"cluster": "east", "min": 1}, {"cluster": "west", "min": 1}]}
    documents = [
        {
            "apiVersion": "failover/v1alpha1",
            "kind": "Application",
            "metadata": {"name": name},
            "spec": {**spec, **(more or {}), "workloads": [{"namespace": "web", **one} for one in some]},
        }
        for name, some in entries.items()
    ]
    (folder / "web.yaml").write_text(yaml.safe_dump_all(documents))
    return load(folder).policy


def listing(kind: str = "Deployment", **labels: dict[str, str]) -> WorkloadListing:
    found = tuple(ListedWorkload(name=name, labels=tuple(some.items())) for name, some in labels.items())
    return WorkloadListing(object_kind=kind, namespace="web", workloads=found)


def labelled(**labels: str) -> dict[str, Any]:
    return {"selector": {"matchLabels": labels}}


def expression(operator: str, *values: str) -> dict[str, Any]:
    return {"selector": {"matchExpressions": [{"key": "team", "operator": operator, "values": list(values)}]}}


def names(policy: Policy, application: str) -> list[str]:
    return [one.ref.name for one in policy.application(ApplicationName(application)).workloads]


def test_a_name_wins_over_labels_and_labels_win_over_a_namespace(tmp_path: Path) -> None:
    entries = {"a": [{}], "b": [labelled(team="b")], "c": [labelled(tier="c"), {"name": "named"}]}
    policy = loaded(tmp_path, {"ignoreWorkloads": ["deb*"]}, **entries)
    there = listing(plain={}, debug={}, named={"team": "b"}, both={"team": "b", "tier": "c"})
    found = with_selected(policy, {EAST: (there,)})
    assert [names(found, one) for one in "abc"] == [["plain"], ["both"], ["named"]]
    assert [one.name for one in found.applications if one.selection_gaps] == ["c"]
    assert found.generation == policy.generation


@pytest.mark.parametrize("entry", [{}, labelled(tier="mail")], ids=["namespace", "labels"])
def test_an_ignored_workload_belongs_to_another_application_that_selects_it(
    tmp_path: Path, entry: dict[str, Any]
) -> None:
    policy = loaded(tmp_path, a=[labelled(team="a")], b=[entry])
    applications = tuple(
        replace(application, ignored_workloads=("mail*",)) if application.name == A else application
        for application in policy.applications
    )
    there = listing(front={"team": "a"}, mailer={"team": "a", "tier": "mail"})
    selected = with_selected(replace(policy, applications=applications), {EAST: (there,)})
    assert [names(selected, name) for name in "ab"] == [["front"], ["mailer"]]
    assert not any(application.selection_gaps for application in selected.applications)


@pytest.mark.parametrize(
    ("words", "selected"), [("In a", "x"), ("NotIn a", "yz"), ("Exists", "xy"), ("DoesNotExist", "z")]
)
def test_expressions_match_as_in_kubernetes(tmp_path: Path, words: str, selected: str) -> None:
    policy = loaded(tmp_path, a=[expression(*words.split())])
    found = with_selected(policy, {EAST: (listing(x={"team": "a"}, y={"team": "b"}, z={}),)})
    assert names(found, A) == list(selected)


def test_rules_for_several_clusters_do_not_reach_a_single_writer(tmp_path: Path) -> None:
    files = WorkloadRef(object_kind="Deployment", namespace="web", name="files")
    found = with_selected(
        loaded(tmp_path, {"replicas": "each"}, a=[{}]),
        {EAST: (listing(files={}, front={}), listing("StatefulSet", db={}))},
        single_by_volume={files},
    )
    assert {
        one.ref.name: (one.has_single_writer(by_volume=one.ref == files), one.placement[1].min_replicas)
        for one in found.application(A).workloads
    } == {"files": (True, 0), "db": (True, 0), "front": (False, 1)}


@pytest.mark.parametrize(
    ("entries", "error"),
    [
        ({"a": [{"names": []}]}, "name is missing"),
        ({"a": [{"name": None}]}, "name"),
        ({"a": [{"name": "x", **labelled(a="b")}]}, "cannot be combined"),
        ({"a": [labelled()]}, "is empty"),
        ({"a": [labelled(a="b,c")]}, "not a label value"),
        ({"a": [expression("In")]}, "needs `values`"),
        ({"a": [{"writers": "many"}]}, "a database"),
        ({"a": [{"volumes": "shared", **expression("DoesNotExist")}]}, "a database"),
        ({"a": [{}, {"kind": "Deployment"}]}, "no effect"),
        ({"a": [{}], "b": [{}]}, "as application a"),
    ],
)
def test_a_mistake_is_refused(tmp_path: Path, entries: Any, error: str) -> None:
    with pytest.raises(PolicyError, match=error):
        loaded(tmp_path, **entries)


def test_only_a_selected_kind_may_be_scaled_under_any_name(tmp_path: Path) -> None:
    policy = loaded(tmp_path, a=[{"kind": "Deployment"}, {"name": "x"}, {"kind": "Rollout", "name": "cart"}])
    assert {
        rule["resources"][0]: rule.get("resourceNames")
        for one in yaml.safe_load_all(manifest(policy, fence=False, cluster=EAST))
        if one["kind"] == "Role" and one["metadata"]["namespace"] == "web"
        for rule in one["rules"]
        if rule["resources"][0].endswith("/scale")
    } == {"deployments/scale": None, "rollouts/scale": ["cart"]}
