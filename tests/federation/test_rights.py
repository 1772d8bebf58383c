"""The controller's rights follow the manifests, on a real control plane. kubectl is the witness."""

import base64
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.cli import exit_codes as exits
from failover.kube.reading.reader import SINGLE_GETS_MAX
from tests.federation.newcomer import Newcomer, deployment, thing
from tests.servers.kubernetes.controlplane import ADMIN, ControlPlane, running

GROUP = "rbac.authorization.k8s.io"
RBAC = f"{GROUP}/v1"
LEASES = {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["get", "update"]}
SECRETS = {"apiGroups": [""], "resources": ["secrets"], "verbs": ["list"]}
METRICS = {"nonResourceURLs": ["/metrics"], "verbs": ["get"]}
REVOKED, CANNOT_RECREATE = "Revoked permissions", "cannot recreate"
"""Tests expect both the presence and the absence of these phrases, so a rewording cannot go unnoticed."""


def binding(name: str, role_kind: str, role: str) -> dict[str, Any]:
    return thing(
        RBAC,
        "RoleBinding" if "/" in name else "ClusterRoleBinding",
        name,
        roleRef={"apiGroup": GROUP, "kind": role_kind, "name": role},
        subjects=[{"kind": "ServiceAccount", "name": "worker", "namespace": "store"}],
    )


PLAIN = (thing("v1", "Namespace", "store"), deployment("store/worker"))
LOCAL = (
    thing(RBAC, "Role", "store/elect", rules=[LEASES]),
    binding("store/elect", "Role", "elect"),
    binding("store/look", "ClusterRole", "system:node-proxier"),
)
WIDE = (
    thing(RBAC, "ClusterRole", "reader", rules=[SECRETS, METRICS]),
    binding("reader", "ClusterRole", "reader"),
    thing(
        RBAC, "ClusterRole", "sum", aggregationRule={"clusterRoleSelectors": [{"matchLabels": {"a": "b"}}]}
    ),
    binding("sum", "ClusterRole", "sum"),
)


@pytest.fixture
def plane(kubernetes_tier: None, kubectl: str, tmp_path: Path) -> Iterator[ControlPlane]:
    del kubernetes_tier, kubectl
    with running([ControlPlane("east", tmp_path / "east", kube_api_qps=500, users=("carol",))]) as (one,):
        yield one


@pytest.fixture
def owner(plane: ControlPlane, tmp_path: Path) -> Newcomer:
    newcomer = Newcomer(plane.kubeconfig(ADMIN), tmp_path)
    newcomer.types("failover init east --region east --namespaces")
    return newcomer


def may(owner: Newcomer, words: str) -> bool:
    answer = owner.types(f"kubectl auth can-i --as system:serviceaccount:failover:failover {words} || true")
    return answer.splitlines()[-1] == "yes"


def test_a_deploy_names_its_missing_rights_and_grants_them(owner: Newcomer, plane: ControlPlane) -> None:
    owner.writes("store", *PLAIN, *LOCAL, *WIDE)
    owner.writes("blog", thing("v1", "ConfigMap", "blog/pages"))
    told = owner.types("failover deploy store --yes", ends=exits.REFUSED)
    assert "failover deploy store --grant" in told
    assert "get, update leases.coordination.k8s.io" in told
    told = owner.types("failover deploy store --grant --dry-run")
    assert re.search(r"ClusterRole/reader .* cluster-admin", told)
    assert "+ get /metrics" in told
    assert "add --yes" in owner.types("failover deploy store --grant", ends=exits.USAGE)
    owner.types("kubectl create clusterrole looker --verb get --resource namespaces")
    owner.types("kubectl create clusterrolebinding carol --clusterrole looker --user carol")
    as_carol = f"failover deploy store --grant --yes --kubeconfig {plane.kubeconfig('carol')}"
    assert "Ask an administrator" in owner.types(as_carol, ends=exits.ERROR)
    assert "blog does not exist" in owner.types("failover deploy --grant --yes", ends=exits.ERROR)
    owner.types("kubectl get namespace store", ends=1)

    owner.types("failover deploy store --grant --yes")
    made = owner.types(
        "kubectl get -A roles,rolebindings,clusterroles,clusterrolebindings -l failover/application -o name"
    )
    assert len(made.splitlines()) == len(LOCAL + WIDE)
    assert plane.ready_replicas("worker", namespace="store") == 1
    assert (
        plane.admin.get("/api/v1/namespaces/store")["metadata"]["annotations"]["failover/created-for"]
        == "store"
    )
    for words in ("update leases", "bind clusterroles/system:node-proxier", "create deployments"):
        assert may(owner, f"{words} -n store")
        assert not may(owner, f"{words} -n default")
    assert not may(owner, "create configmaps -n blog"), "only the deployed application got its rights"
    owner.types("failover diff store")

    owner.types("kubectl delete namespace store --wait=false && kubectl delete -n store rolebindings --all")
    owner.types("failover deploy store --grant --yes")
    assert plane.ready_replicas("worker", namespace="store") == 1


def test_join_keeps_the_rights_of_deployed_objects_and_no_others(
    owner: Newcomer, plane: ControlPlane
) -> None:
    owner.types("kubectl create namespace store")
    owner.writes("store", *PLAIN, *LOCAL, *WIDE[:2])
    assert "amount to cluster-admin" in owner.types("failover join east")
    assert "annotations" not in plane.admin.get("/api/v1/namespaces/store")["metadata"], "it is not ours"
    owner.types("failover deploy store --yes")
    (owner.policies / "store" / "all.yaml").write_text("{broken")
    assert "The manifests of store are broken" in owner.types("failover join east")
    assert may(owner, "patch deployments/worker --subresource scale -n store")

    for image in ("app:2", "app:3"):  # then no deploy tells the rules of the roles any more
        owner.writes("store", PLAIN[0], deployment("store/worker", image=image))
        owner.types("failover deploy store --yes --all-at-once")
    owner.types("failover join east")
    assert may(owner, "update leases -n store")
    owner.types("failover prune store --yes")
    assert "No resources" in owner.types(
        "kubectl get -A roles,rolebindings,clusterroles -l failover/application"
    )
    assert REVOKED in owner.types("failover join east")
    assert not may(owner, "update leases -n store")
    assert not may(owner, "get /metrics")
    left = owner.types("kubectl get -n store roles,rolebindings -o name").split()
    assert left == [f"role.{GROUP}/failover", f"rolebinding.{GROUP}/failover"]
    assert not may(owner, "create deployments -n default")
    assert may(owner, "list secrets -n default"), "--namespaces stays"


def test_a_shipped_namespace_confines_the_permissions_and_can_be_created_again(
    owner: Newcomer, plane: ControlPlane
) -> None:
    owner.types("kubectl delete clusterrolebinding failover-namespaces")  # it allows listing everything
    settings = [thing("v1", "ConfigMap", f"store/settings-{number}") for number in range(SINGLE_GETS_MAX + 1)]
    owner.writes("store", *PLAIN, *settings, thing("v1", "Secret", "store/key", stringData={"a": "b"}))
    assert CANNOT_RECREATE not in owner.types("failover deploy store --grant --yes")
    owner.types("kubectl get -n store role/failover && kubectl delete namespace store")
    owner.types("failover deploy store --yes")
    assert plane.ready_replicas("worker", namespace="store") == 1
    for words in (
        "create deployments",
        "patch deployments/worker --subresource scale",
        "get secrets/key",
        "list configmaps",
    ):
        assert may(owner, f"{words} -n store")
        assert not may(owner, f"{words} -n default")

    spare = "failover:namespace:store"
    for name, user in (
        (f"default/{spare}", "--as system:serviceaccount:failover:failover"),
        ("everywhere", ""),
    ):
        text = json.dumps(binding(name, "ClusterRole", spare))
        assert "may be bound only in" in owner.types(
            f"echo '{text}' | kubectl apply --server-side {user} -f -", ends=1
        )

    owner.types("failover join east --namespaces")
    owner.types("failover delete store --yes && kubectl wait --for=delete namespace/store")
    owner.types("rm -r policies/store policies/store.yaml && failover join east")
    assert spare not in owner.types("kubectl get clusterroles -o yaml")


def test_a_shipped_namespace_gets_no_spare_role_without_the_admission_policy(owner: Newcomer) -> None:
    owner.types("kubectl delete validatingadmissionpolicybinding failover-spare-roles")
    owner.writes("store", *PLAIN)
    told = owner.types("failover deploy store --grant --yes")
    assert re.search(rf"namespace store .* east\b.*{CANNOT_RECREATE}", told)
    assert not may(owner, "bind clusterroles/failover:namespace:store")
    owner.types("kubectl delete namespace store")
    assert "--grant" in owner.types("failover deploy store --yes", ends=exits.REFUSED)


def test_join_replaces_a_token_that_the_cluster_refuses(owner: Newcomer, plane: ControlPlane) -> None:
    kubeconfig = owner.state / "kubeconfigs" / "east.yaml"
    before = kubeconfig.read_text()
    owner.types("failover join east")
    assert kubeconfig.read_text() == before
    for damage in (
        "kubectl -n failover delete serviceaccount failover",
        "kubectl -n failover delete secret failover-token",
        f"sed -i 's/token: .*/token: stale/' {kubeconfig}",
        f"echo '{{' > {kubeconfig}",
    ):
        owner.types(damage)
        owner.types("failover join east")
        token = yaml.safe_load(kubeconfig.read_text())["users"][0]["user"]["token"]
        assert plane.client(token).request("GET", "/api/v1/nodes")[0] == 200
        secret = plane.admin.get("/api/v1/namespaces/failover/secrets/failover-token")
        assert base64.b64decode(secret["data"]["token"]).decode() == token, "not one that is only remembered"
