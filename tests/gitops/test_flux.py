"""What docs/guides/gitops.md says about Flux, with its real controllers."""

from collections.abc import Iterator

import pytest
import yaml

from failover.controller.diagnostics.ignore_rules import ignore_rule
from failover.model.delivery import Tool
from tests.servers.gitops.flux import Flux
from tests.servers.gitops.repository import served_repository
from tests.servers.kubernetes.controlplane import ControlPlane

from .manifests import recipe
from .shop import IN_GIT, MOVED, Shop


@pytest.fixture(scope="module")
def flux(flux_tier: None, control_plane: ControlPlane) -> Iterator[Flux]:
    with (
        served_repository(control_plane.folder / "flux.git") as git,
        Flux(control_plane, git).running() as tool,
    ):
        yield tool


async def test_without_the_recipe_flux_is_detected_and_reverts_a_move(flux: Flux) -> None:
    shop = Shop.delivered_by(flux)
    assert await shop.detected() == {(Tool.FLUX_KUSTOMIZE, shop.name)}
    shop.move()
    flux.wait(lambda: shop.counts() == IN_GIT, "counts of Git")


def test_the_recipe_ignores_new_counts_in_git_and_keeps_a_move(flux: Flux) -> None:
    shop = Shop.delivered_by(flux, yaml.safe_load(recipe("Flux Kustomization"))["spec"])
    shop.release(flux, 2, web=7, limits=(1, 9))
    assert shop.counts() == IN_GIT
    shop.move()
    flux.reconcile(shop.name)
    assert shop.counts() == MOVED
    shop.release(flux, 3)
    assert shop.counts() == MOVED


def test_validate_prints_the_recipe() -> None:
    assert ignore_rule(Tool.FLUX_KUSTOMIZE) == recipe("Flux Kustomization").strip()


def test_removing_replicas_scales_to_one_once_and_then_keeps_a_move(flux: Flux) -> None:
    shop, removed = Shop.delivered_by(flux), {"web": None, "standby": None, "drained": None}
    shop.release(flux, 2, **removed)
    assert shop.counts() == IN_GIT | dict.fromkeys(removed, 1)
    shop.move()
    shop.release(flux, 3, **removed)
    assert shop.counts() == MOVED | {"limits": IN_GIT["limits"]}
