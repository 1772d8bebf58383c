"""Limits of the safety rules, as the policy's Guards document sets them."""

from enum import StrEnum

from failover.model.codec import later
from failover.model.values import value_type

SOAK_S = 60.0


class AddReplicas(StrEnum):
    """When replacement replicas start for a failing cluster: while its loss is still being confirmed, or afterwards."""

    ON_SUSPICION = "on-suspicion"
    ON_VERDICT = "on-verdict"


@value_type
class GuardSettings:
    """The configurable limits on how much failover may change, and how fast (invariants I6, I8, I12).

    * `regions_at_once`, `per_hour`, `per_day`: how many lost regions automation may handle. The defaults here are for up to
    three regions; `for_regions` gives those of larger fleets.
    * `correlated_limit`: automation freezes if more regions than this fail together. None means 1 for up to 5 regions, else 34
    %.
    * `share_per_step`: the largest fraction of a workload's replicas that one change may add or remove.
    * `rebalance_moves`: the most replicas that one rebalance may move.
    * `add_replicas`: when replacement replicas start.
    * `soak_s`: how long a new version serves in some clusters before the next ones get it.
    """

    regions_at_once: int = 1
    per_hour: int = 1
    per_day: int = 2
    correlated_limit: int | None = None
    changes_per_second: float = 40.0
    share_per_step: float = 1.0
    parallel_per_cluster: int = 8
    rebalance_moves: int = 50
    add_replicas: AddReplicas = later(AddReplicas.ON_SUSPICION)
    soak_s: float = later(SOAK_S)
    names_default_soak: bool = later(False)
    """The policy states the default's value. Set only then, so that other policies keep their generation."""

    @property
    def states_soak(self) -> bool:
        return self.names_default_soak or self.soak_s != SOAK_S

    @classmethod
    def for_regions(cls, regions: int) -> GuardSettings:
        """The defaults of a fleet with so many regions: automation never handles the loss of more than half of them."""
        half = regions // 2
        return cls(regions_at_once=max(1, half), per_hour=max(1, half), per_day=max(2, half))
