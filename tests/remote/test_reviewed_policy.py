"""A pipeline with a viewer's token learns what a change of the policy does to the objectives."""

import json
from pathlib import Path

from failover.cli import exit_codes as exits
from tests.remote.laptops import Laptop
from tests.remote.test_consequences import shop
from tests.support.shop import Shop

__all__ = ["shop"]


def test_a_lost_objective_fails_the_pipeline_and_the_policy_stays(shop: Shop, tmp_path: Path) -> None:
    admin = Laptop(shop.lab.folder / "lab-admin.config", tmp_path / "admin")
    viewer = Laptop(shop.lab.folder / "viewer.config", tmp_path / "viewer")
    admin.run("policy get")
    folder = admin.folder / "policies"
    file = folder / "applications.yaml"
    file.write_text(
        file.read_text().replace("  mode: auto", "  mode: auto\n  survives: region\n  rto: 1m", 1)
    )
    assert "shop survives not set region: met" in " ".join(
        viewer.run(f"policy diff {folder} --check-objectives").split()
    )
    admin.run("policy push --yes")
    shop.healthy()
    active = file.read_text()
    assert "not the controller's" not in viewer.run(f"survivability --policies {folder}")

    file.write_text(active.replace("ttl: 5s", "ttl: 300s", 1))
    shown = " ".join(viewer.run(f"policy diff {folder} --check-objectives", exits.UNHEALTHY).split())
    assert "shop rto 1m: met 1m: MISSED" in shown
    (change,) = json.loads(viewer.run(f"policy diff {folder} -o json", exits.CHANGES_PENDING))
    assert {one["objective"]: one["lost"] for one in change["objectives"]} == {"rto": True, "survives": False}
    assert "TTL 300 s" in " ".join(viewer.run(f"survivability --policies {folder}", exits.UNHEALTHY).split())
    assert "every objective of the policy is met" in viewer.run("survivability")

    file.write_text(active.replace("  survives: region\n", ""))
    assert "no longer sets it" in viewer.run(f"policy diff {folder} --check-objectives", exits.UNHEALTHY)
