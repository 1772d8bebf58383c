"""The edits of `failover policy suggest` keep a file's comments and settings, however its workloads are written."""

import json
from typing import Any

import pytest
import yaml

from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import WorkloadRef
from failover.model.policy_update import PolicyUpdate, UpdateKind
from failover.policy.workload_edits import edit_file

SHOP, NORTH = ApplicationName("shop"), ClusterName("north-1")
HEAD = "apiVersion: failover/v1alpha1\nkind: Application\nmetadata: {name: shop}\n"
FLEET = [{"domain": "fleet"}]
ENTRIES = [
    {"namespace": "shop", "name": "web", "placement": FLEET, "replicas": "each"},
    {"namespace": "shop", "name": "api", "names": ["cart", "mail"], "placement": FLEET},
    {"namespace": "shop", "names": ["last"], "placement": FLEET},
]
DOCUMENT = {**yaml.safe_load(HEAD), "spec": {"workloads": json.loads(json.dumps(ENTRIES)), "tier": 1}}
STYLES = {
    "block": yaml.safe_dump(DOCUMENT, sort_keys=False),
    "sorted, without a last newline": yaml.safe_dump(DOCUMENT).strip(),
    "mixed": yaml.safe_dump(DOCUMENT, default_flow_style=None),
    "flow": yaml.safe_dump(DOCUMENT, default_flow_style=True),
    "json": json.dumps(DOCUMENT, indent=2),
}


def ref(name: str) -> WorkloadRef:
    return WorkloadRef(object_kind="Deployment", namespace="shop", name=name)


def update(change: str, name: str, **more: Any) -> PolicyUpdate:
    return PolicyUpdate(application=SHOP, change=UpdateKind(change), workload=ref(name), **more)


def edited(text: str, *updates: PolicyUpdate) -> str:
    return edit_file("shop.yaml", text, {SHOP: updates})[0]


def settings(text: str) -> dict[str, Any]:
    """The settings of each listed workload, by its name."""
    spec = (json.loads if text.startswith('{\n  "') else yaml.safe_load)(text)["spec"]
    assert spec["tier"] == 1
    return {
        name: {key: value for key, value in entry.items() if key not in ("name", "names", "kind")}
        for entry in spec["workloads"]
        for name in (*([entry["name"]] if "name" in entry else ()), *entry.get("names", ()))
    }


@pytest.mark.parametrize("text", STYLES.values(), ids=STYLES)
class TestEveryStyle:
    @pytest.mark.parametrize("name", ["web", "cart", "last"])
    def test_a_rename_keeps_the_settings(self, text: str, name: str) -> None:
        expected = settings(text)
        expected["123"] = expected.pop(name)
        assert settings(edited(text, update("rename", name, new_name="123"))) == expected

    @pytest.mark.parametrize("gone", ["web", "api", "mail", "last", "cart mail", "api cart mail last"])
    def test_a_removal_leaves_the_others(self, text: str, gone: str) -> None:
        expected = {name: one for name, one in settings(text).items() if name not in gone.split()}
        assert settings(edited(text, *(update("remove", name) for name in gone.split()))) == expected

    def test_an_addition_is_placed_like_its_neighbour_or_where_it_exists(self, text: str) -> None:
        updates = (
            update("remove", "web"),
            update("add", "search", placed_like=ref("web")),
            update("add", "local", clusters=(NORTH,)),
        )
        after = edited(text, *updates)
        assert settings(after)["search"] == {"namespace": "shop", "placement": FLEET}
        assert settings(after)["local"] == {"namespace": "shop", "placement": [{"cluster": NORTH}]}
        assert edited(after, *updates) == after


def test_comments_and_other_documents_stay() -> None:
    other = HEAD.replace("failover/v1alpha1", "argoproj.io/v1alpha1")
    lines = (
        "    - {namespace: shop, name: web}  # für Kunden\n    -\n      namespace: shop\n      name: old\n"
    )
    text = f"# é\n{other}---\n{HEAD}spec:\n  workloads:\n{lines}  # the tier\n  tier: 1\n---\n{other}"
    after = edited(text, update("rename", "web", new_name="web-v2"), update("remove", "old"))
    assert after == text.replace(lines, "    - {namespace: shop, name: web-v2}  # für Kunden\n")


def test_an_application_with_manifests_gains_and_loses_the_list() -> None:
    text = f"{HEAD}spec:\n  manifests: shop/\n  placement: [{{domain: fleet}}]\n"
    after = edited(text, update("add", "search", placed_like=ref("web")))
    assert yaml.safe_load(after)["spec"]["workloads"] == [
        {"kind": "Deployment", "namespace": "shop", "name": "search"}
    ]
    assert edited(after, update("remove", "search")) == text


def test_the_last_workload_is_not_removed() -> None:
    text = f"{HEAD}spec:\n  workloads: [{{namespace: shop, name: web}}]\n"
    after, (application,) = edit_file("shop.yaml", text, {SHOP: [update("remove", "web")]})
    assert (after, application.kept) == (text, (ref("web"),))
