"""How often people are paged, how soon they are told, and what the live page costs."""

import asyncio
import json
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from dataclasses import replace
from datetime import datetime
from multiprocessing import get_context
from pathlib import Path
from statistics import quantiles
from typing import Any

from failover.cli.memory_tuning import collect_garbage_rarely
from failover.controller.clock import SystemClock
from failover.dashboard.source import StoreSource
from failover.lab.faults import switch
from failover.lab.simulation.fault_schedule import ScheduledFault, schedule_of
from failover.lab.simulation.fleet import shape_of
from failover.lab.simulation.player import play
from failover.lab.virtual import run_virtual
from failover.model.policy import Mode
from failover.model.timing import Timing
from failover.model.traffic_history import TRAFFIC_KEY, TrafficHistory
from failover.store.reader import open_reader
from failover.store.writer import open_store
from tests.benchmarks.figures import Figure
from tests.dashboard.fleets import status_of, store_status, two_faults
from tests.notifiers.standins import ROUTING_KEY, running_standins
from tests.notifiers.test_lab import write_notifiers
from tests.notifiers.test_sender import private
from tests.paging.stories import flap_three_times, many_applications
from tests.servers.browser import find_chromium
from tests.support.shop import Shop

HISTORIES = 200
CRASHES = (
    "controller-killed",
    "controller-killed-and-away",
    "controller-frozen-and-succeeded",
    "two-controllers",
)


def measure_pages() -> list[Figure]:
    """In virtual time."""

    async def beyond_decisions(mode: Mode) -> int:
        fleet = await many_applications(100, mode, Timing())
        decisions = await flap_three_times(fleet, down_s=70, up_s=90)
        await fleet.stop()
        return len(fleet.receivers.pages("pager")) - decisions

    figures = [
        Figure(
            benchmark="pages",
            what=f"three losses of a region with 100 applications, mode {mode}, without one for each decision",
            unit="pages",
            limit=1,
            values=(run_virtual(beyond_decisions(mode)),),
        )
        for mode in (Mode.AUTO, Mode.APPROVE, Mode.RECOMMEND)
    ]
    first = time.time_ns() // 10**9
    with ProcessPoolExecutor() as pool:
        broken = [one for found in pool.map(_history, range(first, first + HISTORIES)) for one in found]
    print(*broken, sep="\n")
    what = f"lost, left open or resolved early, in {HISTORIES} new histories"
    return [*figures, Figure(benchmark="pages", what=what, unit="pages", limit=0, values=(len(broken),))]


def _history(seed: int) -> list[str]:
    """A seed's own faults, failing receivers, and three more crashes or new leaders."""
    crashes = [
        ScheduledFault(
            number=100 + n,
            fault=CRASHES[(seed + n) % len(CRASHES)],
            at=40 + (seed * 7 + n * 53) % 140,
            seconds=30,
        )
        for n in range(3)
    ]
    schedule = [one for one in schedule_of(seed) if not one.fault.startswith(("disk-", "database-"))]
    result = play(seed, [*schedule, *crashes], shape=shape_of(seed).with_notifiers())
    return [f"seed {seed}: {one}" for one in result.violations if one.invariant == "I45"]


def measure_delays() -> list[Figure]:
    """In the lab."""
    return [
        Figure(
            benchmark="told",
            what="confirmed verdict to the pager",
            unit="s",
            limit=2,
            values=tuple(_to_the_pager() for _ in range(3)),
        ),
        Figure(
            benchmark="told",
            what="a change of the status to the browser, p95",
            unit="s",
            limit=2.5,
            values=(_to_the_browser(),),
        ),
    ]


def _to_the_pager() -> float:
    with tempfile.TemporaryDirectory(prefix="bench-") as folder, running_standins() as standins:
        shop = Shop(Path(folder) / "lab")
        try:
            key = private(Path(folder) / "key", ROUTING_KEY)
            write_notifiers(
                shop.lab.policies,
                pager={"type": "pagerduty", "url": f"{standins.url}/v2/enqueue", "secretFile": key},
            )
            shop.open()
            switch(shop.lab, "region", "north", on=True)
            shop.until(
                lambda seen: standins.pages and any(run["run_kind"] == "evacuation" for run in seen["runs"])
            )
            with open_reader(shop.lab.state) as reader:
                opened = [one["entry"] for one in reader.entries() if one["entry"]["kind"] == "run-opened"]
            confirmed = next(one["verdict_at"] for one in opened if one["plan"]["run_kind"] != "preparation")
            return standins.taken[0].at - datetime.fromisoformat(confirmed).timestamp()
        finally:
            shop.lab.stop()


def _to_the_browser() -> float:
    """From the stored status of a pause, or of its end; forty times."""
    from playwright.sync_api import sync_playwright

    with tempfile.TemporaryDirectory(prefix="bench-") as folder, sync_playwright() as playwright:
        shop, delays = Shop(Path(folder) / "lab", dashboard=True), []
        try:
            shop.open()
            page = playwright.chromium.launch(executable_path=find_chromium()).new_page(bypass_csp=True)
            page.goto(shop.lab.start_dashboard())
            for number in range(40):
                time.sleep(number * 0.37 % 2)
                shop.failover(*(("resume",) if number % 2 else ("pause", "--reason", "bench")))
                stored = datetime.fromisoformat(shop.status()["at"]).timestamp()
                page.wait_for_function(
                    f"document.title.startsWith('PAUSED') === {str(not number % 2).lower()}", polling=20
                )
                delays.append(time.time() - stored)
        finally:
            shop.lab.stop()
    return quantiles(delays, n=20)[-1]


def measure_rendering() -> list[Figure]:
    """From the store to the HTML, during an incident. In a process of its own, with the memory settings of every command."""
    with ProcessPoolExecutor(1, get_context("spawn"), initializer=collect_garbage_rarely) as pool:
        return pool.submit(_render_pages).result()


def _render_pages() -> list[Figure]:
    figures, (_, history) = [], two_faults()
    for clusters, limit in ((5, 15), (1000, 150)):
        with tempfile.TemporaryDirectory(prefix="bench-") as folder:
            status = status_of(clusters)
            store_status(Path(folder), status)
            asyncio.run(_store_traffic(Path(folder), status, history))
            source, values = StoreSource(Path(folder)), []
            for _ in range(12):
                began = time.process_time()
                html = source.overview().html
                values.append(1000 * (time.process_time() - began))
                assert "<title>OUTAGE" in html, "the page shows no incident"
                assert 'class="lane"' in html, "the page has no traffic chart"
        figures.append(
            Figure(
                benchmark="page",
                what=f"CPU for {clusters} clusters",
                unit="ms",
                limit=limit,
                values=tuple(values[1:]),
            )
        )
    return figures


async def _store_traffic(state: Path, status: dict[str, Any], recorded: TrafficHistory) -> None:
    """Each cluster that the recorded history lacks gets the series of a healthy one."""
    places = (("shop", one["name"]) for one in status["clusters"])
    series = {place: recorded.series.get(place, recorded.series["shop", "south-1"]) for place in places}
    store = await open_store(state, SystemClock())
    await store.cas(TRAFFIC_KEY, 0, json.dumps(replace(recorded, series=series).to_document()))
    await store.close()
