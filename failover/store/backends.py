"""Detects whether a state directory holds a SQLite store or the local copy of a store on etcd.

Imports nothing heavy, because `failover status` must finish in 0.3 s.
"""

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from failover.file_presence import is_present
from failover.store.schema import COPY_FILE, FILE_NAME
from failover.store.sqlite_reader import SQLiteReader

if TYPE_CHECKING:
    from failover.model.ports import StoreReader


class Backend(NamedTuple):
    """One kind of store. `marker`: the file that every state directory of this kind has."""

    marker: str
    open_reader: Callable[[Path], StoreReader]


SQLITE = Backend(FILE_NAME, SQLiteReader)
ETCD = Backend(COPY_FILE, lambda directory: SQLiteReader(directory, COPY_FILE))
BACKENDS = (SQLITE, ETCD)
"""In order of precedence: a detached store wins over the local copy of etcd that it was made from."""


def backend_of(directory: Path) -> Backend | None:
    """Returns the kind of store in a state directory, or None if no controller has run with it."""
    return next((backend for backend in BACKENDS if is_present(directory / backend.marker)), None)
