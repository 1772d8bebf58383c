"""Converts the findings about each database, such as a missing primary, into the conditions that `failover status` and pages
report.
"""

from collections.abc import Iterator

from failover.status.condition import DEFAULT, Condition, Rank, Severity
from failover.status.document import Status


def database_conditions(status: Status) -> Iterator[Condition]:
    for database in status.get("databases", ()):
        for one in database["findings"]:
            yield Condition.of(
                one["code"],
                "@".join(filter(None, (database["name"], one["member"]))),
                severity=Severity.PAGE if one["pages"] else Severity.WARN,
                sentence=one["sentence"],
                commands=tuple(one["commands"]),
                rank=Rank.OUTAGE if one["pages"] else DEFAULT,
                summary=one["summary"],
            )
