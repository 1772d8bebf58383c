"""The `spec` of a Drill document, and the value that it compiles to."""

import re
from typing import Annotated, Any, Literal

from pydantic import BeforeValidator, Field, WithJsonSchema

from failover.model.drills import STOP_AT, Drill, DrillMethod
from failover.model.ids import ApplicationName, DatabaseName
from failover.policy.fields import Document, Duration, Name, OneLine, quote_value
from failover.policy.fleet_index import FleetIndex

PERCENT_PATTERN = r"^[0-9]{1,2}(\.[0-9]{1,6})? ?%$"


def parse_percent(value: Any) -> float:
    """Parses `0.5%` as 0.5. The sign is required, because a bare number could also mean a fraction. Raises ValueError."""
    if not isinstance(value, str) or not re.fullmatch(PERCENT_PATTERN, value):
        raise ValueError(
            f"write a percentage below 100 with a % sign, such as 0.5%, not {quote_value(value)}"
        )
    return float(value.removesuffix("%"))


Percent = Annotated[
    float, BeforeValidator(parse_percent), WithJsonSchema({"type": "string", "pattern": PERCENT_PATTERN})
]


class DrillSpec(Document):
    """A rehearsal of the loss of a domain, measured against `rto` and `rpo`."""

    cron: OneLine = Field(
        "",
        description="When the drill starts: minute, hour, day, month, weekday. If unset, only `failover drill run` starts the drill.",
    )
    timezone: OneLine = Field("UTC", description="IANA time zone of `cron`, such as `Europe/Berlin`.")
    suspended: bool = Field(
        False, description="Disables the `cron` schedule. You can still start the drill by hand."
    )
    domains: list[OneLine] = Field(
        min_length=1,
        max_length=1000,
        description="Failure domains to test, such as `region/eu-west`. Each run of the drill tests the next domain in the list.",
    )
    how: Literal["plan", "application", "region", "traffic", "standby"] = Field(
        description="What the drill does. `plan` changes nothing: it plans for the loss, and runs live checks of "
        "permissions, credentials and standby controllers. "
        "`application` moves the listed `applications` away and back. "
        "`region` drains the failure domain, waits, and fails back. `traffic` moves only traffic away and "
        "back, and keeps the replicas running, like `drain --keep-running`. `standby` starts one replica of "
        "each workload in the domain's standby clusters, checks the application there and stops it; "
        "no traffic moves."
    )
    applications: list[Name] = Field(
        [],
        max_length=1000,
        description="Applications to test. Required with `how: application`. With `how: plan`, "
        "`traffic` or `standby`, limits the drill to these applications.",
    )
    databases: list[Name] = Field(
        [],
        max_length=100,
        description="Databases that the drill switches over. Other databases do not move. Applications that must run in "
        "the same region as those other databases (`beside`) do not move either.",
    )
    hold: Duration = Field(
        600.0,
        description="How long the drill keeps the failure domain drained before it fails back. "
        "With `how: standby`: how long the standby cluster may take to become ready and pass its check.",
    )
    stop_at: Percent = Field(
        f"{STOP_AT:g}%",
        validate_default=True,
        description="The drill fails back early if more than this share of an application's requests through DNS fail.",
    )


def compile_drill(name: str, spec: DrillSpec, index: FleetIndex) -> Drill:
    """Compiles a Drill `spec`, adding the kind to each domain: `north` becomes `region/north`."""
    return Drill(
        name=name,
        cron=spec.cron,
        timezone=spec.timezone,
        suspended=spec.suspended,
        domains=tuple(str(index.named(one) or one) for one in spec.domains),
        how=DrillMethod(spec.how),
        applications=tuple(map(ApplicationName, dict.fromkeys(spec.applications))),
        databases=tuple(map(DatabaseName, dict.fromkeys(spec.databases))),
        hold_s=spec.hold,
        stop_at=spec.stop_at,
    )
