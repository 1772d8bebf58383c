"""Saves how a global load balancer or control panel (`board`) was set before failover changed it, so that a failback can restore
these "baselines".

Each application's fence, the marker that rejects a former leader, is saved with them. A DNS zone keeps both in TXT records. A
load balancer has none, so they go into the controllers' state store.
"""

import json
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any

from failover.dnszones.switches.port import GlobalBalancer, TargetBaselines
from failover.model.codec import canonical_json, digest, from_newer
from failover.model.errors import FencedOff, LocalFault, StaleEpoch, StoreError, Unavailable
from failover.model.ids import Epoch
from failover.model.ports import Store
from failover.model.zones import Zone

Documents = Callable[[str], Awaitable[Any]]
"""Gives the JSON data of a document of the store, or None if there is none. Raises StoreError."""


async def no_documents(key: str) -> Any:
    """The `Documents` reader of a command that has no store: always raises StoreError."""
    raise StoreError("this command has no access to the controllers' state store")


@dataclass(frozen=True, slots=True, kw_only=True)
class BalancerBaselines:
    """One zone's stored state. `boards`: the saved baselines, by load balancer key. `fences`: the text of each application's
    fence.
    """

    boards: dict[str, TargetBaselines] = field(default_factory=dict)
    fences: dict[str, str] = field(default_factory=dict)

    def of(self, board: GlobalBalancer) -> TargetBaselines:
        """Returns one load balancer's saved baselines. Targets that were deleted and recreated appear under their new keys."""
        return self.boards.get(board.key, TargetBaselines()).under(board.successors)


class BalancerBaselineStore:
    """Reads and writes one zone's `BalancerBaselines`. Without a `store`, as in read-only commands, only reads from `documents`.

    `unknown`: a message if the last such read failed and an empty `BalancerBaselines` was assumed.
    """

    def __init__(self, entry: Zone) -> None:
        self.store: Store | None = None
        self.documents: Documents = no_documents
        self.unknown = ""
        self._zone = entry.name
        # By the vendor's id, so that a renamed DNSZone keeps it.
        self._key = f"switches-{digest((entry.provider, entry.subscription, entry.resource_group, entry.hosted_zone))[:16]}"

    async def read(self) -> tuple[int, BalancerBaselines]:
        """Returns the stored document's version and content. Raises Unavailable."""
        if self.store is None:
            return 0, await self._read_from_documents()
        try:
            found = await self.store.get(self._key)
            return (
                (found[0], from_newer(BalancerBaselines, json.loads(found[1])))
                if found
                else (0, BalancerBaselines())
            )
        except (StoreError, ValueError) as error:
            said = (
                f"zone {self._zone}: cannot read from the store which load balancer targets "
                f"or routing controls failover has changed: {error}"
            )
            raise Unavailable(said, target=self._zone) from None

    async def _read_from_documents(self) -> BalancerBaselines:
        try:
            found: BalancerBaselines = from_newer(BalancerBaselines, await self.documents(self._key) or {})
        except (StoreError, ValueError) as error:
            self.unknown = (
                f"it is unknown which load balancer targets or routing controls failover has changed: {error}"
            )
            return BalancerBaselines()
        self.unknown = ""
        return found

    async def write(self, version: int, memory: BalancerBaselines, epoch: Epoch) -> int:
        """Saves `memory` if the document still has `version`, and returns the new version.

        Raises FencedOff once another controller leads, Conflict, Unavailable, LocalFault.
        """
        if self.store is None:
            raise LocalFault(
                f"zone {self._zone}: cannot change the load balancer or routing control: the state store is unavailable",
                target=self._zone,
            )
        try:
            return await self.store.cas(self._key, version, canonical_json(memory), epoch=epoch)
        except StaleEpoch as error:
            raise FencedOff(f"zone {self._zone}: {error}", target=self._zone) from None
        except StoreError as error:
            said = (
                f"zone {self._zone}: cannot save the original routing settings, which a "
                f"failback needs, in the state store: {error}"
            )
            raise Unavailable(said, target=self._zone) from None
