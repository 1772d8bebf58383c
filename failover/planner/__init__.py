"""Decides what to do about a failure: `plan(snapshot, policy, request) -> Plan`.

The planner uses no clock, randomness, I/O or await, so the same input gives a byte-identical plan. The safety rules (guards)
are checked later, in `execution`. The planner leaves an application out only if that application's changes cannot be planned
safely.
"""

from failover.planner.clients.shown_loads import planned_loads
from failover.planner.desired.difference import DriftItem
from failover.planner.desired.drift import DesiredState, find_drift
from failover.planner.explain import blast_radius
from failover.planner.moves.prescaling import end_prescaling
from failover.planner.planning import plan
from failover.planner.steps.assumptions import check_assumptions
from failover.planner.steps.widen import widen

__all__ = [
    "DesiredState",
    "DriftItem",
    "blast_radius",
    "check_assumptions",
    "end_prescaling",
    "find_drift",
    "plan",
    "planned_loads",
    "widen",
]
