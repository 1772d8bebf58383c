"""Collects all conditions of a status document, merges duplicates, and downgrades conditions that only repeat another."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace

from failover.model.verdict import Vote
from failover.status import of_applications, of_automation, of_controllers, of_fleet, of_members, of_outages
from failover.status.condition import Condition, Rank, Severity, Shown
from failover.status.document import Status
from failover.status.of_clients import of_failing_clients
from failover.status.of_databases import of_databases
from failover.status.of_drills import of_drills, without_drill_echoes
from failover.status.of_space import of_space
from failover.status.of_unlisted import of_unlisted
from failover.status.outages import domains_of, outages

SEVERITIES = tuple(Severity)
"""The worst first."""


def conditions_of(status: Status, now: float) -> list[Condition]:
    """All conditions, each key once, in the order in which a person should look at them. `now`: seconds since the epoch."""
    found = outages(status)
    merged: dict[tuple[str, str], Condition] = {}
    for one in (
        *of_fleet.of_later_reading(status, now),
        *of_automation.of_controller(status, now),
        *of_members.of_store(status, now),
        *of_space(status),
        *of_outages.of_losses(status, found, now),
        *of_databases(status),
        *of_failing_clients(status),
        *of_drills(status),
        *of_automation.of_runs(status, now),
        *of_outages.of_refusals(status, found),
        *of_fleet.of_verdicts(status),
        *of_fleet.of_unjudged(status),
        *of_fleet.of_slow_clusters(status),
        *of_applications.of_set_back(status, found),
        *of_applications.of_differences(status, found),
        *of_applications.of_clients(status),
        *of_fleet.of_blind_spots(status),
        *of_fleet.of_few_vantages(status),
        *of_automation.of_notifiers(status),
        *of_controllers.of_fitness(status),
        *of_fleet.of_alerts(status, found),
        *of_applications.of_replicas(status),
        *of_outages.of_recommendations(status),
        *of_outages.of_moves(status, now),
        *of_fleet.of_zones(status),
        *of_applications.of_promises(status, found),
        *of_unlisted(status),
        *of_automation.of_notices(status),
    ):
        merged[one.key] = _together(merged[one.key], one) if one.key in merged else one
    return list(without_drill_echoes(status, _without_echoes(status, merged)))


def _without_echoes(status: Status, merged: Mapping[tuple[str, str], Condition]) -> Iterator[Condition]:
    """Downgrades redundant conditions. For example, a controller, its vantage and its etcd member fail together.

    If their region is lost, they need no task of their own. Otherwise they produce only one task.
    """
    regions = {one["region"] for one in status["clusters"]} - {
        one["region"] for one in status["clusters"] if one["serves"]
    }
    lost = {one["name"] for one in status["vantages"] if one["region"] in regions}
    lost |= {one["name"] for one in status["clusters"] if not one["serves"]} | regions
    gone = {("store-member", one["address"]) for one in status.get("members", ()) if one["name"] in lost}
    silent = {one["vantage"] for one in status.get("controllers", ()) if one["state"] == "silent"}
    gone |= {("standby", name) for name in silent & lost}
    told = {
        subject
        for (code, subject), one in merged.items()
        if code == "vantage-silent" and one.shown is Shown.TASK
    }
    for key, one in merged.items():
        if one.code == "standby" and one.subject in silent & told:
            yield replace(one, shown=Shown.NOWHERE, rank=Rank.NONE)
        elif one.code == "run-partial" and _needs_no_page(status, one.subject, merged.values()):
            yield replace(one, severity=Severity.WARN, commands=())
        elif one.code == "frozen" and _is_all_clear(status):
            yield replace(one, severity=Severity.WARN)
        else:
            yield replace(one, shown=Shown.NOTE, rank=Rank.DIFFERENCE) if key in gone else one


def _is_all_clear(status: Status) -> bool:
    """Whether no vantage sees a cluster fail. A freeze then ends by itself and needs no operator."""
    votes = (vote for one in status["clusters"] for signal in one["signals"] for vote in signal["votes"])
    return all(one["serves"] for one in status["clusters"]) and all(one["vote"] != Vote.DOWN for one in votes)


def _needs_no_page(status: Status, run_id: str, conditions: Collection[Condition]) -> bool:
    """Whether an incomplete automatic run needs no page, because a refusal already pages or the region serves again."""
    run = next(one for one in status["runs"] if one["id"] == run_id)
    if run["actor"] != "automation" or run["run_kind"] not in ("evacuation", "steering"):
        return False
    if any(one.code in ("not-moved", "refused") and one.severity is Severity.PAGE for one in conditions):
        return any(one["application"] in run["applications"] for one in status["refusals"])
    clusters = [one for one in status["clusters"] if run["domain"] in domains_of(one)]
    # A steering may answer the failure of one application in a cluster that serves.
    failing = run["run_kind"] == "steering" and any(
        one.code in ("loss", "intermittent") and one.severity is Severity.PAGE for one in conditions
    )
    return all(one["serves"] for one in clusters) and not failing


def _together(first: Condition, second: Condition) -> Condition:
    """One condition for two findings about the same thing, such as a verdict and its alert."""
    told, headline = (
        first if first.shown is not Shown.NOWHERE else second,
        min(first, second, key=lambda one: one.rank),
    )
    return replace(
        told if told.shown is not Shown.NOWHERE else first,
        severity=min(first.severity, second.severity, key=SEVERITIES.index),
        since=first.since or second.since,
        rank=headline.rank,
        summary=headline.summary,
    )


def is_healthy(conditions: Iterable[Condition]) -> bool:
    """Whether no condition about the fleet's current state pages or warns. This decides `status --exit-code`."""
    return all(one.severity is Severity.INFO or not one.kind.present for one in conditions)
