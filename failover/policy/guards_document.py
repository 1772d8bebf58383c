"""The spec of the Guards document."""

from typing import Literal

from pydantic import Field

from failover.policy.fields import Document, Duration


class GuardsSpec(Document):
    """Limits for what automation does in the whole fleet."""

    regions_at_once: int = Field(
        1,
        ge=1,
        le=100,
        description="Maximum number of regions that may be evacuated or have their traffic moved away, and still be "
        "unhealthy, at the same time. Default with four or more regions: half of them.",
    )
    per_hour: int = Field(
        1,
        ge=1,
        le=1000,
        description="Maximum number of regions that automation may fail over from in an hour. A region that is healthy "
        "again no longer counts. Default with four or more regions: half of them.",
    )
    per_day: int = Field(
        2,
        ge=1,
        le=1000,
        description="Like `perHour`, but for 24 hours. Default with six or more regions: half of them.",
    )
    correlated_limit: int | None = Field(
        None,
        ge=1,
        le=1000,
        description="Maximum number of regions that may start to fail at once, meaning less than two probe "
        "intervals plus a timeout apart. If more fail, all automation freezes. Default: 1 with "
        "up to 5 regions, otherwise 34 % of the regions.",
    )
    changes_per_second: float | None = Field(
        None,
        ge=0.01,
        le=10_000,
        description="Maximum number of changes sent to one cluster per second. Default: 40, or 100 with `profile: fast`.",
    )
    share_per_step: float = Field(
        1.0, ge=0.01, le=1, description="Share of a workload's replicas that a single change may move."
    )
    parallel_per_cluster: int = Field(
        8, ge=1, le=256, description="Maximum number of changes sent to one cluster at the same time."
    )
    rebalance_moves: int = Field(
        50,
        ge=1,
        le=100_000,
        description="Maximum number of replicas that one rebalance, or one time window, may move.",
    )
    add_replicas: Literal["on-suspicion", "on-verdict"] = Field(
        "on-suspicion",
        description="When replacement replicas start in `mode: auto`: while a loss is still being confirmed (pre-scaling, in free capacity only), or after confirmation. Unneeded replicas are removed after 10 minutes.",
    )
    soak: Duration = Field(
        60.0,
        description="How long a new version must serve in the first cluster, and then in each region, before the "
        "rollout continues. At most 1h. With 0s, all clusters are updated at once.",
    )
