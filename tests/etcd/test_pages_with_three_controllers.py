"""The pages on high availability, in one lab of three controllers. The name server and the API servers are the witnesses."""

import re
import signal
import time
from collections.abc import Iterator

import pytest

from failover.cli import exit_codes as exits
from failover.kube.fence import FENCE_PATH, epoch_of
from failover.lab.faults import switch
from failover.lab.processes import LAB_ADMIN
from failover.lab.truth import answers, fence_epoch, read_api
from failover.store.reader import open_reader
from tests.docs.pages import Reader
from tests.notifiers.standins import ROUTING_KEY, StandIns, running_standins
from tests.notifiers.test_lab import write_notifiers
from tests.notifiers.test_sender import private
from tests.support.shop import Shop, Status

NORTH, SOUTH, WEST = ("127.0.1.1", "127.0.1.2", "127.0.1.3")


@pytest.fixture(scope="module")
def pager() -> Iterator[StandIns]:
    with running_standins() as found:
        yield found


@pytest.fixture(scope="module")
def reader(tmp_path_factory: pytest.TempPathFactory, pager: StandIns) -> Iterator[Reader]:
    folder = tmp_path_factory.mktemp("three")
    shop = Shop(folder / "lab", remote=True, etcd=True, distance_s=0.08)
    try:
        key = private(shop.lab.folder / "pager.key", ROUTING_KEY)
        write_notifiers(
            shop.lab.policies,
            pager={"type": "pagerduty", "url": f"{pager.url}/v2/enqueue", "secretFile": key},
            hook={"type": "webhook", "url": f"{pager.url}/hook", "severity": "page"},
        )
        shop.open()
        found = Reader(shop, folder)
        found.takes_client_file(shop.lab.folder / f"{LAB_ADMIN}.config")
        yield found
    finally:
        shop.lab.stop()


def states(seen: Status) -> dict[str, str]:
    return {one["vantage"]: one["state"] for one in seen["controllers"]}


def acting(shop: Shop, seconds: float = 60) -> str:
    """The region of the acting controller, once the other two stand by."""
    time.sleep(2)
    seen = shop.until(
        lambda seen: sorted(states(seen).values()) == ["acts", "stands by", "stands by"], seconds
    )
    return next(name for name, state in states(seen).items() if state == "acts")


def restart(shop: Shop, region: str) -> None:
    shop.lab.send_signal(f"controller-{region}", signal.SIGTERM)
    assert shop.lab.running[f"controller-{region}"].wait(20) == 0
    shop.lab.spawn_site_controller(next(one for one in shop.lab.lab.sites if one.region == region))


def pages(pager: StandIns) -> list[str]:
    return [key.split("/", 2)[2] for key in pager.pages]


def open_pages(pager: StandIns) -> set[str]:
    """Those that PagerDuty or the webhook's receiver has not seen resolved."""
    last = {one.body["data"]["key"]: one.body["data"]["event"] for one in pager.at("/hook")}
    keys = pager.incidents | {key for key, event in last.items() if event == "firing"}
    return {key.split("/", 2)[2] for key in keys}


def test_a_leader_that_is_cut_off_is_succeeded_and_not_detached(reader: Reader) -> None:
    shop = reader.shop
    assert acting(shop) == "north"
    switch(shop.lab, "store-path", "north", on=True)
    shop.until(lambda seen: states(seen)["north"] == "silent", 60)
    time.sleep(2)
    code, shown = reader.type(f"failover store detach --yes --state {shop.lab.state_of('north')}")
    assert (code, "leader-acts" in shown) == (exits.REFUSED, True), shown
    assert reader.type("failover store detach --yes")[0] == exits.REFUSED
    switch(shop.lab, "store-path", "north", on=False)
    assert acting(shop) != "north"


def test_upgrade(reader: Reader, pager: StandIns) -> None:
    shop, leader = reader.shop, acting(reader.shop)
    names = {"STATE": str(shop.lab.state), "BACKUP": "backup"}

    def one_by_one() -> None:
        for region in sorted(shop.lab.lab.regions, key=lambda one: one == leader):
            restart(shop, region)
            acting(shop)

    reader.follow("runbooks/upgrade.md", names=names, before={"failover audit": one_by_one})
    assert reader.type("failover audit verify --state backup")[0] == exits.DONE
    assert pages(pager) == []


def test_two_regions_are_lost_and_come_back(reader: Reader, pager: StandIns) -> None:
    shop, lab = reader.shop, reader.shop.lab
    while (leader := acting(shop)) != "north":
        restart(shop, leader)
    shop.healthy()

    def evacuated() -> None:
        shop.until(
            lambda seen: (
                sum(run["run_kind"] == "evacuation" and run["state"] == "done" for run in seen["runs"])
                and all(run["closed_at"] for run in seen["runs"])
            )
        )
        assert (answers(lab, "shop"), answers(lab, "ledger")) == ((SOUTH, WEST), (SOUTH, WEST))
        assert pages(pager) == ["incident/north"]

    def without_quorum() -> None:
        shop.until(lambda _: "no-controller" in pages(pager), 90)

    said = reader.follow(
        "docs/guides/high-availability.md",
        before={"failover status -w": evacuated, "failover validate": without_quorum},
        ends={"failover validate": (exits.ERROR,)},
    )
    assert "cannot reach an etcd quorum" in " ".join(said.split())
    shown = " ".join(reader.type("failover status")[1].split())
    assert "etcd has no quorum" in shown
    assert "failover store detach" in shown
    code, shown = reader.type("failover pause")
    assert (code, "failover store detach" in shown) == (exits.ERROR, True), shown

    def cluster_fence(cluster: str) -> int:
        return epoch_of(read_api(lab, cluster, FENCE_PATH) or {}) or 0

    def by_hand_and_back() -> None:
        assert min(fence_epoch(lab, name, 0) or 0 for name in ("shop", "ledger")) > 10**6
        assert cluster_fence("west-1") > 10**6
        shop.until(lambda _: "no-controller" not in open_pages(pager), 60)
        code, shown = reader.type("failover store attach --yes")
        assert (code, "no-quorum" in shown) == (exits.REFUSED, True), shown
        restart(shop, "west")
        shop.until(
            lambda seen: seen["leader"]["epoch"] > (fence_epoch(lab, "shop", 0) or 0) and seen["pause"], 60
        )
        code, shown = reader.type('failover evacuate region/south --reason "by hand" --yes')
        if code == exits.REFUSED:
            code, shown = reader.type(re.findall(r"proceed anyway: (.*?)\r?\n", shown)[0] + " --yes")
        assert (code, answers(lab, "shop")) == (exits.DONE, (WEST,)), shown
        for region in ("north", "south"):
            switch(lab, "region", region, on=False)
        shop.until(lambda _: min(map(cluster_fence, ("north-1", "south-1"))) > 10**6, 60)
        shop.until(lambda _: "left-by-detach" in pages(pager), 90)
        code, shown = reader.type(f"failover resume --state {lab.state_of('north')}")
        assert code == exits.ERROR, shown
        assert "is detached from etcd" in " ".join(reader.type("failover status -o wide")[1].split())
        with open_reader(lab.state_of("north")) as behind:
            assert behind.tail(1)[0]["epoch"] < 10**6
        assert answers(lab, "shop") == (WEST,)

    def on_etcd_again() -> None:
        seen = shop.until(lambda seen: not seen.get("detached"))
        assert sorted(states(seen).values()) == ["acts", "stands by", "stands by"]
        assert reader.type("failover store attach --yes")[0] == exits.USAGE

    reader.follow(
        "runbooks/store-without-quorum.md",
        before={"failover store attach": by_hand_and_back, "failover resume": on_etcd_again},
        shows={"failover store attach": r"are\s+on\s+standby"},
    )
    assert "region/south" in reader.type("failover history")[1]
    assert "the regions are back" in reader.type("failover audit show")[1]
    assert not shop.until(lambda seen: not seen["pause"])["doubt"]
    shop.until(lambda _: not open_pages(pager), 240)
