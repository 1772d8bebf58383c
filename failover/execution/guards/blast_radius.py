"""Limits how much is moved (I8): the number of regions evacuated at once, per hour and per day, and the backoff after failed runs."""

from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta

from failover.execution.guards.guard_context import GuardContext
from failover.execution.guards.ongoing_outages import (
    OngoingOutage,
    failed_back_applications,
    lost_regions,
    ongoing_outages,
    regions_awaiting_failback,
    runs_awaiting_failback,
)
from failover.execution.guards.rules import refuse
from failover.execution.runs.displaced import RunSummary, moves_whole_clusters
from failover.model.dns_names import canonical_value
from failover.model.endpoints import endpoint_values
from failover.model.ids import ApplicationName
from failover.model.journal import RunState
from failover.model.plan import ApplicationPlan, Plan, RunKind
from failover.model.policy import ClusterEntry
from failover.model.reasons import Refusal
from failover.model.records import RecordSet
from failover.model.text import counted
from failover.model.time import exponential_backoff_s
from failover.model.verdict import SignalState

LIMITED_RUN_KINDS = (RunKind.EVACUATION, RunKind.STEERING, RunKind.DRAIN)
RETRY_FIRST_S = 15.0
RETRY_MAX_S = 900.0
RETRY_WINDOW_S = 3600.0


def blast_radius_refusals(plan: Plan, situation: GuardContext, *, automatic: bool) -> Iterator[Refusal]:
    """Refuses an evacuation, steering (a move of traffic only) or drain that would exceed a limit. Other runs are not limited.

    Steering one application away from one cluster counts for that application alone. It never blocks another application or the
    evacuation of a region. For automation, a lost region counts even if nothing was moved away from it. For a drain, a region
    counts until its failback, even if it is healthy again. A drain that leaves its region in service is not limited.
    """
    if plan.run_kind not in LIMITED_RUN_KINDS or (not automatic and _repeats_drain(plan, situation)):
        return
    history = tuple(_relevant_runs(plan, situation.history))
    regions = {situation.region_of(name) for name in plan.sources}
    others = tuple(loss for loss in ongoing_outages(history, situation) if loss.region not in regions)
    away = {loss.region for loss in others}
    if plan.run_kind is RunKind.DRAIN:
        if not automatic and all(_stays_in_service(region, plan, situation) for region in regions):
            return
        away = regions_awaiting_failback(history, situation) - regions
    elif automatic and moves_whole_clusters(plan):
        away |= lost_regions(situation) - regions
    yield from _region_limit_refusals(plan, regions, away, situation)
    if automatic:
        yield from _rate_limit_refusals(others, situation)
        yield from _backoff_refusals(regions, history, situation)


def _stays_in_service(region: str, plan: Plan, situation: GuardContext) -> bool:
    """Whether the region's other clusters carry on with every application that the drain moves, as in a blue/green replacement."""
    entries = [one for one in situation.policy.fleet.clusters if one.region == region]
    leaving = [one for one in entries if one.name in plan.sources]
    staying = [one for one in entries if one.name in plan.served and one.name not in plan.sources]
    parts = (part for part in plan.applications if part.left_out is None)
    return bool(staying) and all(_carries_on(part, leaving, staying) for part in parts)


def _carries_on(part: ApplicationPlan, leaving: list[ClusterEntry], staying: list[ClusterEntry]) -> bool:
    """Whether `staying` ends up with each workload that `leaving` ran, and in each DNS name that led to `leaving`."""

    def leads_to(held: RecordSet | None, entries: list[ClusterEntry]) -> bool:
        return held is not None and any(
            canonical_value(held.record_type, value) in endpoint_values(one, held.record_type)
            for value in held.answered
            for one in entries
        )

    old, new = ({one.name for one in entries} for entries in (leaving, staying))
    ran = {row.workload for row in part.placements if row.cluster in old and row.before}
    runs = {row.workload for row in part.placements if row.cluster in new and row.after}
    return ran <= runs and all(
        leads_to(one.after, staying) for one in part.records if leads_to(one.before, leaving)
    )


def _repeats_drain(plan: Plan, situation: GuardContext) -> bool:
    """Whether the plan drains only what is drained already, and so counts as out of service. A loss may have put it back into DNS."""
    if plan.run_kind is not RunKind.DRAIN:
        return False
    drained = {
        (cluster, application)
        for item in runs_awaiting_failback(situation.history, situation.policy)
        if item.run_kind is RunKind.DRAIN and item.state in (RunState.DONE, RunState.PARTIAL)
        for application in set(item.moved) - failed_back_applications(item, situation.history)
        for cluster in item.sources
    }
    names = plan.changed or [part.application for part in plan.applications]
    leaving = {(cluster, name) for cluster in plan.sources for name in names}
    return bool(leaving) and leaving <= drained


def _relevant_runs(plan: Plan, history: Iterable[RunSummary]) -> Iterator[RunSummary]:
    """Past runs that count for this plan: moves of whole clusters, moves of its own applications, and all failbacks."""
    own = frozenset(part.application for part in plan.applications if part.left_out is None)
    for item in history:
        if item.whole or (not moves_whole_clusters(plan) and own & set(item.applications)):
            yield item


def _region_limit_refusals(
    plan: Plan, regions: set[str], away: set[str], situation: GuardContext
) -> Iterator[Refusal]:
    limit = situation.policy.guards.regions_at_once
    if len(away | regions) > limit:
        yield refuse(
            "regions-at-once",
            f"{len(away | regions)} regions would be out of service at once; the limit is {limit} (already "
            f"lost, evacuated or drained: {', '.join(sorted(away)) or 'none'}); "
            + (
                "fail back first"
                if plan.run_kind is RunKind.DRAIN
                else "an operator must decide whether to exceed the limit"
            ),
            *sorted(away),
        )


def _rate_limit_refusals(others: tuple[OngoingOutage, ...], situation: GuardContext) -> Iterator[Refusal]:
    """Limits the outages that automation handles per hour and day. Only ongoing outages count, each timed from its first run."""
    guards = situation.policy.guards
    moves = sorted((min(begun), loss.region) for loss in others if (begun := _automatic_start_times(loss)))
    for seconds, limit, word in ((3600, guards.per_hour, "hour"), (86400, guards.per_day, "day")):
        window = timedelta(seconds=seconds)
        recent = [(at, region) for at, region in moves if situation.now.wall - at < window]
        if len(recent) >= limit:
            free = recent[len(recent) - limit][0] + window
            regions = ", ".join(region for _, region in recent)
            yield refuse(
                "rate",
                f"automation has reached its limit of {limit} per {word} for region failovers: it moved traffic "
                f"away from {regions} in the last {word}; the next automatic failover may start at "
                f"{free:%H:%M:%S} UTC, or once one of those regions is healthy again",
                *(region for _, region in recent),
            )


def _automatic_start_times(loss: OngoingOutage) -> list[datetime]:
    """Lists when the finished automatic runs of an outage began (I21). Unfinished runs count only towards the limit of regions at
    once.
    """
    return [
        item.opened_at
        for item in loss.runs
        if item.automatic and item.run_kind.answers_loss and item.state.final and item.changed
    ]


def overload_refusals(plan: Plan, situation: GuardContext) -> dict[ApplicationName, Refusal]:
    """Refuses to steer an application a second time while the region that it first left is still down or suspended.

    A region that loses only its data plane after receiving traffic is treated as overloaded: that traffic would overload the
    next region too.
    """
    verdicts = map(situation.judgement.of_cluster, plan.sources)
    if plan.run_kind is not RunKind.STEERING or (
        not moves_whole_clusters(plan)
        and all(one and one.control.state is SignalState.DOWN for one in verdicts)
    ):
        return {}
    regions = {situation.region_of(name) for name in plan.sources}
    relieved: dict[ApplicationName, list[str]] = {}
    for loss in ongoing_outages(situation.history, situation):
        for application in loss.applications if loss.region not in regions else ():
            relieved.setdefault(application, []).append(loss.region)
    own = [one for one in situation.suspensions.values() if one.active and one.cluster in plan.sources]
    for one in situation.suspensions.values():
        region = situation.region_of(one.cluster)
        if (
            one.active
            and situation.service_of(one.application, one.cluster, None).failures
            and region not in (*regions, *relieved.get(one.application, ()))
            and all(other.application != one.application for other in own)
        ):
            relieved.setdefault(one.application, []).append(region)
    return {
        application: refuse(
            "overloaded",
            f"{', '.join(plan.sources)} may be overloaded rather than lost: it took over traffic from "
            f"{', '.join(lost)}, and that traffic could overload the next region too",
            *lost,
            application=application,
        )
        for application, lost in relieved.items()
    }


def _backoff_refusals(
    regions: set[str], history: tuple[RunSummary, ...], situation: GuardContext
) -> Iterator[Refusal]:
    """Refusals during the backoff after a failed run for the same regions: 15 s, doubled by each further failure within the hour.

    A person's abort counts while the run still stops, and for one hour after that, unless the application has failed back since.
    `resume` or `ack` ends the backoff.
    """
    now, since = situation.now.wall, situation.patience_from
    troubled = [
        item
        for item in history
        if item.automatic
        and item.run_kind.answers_loss
        and (item.state not in (RunState.DONE, RunState.REFUSED) if item.state.final else item.aborted_by)
        and not item.gave_way
        and set(item.regions) & regions
        and now - (item.closed_at or now) < timedelta(seconds=RETRY_WINDOW_S)
        and (since is None or (item.closed_at or now) > since)
        and not failed_back_applications(item, history)
    ]
    for item in troubled:
        if item.aborted_by:
            until = (item.closed_at or now) + timedelta(seconds=RETRY_WINDOW_S)
            sentence = (
                f"{item.aborted_by} aborted run {item.id}, so automation does not retry until "
                f"{until:%H:%M:%S} UTC; run `failover resume` or `failover ack` to let automation "
                "retry, or `failover evacuate` to fail over now"
            )
            yield refuse("retry-later", sentence, item.id)
            return
    if not troubled:
        return
    last = max(item.closed_at or now for item in troubled)
    wait = exponential_backoff_s(len(troubled), RETRY_FIRST_S, RETRY_MAX_S)
    left = wait - (now - last).total_seconds()
    if left > 0:
        yield refuse(
            "retry-later",
            f"{counted(len(troubled), 'run')} for {', '.join(sorted(regions))} failed in the last hour; "
            f"automation tries again in {left:.0f} s. `failover evacuate` does not wait for that, "
            "but fails in the same way if the cause persists",
            *(item.id for item in troubled),
        )
