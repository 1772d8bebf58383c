"""The shipped controller as a process, with a chart: it is deployed, and survives a region's loss while helm hangs."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from failover.lab import faults
from tests.policy.manifests.web import workload, write
from tests.rendering.folders import CHART, stand_in
from tests.rendering.test_programs import has_ended
from tests.servers.process import wait_until
from tests.support.shop import Shop, Status

APPLICATION = """\
apiVersion: failover/v1alpha1
kind: Application
metadata: {name: store}
spec: {mode: auto, onShortage: partial, manifests: store/, namespace: store, placement: [{domain: fleet}]}
"""


@pytest.fixture
def runs(renderers: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The real helm, which hangs for a chart with a file named `hang`."""
    monkeypatch.setenv("FAILOVER_RENDER_TIMEOUT", "600")
    return stand_in(
        tmp_path, monkeypatch, "helm", f'[ -e hang ] && exec sleep 600\nexec "{shutil.which("helm")}" "$@"'
    )


@pytest.fixture
def shop(runs: Path, tmp_path: Path) -> Iterator[Shop]:
    made = Shop(tmp_path / "lab")
    try:
        made.open()
        yield made
    finally:
        made.lab.stop()


def ready_outside_north(status: Status) -> int:
    return sum(one["replicas_ready"] or 0 for one in status["clusters"] if one["name"] != "north-1")


def test_a_chart_is_deployed_and_its_last_version_fails_over_while_helm_hangs(shop: Shop, runs: Path) -> None:
    policies, before = shop.lab.policies, shop.until(lambda status: True)
    everywhere = sum(one["replicas_ready"] for one in before["clusters"]) + 6
    write(policies, "store/Chart.yaml", CHART)
    write(
        policies,
        "store/templates/front.yaml",
        json.dumps(json.loads(workload("front", replicas=6)[4:]), indent=1),
    )
    write(policies, "store.yaml", APPLICATION)
    shop.follow(["failover deploy store --yes"])
    shop.until(lambda status: ready_outside_north(status) == ready_outside_north(before) + 4)

    shop.lab.kill("controller")
    write(policies, "store/hang", "")
    runs.write_text("")
    shop.lab.start_controller()
    wait_until(lambda: bool(runs.read_text()), what="a helm that hangs", timeout_s=120, processes=())
    (hanging,) = runs.read_text().split()
    shop.healthy()
    faults.region(shop.lab, "north", True, {})
    shop.until(lambda status: ready_outside_north(status) == everywhere)
    # A preparation starts those replicas before the loss is confirmed. Until then, charts are still rendered.
    shop.until(lambda status: any(one["confirmed"] and not one["serves"] for one in status["clusters"]))

    (policies / "store/hang").unlink()
    refused = shop.failover("deploy", "store", "--yes")
    assert refused.returncode != 0
    assert "not rendered while north-1 is lost" in " ".join(refused.stderr.split())
    assert runs.read_text().split() == [hanging]
    shop.lab.stop()
    wait_until(lambda: has_ended(hanging), what="the end of helm", timeout_s=30, processes=())
