"""The floor: the share of a workload's demand that must be ready elsewhere before clients leave a cluster (I9).

Planners and guards compare replicas with the floor only here.
"""

from fractions import Fraction


def floor_replicas(*, demand: int, floor: int) -> Fraction:
    """The floor as a number of replicas. For example, `floor: 66` of a demand of 10 is 6.6."""
    return Fraction(demand * floor, 100)


def keeps_floor(*, ready: int, demand: int, floor: int) -> bool:
    """Whether the ready replicas reach the floor, without rounding: 6 ready replicas miss a floor of 6.6."""
    return ready >= floor_replicas(demand=demand, floor=floor)
