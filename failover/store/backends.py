"""The kinds of store, and which of them a state directory holds.

`failover status` has 0.3 s: nothing heavy is imported here.
"""

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from failover.store.schema import COPY_FILE, FILE_NAME
from failover.store.sqlite_reader import SQLiteReader

if TYPE_CHECKING:
    from failover.model.ports import Clock, Store, StoreReader


class Backend(NamedTuple):
    """One kind of store. `marker`: the file that every state directory of this kind has."""

    marker: str
    open_reader: "Callable[[Path], StoreReader]"
    open_store: "Callable[[Path, Clock], Awaitable[Store]]"


async def _open_sqlite(directory: Path, clock: "Clock") -> "Store":
    from failover.store.sqlite import SQLiteStore

    return await SQLiteStore.open(directory, clock)


async def _open_etcd(directory: Path, clock: "Clock") -> "Store":
    from failover.model.errors import StoreUnavailable
    from failover.store.address import noted_address
    from failover.store.etcd.store import EtcdStore
    from failover.store.moving import finish_detach

    finish_detach(directory)
    if backend_of(directory) is SQLITE:
        return await _open_sqlite(directory, clock)
    if (address := noted_address(directory)) is None:
        raise StoreUnavailable(
            f"{directory} has a copy of a store on etcd: start `failover run` with --store"
        )
    return await EtcdStore.open(address, directory, clock)


SQLITE = Backend(FILE_NAME, SQLiteReader, _open_sqlite)
ETCD = Backend(COPY_FILE, lambda directory: SQLiteReader(directory, COPY_FILE), _open_etcd)
BACKENDS = (SQLITE, ETCD)
"""A store that was detached comes before the copy that it was made from."""


def backend_of(directory: Path) -> Backend | None:
    """None if no controller has run with this state directory."""
    return next((one for one in BACKENDS if (directory / one.marker).exists()), None)


async def open_store(directory: Path, clock: "Clock") -> "Store":
    """Open the directory's store for writing. A new directory gets SQLite. Raises StoreError."""
    try:
        backend = backend_of(directory) or SQLITE
    except OSError:  # the store says in a sentence why the directory cannot be used
        backend = SQLITE
    return await backend.open_store(directory, clock)
