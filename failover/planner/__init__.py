"""Decides what to do about a failure: `plan(snapshot, policy, request) -> Plan`.

Pure: no clock, no random, no I/O, no await, so the same input gives the same bytes. Guards live in `execution`: the
planner leaves an application out only where its own part cannot be planned safely.
"""

from failover.planner.explain import blast_radius
from failover.planner.intended.difference import Difference
from failover.planner.intended.differences import Intended, compare
from failover.planner.moves.preparation import end_preparation
from failover.planner.planning import plan
from failover.planner.steps.assumptions import check_assumptions
from failover.planner.steps.widen import widen
from failover.planner.what_if.survival import Survivability, survivability

__all__ = [
    "Difference",
    "Intended",
    "Survivability",
    "blast_radius",
    "check_assumptions",
    "compare",
    "end_preparation",
    "plan",
    "survivability",
    "widen",
]
