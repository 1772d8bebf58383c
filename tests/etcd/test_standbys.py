"""Controllers on etcd that should not lead: one that no vantage reaches, and one that cannot read the journal."""

import asyncio
import shutil
import signal
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, ClassVar

import pytest

from failover.controller.clock import SystemClock
from failover.lab.free_ports import free_ports
from failover.store.address import parse_address
from failover.store.etcd.store import EtcdStore
from failover.store.reader import open_reader
from tests.store.worlds import lead
from tests.support.shop import Shop, Status


@dataclass(frozen=True)
class OfTomorrow:
    kind: ClassVar[str] = "of-tomorrow"


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    found = Shop(tmp_path_factory.mktemp("standbys"), etcd=True)
    north, *others = found.lab.lab.sites
    try:
        found.lab.start_vantages()
        found.lab.lab = replace(found.lab.lab, sites=(replace(north, listen=free_ports(1)[0]), *others))
        found.lab.start_sites()
        yield found
    finally:
        found.lab.stop()


def acting(seen: Status) -> str:
    return next((one["vantage"] for one in seen["controllers"] if one["state"] == "acts"), "")


def test_a_leader_that_no_vantage_reaches_hands_over_to_a_warm_standby(shop: Shop) -> None:
    seen = shop.until(lambda seen: acting(seen) == "north" and not seen["warm_up"], 60)
    assert {one["name"] for one in seen["vantages"] if one["state"] == "ok"} == {"north", "south", "west"}
    assert shop.until(lambda seen: acting(seen) in ("south", "west"), 60)["warm_up"] is None


def test_a_command_waits_out_a_silent_leader(shop: Shop) -> None:
    for region in ("north", "south"):
        shop.lab.send_signal(f"controller-{region}", signal.SIGSTOP)
    shop.lab.kill("controller-west")
    shop.until(lambda _: shop.failover("pause").returncode == 0, 60)
    for region in ("north", "south"):
        shop.lab.send_signal(f"controller-{region}", signal.SIGCONT)
    shop.lab.spawn_site_controller(shop.lab.lab.sites[-1])
    shop.until(lambda seen: seen["pause"] and len(seen["controllers"]) == 3 and acting(seen), 60)


def test_a_snapshot_that_is_restored_under_them_keeps_controllers_from_leading(shop: Shop) -> None:
    lab = shop.lab

    def restart_members(*, keep: str, take: str = "") -> None:
        for site in lab.lab.sites:
            lab.kill(f"etcd-{site.region}")
        for site in lab.lab.sites:
            data = lab.folder / "state" / f"etcd-{site.region}"
            shutil.copytree(data, f"{data}.{keep}")
            if take:
                shutil.rmtree(data)
                shutil.copytree(f"{data}.{take}", data)
            lab.spawn_etcd_member(site)

    def heads() -> list[int]:
        found = []
        for region in lab.lab.regions:
            with open_reader(lab.state_of(region)) as reader:
                found.append(reader.head()[0])
        return found

    def anyone_takes(verb: str) -> bool:
        """Any of the three may lead, and a standby refuses."""
        return any(
            shop.failover(verb, "west-1", "--state", str(lab.state_of(region))).returncode == 0
            for region in lab.lab.regions
        )

    restart_members(keep="snapshot")
    shop.until(lambda _: anyone_takes("cordon"), 60)
    time.sleep(2)
    before = heads()
    restart_members(keep="newest", take="snapshot")
    for region in lab.lab.regions:
        arguments = ("status", "-o", "wide", "--state", str(lab.state_of(region)))
        shop.until(
            lambda _, words=arguments: "was restored" in " ".join(shop.failover(*words).stdout.split()), 60
        )
    assert not anyone_takes("uncordon")
    assert heads() == before
    restart_members(keep="unused", take="newest")
    shop.until(lambda _: anyone_takes("uncordon"), 60)


def test_an_entry_of_a_later_release_keeps_controllers_from_leading(shop: Shop, tmp_path: Path) -> None:
    async def later_release() -> int:
        store, entry = (
            await EtcdStore.open(parse_address(shop.lab.lab.sites[0].store()), tmp_path, SystemClock()),
            OfTomorrow(),
        )
        lease: Any = await lead(store, take_over=True)
        await store.append_batch(lease.epoch, [("", entry)])  # type: ignore[list-item]
        await asyncio.sleep(2)
        await store.release(lease)
        for region in shop.lab.lab.regions:
            while (  # noqa: ASYNC110
                "cannot become the leader: journal entry"
                not in (shop.lab.folder / f"controller-{region}.log").read_text()
            ):
                await asyncio.sleep(0.2)
        head = (await store.head())[0]
        await lead(store)
        found = (await store.head())[0] - head
        await store.close()
        return found

    assert asyncio.run(asyncio.wait_for(later_release(), 60)) == 0
