"""Collects all conditions of a status document: findings such as "region us-east-1 is down", which the `of_*` modules derive.

Conditions with the same key (code and subject) are merged, and those that only repeat another are downgraded. A "task" is a
condition that `failover status` lists as waiting for an operator.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping

from failover.model.values import replace
from failover.model.verdict import Vote
from failover.status import of_applications, of_automation, of_controllers, of_etcd, of_fleet, of_outages
from failover.status.condition import Condition, Rank, Severity, Shown
from failover.status.document import Status
from failover.status.of_backups import backup_conditions
from failover.status.of_clients import failing_client_conditions
from failover.status.of_cron_jobs import stranded_cron_job_conditions
from failover.status.of_databases import database_conditions
from failover.status.of_drills import drill_conditions, without_drill_side_effects
from failover.status.of_endpoints import (
    blocked_probe_conditions,
    dead_address_conditions,
    waits_for_resolvers,
)
from failover.status.of_holds import replica_hold_conditions
from failover.status.of_metrics import unknown_metrics_conditions
from failover.status.of_moves import failback_conditions
from failover.status.of_obstacles import obstacle_conditions
from failover.status.of_releases import other_release_conditions
from failover.status.of_rpos import missed_rpo_conditions
from failover.status.of_space import store_space_conditions
from failover.status.of_steps import step_conditions
from failover.status.of_suspensions import rise_conditions, suspension_conditions
from failover.status.of_unlisted import unlisted_workload_conditions
from failover.status.of_volumes import (
    RESTORE_BLOCKED,
    RESTORE_WAITS,
    downtime_conditions,
    late_backup_conditions,
    with_discard,
)
from failover.status.of_zone_refusals import zone_refusal_conditions
from failover.status.outages import domains_of, outages

SEVERITIES = tuple(Severity)
"""The worst first."""


def conditions_of(status: Status, now: float) -> list[Condition]:
    """All conditions, each key once, in the order in which a person should look at them. `now`: seconds since the epoch."""
    found = outages(status)
    merged: dict[tuple[str, str], Condition] = {}
    for one in (
        *of_fleet.newer_inventory_conditions(status, now),
        *of_automation.controller_conditions(status, now),
        *of_etcd.etcd_conditions(status, now),
        *store_space_conditions(status),
        *of_outages.outage_conditions(status, found, now),
        *zone_refusal_conditions(status),
        *obstacle_conditions(status),
        *database_conditions(status),
        *late_backup_conditions(status),
        *downtime_conditions(status, now),
        *missed_rpo_conditions(status),
        *dead_address_conditions(status),
        *blocked_probe_conditions(status),
        *failing_client_conditions(status),
        *suspension_conditions(status),
        *rise_conditions(status),
        *drill_conditions(status),
        *step_conditions(status, now),
        *of_automation.run_conditions(status, now),
        *of_outages.refusal_conditions(status, found),
        *of_fleet.verdict_conditions(status),
        *stranded_cron_job_conditions(status, found),
        *of_fleet.no_verdict_conditions(status),
        *of_fleet.slow_cluster_conditions(status),
        *of_applications.reverted_scale_conditions(status, found),
        *of_applications.drift_conditions(status, found),
        *of_applications.unmanaged_traffic_conditions(status),
        *of_fleet.blind_spot_conditions(status),
        *of_fleet.few_vantages_conditions(status),
        *of_automation.notifier_conditions(status),
        *backup_conditions(status),
        *of_controllers.unfit_controller_conditions(status),
        *of_fleet.alert_conditions(status, found),
        *of_applications.replica_conditions(status),
        *of_outages.recommendation_conditions(status),
        *(with_discard(status, failback) for failback in failback_conditions(status, now)),
        *of_fleet.zone_conditions(status),
        *of_applications.survival_and_job_conditions(status, found),
        *unknown_metrics_conditions(status),
        *replica_hold_conditions(status),
        *other_release_conditions(status),
        *unlisted_workload_conditions(status),
        *of_automation.notice_conditions(status),
    ):
        merged[one.key] = _merge_conditions(merged[one.key], one) if one.key in merged else one
    return list(without_drill_side_effects(status, _downgrade_redundant(status, merged)))


def _downgrade_redundant(status: Status, merged: Mapping[tuple[str, str], Condition]) -> Iterator[Condition]:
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
    served = {row["name"] for row in status["applications"] if row.get("service") == "serving"}
    for key, one in merged.items():
        if one.code == "standby" and one.subject in silent & told:
            yield replace(one, shown=Shown.NOWHERE, rank=Rank.NONE)
        elif one.code == "run-partial" and _needs_no_page(status, one.subject, merged.values()):
            yield replace(one, severity=Severity.WARN, commands=())
        elif one.code == "clients-fail" and waits_for_resolvers(status, one.subject):
            yield replace(one, severity=Severity.WARN, rank=Rank.FAILING)
        elif one.code == "workload-not-started" and one.subject in served:
            # It still pages, because requests that no check sends may need the workload.
            yield replace(one, rank=Rank.FAILING)
        elif (
            (one.code == "frozen" and _is_all_clear(status))
            or (one.code == "zone-unreadable" and of_controllers.standby_can_change_dns(status))
            or (one.code == "path-problem" and of_fleet.is_split_by_errors(status, one.subject))
        ):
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
    half_made = {step["application"] for step in status.get("steps", ()) if "half_made" in step}
    if half_made and half_made.issuperset(run["applications"]):  # that pages, and says more
        return True
    restoring = {
        condition.subject.partition("@")[0]
        for condition in conditions
        if condition.code in (RESTORE_WAITS, RESTORE_BLOCKED)
    }
    unmoved = run["applications"] if run.get("volume_job_failure") else run.get("left_writers")
    if unmoved and restoring.issuperset(unmoved):  # these page, with the cause and the command
        return True
    if run["actor"] != "automation" or run["run_kind"] not in ("evacuation", "steering"):
        return False
    if run.get("refused_by"):  # the zone pages, and automation tries again
        return True
    if any(one.code in ("not-moved", "refused") and one.severity is Severity.PAGE for one in conditions):
        return any(one["application"] in run["applications"] for one in status["refusals"])
    clusters = [one for one in status["clusters"] if run["domain"] in domains_of(one)]
    # A steering may answer the failure of one application in a cluster that serves.
    failing = run["run_kind"] == "steering" and any(
        one.code in ("loss", "intermittent") and one.severity is Severity.PAGE for one in conditions
    )
    return all(one["serves"] for one in clusters) and not failing


def _merge_conditions(first: Condition, second: Condition) -> Condition:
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
