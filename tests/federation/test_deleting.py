"""`delete` and `prune` on a real control plane, with its garbage collector and namespace controller. Its API is the witness."""

import json
import threading
from collections.abc import Iterator
from typing import Any

import pytest

from failover.kube.cluster import MERGE
from tests.federation.newcomer import Newcomer, deployment, thing
from tests.servers.kubernetes.controlplane import ADMIN, ControlPlane, running, write_kubeconfig
from tests.servers.process import wait_until

Item = dict[str, Any]
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
CLEANUP = "example.com/cleanup"


class Cluster:
    """The owner of a fleet of one cluster, and that cluster as its administrator sees it."""

    def __init__(self, owner: Newcomer, plane: ControlPlane) -> None:
        self.owner, self.admin = owner, plane.admin

    def read(self, path: str) -> Item | None:
        status, found = self.admin.request("GET", path)
        return found if status == 200 else None

    def stands(self, path: str) -> bool:
        """Whether the object exists, and nobody has deleted it."""
        found = self.read(path)
        return found is not None and "deletionTimestamp" not in found["metadata"]

    def patch(self, path: str, **metadata: Any) -> None:
        assert self.admin.request("PATCH", path, {"metadata": metadata}, content_type=MERGE)[0] == 200

    def create(
        self, path: str, name: str, *owners: str, finalizers: tuple[str, ...] = (), **rest: Any
    ) -> None:
        """An object of somebody else. `owners`: their paths."""
        references = [
            {
                "apiVersion": one["apiVersion"],
                "kind": one["kind"],
                **{key: one["metadata"][key] for key in ("name", "uid")},
            }
            for one in map(self.admin.get, owners)
        ]
        metadata = {"name": name, "ownerReferences": references, "finalizers": finalizers}
        self.admin.create(path, {"metadata": metadata, **rest})


def inside(namespace: str, rest: str = "", group: str = "") -> str:
    return f"{f'/apis/{group}/v1' if group else '/api/v1'}/namespaces/{namespace}/{rest}".rstrip("/")


def namespace(name: str) -> Item:
    return thing("v1", "Namespace", name)


def settings(name: str, **fields: Any) -> Item:
    return thing("v1", "ConfigMap", name, data={"colour": "green"}, **fields)


def definition(group: str) -> Item:
    schema = {"openAPIV3Schema": {"type": "object"}}
    spec = {
        "group": group,
        "scope": "Namespaced",
        "names": {"kind": "Queue", "plural": "queues"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
    }
    return thing("apiextensions.k8s.io/v1", "CustomResourceDefinition", f"queues.{group}", spec=spec)


def service(name: str) -> Item:
    return thing("v1", "Service", name, spec={"selector": {"app": "web"}, "ports": [{"port": 80}]})


KEEP = {"annotations": {"helm.sh/resource-policy": "keep"}}
ROLE = {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]}
APPLICATIONS = {
    "spaces": [
        *map(namespace, ("clean", "claimed", "leased", "leaving", "shared", "joint", "owning", "charted")),
        deployment("clean/web", 2),
        service("clean/web"),
        thing("rbac.authorization.k8s.io/v1", "Role", "clean/reader", rules=[ROLE]),
        *(settings(f"{name}/ours") for name in ("clean", "shared", "joint", "owning")),
        settings("charted/ours", metadata=KEEP),
        definition("used.example"),
    ],
    "neighbour": [namespace("shared"), settings("shared/theirs")],
    "operator": [
        namespace("operator"),
        definition("operator.example"),
        deployment("operator/web"),
        thing("operator.example/v1", "Queue", "operator/orders"),
    ],
    "giver": [namespace("moving"), *(settings(f"moving/{name}") for name in ("stays", "moves", "obsolete"))],
}


@pytest.fixture(scope="module")
def cluster(
    kubernetes_tier: None, kubectl: str, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Cluster]:
    del kubernetes_tier, kubectl
    folder = tmp_path_factory.mktemp("deleting")
    with running([ControlPlane("east", folder / "east", kube_api_qps=500)]) as planes:
        owner = Newcomer(write_kubeconfig(folder / "admin.yaml", planes, user=ADMIN), folder)
        owner.types("failover init east --region east")
        guards = thing("failover/v1alpha1", "Guards", "guards", spec={"soak": "1s"})
        (owner.policies / "guards.yaml").write_text(json.dumps(guards))
        for name, objects in APPLICATIONS.items():
            owner.writes(name, *objects)
        owner.types("failover join east --namespaces && failover deploy spaces operator giver --yes")
        yield Cluster(owner, planes[0])


def test_a_namespace_or_a_definition_goes_only_if_everything_in_it_goes_too(cluster: Cluster) -> None:
    stranger = "/apis/rbac.authorization.k8s.io/v1/clusterroles/view"
    cluster.create(inside("clean", "secrets"), "child", inside("clean", "configmaps/ours"))
    cluster.create(inside("clean", "configmaps"), "grandchild", inside("clean", "secrets/child"))
    cluster.create(inside("claimed", "persistentvolumeclaims"), "theirs", stranger, spec=CLAIM)
    cluster.create(inside("leased", "leases", "coordination.k8s.io"), "leader")
    cluster.create(inside("leaving", "configmaps"), "held", finalizers=(CLEANUP,))
    cluster.admin.request("DELETE", inside("leaving", "configmaps/held"))
    cluster.create(inside("joint", "secrets"), "both", inside("joint", "configmaps/ours"), stranger)
    cluster.create(
        inside("owning", "persistentvolumeclaims"), "disk", inside("owning", "configmaps/ours"), spec=CLAIM
    )
    cluster.create(
        inside("default", "queues", "used.example"), "theirs", apiVersion="used.example/v1", kind="Queue"
    )

    told = " ".join(cluster.owner.types("COLUMNS=250 failover delete spaces --yes").split())

    assert cluster.read(inside("clean")) is None
    assert cluster.read(inside("shared", "configmaps/ours")) is None
    for path, row in {
        inside("claimed"): "Namespace/claimed kept: it still contains PersistentVolumeClaim/claimed/theirs",
        inside("leased"): "Namespace/leased kept: it still contains Lease/leased/leader",
        inside("leaving"): "Namespace/leaving kept: it still contains ConfigMap/leaving/held",
        inside("joint", "secrets/both"): "Namespace/joint kept: it still contains Secret/joint/both",
        inside("owning", "persistentvolumeclaims/disk"): "ConfigMap/owning/ours kept: the object owns",
        inside("charted", "configmaps/ours"): "ConfigMap/charted/ours kept: the object has the annotation",
        inside("shared"): "Namespace/shared handed over to application neighbour",
        f"{DEFINITIONS}/queues.used.example": "kept: it still contains Queue.used.example/default/theirs",
    }.items():
        assert row in told
        assert cluster.stands(path), path


def test_an_operator_outlives_its_custom_resources_and_theirs(cluster: Cluster) -> None:
    queues, operator = (
        inside("operator", "queues", "operator.example"),
        inside("operator", "deployments/web", "apps"),
    )
    cluster.patch(f"{queues}/orders", finalizers=[CLEANUP])
    cluster.create(
        queues,
        "retries",
        f"{queues}/orders",
        finalizers=(CLEANUP,),
        apiVersion="operator.example/v1",
        kind="Queue",
    )
    alive = []

    def clean_up() -> None:
        wait_until(
            lambda: not cluster.stands(f"{queues}/orders"),
            what="the deletion of the Queue",
            timeout_s=90,
            processes=(),
        )
        for name in ("orders", "retries"):
            threading.Event().wait(2)
            alive.append(cluster.stands(operator))
            cluster.admin.request("DELETE", f"{queues}/{name}")
            cluster.patch(f"{queues}/{name}", finalizers=None)

    thread = threading.Thread(target=clean_up)
    thread.start()
    cluster.owner.types("failover delete operator --yes")
    thread.join()
    assert alive == [True, True]
    assert cluster.read(inside("operator")) is cluster.read(f"{DEFINITIONS}/queues.operator.example") is None


def test_an_object_that_has_moved_passes_to_the_other_application(cluster: Cluster) -> None:
    moves = inside("moving", "configmaps/moves")
    uid = cluster.admin.get(moves)["metadata"]["uid"]
    cluster.owner.writes("giver", namespace("moving"), settings("moving/stays"))
    cluster.owner.writes("taker", settings("moving/moves") | {"data": {"colour": "red"}})
    assert "handed over to application taker" in cluster.owner.types(
        "failover deploy giver --yes && COLUMNS=250 failover prune giver --yes"
    )
    assert cluster.read(inside("moving", "configmaps/obsolete")) is None
    cluster.owner.types("failover deploy taker --yes")
    found = cluster.admin.get(moves)
    assert (found["metadata"]["uid"], found["data"]) == (uid, {"colour": "red"})


def test_prune_keeps_what_pods_of_the_earlier_version_use(cluster: Cluster) -> None:
    def reader(name: str, **pod: Any) -> Item:
        item = deployment("hashed/web")
        item["spec"]["progressDeadlineSeconds"] = 3
        item["spec"]["template"]["spec"] |= {"volumes": [{"name": "v", "configMap": {"name": name}}], **pod}
        return item

    def deploys(*items: Item, ends: int = 0) -> None:
        cluster.owner.writes("hashed", namespace("hashed"), *items)
        cluster.owner.types("failover deploy hashed --grant --yes", ends=ends)

    one, two, spare = (settings(f"hashed/{name}") for name in ("one", "two", "spare"))
    deploys(one, spare, reader("one"))
    deploys(two, spare, reader("one"))
    assert "needs ConfigMap/hashed/one" in cluster.owner.types("failover prune hashed --yes", ends=4)
    deploys(one, two, reader("two", schedulerName="absent"), ends=5)
    assert "is not rolled out in east" in cluster.owner.types("failover prune hashed --yes", ends=4)
    assert cluster.stands(inside("hashed", "configmaps/one"))
    deploys(two, reader("two"))
    cluster.owner.types("failover prune hashed --yes")
    assert cluster.read(inside("hashed", "configmaps/one")) is None
