"""The commands of a switch through a running controller: from a laptop, and on the controller's machine."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from failover.lab.providers.switch_fakes import SWITCH_FAKES
from tests.remote.laptops import Laptop
from tests.support.shop import Shop


@pytest.fixture(params=SWITCH_FAKES)
def shop(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Shop]:
    monkeypatch.delenv("SSL_CERT_FILE")  # httpx refuses the suite's empty bundle
    found = Shop(
        tmp_path / "lab", remote=True, dns=[request.param], steer=True, applications=[("shop", 3, 6, "auto")]
    )
    try:
        found.open()
        yield found
    finally:
        found.lab.stop()


def test_they_tell_the_truth_during_a_move(shop: Shop, tmp_path: Path) -> None:
    admin = Laptop(shop.lab.folder / "lab-admin.config", tmp_path / "admin")
    admin.run("drain region/north --yes --no-wait --reason test")
    shop.until(lambda _: "north-1 off" in str(json.loads(admin.run("dns status -o json"))[0]["switched"]), 90)
    assert "switched off by failover" in admin.run("dns discover lab-test")
    assert "passed" in admin.run("dns selftest lab-test --yes")
    assert shop.failover("dns", "selftest", "lab-test", "--yes").returncode == 0
    for shown in (admin.run("validate --live"), shop.failover("validate", "--live").stdout):
        assert "change lab-test was not tested" in " ".join(shown.split())
