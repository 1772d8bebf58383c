"""Planned work fails no request and pages nobody, with the recipe of docs/guides/connections.md."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

from failover.cli import exit_codes
from tests.e2e import policies
from tests.e2e.endless_connections import endless_connections
from tests.e2e.fleet import REPLICAS, Fleet
from tests.e2e.rig.images import NEXT_IMAGE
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


def test_without_the_recipe_only_a_fixed_wait_breaks_kept_connections(fleet: Fleet) -> None:
    with endless_connections(fleet, fleet.regions["west"]):
        with unnoticed(fleet):
            fleet.laptop.type("failover drill run weekly --yes")
        with unnoticed(fleet):
            drained = fleet.laptop.type(
                "failover drain region/west --reason maintenance --yes", exit_codes.PARTIAL
            )
            assert (fleet.published(), fleet.replicas()["west"]) == (
                ["east", "central"],
                (REPLICAS, REPLICAS),
            )
            assert "--connection-drain 0s" in " ".join(drained.split())
            fleet.fail_back("west")

        began = time.time()
        policies.change_spec(fleet.rig, "shop", connectionDrain="5s")
        fleet.laptop.type("failover policy push policies --yes")
        shown = fleet.laptop.attempt("failover drill run monthly --yes")
        traffic = fleet.traffic(began)
        policies.change_spec(fleet.rig, "shop", connectionDrain=None)
        fleet.laptop.type("failover policy push policies --yes")
        report = fleet.laptop.read_json("failover drill report last -o json", 0, exit_codes.UNHEALTHY)
        fleet.laptop.type(
            "failover drill run monthly --yes"
        )  # `status` shows a failed drill until one passes
    print(traffic, shown.stdout, sep="\n")
    assert {request.client for request in traffic.failed} == {"kept-west"}
    assert report["kept_connections"]["failed"] > 0
    assert (shown.returncode != 0, report["outcome"] != "passed", report["requests"]["failed"]) == (
        True,
        True,
        0,
    )


def test_an_upgrade_of_failover(fleet: Fleet) -> None:
    with unnoticed(fleet):
        fleet.laptop.type(f"failover install --image {NEXT_IMAGE} --yes")
    for region in fleet.regions.values():
        containers = region.get("-n failover pod/failover-controller-0")["spec"]["containers"]
        assert {container["image"] for container in containers} == {NEXT_IMAGE}
