"""Three controllers on etcd: the loss of the leader's region, a handover, appends over a distance. And a start with a long journal."""

import asyncio
import json
import signal
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path
from typing import Any

from failover.controller.clock import SystemClock
from failover.lab.faults import switch
from failover.lab.truth import answers
from failover.lab.virtual import run_virtual
from failover.model.codec import canonical_json, from_plain
from failover.model.journal import RunOpened
from failover.model.policy import Mode
from failover.model.timing import Timing
from failover.store.address import parse_address
from failover.store.etcd.store import EtcdStore
from failover.store.reader import open_reader
from failover.store.sqlite import SQLiteStore
from tests.benchmarks.figures import Figure
from tests.benchmarks.peak_memory import peak_mib
from tests.controller.test_region_loss_in_virtual_time import PERSON
from tests.paging.stories import many_applications
from tests.store.worlds import lead, said
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import policy
from tests.support.shop import Shop

DISTANCE_S, WRITERS, ENTRIES = 0.08, 50, 200_000


def _figures(name: str, *rows: tuple[str, str, float, float]) -> list[Figure]:
    return [
        Figure(benchmark=name, what=what, unit=unit, limit=limit, values=(value,), at_most=unit != "/s")
        for what, unit, limit, value in rows
    ]


def measure() -> list[Figure]:
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        shop = Shop(Path(folder) / "lab", etcd=True, distance_s=DISTANCE_S)
        try:
            shop.open()
            rate = asyncio.run(_entries_a_second(shop, Path(folder) / "writer"))
            handover_s = _handover_s(shop, "north")
            while (leader := _acting(shop)) != _etcds_leader(shop) or leader == "west":
                if _etcds_leader(shop) == "west":  # the bench reads west's copy
                    shop.lab.kill("etcd-west")
                    shop.lab.spawn_etcd_member(shop.lab.lab.sites[-1])
                    time.sleep(8)
                else:
                    _handover_s(shop, leader)
            shop.healthy()
            began = time.monotonic()
            # On one machine, a killed controller would be known to be dead, and succeeded without waiting for its lease.
            switch(shop.lab, "region", leader, on=True, options={"silent": True})
            shop.until(lambda _: all(len(answers(shop.lab, name) or ()) == 2 for name in ("shop", "ledger")))
            loss_s = time.monotonic() - began
        finally:
            shop.lab.stop()
    return _figures(
        "etcd",
        ("region silent with the acting controller and etcd's leader: DNS changed", "s", 25, loss_s),
        ("acting controller ended by SIGTERM: the next one acts", "s", 3, handover_s),
        (f"entries, {WRITERS} writers", "/s", 300, rate),
    )


def _acting(shop: Shop) -> str:
    time.sleep(2)
    seen = shop.until(
        lambda seen: sum(one["state"] in ("acts", "stands by") for one in seen["controllers"]) == 3
    )
    return str(next(one["vantage"] for one in seen["controllers"] if one["state"] == "acts"))


def _etcds_leader(shop: Shop) -> str:
    seen = shop.until(lambda seen: any(one["leads"] for one in seen["members"]))
    return str(next(one["name"] for one in seen["members"] if one["leads"]))


def _handover_s(shop: Shop, region: str) -> float:
    """Until another controller's copy has the new leader's first entry."""

    def epoch() -> int:
        with open_reader(shop.lab.state_of("south" if region == "west" else "west")) as reader:
            return int(reader.tail(1)[0]["epoch"])

    before, began = epoch(), time.monotonic()
    shop.lab.send_signal(f"controller-{region}", signal.SIGTERM)
    shop.until(lambda _: epoch() > before)
    took_s = time.monotonic() - began
    shop.lab.running[f"controller-{region}"].wait(20)
    shop.lab.spawn_site_controller(next(one for one in shop.lab.lab.sites if one.region == region))
    return took_s


async def _entries_a_second(shop: Shop, folder: Path) -> float:
    store = await EtcdStore.open(parse_address(shop.lab.lab.sites[0].store("bench")), folder, SystemClock())
    lease, began = await lead(store, seconds=60), time.monotonic()

    async def write() -> None:
        for _ in range(40):
            await store.append_batch(lease.epoch, [("", said())])

    await asyncio.gather(*(write() for _ in range(WRITERS)))
    await store.close()
    return 40 * WRITERS / (time.monotonic() - began)


def measure_long_journal() -> list[Figure]:
    """Drains and failbacks of 100 applications, on SQLite. A controller on etcd reads the same from its copy."""
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        found = []
        for work in (_write_journal, start_on, start_on):  # the first start writes the checkpoint
            with ProcessPoolExecutor(1, mp_context=get_context("spawn")) as pool:
                found.append(pool.submit(work, Path(folder)).result())
    _, first, (start_s, stall_ms, memory) = found
    return _figures(
        "long-journal",
        (f"{ENTRIES:,} entries: start to acting", "s", 5, start_s),
        ("the same without a checkpoint", "s", 60, first[0]),
        ("longest stall", "ms", 250, max(stall_ms, first[1])),
        ("resident", "MiB", 200, memory),
    )


def _write_journal(folder: Path) -> Any:
    async def one_week() -> list[Any]:
        fleet = await many_applications(100, Mode.RECOMMEND, Timing(stable_s=10))
        controller: Any = fleet.controller
        for kind in ("drain", "failback"):
            name = (
                await controller.command({**PERSON, "verb": "start", "kind": kind, "domain": "region/north"})
            )["run"]
            await fleet.until(
                lambda name=name: controller.context.runs[name].state.final, seconds=3000, step=5
            )
        await fleet.stop()
        return [one for one in fleet.disk.journal if one.run]

    async def write(week: list[Any]) -> None:
        store = await SQLiteStore.open(folder, SystemClock())
        lease = await lead(store)
        for number in range(-(-ENTRIES // len(week))):
            await store.append_batch(
                lease.epoch,
                [(f"{one.run}-{number}", _in_week(one.entry, week[0].run, number)) for one in week],
            )
        await store.release(lease)
        await store.close()

    asyncio.run(write(run_virtual(one_week())))


def _in_week(entry: Any, first_run: str, number: int) -> Any:
    """A failback names the drain that it undoes."""
    if not isinstance(entry, RunOpened):
        return entry
    return from_plain(
        RunOpened, json.loads(canonical_json(entry).replace(first_run, f"{first_run}-{number}"))
    )


def start_on(folder: Path) -> Any:
    async def start() -> tuple[float, float, float]:
        fleet, began, stall_s = FakeFleet(policy(), SystemClock(), seed=1), time.monotonic(), 0.0
        controller = fleet.boot(await SQLiteStore.open(folder, SystemClock()))
        while not controller.acting:
            asked = time.monotonic()
            await asyncio.sleep(0.01)
            stall_s = max(stall_s, time.monotonic() - asked)
        found = (time.monotonic() - began, 1000 * stall_s, peak_mib())
        await controller.journal_reader.keep_checkpoint()
        await fleet.stop()
        return found

    return asyncio.run(start())
