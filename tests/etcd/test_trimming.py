"""Three real controllers trim a long journal from etcd, and one that has lost its volume gets it back and answers a loss."""

import asyncio
import shutil
import signal
from pathlib import Path

from failover.controller.clock import SystemClock
from failover.lab.faults import switch
from failover.lab.truth import answers
from failover.store.address import parse_address
from failover.store.etcd.store import EtcdStore
from failover.store.reader import open_reader
from tests.etcd.test_segments import keys_in
from tests.store.test_segments import verified
from tests.store.worlds import lead, said
from tests.support.shop import Shop

BATCHES, BATCH = 100, 100


def test_a_replaced_controller_gets_the_trimmed_journal_and_answers_a_loss(tmp_path: Path) -> None:
    shop = Shop(tmp_path / "lab", etcd=True)
    lab, west = shop.lab, shop.lab.lab.sites[-1]
    address = parse_address(west.store())

    async def write_earlier_months() -> None:
        store = await EtcdStore.open(address, tmp_path / "earlier", SystemClock())
        lease = await lead(store, seconds=600)
        for _ in range(BATCHES):
            await store.append_batch(lease.epoch, [("", said())] * BATCH)
        await store.release(lease)
        await store.close()

    def stop(region: str) -> None:
        lab.send_signal(f"controller-{region}", signal.SIGTERM)
        lab.running[f"controller-{region}"].wait(60)

    try:
        shop.open()
        for site in lab.lab.sites:
            stop(site.region)
        asyncio.run(write_earlier_months())
        written = asyncio.run(keys_in(address, "journal"))
        for site in lab.lab.sites:
            lab.spawn_site_controller(site)
        shop.until(lambda _: asyncio.run(keys_in(address, "journal")) <= written - 30)

        stop("west")
        shutil.rmtree(lab.state_of("west"))
        lab.spawn_site_controller(west)
        shop.until(lambda _: _head(lab.state_of("west")) > BATCHES * BATCH)
        assert (
            verified(lab.state_of("west"))[: BATCHES * BATCH]
            == verified(tmp_path / "earlier")[: BATCHES * BATCH]
        )

        for region in ("north", "south"):
            stop(region)
        shop.until(lambda _: _leader(lab.state_of("west")).startswith("west"))
        lab.spawn_site_controller(lab.lab.sites[0])
        switch(lab, "region", "south", on=True)
        shop.until(lambda _: "127.0.1.2" not in answers(lab, "shop"))
    finally:
        lab.stop()


def _head(state: Path) -> int:
    if not (state / "copy.db").exists():
        return 0
    with open_reader(state) as reader:
        return reader.head()[0]


def _leader(state: Path) -> str:
    with open_reader(state) as reader:
        return str((reader.leader() or {}).get("holder", ""))
