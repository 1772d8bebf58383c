"""`failover uninstall` on a real API server. kubectl says what is left."""

import json
from pathlib import Path

import pytest

from failover.cli.install.record import Record, write_record
from failover.rendering import releases
from tests.kube.test_holds import Admin, deployment, thing
from tests.servers.kubernetes.controlplane import ControlPlane

KINDS = (
    "namespaces,clusterroles,clusterrolebindings,roles,rolebindings,serviceaccounts,secrets,configmaps,services,"
    "persistentvolumeclaims,priorityclasses,validatingadmissionpolicies,validatingadmissionpolicybindings,"
    "mutatingadmissionpolicies,mutatingadmissionpolicybindings"
)


def names_with_failover(admin: Admin) -> set[str]:
    items = json.loads(admin.kubectl(f"get {KINDS} --all-namespaces -o json"))["items"]
    return {
        f"{item['kind']} {item['metadata']['name']}"
        for item in items
        if "failover" in item["metadata"]["name"]
    }


@pytest.mark.usefixtures("renderers")
def test_everything_goes_but_other_peoples_objects(
    kubectl: str, control_plane: ControlPlane, tmp_path: Path
) -> None:
    admin = Admin(kubectl, control_plane.kubeconfig("admin"), tmp_path)
    admin.kubectl("create namespace shop")
    admin.sync(deployment(2))
    admin.failover("init solo --fleet corp --region north --hold-replicas")
    workloads = [{"kind": "Deployment", "namespace": "shop", "name": "web"}]
    shop = thing(
        "failover/v1alpha1",
        "Application",
        "shop",
        onShortage="partial",
        placement=[{"domain": "fleet"}],
        workloads=workloads,
    )
    (tmp_path / "policies/shop.yaml").write_text(json.dumps(shop))
    admin.failover("join solo")
    controllers = [{"name": "solo", "host": "127.0.0.1", "port": 7443}]
    values = {"fleet": "corp", "cluster": "solo", "controllers": controllers, "servicesOnly": True}
    releases.upgrade(str(admin.kubeconfig), "solo", values)
    admin.kubectl("create configmap notes --namespace=failover")
    admin.kubectl("create role failover-fans --verb=get --resource=pods")
    (own_kubeconfig,) = (tmp_path / "state").rglob("solo.yaml")

    said = admin.failover("uninstall solo --with-data --yes").partition("Left in solo:")[2]
    left = names_with_failover(admin) - {"Role failover-fans"}
    assert {"Secret failover-token", "MutatingAdmissionPolicy failover-holds", "Role failover"} <= left
    assert [name for name in left if not all(word in said for word in name.split())] == []
    assert "shop/failover" in said
    assert str(own_kubeconfig) in said

    write_record(tmp_path / "state", "corp", Record(["lost"], ["lost"], "image", has_store=True))
    with pytest.raises(AssertionError, match="controllers in lost would lose their access to solo"):
        admin.failover("uninstall solo --everything --yes")
    assert left <= names_with_failover(admin)
    write_record(tmp_path / "state", "corp", None)

    said = admin.failover("uninstall --everything --yes")
    assert names_with_failover(admin) == {"Namespace failover", "Role failover-fans"}
    assert "ConfigMap failover/notes: not failover's" in said

    admin.kubectl("delete configmap notes --namespace=failover")
    assert "Left in solo" not in admin.failover("uninstall --everything --yes")
    assert names_with_failover(admin) == {"Role failover-fans"}
    assert "nothing to remove" in admin.failover("uninstall --everything")
    assert json.loads(admin.kubectl("get deployment web -o json"))["spec"]["replicas"] == 2
    with pytest.raises(AssertionError, match="cannot access context lost"):
        admin.failover("uninstall solo lost --everything --yes")
