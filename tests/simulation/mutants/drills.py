"""Drills with a defect."""

from typing import Any

from failover.controller.drills import conductor
from failover.execution.drills.conduct import End, GoHome, next_move

from .health_and_execution import Patch


def stays_away() -> list[Patch]:
    """It ends after its hold as if it were home."""

    def wrong(*given: Any) -> Any:
        return End() if isinstance(move := next_move(*given), GoHome) else move

    return [(conductor, "next_move", wrong)]
