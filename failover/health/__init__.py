"""Turns the vantages' probe results into health verdicts, such as "cluster `east` is DOWN".

The entry point is the pure function `judge(state, inputs, now) -> (state, Judgement)`. It counts votes, confirms outages and
damps flapping. It also says when automation must wait: after a start ("warm-up"), or when too many regions fail at once
("freeze"). Clocks, I/O, randomness and the reaction to a verdict are elsewhere. Times are the controller's monotonic seconds;
only what survives a restart is wall time.
"""

from failover.health.detection_model import describe_detection_quality
from failover.health.detector import (
    initial_state,
    judge,
    lift_freeze,
    release_hold_down,
    restart_warm_up,
)
from failover.health.durable import DurableHealth, durable, restore
from failover.health.intake import Inputs, after_clock_jump
from failover.health.state import HealthState
from failover.health.suspicion import suspect_regions

__all__ = [
    "DurableHealth",
    "HealthState",
    "Inputs",
    "after_clock_jump",
    "describe_detection_quality",
    "durable",
    "initial_state",
    "judge",
    "lift_freeze",
    "release_hold_down",
    "restart_warm_up",
    "restore",
    "suspect_regions",
]
