"""Where the session is played: the lab, or three real control planes with BIND. Both hold the files of the page."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from failover.kube.cluster import MERGE
from failover.lab.faults import switch
from failover.lab.processes import LabProcesses
from tests.real.fleet import real_fleet
from tests.servers.kubernetes.controlplane import ADMIN, ControlPlane, running, write_kubeconfig
from tests.support.shop import Shop

PAGE = Path(__file__).parents[2] / "docs/guides/federation.md"
APPLICATIONS = [["shop", 1, 6]]
CLUSTERS = ("north-1", "south-1", "west-1")


@dataclass(frozen=True, slots=True, kw_only=True)
class World:
    """A fleet that is healthy. `kubeconfig`: an administrator's, with a context for each cluster. `lose`: kills a region."""

    lab: LabProcesses | Desk
    kubeconfig: Path
    lose: Callable[[], None]


def write_files(policies: Path, page: str = PAGE.name) -> list[Path]:
    """Write the files that the page shows: each YAML block begins with its name."""
    written = []
    for name, text in re.findall(r"```yaml\n# (\S+)\n(.*?)```", PAGE.with_name(page).read_text(), re.S):
        path = policies / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        written.append(path)
    return written


@contextmanager
def lab_world(folder: Path) -> Iterator[World]:
    """Three simulated clusters."""
    shop = Shop(folder, applications=APPLICATIONS)
    try:
        write_files(shop.lab.policies)
        shop.open()
        yield World(
            lab=shop.lab,
            kubeconfig=folder / "kubeconfig.yaml",
            lose=lambda: switch(shop.lab, "region", "north", on=True),
        )
    finally:
        shop.lab.stop()


@contextmanager
def real_world(folder: Path) -> Iterator[World]:
    """Three control planes with their own schedulers and controllers; only the nodes are simulated (kwok)."""
    with real_fleet(folder, write_more=write_files, applications=APPLICATIONS) as fleet:
        kubeconfig = write_kubeconfig(folder / "admin.yaml", fleet.planes.values(), user=ADMIN)
        yield World(lab=fleet, kubeconfig=kubeconfig, lose=lambda: fleet.lose("north-1"))


@dataclass(frozen=True, slots=True)
class Desk:
    """The folders of somebody who has set up nothing yet."""

    folder: Path

    @property
    def policies(self) -> Path:
        return self.folder / "policies"

    @property
    def state(self) -> Path:
        return self.folder / "state"


@contextmanager
def bare_lab_world(folder: Path) -> Iterator[World]:
    """Three simulated clusters that no controller knows."""
    shop = Shop(folder / "lab", applications=APPLICATIONS)
    try:
        yield World(
            lab=Desk(folder),
            kubeconfig=folder / "lab" / "kubeconfig.yaml",
            lose=lambda: switch(shop.lab, "region", "north", on=True),
        )
    finally:
        shop.lab.stop()


@contextmanager
def bare_real_world(folder: Path) -> Iterator[World]:
    """Three control planes, on which nothing of failover's is set up."""
    planes = [ControlPlane(name, folder / name, kube_api_qps=500) for name in CLUSTERS]
    with running(planes):
        for plane in planes:
            region = {
                f"topology.kubernetes.io/{level}": plane.name.partition("-")[0]
                for level in ("region", "zone")
            }
            for node in plane.admin.get("/api/v1/nodes")["items"]:
                path = f"/api/v1/nodes/{node['metadata']['name']}"
                plane.admin.request("PATCH", path, {"metadata": {"labels": region}}, content_type=MERGE)
        kubeconfig = write_kubeconfig(folder / "admin.yaml", planes, user=ADMIN)
        yield World(lab=Desk(folder), kubeconfig=kubeconfig, lose=planes[0].kill)
