"""The `spec` of a Drill document, and the value that it compiles to."""

import re
from typing import Annotated, Any, Literal

from pydantic import BeforeValidator, Field, WithJsonSchema

from failover.model.drills import STOP_AT, Drill, How
from failover.model.ids import ApplicationName, DatabaseName
from failover.policy.fields import Document, Duration, Name, OneLine, shown
from failover.policy.fleet_index import FleetIndex

PERCENT_PATTERN = r"^[0-9]{1,2}(\.[0-9]{1,6})? ?%$"


def parse_percent(value: Any) -> float:
    """Parses `0.5%` as 0.5. The sign is required, because a bare number could also mean a fraction. Raises ValueError."""
    if not isinstance(value, str) or not re.fullmatch(PERCENT_PATTERN, value):
        raise ValueError(f"write a percentage below 100 with its sign, such as 0.5%, not {shown(value)}")
    return float(value.removesuffix("%"))


Percent = Annotated[
    float, BeforeValidator(parse_percent), WithJsonSchema({"type": "string", "pattern": PERCENT_PATTERN})
]


class DrillSpec(Document):
    """A rehearsal of the loss of a domain, measured against `rto` and `rpo`."""

    cron: OneLine = Field(
        "",
        description="When it starts: minute, hour, day, month, weekday. Default: only by `failover drill run`.",
    )
    timezone: OneLine = Field("UTC", description="IANA time zone of `cron`, such as `Europe/Berlin`.")
    suspended: bool = Field(False, description="`cron` does not start it. A person still can.")
    domains: list[OneLine] = Field(
        min_length=1,
        max_length=1000,
        description="Domains such as `region/eu-west`. Each drill plays one, in turn.",
    )
    how: Literal["plan", "application", "region", "traffic"] = Field(
        description="`plan` changes nothing: it plans the loss, and checks rights, credentials and standbys live. `application` "
        "moves `applications` away and back. `region` drains the domain, holds it away, and brings it back. "
        "`traffic` moves only the clients away and back, as `drain --keep-running` does: it stops nothing in the domain."
    )
    applications: list[Name] = Field(
        [],
        max_length=1000,
        description="Required with `how: application`. With `how: plan` or `how: traffic`, only these take part.",
    )
    databases: list[Name] = Field(
        [],
        max_length=100,
        description="Databases that take part by a planned switch. The others stay, with the applications beside them.",
    )
    hold: Duration = Field(600.0, description="How long the domain stays away after its drain.")
    stop_at: Percent = Field(
        f"{STOP_AT:g}%",
        validate_default=True,
        description="The drill turns home once more of an application's requests by name fail.",
    )


def compile_drill(name: str, spec: DrillSpec, index: FleetIndex) -> Drill:
    """Compiles a Drill `spec`, adding the kind to each domain: `north` becomes `region/north`."""
    return Drill(
        name=name,
        cron=spec.cron,
        timezone=spec.timezone,
        suspended=spec.suspended,
        domains=tuple(str(index.named(one) or one) for one in spec.domains),
        how=How(spec.how),
        applications=tuple(map(ApplicationName, dict.fromkeys(spec.applications))),
        databases=tuple(map(DatabaseName, dict.fromkeys(spec.databases))),
        hold_s=spec.hold,
        stop_at=spec.stop_at,
    )
