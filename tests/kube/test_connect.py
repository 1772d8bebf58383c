"""Opening a fleet's clusters: one bad kubeconfig costs no other, and what will soon go wrong is told."""

import base64
import json
import os
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.authority import new_authority, pem_of
from failover.controller.clock import SystemClock
from failover.kube import access_warnings, open_clusters
from failover.kube.connection import files
from failover.model.policy import Policy
from failover.policy import load
from tests.kube.servers import client_certificate
from tests.probes.servers import Authority

NOW = datetime.now(UTC)


def fleet(folder: Path, **clusters: Any) -> Policy:
    """A policy with these clusters, each a context in one kubeconfig. A value: the user's fields."""
    entries = {
        "clusters": [{"name": name, "cluster": {"server": f"https://{name}:6443"}} for name in clusters],
        "users": [{"name": name, "user": user} for name, user in clusters.items()],
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}} for name in clusters],
    }
    (folder / "kube").mkdir(exist_ok=True)
    (folder / "kube" / "config").write_text(yaml.safe_dump(entries))
    members = [
        {
            "name": name,
            "endpoint": {"ipv4": [f"192.0.2.{number}"]},
            "access": {"kubeconfig": "kube/config", "context": name},
        }
        for number, name in enumerate(clusters, 1)
    ]
    spec = {
        "providers": [
            {"name": "p", "regions": [{"name": "r", "datacenters": [{"name": "d", "clusters": members}]}]}
        ]
    }
    spec["vantages"] = [{"name": "control", "controller": True}]
    document = {"apiVersion": "failover/v1alpha1", "kind": "Fleet", "metadata": {"name": "f"}, "spec": spec}
    (folder / "fleet.yaml").write_text(yaml.safe_dump(document))
    return load(folder).policy


def token(**claims: float) -> str:
    """A JWT, as far as we read it."""
    return f"a.{base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip('=')}.c"


def test_one_bad_entry_costs_no_other_cluster(tmp_path: Path) -> None:
    policy = fleet(tmp_path, good={"token": "t"}, bad={"exec": {"command": 7}}, odd={"exec": []}, none={})
    found, problems = open_clusters(policy, SystemClock())
    assert list(found) == ["good"]
    assert list(problems) == ["bad", "odd", "none"]


def test_a_file_is_parsed_once_for_all_its_clusters_and_again_when_it_changed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    parsed = []
    monkeypatch.setattr(files, "decode_text", lambda data: parsed.append(1) or data.decode())
    policy = fleet(tmp_path, **{f"c{number}": {"token": "t"} for number in range(50)})
    found, _ = open_clusters(policy, SystemClock())
    again, _ = open_clusters(policy, SystemClock(), found)
    assert len(parsed) == 1
    assert all(again[name] is cluster for name, cluster in found.items())
    fleet(tmp_path, **{f"c{number}": {"token": "new" if number == 7 else "t"} for number in range(50)})
    again, _ = open_clusters(policy, SystemClock(), found)
    assert len(parsed) == 2
    assert [name for name, cluster in found.items() if again[name] is not cluster] == ["c7"]


def test_a_kubeconfig_that_is_cut_off_serves_as_it_was_and_is_told(tmp_path: Path) -> None:
    policy = fleet(tmp_path, a={"token": "t"}, b={"token": "t"})
    found, _ = open_clusters(policy, SystemClock())
    path = tmp_path / "kube" / "config"
    os.truncate(path, path.stat().st_size // 2)
    again, problems = open_clusters(policy, SystemClock(), found)
    assert again == found
    told = list(access_warnings(again, problems, NOW))
    assert [item.code for item in told] == ["kubeconfig-unreadable"] * 2
    assert all("stays in use" in item.sentence for item in told)


def test_credentials_that_end_soon_are_told(tmp_path: Path) -> None:
    at = NOW.timestamp()
    (tmp_path / "kube").mkdir()
    (tmp_path / "kube" / "token").write_text(token(iat=at - 29 * 86400, exp=at + 86400))
    policy = fleet(
        tmp_path,
        certificate=client_certificate(Authority(), expired=False),
        token={"token": token(iat=at - 29 * 86400, exp=at + 86400)},
        file={"tokenFile": "token"},
        fresh={"token": token(iat=at, exp=at + 30 * 86400)},
        daily={"token": token(iat=at - 12 * 3600, exp=at + 12 * 3600)},
    )
    found, problems = open_clusters(policy, SystemClock())
    assert not problems
    told = {item.cluster: item.sentence for item in access_warnings(found, {}, NOW)}
    assert set(told) == {"certificate", "token", "file"}
    assert f"{NOW + timedelta(days=1):%Y-%m-%d}" in told["token"]


@pytest.mark.parametrize(("days", "pages"), [(100, []), (50, [False]), (10, [True])])
def test_a_clusters_ca_warns_and_then_pages_before_it_ends(
    days: int, pages: list[bool], tmp_path: Path
) -> None:
    policy, life = fleet(tmp_path, a={"token": "t"}), timedelta(days=3650)
    bundle = pem_of(new_authority("ca", one).certificate for one in (life, timedelta(days=1)))
    config = yaml.safe_load((path := tmp_path / "kube" / "config").read_text())
    config["clusters"][0]["cluster"]["certificate-authority-data"] = base64.b64encode(bundle).decode()
    path.write_text(yaml.safe_dump(config))
    found, _ = open_clusters(policy, SystemClock())
    told = list(access_warnings(found, {}, NOW + life - timedelta(days=days)))
    assert [one.page for one in told if "CA certificate" in one.sentence] == pages


def test_two_contexts_for_one_api_server_are_told(tmp_path: Path) -> None:
    policy = fleet(tmp_path, a={"token": "t"}, b={"token": "t"})
    path = tmp_path / "kube" / "config"
    path.write_text(path.read_text().replace("https://b:", "https://a:"))
    found, _ = open_clusters(policy, SystemClock())
    assert [item.code for item in access_warnings(found, {}, NOW)] == ["same-cluster"]
