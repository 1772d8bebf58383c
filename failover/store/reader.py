"""Opens a state directory for reading, with either kind of store and with or without a running controller.

Imports nothing heavy, because `failover status` must finish in 0.3 s.
"""

from pathlib import Path
from typing import TYPE_CHECKING

from failover.store.backends import backend_of
from failover.store.errors import NoStore as NoStore
from failover.store.schema import FILE_NAME

if TYPE_CHECKING:
    from failover.model.ports import StoreReader


def has_store(directory: Path) -> bool:
    """Whether a controller has ever run with this state directory."""
    return backend_of(directory) is not None


def open_reader(directory: Path) -> StoreReader:
    """A reader of the store in this directory. Raises NoStore where there is none, or none that can be read."""
    if (backend := backend_of(directory)) is not None:
        return backend.open_reader(directory)
    raise NoStore(
        f"{directory / FILE_NAME} does not exist: no controller has run with this state directory. `failover install` "
        "starts controllers in the clusters, and `failover run` starts a controller on this machine"
    )
