"""Drills with a defect."""

from typing import Any

from failover.controller.drills import conductor
from failover.execution.drills.next_action import EndDrill, StartDrillFailback, next_drill_action

from .health_and_execution import Patch


def stays_away() -> list[Patch]:
    """It ends after its hold as if it were home."""

    def wrong(*given: Any) -> Any:
        return EndDrill() if isinstance(move := next_drill_action(*given), StartDrillFailback) else move

    return [(conductor, "next_drill_action", wrong)]
