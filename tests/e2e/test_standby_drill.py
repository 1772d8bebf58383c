"""A standby drill against real kubelets. The application `till` runs in east, and its standby in west lacks both its Secrets."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.e2e import policies
from tests.e2e.fleet import Fleet
from tests.e2e.rig.addresses import NAME_SERVER, ZONE
from tests.e2e.rig.region import Region

TILL, SECRETS = f"till.{ZONE}", ("till-password", "till-keys")
DRILL = "failover drill run nightly"
PASSED, FAILED = 0, 3


def create_secrets(region: Region) -> None:
    for name in SECRETS:
        region.kubectl(f"-n till create secret generic {name} --from-literal VALUE=test")


@contextmanager
def with_till(fleet: Fleet) -> Iterator[None]:
    east, west = fleet.regions["east"], fleet.regions["west"]
    for region in (east, west):
        region.apply(Path(__file__).with_name("till.yaml").read_text())
    create_secrets(east)
    east.kubectl("-n till scale deployment web signer --replicas 1")
    east.kubectl("-n till rollout status deployment --timeout 300s")
    record = f"server {NAME_SERVER}\nadd {TILL} {fleet.ttl_s} A {east.ingress_address()}\nsend\n"
    fleet.laptop.type(f"nsupdate -k {fleet.rig.hub}/tsig.key", given=record)
    spec = {
        "mode": "auto",
        "onShortage": "partial",
        "workloads": [
            {
                "namespace": "till",
                "name": name,
                "placement": [{"cluster": "east"}, {"cluster": "west", "group": 1}],
            }
            for name in ("web", "signer")
        ],
        "dns": [{"name": TILL, "zone": "main", "ttl": f"{fleet.ttl_s}s"}],
        "probe": {"kind": "http", "port": 80, "host": TILL, "path": "/"},
    }
    policies.add_document(fleet.rig, "Application", "till", spec)
    policies.add_document(
        fleet.rig, "Drill", "nightly", {"domains": ["region/west"], "how": "standby", "hold": "45s"}
    )
    try:
        fleet.laptop.type("failover join east west")  # grants the rights in its namespace
        fleet.laptop.type("failover policy push --reason 'a standby' --yes")
        fleet.laptop.type("failover dns adopt main --yes")
        yield
    finally:
        for name in ("till", "nightly"):
            (fleet.laptop.home / f"policies/{name}.yaml").unlink()
        fleet.laptop.type("failover policy push --reason 'as before' --yes")
        fleet.laptop.type(f"failover dns release {TILL} --reason 'it is gone'")
        for region in (east, west):
            region.kubectl("delete namespace till --wait=false")
        fleet.wait_until_calm()


def drill(fleet: Fleet, exit_code: int) -> str:
    """Returns the verdict of a drill that leaves no pod in the standby, and the zone's serial unchanged."""
    west, soa = fleet.regions["west"], f"dig +short @{NAME_SERVER} {ZONE} SOA"
    fleet.wait_for("a drill to be allowed", lambda: not fleet.laptop.attempt(f"{DRILL} --dry-run").returncode)
    before = fleet.laptop.type(soa)
    print(fleet.laptop.type(f"{DRILL} --yes", exit_code))
    assert [one["spec"]["replicas"] for one in west.get("-n till deployments")["items"]] == [0, 0]
    fleet.wait_for("the end of the standby's pods", lambda: not west.get("-n till pods")["items"])
    assert fleet.laptop.type(soa) == before
    return str(fleet.laptop.read_json("failover drill report last -o json")["verdict"])


def test_it_names_the_missing_secrets_and_passes_once_they_exist(fleet: Fleet) -> None:
    with with_till(fleet):
        began = time.time()
        verdict = drill(fleet, FAILED)
        assert all(name in verdict for name in SECRETS), verdict
        create_secrets(fleet.regions["west"])
        assert "passed the check" in drill(fleet, PASSED)
        assert fleet.pages(began) == []
        assert not fleet.traffic(began).failed
