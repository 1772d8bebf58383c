"""From a store on a laptop to one controller in a cluster, to a new CA, and to three controllers. In order."""

import json
import re
from collections.abc import Iterator

import pytest

from failover.cli import exit_codes as exits
from tests.e2e import policies
from tests.e2e.rig.images import IMAGE
from tests.e2e.rig.region import INGRESS_SERVICE
from tests.install.installation import PATIENTLY, Installation, empty_clusters


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    with empty_clusters(tmp_path_factory.mktemp("one")) as found:
        found.type("failover init east west --fleet prod")
        yield found


def test_it_takes_the_store_along(fleet: Installation) -> None:
    fleet.type(f"failover join east --endpoint {INGRESS_SERVICE}")
    policies.change_spec(fleet.rig, "fleet", profile="fast")
    fleet.type("failover pause --reason 'on the laptop'")
    plan = fleet.type(f"failover install east --image {IMAGE}", exits.USAGE)
    assert re.search("only one controller.* cluster east .*nothing fails over", plan)
    assert "west has no endpoint" in plan
    assert "etcd's image" not in plan
    fleet.type(f"failover join west --endpoint {INGRESS_SERVICE}")
    fleet.laptop.write("beats.yaml", "heartbeat: {enabled: true}")
    shown = fleet.type(
        f"failover install east --image {IMAGE} --vantage attic --values west=beats.yaml --yes {PATIENTLY}"
    )
    assert "ExecStart=/usr/local/bin/failover vantage --name attic --controller https://" in shown
    status = fleet.status()
    assert status["pause"]["reason"] == "on the laptop"
    assert {one["name"]: one["state"] for one in status["vantages"]} == {
        "east": "ok",
        "west": "ok",
        "attic": "never seen",
    }
    for part in ("vantage", "heartbeat"):
        lines = fleet.regions["west"].kubectl(f"-n failover logs deployment/failover-{part}").splitlines()
        assert lines
        assert all(json.loads(line)["at"] for line in lines)


def test_it_grows_to_three_with_a_new_ca(fleet: Installation) -> None:
    west = fleet.regions["west"]
    assert "`failover install east`" in fleet.type(f"failover join central --endpoint {INGRESS_SERVICE}")
    (fleet.laptop.home / ".local/state/failover/installations/prod/ca.key").unlink()
    assert "add --new-ca" in fleet.type("failover install east west central --yes", exits.ERROR)
    before = fleet.pods()
    west.offer_load_balancers(False)
    fleet.type("failover install east west central --new-ca --yes --timeout 2", exits.ERROR)
    assert fleet.pods() == before, "west keeps its vantage while its Service has no address"
    west.offer_load_balancers(True)
    fleet.type(f"failover install east west central --new-ca --yes {PATIENTLY}")
    status = fleet.status()
    assert status["pause"]["reason"] == "on the laptop"
    assert (status["doubt"], len(status["controllers"])) == ("", 3)
    assert re.search("west [^.]*not replaced", fleet.type("failover install --replace west", exits.USAGE))
    assert "omits central, west" in fleet.type("failover install east --yes", exits.REFUSED)


def test_certificates_are_renewed_without_a_gap_and_only_one_command_works(fleet: Installation) -> None:
    def certificates() -> set[str]:
        found = (fleet.get(name, "secrets failover-controller failover-etcd") for name in fleet.regions)
        return {one["data"]["tls.crt"] for secrets in found for one in secrets["items"]}

    def two_at_once() -> None:
        both = [fleet.laptop.start("failover install --renew --yes") for _ in range(2)]
        shown = [one.communicate()[0] for one in both]
        assert sorted(one.returncode for one in both) == [exits.DONE, exits.REFUSED], (shown, fleet.logs())

    before, pods = certificates(), set(fleet.pods().values())
    assert fleet.longest_gap_s(two_at_once) < 30
    assert not certificates() & before
    assert not set(fleet.pods().values()) & pods
