"""Converts the findings about each database, such as a missing primary, into the conditions that `failover status` and pages
report.
"""

from collections.abc import Iterator

from failover.status.condition import DEFAULT, Condition, Rank, Severity
from failover.status.document import Status

NO_WRITER = "no-writer"


def unable_to_write(status: Status) -> set[str]:
    """The applications with a database that is known to take no writes."""
    return {
        name
        for database in status.get("databases", ())
        if any(one["code"] == NO_WRITER for one in database["findings"])
        for name in database["applications"]
    }


def database_conditions(status: Status) -> Iterator[Condition]:
    for database in status.get("databases", ()):
        for one in database["findings"]:
            yield Condition.of(
                one["code"],
                "@".join(filter(None, (database["name"], one["member"]))),
                severity=Severity.PAGE if one["pages"] else Severity.WARN,
                sentence=one["sentence"],
                since=database.get("writes_stopped_at") if one["code"] == NO_WRITER else None,
                commands=tuple(one["commands"]),
                rank=Rank.OUTAGE if one["pages"] and one["code"] != "unfenced" else DEFAULT,
                summary=one["summary"],
            )
