"""Reads inventories with a person's own account, which may have no more than the built-in role `view`."""

from collections.abc import Sequence
from functools import partial

from failover.kube.cluster import KubeCluster
from failover.kube.connection.config import ClusterConfig
from failover.kube.connection.transport import Transport
from failover.kube.reading.inventory import NodeAndPodTables
from failover.kube.reading.reader import Reader
from failover.kube.reading.tables import NodeTable, PodTable
from failover.model.ids import ClusterName
from failover.model.policy import WorkloadRef
from failover.model.ports import Clock
from failover.model.time import Now


class ViewedCluster(KubeCluster):
    """Unless `reads_nodes`, its inventory has no nodes, and the caller must treat the cluster's capacity as unknown."""

    def __init__(self, name: ClusterName, config: ClusterConfig, clock: Clock, *, reads_nodes: bool) -> None:
        super().__init__(name, config, clock)
        self._reader = _ViewersReader(self._transport, reads_nodes=reads_nodes)


class _ViewersReader(Reader):
    def __init__(self, transport: Transport, *, reads_nodes: bool) -> None:
        super().__init__(transport)
        self._reads_nodes = reads_nodes

    async def list_tables(self, workloads: Sequence[WorkloadRef], now: Now) -> NodeAndPodTables:
        if self._reads_nodes:
            return await super().list_tables(workloads, now)
        pods, _ = await self.read_table(partial(PodTable, self._transport.target, workloads))
        return NodeAndPodTables(NodeTable(), pods, now.mono)

    async def fence_epoch(self) -> int | None:
        """The look assumes a new installation, and so needs no permission for ConfigMaps."""
        return None
