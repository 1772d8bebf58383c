"""Stores people's requests to delete an application's Kubernetes objects. Such a request is called an *order*.

For example, if `east` is unreachable during `failover delete shop`, the stored request lets the controller remove the objects
there once `east` is back.
"""

import json
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

from failover.execution.runs.interrupted_deploys import InterruptedDeploy
from failover.execution.runs.object_ledger import ObjectLedger
from failover.model.codec import encode_keeping_unknown, from_newer
from failover.model.deletion import Deletion
from failover.model.ids import ApplicationName, ClusterName, Epoch
from failover.model.objects import OwnedObject
from failover.model.ports import Store

DELETIONS_KEY = "deletions"


@dataclass(slots=True)
class Deletions:
    """The stored deletion requests. `ordered` holds the latest one for each application, until a deploy cancels it."""

    ordered: Mapping[ApplicationName, Deletion] = field(default_factory=dict)
    _version: int = 0
    _stored: str = ""

    async def load(self, store: Store) -> None:
        """Loads the saved requests."""
        found = await store.get(DELETIONS_KEY)
        if found is not None:
            self._version, self._stored = found
            orders: tuple[Deletion, ...] = from_newer(tuple[Deletion, ...], json.loads(self._stored))
            self.ordered = {one.application: one for one in orders}

    async def order(self, store: Store, deletion: Deletion, epoch: Epoch | None) -> None:
        """Saves a deletion request before its first change is made. Raises StoreError, Conflict."""
        await self._save(store, {**self.ordered, deletion.application: deletion}, epoch)

    async def cancel(
        self,
        store: Store,
        application: ApplicationName,
        epoch: Epoch | None,
        before: Deletion | None = None,
    ) -> None:
        """Cancels a request that a deploy supersedes or that was not carried out. Restores the earlier request `before`, if given."""
        if before is not None:
            await self.order(store, before, epoch)
        elif application in self.ordered:
            left = {name: one for name, one in self.ordered.items() if name != application}
            await self._save(store, left, epoch)

    async def _save(
        self, store: Store, ordered: Mapping[ApplicationName, Deletion], epoch: Epoch | None
    ) -> None:
        text = encode_keeping_unknown(
            tuple[Deletion, ...], self._stored, tuple(ordered[name] for name in sorted(ordered))
        )
        self._version = await store.cas(DELETIONS_KEY, self._version, text, epoch=epoch)
        self.ordered, self._stored = ordered, text

    def is_deleted(self, application: ApplicationName) -> bool:
        """Whether a person has deleted the application, or handed it over."""
        return application in self.ordered and self.ordered[application].whole

    def owed(
        self,
        ledger: ObjectLedger,
        identities: Mapping[ClusterName, str],
        silent: Collection[InterruptedDeploy],
    ) -> Iterator[tuple[Deletion, ClusterName, tuple[OwnedObject, ...]]]:
        """Yields the objects that still have to be removed from each cluster that missed a deletion.

        Such a cluster was unreachable at the request, or stopped answering during its run (listed in `silent`). `ledger` lists
        the deployed objects, and `identities` gives each cluster's UID.
        """
        for name, deletion in sorted(self.ordered.items()):
            fell = {
                cluster for application, version, cluster in silent if (application, version) == (name, "")
            }
            for cluster in sorted((deletion.owed.keys() | fell) & ledger.owned.keys()):
                rows = tuple(
                    row
                    for row in ledger.rows(cluster)
                    if deletion.orders(cluster, identities.get(cluster, ""), row)
                    and row.uid not in deletion.kept
                )
                if rows:
                    yield deletion, cluster, rows
