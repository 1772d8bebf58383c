"""A controller finds the open pages that a release kept only in its local copy of the store on etcd."""

import lzma
from pathlib import Path

from failover.paging.open_pages import parse_page_copy
from failover.store.local_copy import LocalCopy
from failover.store.schema import PAGES_KEY


async def test_a_page_on_the_volume_opens_with_its_receiver(tmp_path: Path) -> None:
    recorded = Path(__file__).parent / "0.4.0/local-copy.db.xz"
    (tmp_path / "copy.db").write_bytes(lzma.decompress(recorded.read_bytes()))
    local = LocalCopy(tmp_path)
    copy = parse_page_copy(await local.noted(PAGES_KEY))
    await local.close()
    assert copy is not None
    assert (copy.fleet, {one.key: one.sent_to for one in copy.pages}) == (
        "test",
        {"no-controller": ("pager",)},
    )
