"""The drivers of databases: the only package that talks to them.

A driver is a folder, and is imported only when a policy names it. It decides nothing, and runs no SQL.
"""

from collections.abc import Mapping
from importlib import import_module
from typing import TYPE_CHECKING

from failover.model.databases import Database, Driver
from failover.model.errors import LocalFault
from failover.model.ids import ClusterName, DatabaseName
from failover.model.policy import Policy
from failover.model.ports import Clock, DatabaseDriver

if TYPE_CHECKING:
    from failover.kube.cluster import KubeCluster


class OpenDrivers:
    """The open drivers of a policy's databases. `closed`: the error of each driver that failed to open.

    `clusters` is updated in place, so that drivers see reopened clusters.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self.clusters: dict[ClusterName, KubeCluster] = {}
        self.drivers: dict[DatabaseName, DatabaseDriver] = {}
        self.closed: dict[DatabaseName, str] = {}
        self._opened_for: dict[DatabaseName, Database] = {}

    async def follow(self, policy: Policy, clusters: Mapping[ClusterName, KubeCluster]) -> None:
        """Opens the drivers that the policy has gained or changed, and closes the others."""
        self.clusters.clear()
        self.clusters.update(clusters)
        wanted = {one.name: one for one in policy.databases if one.driver is not Driver.MANUAL}
        gone = [
            self.drivers.pop(name)
            for name in list(self.drivers)
            if wanted.get(name) != self._opened_for[name]
        ]
        self.closed.clear()
        for name, database in wanted.items():
            if name not in self.drivers:
                try:
                    self.drivers[name], self._opened_for[name] = self._open(database), database
                except LocalFault as error:
                    self.closed[name] = str(error)
        for driver in gone:
            await driver.close()

    def _open(self, database: Database) -> DatabaseDriver:
        module = import_module(f"failover.databases.{database.driver.replace('-', '_')}.driver")
        driver: DatabaseDriver = module.DRIVER(database, self.clusters, self._clock)
        return driver

    async def close(self) -> None:
        while self.drivers:
            await self.drivers.popitem()[1].close()
