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
        description="Maximum number of regions that may be failed over at the same time. A region "
        "counts while it is still unhealthy after an evacuation or a traffic move. Default "
        "with four or more regions: half of the regions.",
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
        description="Maximum number of regions that automation may fail over from in 24 hours, counted as for "
        "`perHour`. Default with six or more regions: half of the regions.",
    )
    correlated_limit: int | None = Field(
        None,
        ge=1,
        le=1000,
        description="Maximum number of regions that may start to fail simultaneously. If more fail, all automation stops (a "
        "freeze). Failures count as simultaneous if they start less than two probe intervals plus one timeout "
        "apart. Default: 1 with up to 5 regions, otherwise 34 % of the regions.",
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
        description="Maximum number of replicas that one rebalance may move, including a "
        "rebalance started by an application's time window.",
    )
    add_replicas: Literal["on-suspicion", "on-verdict"] = Field(
        "on-suspicion",
        description="Whether `mode: auto` starts replacement replicas while an outage is still being "
        "confirmed, or only after confirmation. The early start (pre-scaling) uses only free "
        "capacity. Unneeded replicas are removed after 10 minutes.",
    )
    soak: Duration = Field(
        60.0,
        description="How long a new version must serve in the first cluster, and then in each region, before the "
        "rollout continues. At most 1h. With 0s, all clusters are updated at once. If omitted, an application "
        "with `metrics` waits for its queries' range plus a minute.",
    )
