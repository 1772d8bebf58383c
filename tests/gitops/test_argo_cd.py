"""What docs/guides/gitops.md says about Argo CD, with its real controller. Self-heal is on."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.controller.diagnostics.ignore_rules import ignore_rule
from failover.model.delivery import Tool
from tests.servers.gitops.argo_cd import ArgoCD
from tests.servers.gitops.repository import served_repository
from tests.servers.kubernetes.controlplane import ControlPlane

from . import test_outage as outage
from .fleet import delivered_fleet
from .manifests import recipe
from .shop import IN_GIT, MOVED, Shop

both_applies = pytest.mark.parametrize(
    "options", [[], ["ServerSideApply=true"]], ids=["client-side", "server-side"]
)


@pytest.fixture(scope="module")
def argo(argo_cd_tier: None, control_plane: ControlPlane) -> Iterator[ArgoCD]:
    with (
        served_repository(control_plane.folder / "argo.git") as git,
        ArgoCD(control_plane, git).running() as tool,
    ):
        yield tool


def recipe_with(options: list[str]) -> Any:
    settings = yaml.safe_load(recipe("Argo CD"))["spec"]
    settings["syncPolicy"]["syncOptions"] += options
    return settings


@both_applies
async def test_without_the_recipe_argo_cd_is_detected_and_reverts_a_move(
    argo: ArgoCD, options: list[str]
) -> None:
    shop = Shop.delivered_by(argo, {"syncPolicy": {"syncOptions": options}})
    assert await shop.detected() == {(Tool.ARGO_CD, shop.name)}
    shop.move()
    argo.wait(lambda: shop.counts() == IN_GIT, "counts of Git")


@both_applies
def test_the_recipe_ignores_new_counts_in_git_and_keeps_a_move(argo: ArgoCD, options: list[str]) -> None:
    shop = Shop.delivered_by(argo, recipe_with(options))
    shop.release(argo, 2, web=7, limits=(1, 9))
    assert shop.counts() == IN_GIT
    shop.move()
    shop.release(argo, 3)
    argo.wait(lambda: argo.in_sync(shop.name), "status Synced")
    assert shop.counts() == MOVED


def test_validate_prints_the_recipe() -> None:
    assert ignore_rule(Tool.ARGO_CD) == recipe("Argo CD").strip()


def test_without_the_sync_option_the_next_release_reverts_a_move(argo: ArgoCD) -> None:
    shop = Shop.delivered_by(argo, recipe_with([]) | {"syncPolicy": {}})
    shop.move()
    argo.reconcile(shop.name)
    assert shop.counts() == MOVED
    shop.release(argo, 2)
    assert shop.counts() == IN_GIT


@pytest.mark.usefixtures("argo_cd_tier", "bind_tier")
def test_after_a_plain_init_an_evacuation_lasts(tmp_path: Path) -> None:
    """Git says 0 for the standby. Neither self-heal nor a release stops its replicas."""
    with delivered_fleet(tmp_path, ArgoCD) as fleet:
        outage.deliver(fleet, {})
        outage.adopt(fleet)
        fleet.start_controller()
        outage.lose_east(fleet)
        outage.commit(fleet, 2, outage.FIRST)
        outage.reconcile(fleet, "west")
        outage.wait_until_served(fleet, 2, only="west")
        assert outage.counts(fleet, "west") == outage.MOVED
