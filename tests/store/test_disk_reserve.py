"""A full disk: the journal goes on in its reserve, says so, and refuses only when that is used up."""

from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest

from failover.lab.fakes.store import InMemoryStore, StoreDisk
from failover.model.errors import StoreUnavailable
from failover.model.ports import Store
from failover.store.disk_reserve import FILE_NAME, RETRY_S, DiskReserve
from failover.store.sqlite import SQLiteStore
from tests.store.test_full_disk_under_a_controller import fill
from tests.store.worlds import HandClock, lead, said

MIB = 1024 * 1024


class Disk:
    """A store and the disk under it. `fill`: another process takes all room; `clear`: it gives it back."""

    def __init__(
        self, store: Store, clock: HandClock, fill: Callable[[], None], clear: Callable[[], None]
    ) -> None:
        self.store, self.clock, self.fill, self.clear = store, clock, fill, clear


@pytest.fixture(params=["sqlite", "twin"])
async def disk(request: pytest.FixtureRequest) -> AsyncIterator[Disk]:
    clock = HandClock()
    if request.param == "twin":
        twin = StoreDisk(reserve=2 * MIB)
        yield Disk(
            InMemoryStore(twin, clock),
            clock,
            lambda: setattr(twin, "full", True),
            lambda: setattr(twin, "full", False),
        )
        return
    place: Path = request.getfixturevalue("roomy_disk")
    store = await SQLiteStore.open(place / "state", clock, busy_timeout_ms=200, reserve_bytes=4 * MIB)

    def fill_it() -> None:
        fill(place)

    yield Disk(store, clock, fill_it, (place / "ballast").unlink)
    await store.close()


async def test_a_disaster_on_a_full_disk_is_journaled_in_the_reserve(disk: Disk) -> None:
    store = disk.store
    lease = await store.renew(await lead(store), seconds=3600)
    assert store.disk_warning == ""
    disk.fill()
    for number in range(300):
        await store.append_batch(lease.epoch, [("run", said("x" * 2000)), ("run", said(str(number)))])
        if number == 10:
            disk.fill()  # what filled the disk goes on writing
    assert len(await store.entries()) == 600
    assert "free up" in store.disk_warning
    with pytest.raises(StoreUnavailable, match="full"):
        await store.append_batch(lease.epoch, [("run", said("x" * 20 * MIB))])
    disk.clear()
    disk.clock.mono += 2 * RETRY_S
    lease = await store.renew(lease, seconds=3600)
    await store.append_batch(lease.epoch, [("", said())])
    assert store.disk_warning == ""


def test_the_file_stands_only_where_the_disk_has_room_for_twice_as_much(small_disk: Path) -> None:
    large = DiskReserve(small_disk, 400 * 1024)
    large.keep(0.0)
    assert "free up" in large.warning
    assert not (small_disk / FILE_NAME).exists()
    small = DiskReserve(small_disk, 100 * 1024)
    small.keep(0.0)
    assert small.warning == ""
    assert (small_disk / FILE_NAME).stat().st_size == 100 * 1024
    assert small.release_space()
    assert not small.release_space()
    small.keep(RETRY_S - 1)
    assert not (small_disk / FILE_NAME).exists(), "it is not made again at once"
    small.keep(RETRY_S)
    assert (small_disk / FILE_NAME).exists()


async def test_without_privileges_too_a_full_database_lets_go_of_the_reserve(tmp_path: Path) -> None:
    """SQLite's own limit of pages stands for the disk; letting go of the reserve lifts it."""
    store = await SQLiteStore.open(tmp_path, HandClock(), reserve_bytes=MIB)
    lease = await store.renew(await lead(store), seconds=3600)
    writer, reserve = store._writer, store._reserve
    assert writer is not None
    pages = writer.execute("PRAGMA page_count").fetchone()[0]
    writer.execute(f"PRAGMA max_page_count = {pages + 1}")
    let_go = reserve.release_space

    def lifting() -> bool:
        writer.execute("PRAGMA max_page_count = 100000")
        return let_go()

    reserve.release_space = lifting  # type: ignore[method-assign]
    await store.append_batch(lease.epoch, [("", said("x" * 500)) for _ in range(200)])
    assert (await store.head())[0] == 200
    assert not (tmp_path / FILE_NAME).exists()
    assert "reserve" in store.disk_warning
    await store.close()
