"""Opens a state directory for writing, whatever kind of store is in it. Only a store on etcd imports gRPC."""

from pathlib import Path
from typing import TYPE_CHECKING

from failover.store.backends import ETCD, SQLITE, backend_of

if TYPE_CHECKING:
    from failover.model.ports import Clock, Store


async def _open_sqlite(directory: Path, clock: Clock) -> Store:
    from failover.store.sqlite import SQLiteStore

    return await SQLiteStore.open(directory, clock)


async def _open_etcd(directory: Path, clock: Clock) -> Store:
    from failover.model.errors import StoreUnavailable
    from failover.store.address import saved_address
    from failover.store.conversion import finish_detach
    from failover.store.etcd.store import EtcdStore

    finish_detach(directory)
    if backend_of(directory) is SQLITE:
        return await _open_sqlite(directory, clock)
    if (address := saved_address(directory)) is None:
        raise StoreUnavailable(
            f"the store is on etcd, but the etcd address is unknown, and directory {directory} "
            "holds only a local copy: start `failover run` with --store"
        )
    return await EtcdStore.open(address, directory, clock)


OPENERS = {SQLITE: _open_sqlite, ETCD: _open_etcd}


async def open_store(directory: Path, clock: Clock) -> Store:
    """Open the directory's store for writing. A new directory gets SQLite. Raises StoreError."""
    try:
        backend = backend_of(directory) or SQLITE
    except OSError:  # the store says in a sentence why the directory cannot be used
        backend = SQLITE
    return await OPENERS[backend](directory, clock)
