"""People see what a push would do, and release a name: from a laptop, and without a controller."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from failover.cli import exit_codes as exits
from failover.lab.truth import answers
from tests.remote.laptops import Laptop
from tests.remote.test_pushing import start
from tests.support.shop import Shop


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    found = Shop(tmp_path / "lab", remote=True)
    found.lab.add_user("viewer", role="viewer")
    try:
        start(found, "--seed-policies", str(found.lab.policies))
        found.lab.start_vantages()
        found.healthy()
        yield found
    finally:
        found.lab.stop()


def rename(policies: Path, old: str, new: str) -> None:
    for file in policies.glob("*.yaml"):
        file.write_text(re.sub(rf"(name|cluster): {old}$", rf"\1: {new}", file.read_text(), flags=re.M))


def test_a_rename_is_refused_and_a_dropped_name_is_watched_until_its_release(
    shop: Shop, tmp_path: Path
) -> None:
    admin = Laptop(shop.lab.folder / "lab-admin.config", tmp_path / "admin")
    viewer, policies = (
        Laptop(shop.lab.folder / "viewer.config", tmp_path / "viewer"),
        admin.folder / "policies",
    )
    admin.run("policy get")
    rename(policies, "south-1", "south-9")
    assert "cluster south-1 is renamed to south-9" in admin.run("policy push --yes")
    shop.verdict("south-9", "HEALTHY")
    shop.healthy()
    admin.run("drain region/south -a ledger --yes")
    assert "renamed-in-move" in admin.run("policy rollback --yes", exits.REFUSED)
    rename(policies, "south-9", "south-1")
    assert "a push is refused (renamed-in-move)" in viewer.run(
        f"policy diff {policies}", exits.CHANGES_PENDING
    )
    assert "south-9 is a source cluster of the drain" in admin.run("policy push --yes", exits.REFUSED)
    rename(policies, "south-1", "south-9")

    file, before = policies / "applications.yaml", answers(shop.lab, "ledger")
    file.write_text(file.read_text().partition("---")[0])
    (change,) = json.loads(viewer.run(f"policy diff {policies} -o json", exits.CHANGES_PENDING))
    assert (change["name"], change["change"]) == ("applications.yaml", "changed")
    codes = [one["code"] for one in change["consequences"]]
    assert codes == ["application-leaves", "name-leaves", "move-touched"]
    assert "application ledger is no longer protected" in admin.run("policy push", exits.USAGE)
    admin.run("policy push --yes")
    shop.until(lambda seen: [one["code"] for one in seen["differences"]] == ["name-dropped"])
    assert "failover dns release ledger.lab.test" in viewer.run("status -o wide")

    assert "needs the role admin" in viewer.run("dns release ledger.lab.test", exits.REFUSED)
    assert "still-listed" in admin.run("dns release shop.lab.test", exits.REFUSED)
    shop.lab.kill("controller")
    done = shop.failover("dns", "release", "ledger.lab.test", "--reason", "handed over")
    assert (done.returncode, "is released" in done.stdout) == (exits.DONE, True), done.stderr
    start(shop)
    shop.until(lambda seen: seen["leader"]["epoch"] > 2 and seen["zones"][0]["readable"])
    assert "nothing to release" in admin.run("dns release ledger.lab.test")
    assert "released the DNS name lab-test/ledger.lab.test./A: handed over" in viewer.run("audit show")
    assert ("ledger.lab.test" in viewer.run("status -o wide"), answers(shop.lab, "ledger")) == (False, before)
