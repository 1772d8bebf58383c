"""What docs/guides/gitops.md says about Helm, with the real helm."""

import os
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.servers.kubernetes.controlplane import ControlPlane, running

from .manifests import autoscaler, deployment, recipe
from .shop import COUNTED, MOVED, Shop

pytestmark = [
    pytest.mark.usefixtures("renderers"),
    pytest.mark.parametrize("by_server", [True, False], ids=["server-side", "three-way merge"]),
]


def upgrade(shop: Shop, release: int, by_server: bool, *more: str, **spec: Any) -> str:
    """Helm's error, or "". The autoscaler follows the recipe; `spec` goes into each of the `COUNTED`."""
    chart = shop.plane.folder / shop.name
    (chart / "templates").mkdir(parents=True, exist_ok=True)
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
    items = [
        *(deployment(name, release, **spec) for name in COUNTED),
        deployment("api", release),
        autoscaler("api"),
    ]
    (chart / "templates/all.yaml").write_text(
        yaml.safe_dump_all(items) + recipe("Helm").replace('"web"', '"api"')
    )
    flags = (f"--namespace={shop.name}", f"--server-side={str(by_server).lower()}")
    settings = {"KUBECONFIG": str(shop.plane.folder / "admin.kubeconfig"), "HOME": str(shop.plane.folder)}
    command = ["helm", "upgrade", "--install", "shop", str(chart), *flags, *more]
    done = subprocess.run(command, env=os.environ | settings, text=True, capture_output=True, check=False)
    return f"{done.returncode}: {done.stderr}" if done.returncode else ""


def test_the_recipe_scales_to_one_once_and_then_keeps_a_move(
    control_plane: ControlPlane, by_server: bool
) -> None:
    shop = Shop(control_plane)
    assert not upgrade(shop, 1, by_server, replicas=2)
    assert not upgrade(shop, 2, by_server)
    assert shop.counts() == {**dict.fromkeys(COUNTED, 1), "limits": (2, 10)}
    shop.move()
    assert not upgrade(shop, 3, by_server)
    assert (shop.counts(), shop.releases()) == (MOVED, {3})


@pytest.mark.parametrize("replicas", [2, None], ids=["a count", "an empty value"])
def test_a_replicas_line_reverts_a_move_or_fails_the_upgrade(
    control_plane: ControlPlane, by_server: bool, replicas: int | None
) -> None:
    shop = Shop(control_plane)
    assert not upgrade(shop, 1, by_server, replicas=replicas)
    shop.move()
    error, counts = upgrade(shop, 2, by_server, replicas=replicas), shop.counts()
    assert ('conflict with "failover-e' in error) == by_server
    assert counts["web"] == (MOVED["web"] if by_server else replicas or 1)
    assert counts["drained"] == (replicas or 1)  # a count of 0 has no field manager to conflict with


@pytest.mark.usefixtures("kubernetes_tier")
def test_a_hold_keeps_a_move_and_a_server_side_upgrade_needs_force(tmp_path: Path, by_server: bool) -> None:
    with running([ControlPlane("held", tmp_path / "held", nodes=1)]) as (plane,):
        shop = Shop(plane)
        assert not upgrade(shop, 1, by_server, replicas=2)
        shop.hold()
        shop.move()
        error = upgrade(shop, 2, by_server, replicas=2)
        if by_server:
            assert 'conflict with "failover-e' in error
            assert shop.counts() == MOVED
            error = upgrade(shop, 2, by_server, "--force-conflicts", replicas=2)
        assert (error, shop.counts(), shop.releases()) == ("", MOVED, {2})
