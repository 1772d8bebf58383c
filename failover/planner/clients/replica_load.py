"""How much of its capacity a replica uses under its usual load. `load_sources.py` finds that out."""

from enum import StrEnum
from fractions import Fraction

from failover.model.values import replace, value_type

ASSUMED_UTILISATION = Fraction(2, 3)
"""Where nothing is known, a replica carries 1.5 times its usual load: enough for the loss of one of three clusters."""
GUESS_ERROR = Fraction(5, 4)
"""A load that is assumed or stated, and not measured, may really be this many times higher."""


class LoadSource(StrEnum):
    """The sources, the one that counts first at the top."""

    OVERLOAD = "overload"
    REQUESTS = "requests"
    FAILED_COUNT = "failed-count"
    POLICY = "policy"
    AUTOSCALER = "autoscaler"
    ASSUMED = "assumed"


@value_type
class ReplicaLoad:
    """`utilisation`: the part of its capacity that a replica uses while the workload runs its demand.

    `collapses`: whether overloaded replicas fail every request; None if nobody has said.
    """

    utilisation: Fraction = ASSUMED_UTILISATION
    source: LoadSource = LoadSource.ASSUMED
    collapses: bool | None = None

    @property
    def cautious_utilisation(self) -> Fraction:
        """The utilisation to go by where an overload might end in a collapse."""
        # A failed count gives only a lower bound.
        if self.collapses is False or self.source not in (
            LoadSource.FAILED_COUNT,
            LoadSource.POLICY,
            LoadSource.ASSUMED,
        ):
            return self.utilisation
        return min(Fraction(1), self.utilisation * GUESS_ERROR)

    @property
    def cautious(self) -> ReplicaLoad:
        return replace(self, utilisation=self.cautious_utilisation)


ASSUMED_LOAD = ReplicaLoad()
AFTER_OVERLOAD = ReplicaLoad(utilisation=Fraction(1), source=LoadSource.OVERLOAD, collapses=True)
"""Replicas that have failed under other clusters' clients are trusted with their usual load only."""
