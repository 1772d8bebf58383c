"""`failover lab up --regions 2`: two regions serve, and the third is a witness."""

import json
import signal
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from failover.lab.etcd import member_arguments
from failover.lab.presets import make_lab
from failover.lab.processes import LabProcesses
from failover.lab.topology import Lab
from failover.lab.truth import answers
from failover.model.endpoints import is_reachable
from failover.policy import load_directory
from tests.lab.test_faults import failover, start

NORTH, SOUTH, WITNESS = "127.0.1.1", "127.0.1.2", "127.0.1.3"


def write_files(lab: Lab, folder: Path) -> LabProcesses:
    processes = LabProcesses(lab, folder)
    try:
        processes.prepare()
    finally:
        processes.stop()
    return processes


@pytest.mark.parametrize(
    "options",
    [
        {"dns": ["rfc2136", "cloudflare", "azure"], "database": True, "etcd": True},
        {"dns": ["route53", "clouddns"], "steer": True},
    ],
)
def test_the_witness_has_a_vantage_and_nothing_for_clients(options: dict[str, Any], tmp_path: Path) -> None:
    lab = make_lab(regions=2, **options)
    policies = write_files(lab, tmp_path).policies
    fleet = load_directory(policies).fleet
    assert fleet.witnesses == ("west-1",)
    assert {cluster.name for cluster in fleet.clusters if is_reachable(cluster)} == {"north-1", "south-1"}
    assert [vantage.controller for vantage in fleet.vantages if vantage.region == "west"] == [
        "etcd" in options
    ]
    assert "west" not in (policies / "applications.yaml").read_text()
    assert json.loads((tmp_path / "region-west.json").read_text())["workloads"] == []
    records = (tmp_path / "names.json").read_text()
    assert (NORTH in records, SOUTH in records, WITNESS in records, "west-1" in records) == (
        True,
        True,
        False,
        False,
    )


def test_three_regions_have_no_witness(tmp_path: Path) -> None:
    lab = make_lab()
    assert lab.serving == lab.clusters
    assert "witnesses" not in (write_files(lab, tmp_path).policies / "fleet.yaml").read_text()


@pytest.mark.parametrize(("regions", "name"), [(2, "west-1"), (3, "west")])
def test_the_etcd_member_of_a_witness_is_named_after_its_cluster(
    regions: int, name: str, tmp_path: Path
) -> None:
    sites = make_lab(regions=regions, etcd=True).sites
    arguments = member_arguments(sites[2], sites, tmp_path)
    assert arguments[arguments.index("--name") + 1] == name
    assert f",{name}=http" in arguments[arguments.index("--initial-cluster") + 1]


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ("--regions 1", "3 regions, or 2 and a witness"),
        ("--regions 4", "3 regions, or 2 and a witness"),
        ("--regions 2 --vantages 3", "--controllers 3 --store etcd"),
    ],
)
def test_an_impossible_lab_is_refused_before_anything_is_written(
    options: str, reason: str, tmp_path: Path
) -> None:
    refused = failover(tmp_path, "lab", "up", *options.split())
    assert (refused.returncode, reason in refused.stderr) == (64, True), refused
    assert list(tmp_path.iterdir()) == []


def until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.5)


def test_a_running_lab_fails_over_and_back_and_outlives_its_witness(tmp_path: Path) -> None:
    folder = tmp_path / "failover-lab"
    state = ("--state", str(folder / "state"))

    def output_of(command: str) -> str:
        return failover(tmp_path, command, *state).stdout

    def lose(*words: str) -> None:
        assert failover(tmp_path, "lab", "fault", "region", *words).returncode == 0

    up = start(tmp_path, "lab", "up", "--regions", "2")
    try:
        assert up.stdout is not None
        assert up.stdout.readline().startswith("export")
        ports = json.loads((folder / "lab.json").read_text())["dns_ports"]
        lab = LabProcesses(replace(make_lab(), dns_ports=tuple(ports)), folder)  # only to ask the name server
        until(lambda: "clusters are healthy" in output_of("status"))
        assert answers(lab, "shop") == (NORTH, SOUTH)

        lose("north")
        until(lambda: answers(lab, "shop") == (SOUTH,))
        lose("north", "--off")
        # The failback is refused until north has been healthy for the `stable` time.
        until(lambda: failover(tmp_path, "failback", "north", "--yes", *state).returncode == 0)
        assert answers(lab, "shop") == (NORTH, SOUTH)

        lose("west")
        until(lambda: "vantage west has not reported" in output_of("status"))
        assert answers(lab, "shop") == (NORTH, SOUTH)
        assert "cannot receive replicas" not in output_of("survivability")
    finally:
        up.send_signal(signal.SIGINT)
        up.communicate(timeout=120)
