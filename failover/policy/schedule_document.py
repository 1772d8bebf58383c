"""The `spec` of a Schedule document."""

from typing import Literal

from pydantic import Field

from failover.policy.fields import Document, Duration, OneLine, Words


class ScheduleSpec(Document):
    """A scheduled job. While automation is paused or a run is in progress, only `survivability` jobs start."""

    cron: OneLine = Field(description="When the job starts: minute, hour, day, month, weekday.")
    timezone: OneLine = Field("UTC", description="IANA time zone of `cron`, such as `Europe/Berlin`.")
    jitter: Duration = Field(
        0.0, description="Random delay of the start. Must be shorter than the time between two starts."
    )
    job: Literal[
        "deep-probe", "validate", "report", "drain", "failback", "rebalance", "survivability", "deploy"
    ] = Field(
        description="`deep-probe` reads every cluster and zone and checks permissions. `validate` runs `failover validate --live`. `report` summarizes the fleet in one sentence. `survivability` checks the loss of every domain. `drain` and `failback` act on `domain`. `rebalance` moves replicas to a better placement. `deploy` corrects drift from the last deployed version, and never deploys a new version."
    )
    domain: OneLine = Field(
        "", description="Failure domain that a `drain` or `failback` job acts on, such as `region/eu-west`."
    )
    reason: Words = Field("", description="Reason to show in the run's report.")
    suspended: bool = Field(False, description="Disables the schedule without removing it.")
