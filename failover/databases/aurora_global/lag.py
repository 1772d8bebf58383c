"""Estimates a secondary cluster's recovery point, the time up to which it has all writes, from CloudWatch lag metrics."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from failover.databases.aurora_global.region import RdsRegion

METRICS = ("AuroraGlobalDBRPOLag", "AuroraGlobalDBReplicationLag")
"""Milliseconds. Aurora MySQL before 2.12 and 3.04 reports the first as 0, whatever the lag."""
PERIOD, WINDOW = timedelta(minutes=1), timedelta(hours=1)


@dataclass(frozen=True, slots=True, kw_only=True)
class LagPoint:
    """The highest lag of the minute that begins `at`."""

    at: datetime
    lag: timedelta


@dataclass(frozen=True, slots=True, kw_only=True)
class RecoveryPointEstimate:
    until: datetime
    lag_s: float


def metrics_of(engine_version: str) -> tuple[str, ...]:
    """Returns the lag metrics that are reliable in an engine version such as `8.0.mysql_aurora.3.03.1` or `16.4`."""
    found = re.search(r"mysql_aurora\.([0-9]{1,4})\.([0-9]{1,4})", engine_version)
    version = (int(found[1]), int(found[2])) if found else None
    is_old = version is not None and (version < (2, 12) or (3, 0) <= version < (3, 4))
    return METRICS[1:] if is_old else METRICS


async def read_points(region: RdsRegion, cluster: str, now: datetime, engine_version: str) -> list[LagPoint]:
    """Reads the last hour's lag values from CloudWatch, oldest first. Raises TargetError."""
    for metric in metrics_of(engine_version):
        answer = await region.call(
            "cloudwatch",
            "GetMetricStatistics",
            Namespace="AWS/RDS",
            MetricName=metric,
            Dimensions=[{"Name": "DBClusterIdentifier", "Value": cluster}],
            StartTime=now - WINDOW,
            EndTime=now,
            Period=int(PERIOD.total_seconds()),
            Statistics=["Maximum"],
        )
        points = [
            LagPoint(at=one["Timestamp"].astimezone(now.tzinfo), lag=timedelta(milliseconds=one["Maximum"]))
            for one in answer.get("Datapoints", ())
            if "Timestamp" in one and one.get("Maximum", -1) >= 0
        ]
        if points:
            return sorted(points, key=lambda one: one.at)
    return []


def update_estimate(
    before: RecoveryPointEstimate | None, points: Sequence[LagPoint], writer_seen: datetime | None
) -> RecoveryPointEstimate | None:
    """Updates the estimate. The recovery point never moves back. The lag is taken at the writer's last response, because lag only
    grows once the writer is dead.
    """
    if not points:
        return before
    until = max(one.at - one.lag for one in points)
    lags = [
        one.lag.total_seconds() for one in points if writer_seen is None or one.at + PERIOD <= writer_seen
    ]
    if before is None:
        return RecoveryPointEstimate(until=until, lag_s=lags[-1] if lags else points[-1].lag.total_seconds())
    return RecoveryPointEstimate(until=max(until, before.until), lag_s=lags[-1] if lags else before.lag_s)
