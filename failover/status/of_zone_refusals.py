"""Derives the condition `zone-refuses`: one for each DNS zone that refuses changes, however many runs and names it has refused."""

from collections.abc import Iterator

from failover.model.text import join_abbreviated
from failover.status.attribution import failing_clusters
from failover.status.condition import DEFAULT, Condition, Rank, Severity, Shown
from failover.status.document import ApplicationRow, Status, ZoneRefusalRow
from failover.status.of_automation import PARTIAL_S
from failover.status.times import seconds_of


def needed_by(refusal: ZoneRefusalRow) -> list[str]:
    return [one for one in refusal["applications"] if one in refusal.get("needed_by", (one,))]


def names_failing_cluster(application: ApplicationRow) -> bool:
    """Whether DNS leads to a failing cluster. No change helps the clients that only a cache sends there."""
    failing = failing_clusters(application)
    return any(one.get("published") and one["cluster"] in failing for one in application["clusters"])


def zone_refusal_conditions(status: Status) -> Iterator[Condition]:
    """Pages while failing clients need the refused change. If none does, and no test confirms the refusal, it is a note for a while."""
    for zone in status["zones"]:
        if (refusal := zone.get("refusal")) is None:
            continue
        refused = refusal["applications"] if refusal["test_fails"] else needed_by(refusal)
        hurts = any(names_failing_cluster(one) for one in status["applications"] if one["name"] in refused)
        current = hurts or refusal["test_fails"]
        if current or seconds_of(status["at"]) - seconds_of(refusal["last_at"]) < PARTIAL_S:
            verb = "refuses" if current else "refused"
            yield Condition.of(
                "zone-refuses",
                zone["name"],
                severity=DEFAULT if hurts else Severity.WARN if current else Severity.INFO,
                rank=DEFAULT if current else Rank.NONE,
                sentence=f"DNS zone {zone['name']} {verb} updates for {join_abbreviated(refusal['applications'], 3)}: {refusal['error']}.",
                since=refusal["since"],
                commands=("failover validate --live",),
                shown=DEFAULT if current else Shown.NOTE,
                verb=verb,
            )
