"""With adaptive traffic, everyday restarts make the vantages look, and move nobody."""

import time
from collections.abc import Callable, Iterator

import pytest

from tests.e2e import policies
from tests.e2e.fleet import Fleet
from tests.e2e.rig.region import Region

QUIET_FOR_S = 15


@pytest.fixture(scope="module")
def adaptive(fleet: Fleet) -> Iterator[Fleet]:
    def push(traffic: str | None) -> None:
        policies.change_spec(fleet.rig, "shop", traffic=traffic)
        fleet.laptop.type("failover policy push --reason 'another order of traffic' --yes")
        fleet.wait_until_calm()

    push("adaptive")
    yield fleet
    push(None)


def update_the_shop(region: Region) -> None:
    region.kubectl("-n shop rollout restart deployment/web")
    region.kubectl("-n shop rollout status deployment/web --timeout 300s")


def restart_the_ingress(region: Region) -> None:
    region.kubectl("-n traefik rollout restart deployment/traefik")
    region.kubectl("-n traefik rollout status deployment/traefik --timeout 300s")


@pytest.mark.parametrize("restart", [update_the_shop, restart_the_ingress, Region.restart_api_server])
def test_a_restart_in_each_region_moves_nobody(adaptive: Fleet, restart: Callable[[Region], None]) -> None:
    records, runs, began = adaptive.records(), adaptive.runs(), time.time()
    for region in adaptive.regions.values():
        restart(region)
        assert adaptive.records() == records
    print(adaptive.wait_until_served(time.time(), for_s=QUIET_FOR_S), adaptive.traffic(began), sep="\n")
    assert (adaptive.records(), adaptive.runs(), adaptive.pages(began)) == (records, runs, [])
