"""Types docs/two-regions.md on real nodes. Clients, kubectl and the name server judge the drill."""

import re
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.docs.pages import ROOT
from tests.e2e import policies
from tests.e2e.endless_connections import endless_connections
from tests.e2e.fleet import REPLICAS, Fleet
from tests.e2e.rig.addresses import NAME_SERVER, ZONE
from tests.e2e.rig.rig import running_rig
from tests.install.installation import PATIENTLY, Installation

PAGE = (ROOT / "docs/two-regions.md").read_text()


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    with running_rig(tmp_path_factory.mktemp("two") / "rig") as rig:
        fleet = Fleet(rig, witness="central")
        fleet.serve_clients()
        yield fleet


def blocks(language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", PAGE, re.S)


def write_files(fleet: Fleet) -> None:
    """Step 3 with the rig's addresses. The shop's certificate comes from a private CA."""
    (documents,) = blocks("yaml")
    documents = documents.replace(", {address: 192.0.2.54}", "")  # the rig has one name server
    for example, real in (("example.com", ZONE), ("192.0.2.53", NAME_SERVER), ("us-east", "east")):
        documents = documents.replace(example, real)
    fleet.laptop.write("policies/drill.yaml", documents)
    fleet.laptop.write("policies/tsig.key", (fleet.rig.hub / "tsig.key").read_text(), 0o600)
    probe = policies.spec_of(fleet.rig, "shop")["probe"]
    policies.change_spec(fleet.rig, "shop", probe={**probe, "caFile": "../shop-ca.pem"})


def test_the_page_leads_to_a_passed_drill(fleet: Fleet) -> None:
    user, began = Installation(fleet.rig), time.time()
    assess, init, join, install, drill = "".join(blocks("sh")).splitlines()
    assert "If region/east is lost automatic: shop" in user.type(assess)
    user.type(f"env SSL_CERT_FILE=shop-ca.pem {init} --yes")
    user.type(f"{join} --yes")
    write_files(fleet)
    user.type(f"{install} {PATIENTLY} --yes")

    only_in_west = (["west"], {"east": (0, 0), "west": (2 * REPLICAS, 2 * REPLICAS)})
    with ThreadPoolExecutor(1) as pool:
        report = pool.submit(user.type, f"{drill} --yes")

        def has_left_east() -> bool:
            assert not report.done(), report.result()
            return (fleet.published(), fleet.replicas()) == only_in_west

        fleet.wait_for("west to serve alone", has_left_east)
    assert "Passed: region/east" in report.result()
    assert fleet.published() == ["east", "west"]
    assert [wanted for wanted, _ in fleet.replicas().values()] == [REPLICAS, REPLICAS]
    assert fleet.rig.regions["central"].get("-n shop deployments")["items"] == []
    assert fleet.wait_until_served(began, for_s=5).failed == []

    # The rig's Traefik limits the age of connections. By default it does not.
    with endless_connections(fleet, fleet.regions["east"]):
        began = time.time()
        shown = user.type(f"{drill} --yes")
        traffic = fleet.wait_until_served(began, for_s=5)
    assert "Passed: region/east" in shown
    assert "kept running for open connections" in shown
    assert (traffic.failed, len(traffic.of("kept-east").served_by)) == ([], 1)
    assert [wanted for wanted, _ in fleet.replicas().values()] == [REPLICAS, REPLICAS]
