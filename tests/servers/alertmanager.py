"""A real Alertmanager on loopback, without gossip."""

import json
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import yaml

from failover.lab.free_ports import free_ports

from .process import Process, kill_all, wait_until

GUIDE = Path(__file__).parents[2] / "docs/guides/notifications.md"


def find_alertmanager() -> str | None:
    """Debian names it `prometheus-alertmanager`."""
    return shutil.which("prometheus-alertmanager") or shutil.which("alertmanager")


def active_alerts(url: str) -> list[dict[str, Any]]:
    with urlopen(f"{url}/api/v2/alerts", timeout=10) as answer:
        return list(json.load(answer))


def from_the_manual(key: str) -> dict[str, Any]:
    """The YAML block of the guide to notifications that begins with this key."""
    (block,) = re.findall(rf"```yaml\n( *{key}:.*?)```", GUIDE.read_text(), re.DOTALL)
    return dict(yaml.safe_load(block))


@contextmanager
def running_alertmanager(folder: Path, **pager: list[dict[str, Any]]) -> Iterator[str]:
    """Yields its URL. It has the manual's route under kube-prometheus-stack's default route. `pager`: the receiver's fields."""
    folder.mkdir(parents=True)
    route = {"receiver": "null", "group_by": ["namespace"], "group_wait": "30s", "group_interval": "5m"}
    config = {
        "route": route | from_the_manual("route")["route"],
        "receivers": [{"name": "null"}, {"name": "pager", **pager}],
    }
    (folder / "config.yaml").write_text(json.dumps(config))
    address = f"127.0.0.1:{free_ports(1)[0]}"
    options = (
        "--config.file=config.yaml",
        "--storage.path=.",
        f"--web.listen-address={address}",
        "--cluster.listen-address=",
    )
    process = Process("alertmanager", [str(find_alertmanager()), *options], folder=folder)

    def answers() -> bool:
        try:
            return active_alerts(f"http://{address}") == []
        except OSError:
            return False

    try:
        process.start()
        wait_until(answers, what="Alertmanager", timeout_s=60, processes=[process])
        yield f"http://{address}"
    finally:
        kill_all([process])
