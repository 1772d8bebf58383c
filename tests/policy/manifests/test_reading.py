"""A folder of plain Kubernetes YAML, as people and programs write it, becomes the objects of an application."""

import json
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from failover.model.ids import ClusterName
from failover.model.policy import WorkloadRef
from failover.policy import find_ignored_files, load
from tests.policy.manifests.web import CONFIG, NGINX, POLICY, WEB, objects, told, web_at, write

EU_A, EU_B, AP = (ClusterName(name) for name in ("west", "west-2", "central"))


def test_the_folder_becomes_objects_in_the_order_of_creation_and_workloads_of_the_application(
    tmp_path: Path,
) -> None:
    result = load(web_at(tmp_path))
    made = result.manifests[WEB]
    config, nginx = made.objects
    assert made.clusters == (EU_A, EU_B, AP)
    assert (str(config.ref), str(nginx.ref)) == ("ConfigMap/shop/pages", "ReplicaSet/shop/nginx")
    assert nginx.replicas == 9
    assert "replicas" not in json.loads(nginx.body)["spec"]
    assert config.body == (
        '{"apiVersion":"v1","data":{"greeting":"hello"},"kind":"ConfigMap","metadata":{"name":"pages","namespace":"shop"}}'
    )
    assert nginx.place == f"{tmp_path}/web/nginx.yaml:1"
    (workload,) = result.policy.application(WEB).workloads
    assert workload.ref == WorkloadRef(object_kind="ReplicaSet", namespace="shop", name="nginx")
    assert [(rule.cluster, rule.weight) for rule in workload.placement] == [(EU_A, 2), (EU_B, 2), (AP, 1)]


def test_the_generation_covers_workloads_and_no_bodies(tmp_path: Path) -> None:
    before = load(web_at(tmp_path)).policy.generation
    write(tmp_path, "web/pages.yaml", CONFIG.replace("hello", "good morning"))
    write(tmp_path, "web/nginx.yaml", NGINX.replace("replicas: 9", "replicas: 15"))
    assert load(tmp_path).policy.generation == before
    write(tmp_path, "web/nginx.yaml", NGINX.replace("name: nginx, namespace", "name: caddy, namespace"))
    assert load(tmp_path).policy.generation != before


def test_an_entry_under_workloads_says_how_a_workload_of_the_manifests_is_placed(tmp_path: Path) -> None:
    entry = "  workloads: [{kind: ReplicaSet, namespace: shop, name: nginx, placement: [{cluster: east}]}]\n"
    result = load(web_at(tmp_path, entry))
    (workload,) = result.policy.application(WEB).workloads
    assert [rule.cluster for rule in workload.placement] == ["east"]
    assert ClusterName("east") in result.manifests[WEB].clusters


def mounted(folder: Path) -> None:
    """As Kubernetes mounts a ConfigMap of its own at `web/`."""
    web, data = folder / "web", folder / "web" / "..2026_01_01"
    data.mkdir()
    for path in list(web.glob("*.yaml")):
        path.rename(data / path.name)
        path.symlink_to(f"..data/{path.name}")
    (web / "..data").symlink_to(data.name)


def everything(change: Callable[[str], str | bytes]) -> Callable[[Path], None]:
    def rewrite(folder: Path) -> None:
        for name, text in (("nginx", NGINX), ("pages", CONFIG)):
            write(folder, f"web/{name}.yaml", change(text))

    return rewrite


def as_a_list(folder: Path) -> None:
    items = [json.loads(one.body) for one in load(folder).manifests[WEB].objects]
    items[1]["spec"]["replicas"] = 9
    for path in (folder / "web").iterdir():
        path.unlink()
    write(
        folder, "web/all.json", json.dumps({"apiVersion": "v1", "kind": "List", "items": items}, indent="\t")
    )


def moved(folder: Path) -> None:
    write(folder, "web/deep/er/pages.YML", CONFIG)
    (folder / "web/pages.yaml").unlink()


def exported(folder: Path) -> None:
    """As `kubectl get -o yaml` writes it."""
    write(
        folder,
        "web/pages.yaml",
        CONFIG.replace("namespace: shop", "namespace: shop, uid: 12, resourceVersion: '7'"),
    )


@pytest.mark.parametrize(
    "change",
    [
        everything(lambda text: text.encode("utf-8-sig")),
        everything(lambda text: text.encode("utf-16")),
        everything(lambda text: text.replace("\n", "\r\n")),
        everything(lambda text: text.replace("  name", "\u00a0 name")),
        everything(lambda text: "---\n# a comment\n---\n" + text + "---\n"),
        everything(lambda text: text + "status: {}\n"),
        mounted,
        as_a_list,
        moved,
        exported,
        lambda folder: write(folder, "web/pages.yaml~", "{"),
        lambda folder: write(folder, "web/.#pages.yaml", "{"),
        lambda folder: write(folder, "web/README.md", "{"),
        lambda folder: write(folder, "web/values.yaml", "replicaCount: 2\nimage: {tag: 1.0}\n"),
        lambda folder: write(folder, "web/patch.json", '[{"op": "remove", "path": "/spec"}]'),
        lambda folder: write(folder, "web/skaffold.yaml", "apiVersion: skaffold/v4\nkind: Config\n"),
        everything(lambda text: text + "---\n{}\n---\nnull\n---\nkind: List\nitems:\n"),
    ],
)
def test_the_same_objects_are_read_however_they_are_saved(
    tmp_path: Path, change: Callable[[Path], None]
) -> None:
    web_at(tmp_path)
    before = {name: (one.body, one.replicas) for name, one in objects(tmp_path).items()}
    change(tmp_path)
    assert {name: (one.body, one.replicas) for name, one in objects(tmp_path).items()} == before


def test_plain_texts_are_read_as_kubectl_reads_them(tmp_path: Path) -> None:
    secret = "{secretName: tls, defaultMode: 0440, optional: yes}"
    volumes = f"      volumes: [{{name: keys, secret: {secret}}}]\n      priority: 1.0\n"
    nginx = objects(web_at(tmp_path, nginx=NGINX + volumes))["ReplicaSet/shop/nginx"]
    spec = json.loads(nginx.body)["spec"]["template"]["spec"]
    assert spec["volumes"][0]["secret"] == {"secretName": "tls", "defaultMode": 0o440, "optional": True}
    assert repr(spec["priority"]) == "1"


def test_overrides_change_the_bodies_of_their_clusters(tmp_path: Path) -> None:
    more = """\
  overrides:
    - where: provider/own-machines
      object: ReplicaSet/shop/nginx
      set: {"spec.template.spec.containers[nginx].image": "mirror/nginx:1.29", "metadata.labels[example.com/place]": here}
    - {where: region/eu-west, object: ConfigMap/shop/pages, set: {data.greeting: null, data.colour: red}}
    - {where: west-2, object: ConfigMap/shop/pages, set: {data.colour: blue}}
"""
    found = objects(web_at(tmp_path, more))
    nginx, pages = found["ReplicaSet/shop/nginx"], found["ConfigMap/shop/pages"]
    assert [cluster for cluster, _ in nginx.varied] == [AP]
    body = json.loads(nginx.body_at(AP))
    assert body["spec"]["template"]["spec"]["containers"][0]["image"] == "mirror/nginx:1.29"
    assert body["metadata"]["labels"] == {"example.com/place": "here"}
    assert (
        json.loads(nginx.body_at(EU_A))["spec"]["template"]["spec"]["containers"][0]["image"] == "nginx:1.29"
    )
    colours = {cluster: json.loads(pages.body_at(cluster))["data"] for cluster in (EU_A, EU_B, AP)}
    assert colours == {EU_A: {"colour": "red"}, EU_B: {"colour": "blue"}, AP: {"greeting": "hello"}}


def test_an_autoscaler_owns_the_replicas(tmp_path: Path) -> None:
    scaler = (
        "apiVersion: autoscaling/v2\nkind: HorizontalPodAutoscaler\nmetadata: {name: nginx, namespace: shop}\n"
        "spec: {scaleTargetRef: {apiVersion: apps/v1, kind: ReplicaSet, name: nginx}, maxReplicas: 9}\n"
    )
    folder = web_at(tmp_path, nginx=NGINX, scaler=scaler)
    assert objects(folder)["ReplicaSet/shop/nginx"].replicas is None
    (warning,) = [item for item in load(folder).warnings if "nginx.yaml" in item.file]
    assert "spec.replicas: warning: is ignored: HorizontalPodAutoscaler/shop/nginx" in str(warning)


def test_the_folder_is_not_read_as_policies_also_where_the_fleet_names_the_one_above(tmp_path: Path) -> None:
    web_at(tmp_path)
    fleet = (tmp_path / "fleet.yaml").read_text()
    (tmp_path / "fleet.yaml").write_text(fleet.replace("\nspec:\n", "\nspec:\n  folders: [apps]\n", 1))
    write(tmp_path, "apps/shop.yaml", POLICY.replace("name: web", "name: more").replace("web/", "manifests"))
    write(tmp_path, "apps/manifests/cache.yaml", NGINX.replace("nginx", "cache"))
    write(tmp_path, "apps/manifests/broken.yaml", "{{ if")
    write(tmp_path, "web/stray.yaml", POLICY)
    result = load(tmp_path)
    assert "policy document (Application)" in "".join(told(tmp_path, result))
    assert list(result.manifest_problems) == ["more", WEB]
    assert not [item for item in result.left_out if "manifests" in item.file]
    assert not find_ignored_files(tmp_path, result.files, result.manifest_folders)


def test_an_application_of_1000_objects_loads_in_about_a_second(tmp_path: Path) -> None:
    many = "---\n".join(NGINX.replace("name: nginx, n", f"name: nginx-{number}, n") for number in range(1000))
    folder = web_at(tmp_path, nginx=many)
    began = time.process_time()
    assert len(load(folder).manifests[WEB].objects) == 1000
    assert time.process_time() - began < 2
