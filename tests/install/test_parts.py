"""The parts that need no cluster: edits of policies, the chart's refusals, the units, and processes under a supervisor."""

import json
import os
import subprocess
import sys
import time
import urllib.request
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.lab.free_ports import free_ports
from failover.model.errors import LocalFault
from failover.rendering.releases import render_chart
from failover.shipped import CHART, SYSTEMD
from failover.web.health import STALL_MAX_S, Health
from tests.e2e.rig.images import failover_layout
from tests.notifiers.test_sender import private

THREE = [
    {"name": name, "host": f"{name}.test", "port": 1, "etcdPort": 2, "peerPort": 3}
    for name in ("my-cluster", "b", "c")
]
LIMITED = {"loadBalancerSourceRanges": ["10.0.0.0/8"]}


@pytest.mark.usefixtures("renderers")
@pytest.mark.parametrize(
    ("values", "words"),
    [
        ({"controllers": THREE[:2]}, "two survive"),
        ({"controllers": THREE}, "need etcd.enabled"),
        ({"etcd": {"enabled": True}, "service": LIMITED}, "needs three"),
        ({"vantage": {"enabled": True}}, "a vantage already"),
        ({"controller": {"enabled": False}}, "dashboard.enabled needs"),
        ({"replicas": 3}, "replicas"),
    ],
)
def test_the_chart_refuses_contradictions(values: dict[str, Any], words: str) -> None:
    with pytest.raises(LocalFault, match=words):
        render_chart(values)


@pytest.mark.usefixtures("renderers")
def test_the_chart_holds_no_secret_and_blocks_no_drain() -> None:
    subprocess.run(["helm", "lint", "--strict", CHART], check=True)
    on = {
        name: {"enabled": True}
        for name in ("etcd", "heartbeat", "networkPolicy", "serviceMonitor", "alertRules")
    }
    found = {
        one["kind"]: one
        for one in yaml.safe_load_all(render_chart({"controllers": THREE, "service": LIMITED, **on}))
        if one
    }
    assert not found.keys() & {"Secret", "PodDisruptionBudget"}
    assert found.keys() >= {"NetworkPolicy", "ServiceMonitor", "PriorityClass"}
    assert found["PrometheusRule"]["spec"] == yaml.safe_load((CHART / "files/rules.yaml").read_text())


@pytest.mark.usefixtures("renderers")
@pytest.mark.parametrize("annotations", [{}, {"azure.workload.identity/client-id": "an-identity"}])
def test_pods_with_an_azure_identity_get_the_label_that_it_needs(annotations: dict[str, str]) -> None:
    found = yaml.safe_load_all(render_chart({"serviceAccount": {"annotations": annotations}}))
    (pods,) = [one["spec"]["template"] for one in found if one and one["kind"] == "StatefulSet"]
    assert pods["metadata"]["labels"].get("azure.workload.identity/use") == ("true" if annotations else None)


@pytest.mark.usefixtures("image_tier")
def test_the_units_pass_systemd(tmp_path: Path) -> None:
    for unit in SYSTEMD.iterdir():
        (tmp_path / unit.name).write_text(
            unit.read_text().replace("/usr/local/bin", str(Path(sys.executable).parent))
        )
    done = subprocess.run(
        ["systemd-analyze", "verify", *tmp_path.iterdir()], capture_output=True, text=True, check=False
    )
    assert (done.returncode, "failover" in done.stderr) == (0, False), done.stderr


@pytest.mark.usefixtures("image_tier")
def test_the_image_has_run_time_packages_only(tmp_path: Path) -> None:
    bundle = tmp_path / "bundle"
    subprocess.run(["umoci", "unpack", "--image", failover_layout(), bundle], check=True)
    assert json.loads((bundle / "config.json").read_text())["process"]["user"]["uid"] == 65532
    packages = {one.name for one in (bundle / "rootfs/opt/python/lib/python3.15/site-packages").iterdir()}
    assert "failover" in packages
    assert not packages & {"pytest", "pip", "mypy", "scipy", "tests"}
    assert not (bundle / "rootfs/usr/bin/apt").exists()


def test_liveness_fails_only_when_the_loop_stands_still() -> None:
    assert [Health().answer(path)[0] for path in ("/livez", "/readyz")] == [200, 503]
    assert Health(ready=True, turned_at=time.monotonic() - STALL_MAX_S - 1).answer("/livez")[0] == 503


def test_a_vantage_takes_its_options_from_the_environment(tmp_path: Path) -> None:
    health, nobody = free_ports(2)
    options = {
        "NAME": "attic",
        "CONTROLLER": f"https://127.0.0.1:{nobody}",
        "HEALTH": f"127.0.0.1:{health}",
        "LOG_FORMAT": "json",
    }
    options["TOKEN_FILE"] = str(private(tmp_path / "token", "secret"))
    environment = os.environ | {f"FAILOVER_{key}": value for key, value in options.items()}
    with subprocess.Popen(
        [sys.executable, "-m", "failover", "vantage"], env=environment, stderr=subprocess.PIPE
    ) as process:
        try:
            assert process.stderr is not None
            assert f":{nobody}" in json.loads(process.stderr.readline())["sentence"]
            assert (
                urllib.request.build_opener(urllib.request.ProxyHandler({}))
                .open(f"http://127.0.0.1:{health}/readyz")
                .status
                == 200
            )
        finally:
            process.terminate()
    assert process.returncode == 0
