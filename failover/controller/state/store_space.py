"""Tracks how full the controllers' disk volumes and etcd's quota are.

From 95 % on, deploys, policy pushes and drills are refused, so that an evacuation can still be journaled.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from failover.model.reasons import Refusal
from failover.model.store_member import StoreMember
from failover.model.store_space import Fullness, Space, quota_space


@dataclass(slots=True, kw_only=True)
class StoreSpace:
    """The latest measurements of used space.

    `own` is this controller's volume, or None until it is measured. `others` has the volumes of the other live controllers, by
    name. `members` are the etcd members.
    """

    own: Space | None = None
    others: Mapping[str, Space] = field(default_factory=dict)
    members: Sequence[StoreMember] = ()
    sealed_until: int | None = None
    """The last entry in this controller's verified segments."""

    def volumes(self, own_name: str) -> dict[str, Space]:
        return ({own_name: self.own} if self.own else {}) | dict(self.others)

    def refusals(self) -> Iterator[Refusal]:
        """Refuses a deploy, push or drill when the store is nearly full: it could use up the space that an evacuation needs."""
        spaces = {f"the volume of controller {name}": one for name, one in self.others.items()}
        spaces |= {"the volume of the leader": self.own} if self.own else {}
        for one in self.members:
            spaces[f"the quota of etcd member {one.name or one.address}"] = quota_space(
                one.used_bytes, one.in_use_bytes, one.quota_bytes
            )
        full = [(what, one) for what, one in spaces.items() if one.fullness is Fullness.RESERVE]
        for what, space in full[:1]:
            sentence = (
                f"{what} is {space.share:.0%} full, and the remaining space is reserved for "
                "evacuations: enlarge it first (`failover runbook store-fills`)"
            )
            yield Refusal(code="store-full", sentence=sentence)
