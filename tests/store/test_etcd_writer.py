"""A defect in the task that writes etcd's journal leaves no caller waiting."""

import asyncio
from pathlib import Path
from typing import Any

from failover.controller.clock import SystemClock
from failover.model.errors import StoreError
from failover.model.ids import Epoch
from failover.store.address import EtcdAddress
from failover.store.etcd.client import Client
from failover.store.etcd.store import EtcdStore, Term
from failover.store.local_copy import LocalCopy
from tests.store.worlds import said


class DefectiveStore(EtcdStore):
    """Leads without etcd, and never sends a request."""

    def __init__(self, folder: Path) -> None:
        super().__init__(
            Client(EtcdAddress(endpoints=("http://127.0.0.1:1",), prefix="test")),
            LocalCopy(folder),
            SystemClock(),
        )
        self._term = Term(epoch=Epoch(1), leader=b"", beat=b"", head=b"", expires_mono=0.0)
        self.committing, self.may_fail = asyncio.Event(), asyncio.Event()

    async def _commit(self, term: Term, lines: Any) -> None:
        self.committing.set()
        await self.may_fail.wait()
        raise KeyError("a defect")


async def test_appends_that_arrive_during_a_defective_write_fail_too(tmp_path: Path) -> None:
    reported: list[Any] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, about: reported.append(about["exception"]))
    store = DefectiveStore(tmp_path)
    first = asyncio.ensure_future(store.append_batch(Epoch(1), [("", said("one"))]))
    await store.committing.wait()
    second = asyncio.ensure_future(store.append_batch(Epoch(1), [("", said("two"))]))
    store.may_fail.set()
    async with asyncio.timeout(30):
        errors = await asyncio.gather(first, second, return_exceptions=True)
    assert all(isinstance(error, StoreError) for error in errors)
    assert [type(error) for error in reported] == [KeyError]
    await store.close()
