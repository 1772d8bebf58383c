"""The last step of `failover install`, against a controller whose predecessor has changed the fleet and lost its store."""

import io
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from failover.cli import exit_codes as exits
from failover.cli.actions.status import read_status
from failover.cli.client.client_file import read_context
from failover.cli.directories import Place
from failover.cli.install.adoption import offer_adoption
from failover.lab.processes import LAB_ADMIN
from tests.support.shop import Shop


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    found = Shop(tmp_path / "lab", remote=True)
    try:
        for file in found.lab.policies.glob("*.yaml"):
            file.write_text(file.read_text().replace("adopt: true", "adopt: false"))
        found.open()
        yield found
    finally:
        found.lab.stop()


def reinstall(shop: Shop) -> None:
    for name in [one for one in shop.lab.running if one.startswith(("controller", "vantage"))]:
        shop.lab.kill(name)
    shutil.rmtree(shop.lab.state)
    shop.open()


@pytest.mark.parametrize("by_flag", [False, True])
def test_a_new_installation_offers_to_adopt_the_earlier_records(
    shop: Shop,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
    by_flag: bool,
) -> None:
    context = read_context([shop.lab.folder / f"{LAB_ADMIN}.config"], "")
    place = Place(state=tmp_path / "state", policies=shop.lab.policies, remote=context)

    def offer(typed: str, *, adopt: bool = False, yes: bool = False) -> str:
        with monkeypatch.context() as patch:
            patch.setattr(sys, "stdin", Terminal(f"{typed}\n"))
            patch.setattr(sys, "stderr", Terminal())
            assert offer_adoption(place, adopt=adopt, yes=yes) == exits.DONE
        return capsys.readouterr().out

    assert offer("lab") == "", "a first installation has nothing to review"
    zone = read_status(place)["zones"][0]["name"]
    shop.follow([f"failover dns adopt {zone} --yes"])
    reinstall(shop)

    for told in (offer("lab", yes=True), offer("no")):
        assert all(one.address in told for one in shop.lab.lab.clusters)
        assert f"  failover resume\n  failover dns adopt {zone}\n" in told
        assert read_status(place)["doubt"]
    told = offer("", adopt=True, yes=True) if by_flag else offer("lab")
    assert "no longer blocked" in told
    assert "adopted already" in shop.failover("dns", "adopt", zone, "--dry-run").stdout
    shop.healthy()
    shop.follow(["failover drain region/north --yes"])
    assert offer("lab") == ""
