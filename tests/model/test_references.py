"""What an object needs beside it, by its manifest."""

import json

from failover.model.objects import ObjectRef
from failover.model.references import referenced_objects


def needs(group: str, kind: str, spec: object) -> set[str]:
    ref = ObjectRef(group=group, kind=kind, namespace="shop", name="web")
    return {str(item) for item in referenced_objects(ref, json.dumps({"kind": kind, "spec": spec}))}


def test_pods_need_what_they_mount_read_and_pull_with() -> None:
    pod = {
        "serviceAccountName": "web",
        "imagePullSecrets": [{"name": "registry"}],
        "containers": [{"envFrom": [{"configMapRef": {"name": "settings"}}]}],
        "volumes": [
            {"secret": {"secretName": "certificate"}},
            {"persistentVolumeClaim": {"claimName": "disk"}},
        ],
    }
    assert needs("apps", "Deployment", {"template": {"spec": pod}}) == {
        "ServiceAccount/shop/web",
        "Secret/shop/registry",
        "ConfigMap/shop/settings",
        "Secret/shop/certificate",
        "PersistentVolumeClaim/shop/disk",
    }


def test_an_ingress_needs_its_services_and_certificates() -> None:
    backend = {"service": {"name": "front", "port": {"number": 80}}}
    spec = {"tls": [{"secretName": "certificate"}], "rules": [{"http": {"paths": [{"backend": backend}]}}]}
    assert needs("networking.k8s.io", "Ingress", spec) == {"Service/shop/front", "Secret/shop/certificate"}


def test_what_a_config_map_holds_names_nothing() -> None:
    assert needs("", "ConfigMap", {"secretName": "x"}) == set()
