"""Three controllers that are the only vantages, each with its own secrets. BIND and the receiver of pages are the witnesses."""

import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from failover.cli import exit_codes as exits
from failover.lab.faults import switch
from failover.lab.processes import LAB_ADMIN
from failover.lab.topology import ZONE
from tests.notifiers.standins import ROUTING_KEY, StandIns, running_standins
from tests.notifiers.test_lab import write_notifiers
from tests.notifiers.test_sender import private
from tests.remote.laptops import Laptop
from tests.servers.bind import BindPair, TsigKey
from tests.servers.process import wait_until
from tests.support.shop import Shop, Status

pytestmark = pytest.mark.usefixtures("bind_tier")
NORTH, SOUTH, WEST = ADDRESSES = ("127.0.1.1", "127.0.1.2", "127.0.1.3")


@dataclass(frozen=True)
class Fleet:
    shop: Shop
    bind: BindPair
    pager: StandIns
    laptop: Laptop

    def secrets(self, region: str) -> Path:
        return self.shop.lab.folder / f"secrets-{region}"

    def start(self, region: str) -> None:
        lab = self.shop.lab
        options = ("--policies", "store:", "--seed-policies", str(lab.policies), "--secrets-by-name")
        site = next(one for one in lab.lab.sites if one.region == region)
        lab.spawn_site_controller(site, policy=(*options, "--secrets", str(self.secrets(region))))

    def says(self, line: str, code: int = exits.DONE) -> str:
        return " ".join(self.laptop.run(line, code).split())


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    """North acts. South has a key that BIND does not know, and no key for the pager."""
    folder = tmp_path_factory.mktemp("fitness")
    bind = BindPair(folder / "bind")
    shop = Shop(folder / "lab", remote=True, etcd=True, vantages=3, applications=[["shop", 1, 6]])
    lab = shop.lab
    try:
        with running_standins() as pager:
            bind.start()
            bind.add_zone(ZONE, [f"shop 5 IN A {one}" for one in ADDRESSES])
            text = (lab.policies / "dns.yaml").read_text()
            for port, server in zip(lab.lab.dns_ports, bind.servers, strict=True):
                text = text.replace(f"port: {port}\n", f"port: {server.port}\n")
            (lab.policies / "dns.yaml").write_text(text)
            bind.key.write(lab.folder / "tsig.key")
            key = private(lab.folder / "pager.key", ROUTING_KEY)
            write_notifiers(
                lab.policies, pager={"type": "pagerduty", "url": f"{pager.url}/v2/enqueue", "secretFile": key}
            )
            found = Fleet(shop, bind, pager, Laptop(lab.folder / f"{LAB_ADMIN}.config", folder / "laptop"))
            shutil.copytree(lab.policies, folder / "laptop" / "policies")
            assert lab.certificates is not None
            for region in lab.lab.regions:
                found.secrets(region).mkdir(mode=0o700)
                for name in ("tsig.key", "pager.key", "kubeconfig.yaml", lab.certificates.authority.name):
                    shutil.copy(lab.folder / name, found.secrets(region))
            TsigKey.generate().write(found.secrets("south") / "tsig.key")
            (found.secrets("south") / "pager.key").unlink()
            lab.start_sites(controllers=False)
            found.start("north")
            wait_until(
                lambda: "is the leader with epoch" in lab.log_tail("controller-north"),
                what="a leader",
                processes=(),
                timeout_s=120,
            )
            found.start("south")
            found.start("west")
            shop.healthy()
            yield found
    finally:
        lab.stop()
        bind.stop()


def lacks(seen: Status) -> dict[str, set[str]]:
    """Of the controllers that have finished their checks."""
    checked = (one for one in seen["controllers"] if one.get("checked"))
    return {one["vantage"]: {lack["kind"] for lack in one["lacks"]} for one in checked}


def test_the_standby_is_named_beforehand(fleet: Fleet) -> None:
    fleet.shop.until(
        lambda seen: lacks(seen) == {"north": set(), "south": {"zone", "notifier"}, "west": set()}
    )
    shown = fleet.says("status -o wide --exit-code", exits.UNHEALTHY)
    assert shown.startswith("WARNING: controller south cannot use zone lab-test, notifier pager"), shown
    shown = fleet.says("validate --live", exits.ERROR)
    assert "lab-test: at controller south:" in shown, shown
    assert "notifier pager: at controller south:" in shown, shown
    assert "every zone accepts updates" not in shown
    assert "at controller south" in " ".join(fleet.shop.failover("validate", "--live").stdout.split())
    assert "region/north yes" in fleet.says("survivability")


def test_every_controller_sends_a_test(fleet: Fleet) -> None:
    shown = fleet.says("notify test --hold 0", exits.ERROR)
    resolved = "alert and its resolution"
    for name, said in (("north", resolved), ("west", resolved), ("south", "was not")):
        assert f"from controller {name}: the test {said}" in shown, shown
    assert sum("/test/" in key for key in fleet.pager.pages) == 2


def test_the_names_move_through_the_other_standby(fleet: Fleet) -> None:
    fleet.shop.until(lambda seen: "zone" in lacks(seen).get("south", ()))
    switch(fleet.shop.lab, "region", "north", on=True)
    wait_until(
        lambda: all(one.values(f"shop.{ZONE}", "A") == (SOUTH, WEST) for one in fleet.bind.servers),
        what="the lost address gone at both name servers",
        processes=(),
        timeout_s=180,
    )
    seen = fleet.shop.until(
        lambda seen: any(
            one["vantage"] == "north" and one["state"] == "silent" for one in seen["controllers"]
        )
    )
    assert [one["vantage"] for one in seen["controllers"] if one["state"] == "acts"] == ["west"]
    assert "controller north: is silent" in fleet.says("validate --live", exits.ERROR)
