"""A **rise** gives a cluster more replicas because requests fail there. These values say what came of one."""

from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from enum import StrEnum

from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import WorkloadRef
from failover.model.values import value_type

REMEMBERED = timedelta(days=3)
"""Long enough for a daily peak to come again, also after a weekend."""
WATCH_S = 120.0
"""The time between two steps down: enough to measure the errors that the first has caused."""

WorkloadPlace = tuple[ApplicationName, ClusterName, WorkloadRef]


class RiseRule(StrEnum):
    """The `rule` of a plan's placement row. It tells a new leader what its predecessors have tried."""

    RISE = "overload"
    TAKEN_BACK = "overload-taken-back"
    STEP_DOWN = "overload-step-down"


def rise_text(rules: Iterable[str]) -> str:
    """The word for a pre-scaling run whose placement rows have these rules; "" if it is not about a rise."""
    words = {RiseRule.RISE: "rise", RiseRule.TAKEN_BACK: "reversed rise", RiseRule.STEP_DOWN: "step down"}
    return next((words[RiseRule(rule)] for rule in rules if rule in RiseRule), "")


@value_type
class FailedCount:
    """Requests failed with this many ready `replicas` for this `share` of the clients, and more replicas ended that.

    `times`: how often that has happened within `REMEMBERED`.
    """

    replicas: int
    share: float
    at: datetime
    times: int = 1

    def too_few_for(self, share: float) -> int:
        """The highest count that is known to fail under this share. If 4 failed under a half, 2 fail under a third."""
        return int(round(self.replicas * share / self.share, 2))


FailedCounts = Mapping[WorkloadPlace, FailedCount]
