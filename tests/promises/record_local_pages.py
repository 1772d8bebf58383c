"""Records the local copy of a controller that paged while etcd and all API servers were down, and then died.

Run it in a checkout of the release: `python -m tests.promises.record_local_pages FOLDER`.
"""

import lzma
import sys
import tempfile
from pathlib import Path

from failover.lab.virtual import run_virtual
from failover.store.schema import COPY_FILE
from tests.simulation.replicated.test_local_pages import page_alone_and_die


async def record(volumes: Path) -> None:
    await (await page_alone_and_die(volumes)).stop()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        run_virtual(record(Path(folder)))
        with Path(sys.argv[1], "local-copy.db.xz").open("xb") as file:
            file.write(lzma.compress(Path(folder, "north", COPY_FILE).read_bytes()))
