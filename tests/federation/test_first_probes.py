"""`failover init` reads routes and autoscalers from the lab's API servers, and tries probes at a real server on loopback."""

import asyncio
import json
from pathlib import Path
from typing import Any

import yaml

from tests.federation.newcomer import Newcomer, deployment, thing
from tests.probes.servers import HOST, site
from tests.support.shop import Shop

CLUSTERS = ("north-1", "south-1")
GATEWAY_API = "gateway.networking.k8s.io/v1"
CUSTOM_KINDS = {"Gateway": GATEWAY_API, "HTTPRoute": GATEWAY_API, "ScaledObject": "keda.sh/v1alpha1"}


def definition(kind: str, api_version: str) -> dict[str, Any]:
    group, version = api_version.split("/")
    spec = {
        "group": group,
        "scope": "Namespaced",
        "names": {"kind": kind, "plural": f"{kind.lower()}s"},
        "versions": [{"name": version, "served": True, "storage": True}],
    }
    return thing("apiextensions.k8s.io/v1", "CustomResourceDefinition", f"{kind.lower()}s.{group}", spec=spec)


def application(name: str) -> list[dict[str, Any]]:
    service = thing(
        "v1", "Service", f"{name}/web", spec={"selector": {"app": "web"}, "ports": [{"port": 80}]}
    )
    return [thing("v1", "Namespace", name), deployment(f"{name}/web", 2), service]


def ingress(name: str, port: int) -> dict[str, Any]:
    path = {
        "path": "/",
        "pathType": "Prefix",
        "backend": {"service": {"name": "web", "port": {"number": 80}}},
    }
    return thing(
        "networking.k8s.io/v1",
        "Ingress",
        f"{name}/web",
        spec={"rules": [{"host": f"{name}.test", "http": {"paths": [path]}}]},
        status={"loadBalancer": {"ingress": [{"ip": HOST, "ports": [{"port": port, "protocol": "TCP"}]}]}},
    )


def objects(cluster: str, port: int) -> list[dict[str, Any]]:
    listeners = [{"name": "plain", "protocol": "HTTP", "port": port}]
    route = {
        "parentRefs": [{"name": "main"}],
        "hostnames": ["api.test"],
        "rules": [{"matches": [{"path": {"value": "/v1"}}], "backendRefs": [{"name": "web"}]}],
    }
    status = {"addresses": [{"value": HOST}]}
    return [
        *(one for name in ("api", "blog", "idle", "wiki") for one in application(name)),
        thing(GATEWAY_API, "Gateway", "api/main", spec={"listeners": listeners}, status=status),
        thing(GATEWAY_API, "HTTPRoute", "api/web", spec=route),
        thing("keda.sh/v1alpha1", "ScaledObject", "idle/web", spec={"scaleTargetRef": {"name": "web"}}),
        *(ingress(name, port) for name in ("blog", "idle")),
        *([ingress("wiki", port)] if cluster == "north-1" else []),
    ]


def begin_fleet(newcomer: Newcomer, folder: Path, port: int) -> str:
    for cluster in CLUSTERS:
        for items in ([definition(*one) for one in CUSTOM_KINDS.items()], objects(cluster, port)):
            (folder / "objects.yaml").write_text(
                json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
            )
            newcomer.types(f"kubectl --context {cluster} create --validate=false -f objects.yaml")
    return newcomer.types(f"failover init {' '.join(CLUSTERS)} && failover validate")


async def test_init_writes_the_probes_that_pass_and_says_why_the_others_have_none(tmp_path: Path) -> None:
    shop = await asyncio.to_thread(Shop, tmp_path / "lab", applications=[["shop", 1, 6]])
    try:
        newcomer = Newcomer(shop.lab.folder / "kubeconfig.yaml", tmp_path)
        async with site() as server:
            told = " ".join((await asyncio.to_thread(begin_fleet, newcomer, tmp_path, server.port)).split())
    finally:
        shop.lab.stop()
    texts = {
        name: (newcomer.policies / f"{name}.yaml").read_text() for name in ("api", "blog", "idle", "wiki")
    }
    assert {name: yaml.safe_load(text)["spec"].get("probe") for name, text in texts.items()} == {
        "api": {"kind": "http", "port": server.port, "host": "api.test", "path": "/v1"},
        "blog": {"kind": "http", "port": server.port, "host": "blog.test", "path": "/"},
        "idle": None,
        "wiki": None,
    }
    assert {one.host for one in server.asked} == {"api.test", "blog.test", "wiki.test"}
    assert "south-1: no Ingress or HTTPRoute" in texts["wiki"]
    assert "every cluster that runs them: api, blog." in told
    assert "idle: workload web can scale to zero" in told
