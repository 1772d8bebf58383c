"""Lists and proofs of one cluster whose API server is slow, or is one of several."""

import asyncio
import json
from collections import Counter
from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from failover.kube.connection.responses import ListExpired, NoAnswer
from failover.kube.reading.follower import LISTS_MAX, Follower, acquire_list_slot
from failover.kube.reading.reader import Reader
from failover.kube.reading.stream import NEVER
from failover.lab.virtual import run_virtual
from failover.model.errors import TargetError
from failover.model.time import EPOCH_START, Now

PODS = 2000


class LoopClock:
    def now(self) -> Any:
        return Now(mono=asyncio.get_running_loop().time(), wall=EPOCH_START)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(max(0.0, seconds))


class Server:
    """Its version grows by one each second. `lag_s`: of the bookmarks of each kind. `faults`: by the number of a request for a page of pods."""

    target = "c"

    def __init__(self) -> None:
        self.connection, self.clock = self, LoopClock()
        self.lists, self.pages, self.page_s = Counter[str](), 0, 0.0
        self.lag_s = {"nodes": 0.0, "pods": 0.0}
        self.faults: dict[int, type[TargetError]] = {}

    def _version(self, ago_s: float = 0.0) -> str:
        return str(1000 + int(self.clock.now().mono - ago_s))

    async def read(self, path: str, accept: str = "", *, timeout_s: float = 0.0) -> bytes:
        kind, query = urlsplit(path).path.rpartition("/")[2], dict(parse_qsl(urlsplit(path).query))
        start, limit = int(query.get("continue", 0)), int(query["limit"])
        end = min(start + limit, PODS) if kind == "pods" and limit > 1 else 0
        self.lists[kind] += limit > 1 and not start
        if end:
            self.pages += 1
            await asyncio.sleep(self.page_s)
            if fault := self.faults.get(self.pages):
                raise fault("a fault", target="c")
        items = [{"metadata": {"name": f"p{one}", "namespace": "n"}} for one in range(start, end)]
        about = {"resourceVersion": self._version(), "continue": str(end) if 0 < end < PODS else ""}
        return json.dumps({"metadata": about, "items": items}).encode()

    async def lines(self, path: str, within_s: float) -> AsyncGenerator[bytes]:
        await asyncio.sleep(int(dict(parse_qsl(urlsplit(path).query))["timeoutSeconds"]) - 2)
        version = self._version(self.lag_s[urlsplit(path).path.rpartition("/")[2]])
        yield json.dumps({"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": version}}}).encode()
        await asyncio.sleep(2)


def play(server: Any, story: Callable[[Follower], Awaitable[None]]) -> None:
    async def whole() -> None:
        defects: list[Exception] = []
        follower = Follower(server, Reader(server), server.clock, print, defects.append)
        await story(follower)
        await follower.close()
        assert defects == []

    run_virtual(whole())


def test_a_list_goes_on_after_a_late_page_and_begins_anew_once_it_has_expired() -> None:
    async def story(follower: Follower) -> None:
        await asyncio.sleep(60)
        assert len((await follower.tables("uid", [], NEVER)).pods) == PODS

    for faults, lists in (({3: NoAnswer, 5: NoAnswer}, 1), ({3: NoAnswer, 4: ListExpired}, 2)):
        (server := Server()).faults.update(faults)
        play(server, story)
        assert server.lists == {"nodes": 1, "pods": lists}


def test_a_first_list_that_takes_long_is_given_out_with_its_age() -> None:
    async def story(follower: Follower) -> None:
        began = server.clock.now().mono
        await follower.tables("uid", [], NEVER)
        assert (follower.proven_mono, round(server.clock.now().mono - began)) == (began, 36)

    (server := Server()).page_s = 9.0
    play(server, story)


async def stays_fresh(follower: Follower) -> None:
    await follower.tables("uid", [], NEVER)
    follower.full_list_at = float("inf")
    for _ in range(300):
        await asyncio.sleep(1)
        assert asyncio.get_running_loop().time() - follower.proven_mono < 30


def test_only_the_kind_that_misses_its_proof_is_listed_again() -> None:
    (server := Server()).lag_s["nodes"] = 900.0
    play(server, stays_fresh)
    assert (server.lists["nodes"] > 5, server.lists["pods"]) == (True, 1)


def test_watches_that_lag_behind_the_reads_prove_an_earlier_read() -> None:
    (server := Server()).lag_s.update(nodes=4.0, pods=4.0)
    play(server, stays_fresh)
    assert server.lists == {"nodes": 1, "pods": 1}


def test_first_lists_go_before_those_that_waited_longer() -> None:
    async def story() -> None:
        async def listing(name: str) -> None:
            async with acquire_list_slot(first=name == "first"):
                begun.append(name)
                await asyncio.sleep(1)

        begun: list[str] = []
        names = [*["busy"] * LISTS_MAX, "again", "cancelled", "first"]
        tasks = [asyncio.ensure_future(listing(name)) for name in names]
        await asyncio.sleep(0.5)
        tasks.pop(-2).cancel()
        await asyncio.gather(*tasks)
        assert begun[LISTS_MAX:] == ["first", "again"]

    run_virtual(story())
