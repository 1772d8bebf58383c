"""Commands over connections that are cut, to leaders that are killed. The journal and the name server are the witnesses."""

import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from failover.cli.client.client_file import read_context
from failover.cli.client.remote import Remote
from failover.cli.exit_codes import Stop
from failover.lab.truth import answers
from failover.model import api
from failover.store.reader import open_reader
from tests.remote.cutting_proxy import CuttingProxy
from tests.remote.laptops import Laptop, ask, token_in
from tests.support.shop import Shop

COMMANDS = 200
CONTROLLERS = ("controller", "standby")


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    found = Shop(
        tmp_path_factory.mktemp("once"), remote=True, standby=True, guards={"perHour": 100, "perDay": 100}
    )
    try:
        found.open()
        found.lab.start_controller("standby")
        yield found
    finally:
        found.lab.stop()


@pytest.fixture
def laptop(shop: Shop, tmp_path: Path) -> Iterator[Laptop]:
    lab = shop.lab.lab
    with CuttingProxy(lab.listen_port, 0.05, 1) as one, CuttingProxy(lab.standby_port, 0.05, 2) as two:
        yield Laptop(shop.lab.folder / "lab-admin.config", tmp_path, controllers=[one.url, two.url])
        assert one.cuts + two.cuts


def leader_of(shop: Shop) -> str:
    """Its name in the lab, once one leads."""
    while True:
        with open_reader(shop.lab.state) as reader:
            lease = reader.leader()
        for name in CONTROLLERS:
            if lease and not lease["released"] and shop.lab.running[name].pid == lease["process"]:
                return name
        time.sleep(0.1)


def kill_leader(shop: Shop) -> None:
    name = leader_of(shop)
    shop.lab.kill(name)
    shop.lab.start_controller(name)


def effects(shop: Shop) -> Counter[str]:
    """The reasons of all that people have said or started."""
    with open_reader(shop.lab.state) as reader:
        entries = [row["entry"] for row in reader.entries(limit=10**6)]
    return Counter(one["reason"] for one in entries if one.get("actor") == "lab-admin" and "reason" in one)


def test_each_command_takes_effect_once_or_is_reported_as_not_done(shop: Shop, laptop: Laptop) -> None:
    context = read_context([laptop.file], "")

    def give(number: int) -> bool:
        route = (api.PAUSE, api.CORDON, api.RESUME, api.UNCORDON, api.ACK)[number % 5]
        try:
            Remote(context).call(route, api.OnTarget(target="region/west", reason=f"command {number}"))
        except Stop as error:
            assert "not known" not in error.sentence  # noqa: PT017
            return False
        time.sleep(0.2)
        return True

    kills = 0
    with ThreadPoolExecutor(4) as pool:
        given = [pool.submit(give, number) for number in range(COMMANDS)]
        for one in given[20::30]:
            one.result()
            kill_leader(shop)
            kills += 1
    done = {f"command {number}": 1 for number, one in enumerate(given) if one.result()}
    assert effects(shop) == done
    assert kills == 6
    assert len(done) > COMMANDS * 0.6


def test_a_request_that_comes_again_gets_the_first_answer_from_the_next_leader(shop: Shop) -> None:
    lab, token = shop.lab.lab, token_in(shop.lab.folder / "lab-admin.config")

    def send(route: api.Route[api.OnTarget], reason: str, request: str) -> tuple[int, object]:
        while True:
            port = lab.listen_port if leader_of(shop) == "controller" else lab.standby_port
            try:
                if (
                    found := ask(shop, token, route, {"reason": reason}, port=port, Failover_Request=request)
                )[0] != 421:
                    return found
            except OSError:
                pass
            time.sleep(0.1)

    first = send(api.PAUSE, "once", "the-first")
    send(api.RESUME, "over", "the-second")
    kill_leader(shop)
    assert send(api.PAUSE, "once", "the-first") == first
    assert send(api.PAUSE, "another", "the-first")[0] == 400
    assert effects(shop)["once"] == 1
    assert shop.until(lambda _: True)["pause"] is None


def test_a_run_is_started_once_and_followed_under_the_next_leader(shop: Shop, laptop: Laptop) -> None:
    laptop.start("uncordon", "region/west").communicate()
    shop.healthy()
    before = answers(shop.lab, "shop")
    drain = laptop.start("drain", "north", "--yes", "--reason", "followed")
    shop.until(lambda seen: any(run["run_kind"] == "drain" for run in seen["runs"]), 60)
    kill_leader(shop)
    shown = drain.communicate(timeout=150)[0]
    assert drain.returncode == 0, shown
    assert (effects(shop)["followed"], answers(shop.lab, "shop")) == (1, before[1:])
