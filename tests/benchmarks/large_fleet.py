"""`failover run` over clusters of 5,000 pods each, all in one kubeconfig; then a region is killed.

Three regions with their vantages and two elsewhere, profile `balanced`, 6.6 changed pods a second in each cluster. Served over HTTPS on
loopback by the lab, with ready-made lists of pods (`big_region`).
"""

import os
import sys
import tempfile
import time
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path
from statistics import quantiles
from typing import Any

from failover.cli import render
from failover.lab.faults import switch
from failover.lab.free_ports import free_ports
from failover.lab.presets import make_lab
from failover.lab.processes import LabProcesses
from failover.lab.topology import Lab, LabCluster
from failover.model.plan import RunKind
from failover.store.reader import NoStore, open_reader
from tests.benchmarks import quiet_cluster
from tests.benchmarks.big_region import write_pages
from tests.benchmarks.figures import Figure
from tests.benchmarks.lab_loss import SHIPPED_TIMING, verdict_s
from tests.benchmarks.stalls import longest

SIZES = (10, 100)
PODS = 5000
WATCHED_S = 45.0
FIGURES = {
    "first": ("first reading of all", "s", 120),
    "age": ("age of an inventory, p99", "s", 15),
    "cpu": ("CPU", "% of a core", 30),
    "memory": ("resident memory", "MiB", 400),
    "stall": ("longest turn of the event loop", "ms", 250),
    "verdict": ("region killed: confirmed verdict", "s", 47),
    "placed": ("region killed: everything placed", "s", 60),
}


@dataclass(slots=True)
class BigLab(LabProcesses):
    """A lab with large clusters and a measured controller."""

    def spawn_region(self, region: str) -> None:
        file = self.folder / f"region-{region}.json"
        file.with_suffix(".sock").unlink(missing_ok=True)
        self._spawn(f"region-{region}", "tests.benchmarks.big_region", [str(file)])

    def _spawn(self, name: str, program: str, arguments: Any) -> None:
        if name == "controller":
            assert program == "failover"
            program, arguments = "tests.benchmarks.stalls", [str(self.stalls), *arguments]
        LabProcesses._spawn(self, name, program, arguments)

    def cpu_s(self) -> float:
        """CPU seconds of the controller so far."""
        fields = Path(f"/proc/{self.running['controller'].pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    @property
    def stalls(self) -> Path:
        return self.folder / "stalls"


def measure() -> list[Figure]:
    """Each size, and how the cost grows with it; then the bytes of a quiet cluster."""
    found = {clusters: _once(clusters) for clusters in SIZES}
    small, large = (found[clusters] for clusters in SIZES)
    growth = [("CPU", "cpu"), ("memory", "memory")]
    return [
        *(figure for clusters, values in found.items() for figure in _figures(clusters, values)),
        *(
            Figure(
                benchmark="large fleet",
                what=f"{what} of {SIZES[1]} clusters by that of {SIZES[0]}",
                unit="x",
                limit=SIZES[1] / SIZES[0],
                values=(large[key] / small[key],),
            )
            for what, key in growth
        ),
        *quiet_cluster.measure(),
    ]


def _figures(clusters: int, values: dict[str, float]) -> list[Figure]:
    name = f"{clusters} clusters of {PODS:,} pods"
    return [
        Figure(benchmark=name, what=what, unit=unit, limit=limit, values=(values[key],))
        for key, (what, unit, limit) in FIGURES.items()
    ]


def _lab(clusters: int) -> Lab:
    ports = free_ports(clusters + 1)
    base = make_lab(applications=[["bench", 3, 2 * clusters]], floor=66)
    regions = base.regions
    return replace(
        base,
        profile="balanced",
        timing=SHIPPED_TIMING,
        clusters=tuple(
            LabCluster(
                name=f"c{number:03d}",
                provider="alpha",
                region=regions[number % len(regions)],
                datacenter=f"d-{regions[number % len(regions)]}",
                address=f"127.0.1.{number + 1}",
                endpoint_port=ports[-1],
                api_port=ports[number],
            )
            for number in range(clusters)
        ),
    )


def _once(clusters: int) -> dict[str, float]:
    """By the keys of FIGURES."""
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        lab, found = BigLab(_lab(clusters), Path(folder)), dict[str, float]()
        try:
            lab.prepare()
            write_pages(Path(folder), PODS)
            lab.start_world()
            began = time.monotonic()
            lab.start_controller()
            lab.start_vantages()
            _until(lab, lambda status: all(one["inventory_at"] for one in status["clusters"]), 300)
            found["first"] = time.monotonic() - began
            _until(lab, _healthy, 240)
            began, ages, used = time.monotonic(), list[float](), lab.cpu_s()
            while time.monotonic() < began + WATCHED_S:
                ages += _ages_s(_status(lab))
                time.sleep(1)
            found |= {
                "cpu": 100 * (lab.cpu_s() - used) / (time.monotonic() - began),
                "age": quantiles(ages, n=100)[-1],
            }
            fault = time.time()
            switch(lab, "region", "north", on=True, options={"silent": False})
            _until(lab, _placed, 240)
            found |= {"placed": time.time() - fault, "verdict": verdict_s(lab, fault)}
            pages = int(Path(f"/proc/{lab.running['controller'].pid}/statm").read_text().split()[1])
            stall, where = longest(lab.stalls, began)
            render.print_message(f"longest turn: {where or 'a short one'}")
            return found | {"stall": 1000 * stall, "memory": pages * os.sysconf("SC_PAGE_SIZE") / 2**20}
        finally:
            lab.stop()


def _status(lab: LabProcesses) -> Any:
    try:
        reader = open_reader(lab.state)
    except NoStore:
        return None
    try:
        return reader.document("status")
    finally:
        reader.close()


def _healthy(status: Any) -> bool:
    return status["warm_up"] is None and all(
        one["verdict"] == "HEALTHY" and one["inventory_at"] for one in status["clusters"]
    )


def _placed(status: Any) -> bool:
    return any(run["run_kind"] == RunKind.EVACUATION and run["state"] == "done" for run in status["runs"])


def _ages_s(status: Any) -> list[float]:
    """When the status was written."""
    now = datetime.fromisoformat(status["at"])
    return [(now - datetime.fromisoformat(one["inventory_at"])).total_seconds() for one in status["clusters"]]


def _until(lab: LabProcesses, what: Any, seconds: float) -> None:
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        status = _status(lab)
        if status and what(status):
            return
        time.sleep(0.5)
    raise SystemExit(f"the fleet did not get there in {seconds} s:\n{lab.log_tail('controller')}")


if __name__ == "__main__":
    for figure in _figures(int(sys.argv[1]), _once(int(sys.argv[1]))):
        print(*figure.row())
