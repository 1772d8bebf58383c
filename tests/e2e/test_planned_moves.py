"""Planned work fails no request and pages nobody, with the wait and the recipe of docs/guides/connections.md."""

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager

from tests.e2e.fleet import REPLICAS, Fleet
from tests.e2e.rig.images import NEXT_IMAGE
from tests.e2e.rig.region import Region
from tests.e2e.rig.rig import REGIONS

AT_HOME = dict.fromkeys(REGIONS, (REPLICAS, REPLICAS))


@contextmanager
def unnoticed(fleet: Fleet) -> Iterator[None]:
    """Fails if a request fails or a page is sent meanwhile, or if the fleet does not end as it began."""
    began, records = time.time(), fleet.records()
    yield
    fleet.wait_until_calm()
    traffic = fleet.traffic(began)
    print(traffic)
    assert not traffic.failed, traffic
    assert fleet.pages(began) == []
    assert (fleet.replicas(), fleet.records()) == (AT_HOME, records)


@contextmanager
def endless_connections(fleet: Fleet, region: Region) -> Iterator[None]:
    """Takes the recipe out of this region's Traefik meanwhile."""

    def restart_with(arguments: list[str]) -> None:
        patch = [{"op": "replace", "path": "/spec/template/spec/containers/0/args", "value": arguments}]
        region.kubectl(f"-n traefik patch deployment/traefik --type json --patch '{json.dumps(patch)}'")
        fleet.wait_for("Traefik's restart", lambda: only_pod_has(arguments))
        fleet.wait_until_calm()

    def only_pod_has(arguments: list[str]) -> bool:
        return [pod["spec"]["containers"][0]["args"] for pod in region.get("-n traefik pods")["items"]] == [
            arguments
        ]

    before = region.get("-n traefik deployment/traefik")["spec"]["template"]["spec"]["containers"][0]["args"]
    restart_with([argument for argument in before if "keepAliveMaxTime" not in argument])
    try:
        yield
    finally:
        restart_with(before)


def test_a_drain_and_its_failback(fleet: Fleet) -> None:
    west = fleet.regions["west"]
    with unnoticed(fleet):
        fleet.laptop.type("failover drain region/west --reason maintenance --yes")
        fleet.wait_for("the end of west's pods", lambda: not west.get("-n shop pods")["items"])
        drained = fleet.wait_until_served(time.time(), for_s=5)
        published, replicas = fleet.published(), fleet.replicas()
        fleet.fail_back("west")
    assert west.ingress_address() not in drained.served_by
    assert (published, replicas) == (["east", "central"], {"east": (3, 3), "west": (0, 0), "central": (3, 3)})


def test_a_drill(fleet: Fleet) -> None:
    began = time.time()
    with unnoticed(fleet):
        fleet.laptop.type("failover drill run monthly --yes")
    assert len(fleet.traffic(began).of("kept-west").served_by) > 1, "the kept connection has never left west"
    report = fleet.laptop.read_json("failover drill report last -o json")
    assert (report["outcome"], report["requests"]["failed"], report["kept_connections"]["failed"]) == (
        "passed",
        0,
        0,
    )


def test_without_the_recipe_only_a_traffic_drill_spares_kept_connections(fleet: Fleet) -> None:
    with endless_connections(fleet, fleet.regions["west"]):
        with unnoticed(fleet):
            fleet.laptop.type("failover drill run weekly --yes")

        began = time.time()
        shown = fleet.laptop.type("failover drill run monthly --yes")
        traffic = fleet.traffic(began)
    print(traffic, shown, sep="\n")
    assert {request.client for request in traffic.failed} == {"kept-west"}
    report = fleet.laptop.read_json("failover drill report last -o json")
    assert report["kept_connections"]["failed"] > 0
    assert "no request failed" not in " ".join(shown.split())
    assert (report["outcome"], report["requests"]["failed"], fleet.pages(began)) == ("passed", 0, [])


def test_an_upgrade_of_failover(fleet: Fleet) -> None:
    with unnoticed(fleet):
        fleet.laptop.type(f"failover install --image {NEXT_IMAGE} --yes")
    for region in fleet.regions.values():
        containers = region.get("-n failover pod/failover-controller-0")["spec"]["containers"]
        assert {container["image"] for container in containers} == {NEXT_IMAGE}
