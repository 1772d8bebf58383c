"""A `dns` entry without `zone`."""

import json
from pathlib import Path
from typing import Any

import pytest

from failover.model.errors import PolicyError
from failover.policy import LoadResult, load


def loaded(folder: Path, apexes: dict[str, str], **fields: Any) -> LoadResult:
    server = {"address": "192.0.2.53"}
    zone = {"primary": server, "authoritative": [server], "tsigKeyFile": "key"}
    east = {
        "provider": "own",
        "region": "r",
        "access": {"kubeconfig": "k"},
        "endpoint": {"ipv4": ["192.0.2.1"]},
    }
    shop = {
        "onShortage": "partial",
        "placement": [{"domain": "fleet"}],
        "workloads": [{"namespace": "shop"}],
        "dns": [{"name": "shop.eu.example.test"}, {"name": "example.test"}],
    }
    specs = [
        ("Fleet", "test", {"vantages": [{"name": "control", "controller": True}]}),
        ("Cluster", "east", east),
        ("Application", "shop", shop | fields),
        *(("DNSZone", name, zone | {"apex": apex}) for name, apex in apexes.items()),
    ]
    for kind, name, spec in specs:
        document = {"apiVersion": "failover/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec}
        (folder / f"{name}.yaml").write_text(json.dumps(document))
    return load(folder)


def test_a_name_gets_the_most_specific_zone(tmp_path: Path) -> None:
    (shop,) = loaded(tmp_path, {"all": "example.test", "eu": "eu.example.test"}).policy.applications
    assert [one.zone for one in shop.dns] == ["eu", "all"]


def test_the_names_of_a_draft_wait_for_their_zone_with_one_warning(tmp_path: Path) -> None:
    result = loaded(tmp_path, {"other": "ample.test"})
    assert not result.policy.applications[0].dns
    assert sum("no DNSZone contains shop.eu.example.test" in one.sentence for one in result.warnings) == 1


@pytest.mark.parametrize("fields", [{"mode": "approve"}, {"mode": "auto"}, {"rto": "5m"}])
def test_automation_and_objectives_need_the_zone(tmp_path: Path, fields: dict[str, str]) -> None:
    with pytest.raises(PolicyError, match="no DNSZone contains example"):
        loaded(tmp_path, {"eu": "eu.example.test"}, **fields)
