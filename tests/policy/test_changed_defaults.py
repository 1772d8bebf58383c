"""Each row of the table names the applications that it changes, and no longer once they state what they want."""

import json
from copy import deepcopy
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.policy import load
from failover.policy.bundle import Bundle, bundle_of
from failover.policy.changed_defaults import CHANGED_DEFAULTS, NAMES, effects_on, facts_of
from failover.policy.confinement import load_bundle

CLUSTERS = ("east", "west")
REGIONS = [
    {
        "name": f"region-{name}",
        "datacenters": [
            {
                "name": f"{name}-a",
                "clusters": [
                    {
                        "name": name,
                        "endpoint": {"ipv4": [f"192.0.2.{number}"]},
                        "access": {"kubeconfig": "kubeconfig"},
                    }
                ],
            }
        ],
    }
    for number, name in enumerate(CLUSTERS, 1)
]
ACTIVE = [{"cluster": "east"}, {"cluster": "west"}]
STANDBY = [{"cluster": "east"}, {"cluster": "west", "group": 1}]
WEB = {"kind": "Deployment", "namespace": "shop", "name": "web"}
PROMOTE = {"name": "promote", "at": "promote", "job": "shop/promote"}
FOLLOW = {"name": "follow", "at": "after", "in": "source", "job": "shop/follow"}
RECOVERY = {"rpo": "15m", "report": "shop/report", "backup": "shop/backup", "restore": "shop/restore"}
POD = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "registry.test/job:1"}]}
CRON_JOB = {
    "apiVersion": "batch/v1",
    "kind": "CronJob",
    "metadata": {"name": "invoices", "namespace": "shop"},
    "spec": {"schedule": "0 1 * * *", "jobTemplate": {"spec": {"template": {"spec": POD}}}},
}


def document(kind: str, name: str, spec: dict[str, Any]) -> dict[str, Any]:
    return {"apiVersion": "failover/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def shop(name: str = "shop", **fields: Any) -> dict[str, Any]:
    return document(
        "Application", name, {"onShortage": "partial", "placement": STANDBY, "workloads": [WEB]} | fields
    )


def write_policy(folder: Path, *documents: dict[str, Any]) -> Path:
    fleet = {
        "providers": [{"name": "cloud", "regions": REGIONS}],
        "vantages": [{"name": "here", "controller": True}],
    }
    folder.mkdir(exist_ok=True)
    (folder / "fleet.yaml").write_text(yaml.safe_dump(document("Fleet", "test", fleet)))
    (folder / "more.yaml").write_text(
        "---\n".join(yaml.safe_dump(json.loads(json.dumps(one))) for one in documents)
    )
    (folder / "kubeconfig").write_text(
        "{apiVersion: v1, kind: Config, clusters: [], users: [], contexts: []}"
    )
    return folder


def pushed(folder: Path, *documents: dict[str, Any]) -> Bundle:
    return bundle_of(load(write_policy(folder, *documents), elsewhere=True), folder, b"")


def named(bundle: Bundle) -> dict[str, tuple[str, ...]]:
    facts = facts_of(bundle, load_bundle(bundle))
    return {
        effect.default.name: effect.parts for known in facts for effect in effects_on(known, CHANGED_DEFAULTS)
    }


def test_the_names_are_distinct_words() -> None:
    assert sorted(set(" ".join(NAMES).split())) == sorted(NAMES)


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, {}),
        ({"steps": [FOLLOW]}, {"source-steps-run-later": ("step follow",)}),
        ({"steps": [FOLLOW | {"ifLost": "skip"}]}, {"skipped-steps-ask": ("step follow",)}),
        ({"steps": [PROMOTE]}, {"skipped-steps-ask": ("step promote",)}),
        ({"steps": [FOLLOW | {"always": True}]}, {}),
        ({"steps": [PROMOTE, FOLLOW | {"ifLost": "later"}]}, {}),
        ({"steps": [PROMOTE, FOLLOW | {"ifLost": "skip"}]}, {"skipped-steps-ask": ("step follow",)}),
        (
            {"placement": ACTIVE, "steps": [FOLLOW | {"ifLost": "later"}]},
            {"failback-without-source-asks": ("step follow",)},
        ),
        ({"placement": ACTIVE, "steps": [FOLLOW | {"ifLost": "later", "during": "drain"}]}, {}),
        (
            {"steps": [PROMOTE | {"during": "failover"}, FOLLOW | {"ifLost": "later"}]},
            {"move-without-promotion-asks": ("a drain", "a failback")},
        ),
        (
            {
                "steps": [
                    PROMOTE | {"during": "failover"},
                    PROMOTE | {"name": "swap", "during": ["drain", "failback"]},
                    FOLLOW | {"ifLost": "later"},
                ]
            },
            {},
        ),
        (
            {"workloads": [WEB | {"volumes": "restored", "recovery": RECOVERY}]},
            dict.fromkeys(("first-restore-asks", "missed-rpo-pages"), ("deployment/shop/web",)),
        ),
    ],
)
def test_steps_and_restores(tmp_path: Path, fields: dict[str, Any], expected: dict[str, Any]) -> None:
    assert named(pushed(tmp_path, shop(**fields))) == expected


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"promote": "when-fenced"}, set()),
        ({"rpo": "5s"}, {"missed-rpo-pages"}),
        ({"rpo": "60s", "promote": "when-fenced"}, {"missed-rpo-pages"}),
        ({"rpo": "5s", "promote": "when-fenced"}, {"missed-rpo-pages", "rpo-binds-promotions"}),
    ],
)
def test_a_stated_rpo(tmp_path: Path, fields: dict[str, Any], expected: set[str]) -> None:
    members = [{"cluster": name, "namespace": "shop", "name": f"orders-{name}"} for name in CLUSTERS]
    database = document("Database", "orders", {"driver": "cloudnative-pg", "members": members} | fields)
    assert named(pushed(tmp_path, shop(databases=[{"name": "orders"}]), database)).keys() == expected


@pytest.mark.parametrize(
    ("fields", "has_ipv6", "expected"),
    [
        ({}, True, {"aaaa-moves-too", "records-keep-their-ttl"}),
        ({"ttl": "60s"}, False, set()),
        ({"type": "A", "ttl": "60s"}, True, set()),
    ],
)
def test_dns_names(tmp_path: Path, fields: dict[str, Any], has_ipv6: bool, expected: set[str]) -> None:
    server = {"address": "192.0.2.53"}
    zone = {"apex": "example.test", "primary": server, "authoritative": [server], "tsigKeyFile": "kubeconfig"}
    names = [{"name": "shop.example.test", "publish": "first"} | fields]
    if has_ipv6:
        names[0]["endpoints"] = {"east": {"ipv4": ["192.0.2.9"], "ipv6": ["2001:db8::9"]}}
    zone_document = document("DNSZone", "main", zone)
    assert named(pushed(tmp_path, shop(dns=names, connectionDrain="0s"), zone_document)).keys() == expected
    unstated = named(pushed(tmp_path, shop(dns=names), zone_document))
    assert unstated.keys() == {*expected, "moves-spare-connections"}


@pytest.mark.parametrize(
    ("fields", "is_adaptive", "is_named"),
    [
        ({"mode": "auto"}, True, True),
        ({"mode": "auto", "traffic": "adaptive"}, True, False),
        ({"mode": "auto", "traffic": "after-capacity"}, False, False),
        ({"mode": "auto", "steps": [PROMOTE, FOLLOW]}, False, False),
        ({"mode": "recommend"}, False, False),
    ],
)
def test_traffic_is_adaptive_where_it_is_allowed(tmp_path, fields, is_adaptive, is_named) -> None:
    server = {"address": "192.0.2.53"}
    zone = {"apex": "example.test", "primary": server, "authoritative": [server], "tsigKeyFile": "kubeconfig"}
    names = [{"name": "shop.example.test", "publish": "first"}]
    file = write_policy(tmp_path, shop(dns=names, **fields), document("DNSZone", "main", zone)) / "fleet.yaml"
    fleet = yaml.safe_load(file.read_text())
    references = [
        {"name": f"r{number}", "address": f"192.0.2.{number}", "port": 443} for number in (101, 102, 103)
    ]
    fleet["spec"]["vantages"] = [
        {"name": name, "controller": True, "references": deepcopy(references)} for name in ("a", "b", "c")
    ]
    for region in fleet["spec"]["providers"][0]["regions"]:
        region["datacenters"][0]["clusters"][0]["fence"] = "best-effort"
    file.write_text(yaml.safe_dump(fleet))
    bundle = bundle_of(load(tmp_path, elsewhere=True), tmp_path, b"")
    assert (load_bundle(bundle).policy.applications[0].traffic == "adaptive") is is_adaptive
    assert ("traffic-is-adaptive" in named(bundle)) is is_named


def with_manifest(folder: Path, item: dict[str, Any], **fields: Any) -> Bundle:
    (folder / "objects").mkdir()
    (folder / "objects/item.yaml").write_text(yaml.safe_dump(item))
    return pushed(folder, shop(manifests="objects", workloads=[], **fields))


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, {"cron-jobs-need-jobs"}),
        ({"jobs": "each"}, set()),
        ({"jobs": {"shop/invoices": "each"}}, set()),
        ({"jobs": "once"}, {"cron-jobs-await-suspension"}),
        ({"jobs": "once", "resumeCronJobs": "when-silent"}, set()),
        ({"placement": ACTIVE[:1]}, set()),
    ],
)
def test_cron_jobs(tmp_path: Path, fields: dict[str, Any], expected: set[str]) -> None:
    assert named(with_manifest(tmp_path, CRON_JOB, **fields)).keys() == expected


def test_a_hook_that_an_earlier_release_has_stored(tmp_path: Path) -> None:
    item = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "farewell", "namespace": "shop"}}
    bundle = with_manifest(tmp_path, item | {"data": {"argocd.argoproj.io": "argocd.argoproj.io/hook"}})
    assert named(bundle) == {}
    (manifests,) = bundle.manifests
    body = json.loads(manifests.objects[-1].body)
    body["metadata"]["annotations"] = {"argocd.argoproj.io/hook": "PostDelete"}
    objects = (*manifests.objects[:-1], replace(manifests.objects[-1], body=json.dumps(body)))
    stored = replace(bundle, manifests=(replace(manifests, objects=objects),))
    assert named(stored) == {"argo-hooks-count": ("ConfigMap/farewell",)}


@pytest.mark.parametrize(
    ("probe", "expected"),
    [
        ({"kind": "http"}, ("its probe", "the probe of east", "the probe of west")),
        ({"kind": "http", "port": 443}, None),
        ({"kind": "tcp"}, None),
    ],
)
def test_an_http_probe_without_a_port_is_named(
    tmp_path: Path, probe: dict[str, Any], expected: object
) -> None:
    file = write_policy(tmp_path, shop(probe=probe)) / "fleet.yaml"
    fleet = yaml.safe_load(file.read_text())
    for region in fleet["spec"]["providers"][0]["regions"]:
        region["datacenters"][0]["clusters"][0]["probe"] = dict(probe)
    file.write_text(yaml.safe_dump(fleet))
    assert (
        named(bundle_of(load(tmp_path, elsewhere=True), tmp_path, b"")).get("http-probes-port-80") == expected
    )
