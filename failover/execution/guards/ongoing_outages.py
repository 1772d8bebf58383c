"""Finds, in the history of runs, which regions are still out of service, for the limits on how many may be at once (invariant I8).

An outage is "ongoing" from the first run that moves applications away from a region until the region is healthy again, and no
longer blocked for flapping ("held down"). It counts once, however many runs it takes. A recovered region still "awaits
failback" until its applications have returned.
"""

from collections.abc import Iterable, Iterator, Mapping

from failover.execution.guards.guard_context import GuardContext
from failover.execution.runs.displaced import DISPLACING_RUN_KINDS, RunSummary
from failover.model.ids import ApplicationName, RegionName
from failover.model.journal import RunState
from failover.model.plan import ApplicationPlan, Plan
from failover.model.policy import Policy
from failover.model.values import value_type
from failover.model.verdict import Verdict


@value_type
class OngoingOutage:
    """The loss of one region, with the runs that moved away from it, in the order of the history."""

    region: str
    runs: tuple[RunSummary, ...]

    @property
    def applications(self) -> frozenset[ApplicationName]:
        """The applications that were moved away from the region, or are being moved."""
        return frozenset(name for item in self.runs for name in item.moved)


def ongoing_outages(history: Iterable[RunSummary], situation: GuardContext) -> tuple[OngoingOutage, ...]:
    """The ongoing outages, sorted by region. A region with an unfinished run is included whatever its verdicts."""
    found: dict[str, list[RunSummary]] = {}
    verdicts = _verdicts_by_region(situation)
    for item in runs_awaiting_failback(history, situation.policy):
        for region in item.regions:
            if not item.state.final or not _has_recovered(item, verdicts.get(region, ()), situation):
                found.setdefault(region, []).append(item)
    return tuple(OngoingOutage(region=region, runs=tuple(found[region])) for region in sorted(found))


def completes_manual_failover(part: ApplicationPlan, plan: Plan, situation: GuardContext) -> bool:
    """Whether the plan only completes the DNS changes that a person ordered for this outage.

    The DNS provider may have been unreachable then. Finishing needs no second command, whatever the application's mode.
    """
    if not part.records or part.sheds or any(row.before != row.after for row in part.placements):
        return False
    lost = {situation.region_of(cluster) for cluster in plan.sources}
    ordered = {
        loss.region
        for loss in ongoing_outages(situation.history, situation)
        for run in loss.runs
        if not run.automatic and run.run_kind.answers_loss and part.application in run.moved
    }
    return bool(lost) and lost <= ordered


def regions_awaiting_failback(history: Iterable[RunSummary], situation: GuardContext) -> set[str]:
    """Regions that runs have moved applications away from, or are about to, and that have not got all of them back.

    Healthy regions count too: planned changes wait for their failback.
    """
    return {region for item in runs_awaiting_failback(history, situation.policy) for region in item.regions}


def lost_regions(situation: GuardContext) -> set[str]:
    """Regions with a cluster whose loss is confirmed, also if nothing was moved away from them: no plan can count on them."""
    return {
        region
        for verdict in situation.judgement.verdicts
        if verdict.subject.application is None and verdict.kind.no_longer_serves and verdict.confirmed
        if (region := situation.region_of(verdict.subject.cluster))  # "" for a cluster that left the policy
    }


def evacuated_regions(history: Iterable[RunSummary], policy: Policy) -> frozenset[RegionName]:
    """Regions that finished runs moved away from and that await failback, so their failure is not a new event (I6).

    An aborted drain does not count, because clients are still there.
    """
    return frozenset(
        region
        for item in runs_awaiting_failback(history, policy)
        if item.state.final and item.whole
        if item.run_kind.answers_loss or item.state is not RunState.ABORTED
        for region in item.regions
    )


def runs_awaiting_failback(history: Iterable[RunSummary], policy: Policy) -> Iterator[RunSummary]:
    """Runs that are unfinished, or whose applications have not all returned. Applications that left the policy do not count."""
    history = tuple(history)
    known = {application.name for application in policy.applications}
    for item in history:
        if item.run_kind in DISPLACING_RUN_KINDS and (
            not item.state.final or (known & set(item.moved)) - failed_back_applications(item, history)
        ):
            yield item


def failed_back_applications(item: RunSummary, history: Iterable[RunSummary]) -> set[ApplicationName]:
    """Applications that failbacks returned to the sources of a run."""
    return {
        name
        for other in history
        for name in other.returned
        if item.id in other.undoes or (item.id, name) in other.reverts
    }


def _verdicts_by_region(situation: GuardContext) -> Mapping[str, list[Verdict]]:
    region_of = situation.policy.fleet.region_of
    found: dict[str, list[Verdict]] = {}
    for verdict in situation.judgement.verdicts:
        if verdict.subject.cluster in region_of:
            found.setdefault(region_of[verdict.subject.cluster], []).append(verdict)
    return found


def _has_recovered(item: RunSummary, verdicts: Iterable[Verdict], situation: GuardContext) -> bool:
    """Whether every cluster of a region serves and is not held down.

    For a run away from a broken application, that application has to serve as well.
    """
    concerned = [
        verdict
        for verdict in verdicts
        if verdict.subject.application is None
        or (not item.whole and verdict.subject.application in item.applications)
    ]
    return bool(concerned) and all(
        verdict.serves and (verdict.hold_down_until is None or verdict.hold_down_until <= situation.now.wall)
        for verdict in concerned
    )
