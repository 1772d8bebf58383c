"""The whole rig, seen from the machine: start it, stop it, and read what its name server and receiver know."""

import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.e2e.rig import images, namespaces, programs
from tests.e2e.rig.addresses import NAME_SERVER, REGISTRY, RESOLVER
from tests.e2e.rig.laptop import Laptop, make_folder
from tests.e2e.rig.region import Region
from tests.e2e.rig.waiting import RigError, until

REGIONS = ("east", "west", "central")
"""As in docs/guides/installation.md."""


@dataclass(frozen=True, kw_only=True)
class Notification:
    """`event` is `firing` or `resolved`. `key` names the alert, such as `incident/east`."""

    at: float
    severity: str
    event: str
    key: str
    title: str
    text: str


class Rig:
    """A rig in `folder`, whether this process started it or not."""

    def __init__(self, folder: Path, names: Sequence[str] = REGIONS) -> None:
        self.folder, self.hub, self.laptop = folder, folder / "hub", Laptop(folder)
        self.regions = {
            name: Region(self.laptop, folder / name, name, number) for number, name in enumerate(names, 1)
        }
        self._keeper: subprocess.Popen[bytes] | None = None

    def start(self, hours: float | None = None) -> None:
        """Returns when every cluster's ingress runs. Without `hours`, the rig also ends when this process does."""
        programs.fetch_missing()
        layouts = images.built_images()
        self.folder.mkdir(parents=True)
        self.folder.chmod(0o755)
        for folder in (self.hub, self.laptop.home, self.folder / "bytecode"):
            make_folder(folder)
        images.install_wheel(self.laptop.wheel)
        self._write_kubeconfig()
        self._start_hub([Path(layout.rpartition(":")[0]) for layout in layouts.values()], hours)
        for region in self.regions.values():
            region.start()
        self.push(layouts)
        with ThreadPoolExecutor() as pool:
            list(pool.map(Region.install_addons, self.regions.values()))

    def is_running(self) -> bool:
        """The command line is compared because a pid may have been reused."""
        try:
            command = Path(f"/proc/{int(self.laptop.pid_file.read_text())}/cmdline").read_bytes()
        except OSError, ValueError:
            return False
        return os.fsencode(self.hub) in command.split(b"\0")

    def stop(self) -> None:
        """Kills the rig's process 1, and with it every process, mount and network device. Logs stay."""
        if self.is_running():
            first = int(self.laptop.pid_file.read_text())
            os.kill(first, signal.SIGKILL)
            until("the end of the rig", lambda: not Path(f"/proc/{first}").exists(), every_s=0.2)
        if self._keeper is not None:
            self._keeper.communicate()
        if self.laptop.pid_file.exists():
            for images_folder in (self.hub / "registry", *self.folder.glob("*/lib/containerd")):
                shutil.rmtree(images_folder, ignore_errors=True)

    @contextmanager
    def earlier_release(self, commit: str = images.EARLIER_COMMIT) -> Iterator[None]:
        """Meanwhile `failover` on the laptop is that of `commit`, one for each rig. Its image stays in the registry."""
        checkout, wheel = images.earlier_checkout(commit), self.folder / "earlier-wheel"
        if not wheel.exists():
            images.install_wheel(wheel, checkout)
            self.push({images.EARLIER_IMAGE.partition("/")[2]: f"{checkout}/build/image:earlier"})
        present = self.laptop.variables["PYTHONPATH"]
        self.laptop.variables["PYTHONPATH"] = f"{wheel}:{present}"
        try:
            yield
        finally:
            self.laptop.variables["PYTHONPATH"] = present

    def addresses(self, name: str, server: str = NAME_SERVER) -> list[str]:
        """The A records of a DNS name, as `dig` gets them from BIND or from another server."""
        return sorted(self.laptop.type(f"dig +short @{server} {name} A").split())

    def published(self, name: str) -> list[str]:
        """The regions to which BIND sends the clients of a DNS name."""
        addresses = self.addresses(name)
        return [region.name for region in self.regions.values() if any(map(region.has_address, addresses))]

    def notifications(self) -> list[Notification]:
        """What the receiver has got, in order. A repeated delivery counts once."""
        found: dict[str, Notification] = {}
        for line in (self.hub / "notifications.jsonl").read_text().split("\n")[:-1]:
            entry = json.loads(line)
            data = entry["body"]["data"]
            fields = {name: data[name] for name in ("severity", "event", "title")}
            key = data["key"].split("/", 2)[2]
            found.setdefault(
                entry["id"], Notification(at=entry["at"], key=key, text=json.dumps(data), **fields)
            )
        return list(found.values())

    def _write_kubeconfig(self) -> None:
        each = [region.make_credentials() for region in self.regions.values()]
        lists = {
            key: [entry for one in each for entry in one[key]] for key in ("clusters", "users", "contexts")
        }
        self.laptop.write(".kube/config", json.dumps(each[0] | lists, indent=1), 0o600)

    def _start_hub(self, layouts: Sequence[Path], hours: float | None) -> None:
        visible = (
            self.folder,
            images.CHECKOUT,
            programs.CACHE,
            Path(sys.prefix),
            Path(sys.base_prefix),
            *layouts,
        )
        hub = [
            sys.executable,
            "-m",
            "tests.e2e.rig.inside.hub",
            str(self.hub),
            *([str(hours)] if hours else []),
        ]
        enter = [sys.executable, "-B", namespaces.__file__, str(self.laptop.pid_file), *map(str, visible)]
        with (log := self.folder / "hub.log").open("wb") as output:
            keeper = self._keeper = subprocess.Popen(
                [*enter, "--", "tini-static", "--", *hub],
                cwd="/",
                env=self.laptop.variables,
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        until("the hub", lambda: (self.hub / "ready").exists() or keeper.poll() is not None, every_s=0.2)
        if keeper.poll() is not None:
            raise RigError(
                "The rig could not start. It needs user namespaces, overlayfs, veth, bridge, br_netfilter and "
                f"nftables in the kernel. Its last words:\n{log.read_text()[-2000:]}"
            )
        until("the resolver", lambda: self.laptop.attempt(f"dig @{RESOLVER} test").returncode == 0, 60)

    def push(self, layouts: Mapping[str, str]) -> None:
        options = (
            f"--insecure-policy --tmpdir {self.hub} copy --quiet --retry-times 5 --dest-tls-verify=false"
        )
        for name, layout in layouts.items():
            self.laptop.type(f"skopeo {options} oci:{layout} docker://{REGISTRY}/{name}")


@contextmanager
def running_rig(folder: Path, names: Sequence[str] = REGIONS) -> Iterator[Rig]:
    """`folder` must not exist yet."""
    rig = Rig(folder, names)
    try:
        rig.start()
        yield rig
    finally:
        rig.stop()
