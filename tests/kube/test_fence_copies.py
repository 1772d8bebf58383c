"""The epoch and the copies share one ConfigMap. Here one is written between the read and the write of the other."""

from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

from failover.kube.cluster import KubeCluster
from failover.model.changes import RaiseFence
from failover.model.errors import Conflict
from failover.model.fence_copies import CopyKey
from failover.model.ids import Epoch
from tests.kube.places import permit, the_lab


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[KubeCluster]:
    async for place in the_lab(tmp_path):
        assert isinstance(place.cluster, KubeCluster)
        await raise_to(place.cluster, 3)
        yield place.cluster


async def raise_to(cluster: KubeCluster, epoch: int) -> None:
    await cluster.raise_fence(permit(epoch), RaiseFence(cluster="c", cluster_uid="", epoch=Epoch(epoch)))


def before_the_next_write(cluster: KubeCluster, other_write: Callable[[], Awaitable[None]]) -> None:
    transport, send = cluster._transport, cluster._transport.send

    async def overtaken(*arguments: Any, **options: Any) -> Any:
        transport.send = send  # type: ignore[method-assign]
        await other_write()
        return await send(*arguments, **options)

    transport.send = overtaken  # type: ignore[method-assign]


async def test_a_copy_that_is_written_meanwhile_does_not_keep_the_fence_from_rising(
    cluster: KubeCluster,
) -> None:
    before_the_next_write(
        cluster, lambda: cluster.write_copy(permit(4), "", CopyKey.BASELINES, before="", after="copy")
    )
    await raise_to(cluster, 4)
    assert ((await cluster.inventory([])).fence_epoch, await cluster.read_copy(CopyKey.BASELINES)) == (
        4,
        "copy",
    )


async def test_a_former_leaders_copy_does_not_land_once_the_fence_has_risen(cluster: KubeCluster) -> None:
    before_the_next_write(cluster, lambda: raise_to(cluster, 4))
    with pytest.raises(Conflict):
        await cluster.write_copy(permit(3), "", CopyKey.BASELINES, before="", after="outdated")
    assert ((await cluster.inventory([])).fence_epoch, await cluster.read_copy(CopyKey.BASELINES)) == (4, "")


async def test_a_controller_without_an_epoch_writes_the_pages_and_nothing_else(cluster: KubeCluster) -> None:
    await cluster.write_copy(permit(3), "", CopyKey.BASELINES, before="", after="baselines")
    await cluster.write_copy(permit(0), "", CopyKey.PAGES, before="", after="pages")
    with pytest.raises(Conflict):
        await cluster.write_copy(permit(0), "", CopyKey.PAGES, before="", after="unread")
    assert [await cluster.read_copy(key) for key in CopyKey] == ["baselines", "pages"]
    assert (await cluster.inventory([])).fence_epoch == 3
