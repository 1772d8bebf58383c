"""Safety rules for a failback that does not wait for `stable` (I26): automation's for an adaptive application, or a needed one."""

from collections.abc import Iterator
from datetime import timedelta

from failover.execution.guards.guard_context import GuardContext
from failover.execution.guards.ongoing_outages import failed_back_applications, runs_awaiting_failback
from failover.execution.guards.rules import refuse
from failover.execution.runs.displaced import DISPLACING_RUN_KINDS, RunSummary
from failover.model.ids import ApplicationName, ClusterName
from failover.model.plan import ApplicationPlan, Plan, RunKind
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.service import FailureCause, ServiceState
from failover.model.steps import ObjectStep
from failover.model.suspensions import AddressReason, why_not_adaptive
from failover.planner.suspensions.returning import proving_s

RETURNS_MAX, RETURNS_WINDOW = 3, timedelta(hours=1)
"""Automation fails one application back at most this often."""


def automatic_failback_refusals(plan: Plan, situation: GuardContext) -> Iterator[Refusal]:
    included = {part.application for part in plan.applications if part.left_out is None}
    applications = [one for one in situation.policy.applications if one.name in included]
    if len(applications) < len(included) or any(isinstance(step, ObjectStep) for step in plan.steps):
        yield refuse(
            "not-stable", "only a person starts a failback that moves a database or changes a version"
        )
    for application in applications:
        for cluster in (one for one in plan.sources if one in application.clusters):
            yield from return_refusals(application, cluster, situation)


def return_refusals(
    application: Application, cluster: ClusterName, situation: GuardContext
) -> Iterator[Refusal]:
    """Why automation may not return the application's clients to this cluster now."""
    name, region = application.name, situation.region_of(cluster)
    # The rule `single-writer` refuses a plan that would move one. Volumes and steps bind clients to their data.
    writers_stay = not (application.restored_workloads or application.steps or application.together)
    if refusal := why_not_adaptive(application, situation.single_by_volume, writers_stay=writers_stay):
        yield refusal
    own = [one for one in situation.history if name in one.applications]
    returns = [one for one in own if one.run_kind is RunKind.FAILBACK]
    moves = [
        one
        for one in runs_awaiting_failback(own, situation.policy)
        if name in one.moved and region in one.regions
    ]
    if any(_person_took_part(move, own) for move in moves):
        yield refuse(
            "not-stable", f"a person has decided on the move of {name} from {region}", application=name
        )
    recent = sum(one.automatic and situation.now.wall - one.opened_at < RETURNS_WINDOW for one in returns)
    if recent >= RETURNS_MAX:
        yield refuse(
            "rate", f"automation has failed {name} back {recent} times within an hour", application=name
        )
    wait_s = proving_s(relapses_of(name, cluster, situation))
    since = situation.service_of(name, cluster, None).passing_since_mono
    is_proven = since is not None and situation.now.mono - since >= wait_s
    if not situation.probes.serves(cluster, application) or not (
        is_proven or clients_fail_elsewhere(application, cluster, situation)
    ):
        yield refuse(
            "not-stable", f"{name} has not passed its checks in {cluster} for {wait_s:g} s", application=name
        )


def automatic_moves(
    application: ApplicationName, cluster: ClusterName, situation: GuardContext
) -> list[RunSummary]:
    """The moves of the application away from the cluster that await their failback; none if a person has had a say."""
    own = [run for run in situation.history if application in run.applications]
    moves = [
        move
        for move in runs_awaiting_failback(own, situation.policy)
        if application in move.moved and cluster in move.sources
        if application not in failed_back_applications(move, own)
    ]
    return [] if any(_person_took_part(move, own) for move in moves) else moves


def relapses_of(application: ApplicationName, cluster: ClusterName, situation: GuardContext) -> int:
    """How often the cluster has lately failed again after automation had returned its clients, by a restore or a failback."""
    now, last = situation.now.wall, situation.suspensions.get((application, cluster))
    failbacks = [
        run
        for run in situation.history
        if run.run_kind is RunKind.FAILBACK and application in run.returned and cluster in run.sources
    ]
    recent_failbacks = sum(run.automatic and now - run.opened_at < RETURNS_WINDOW for run in failbacks)
    if last is None:
        return recent_failbacks
    is_still_moved = last.reason is AddressReason.MOVED and all(
        run.opened_at < last.since for run in failbacks
    )
    if last.active or is_still_moved:
        return max(recent_failbacks, last.relapses)
    return max(recent_failbacks, last.relapses + 1 if now - last.changed_at < RETURNS_WINDOW else 0)


def _person_took_part(move: RunSummary, own: list[RunSummary]) -> bool:
    """Whether a person made the move, began one that automation has completed, or aborted the move or its failback."""
    there = [one for one in own if set(one.regions) & set(move.regions)]
    returns = (one.opened_at for one in there if one.run_kind is RunKind.FAILBACK and one.returned)
    since = max([move.opened_at - RETURNS_WINDOW, *(at for at in returns if at < move.opened_at)])
    return any(
        one.aborted_by or (one.run_kind in DISPLACING_RUN_KINDS and not one.automatic)
        for one in there
        if one.opened_at > since
    )


def is_return_needed(part: ApplicationPlan, plan: Plan, situation: GuardContext) -> bool:
    """Whether a person's failback of this application need not wait for `stable`.

    That wait keeps served clients away from a cluster that may fail again. So it ends once requests fail where the clients
    are, or where replicas were shed for them. A writer or a database always waits: a second failure could cost data.
    """
    application = next(
        (entry for entry in situation.policy.applications if entry.name == part.application), None
    )
    if application is None or application.databases:
        return False
    writers = {workload.ref for workload in application.workloads if situation.has_single_writer(workload)}
    if any(step.workload in writers for step in plan.scales):
        return False
    places = [(application.name, cluster) for cluster in application.clusters if cluster not in plan.sources]
    places += [(row.owner, row.cluster) for row in part.sheds]
    return any(
        clients_fail_in(name, cluster, situation) and situation.service_of(name, cluster, None).measured_share
        for name, cluster in places
    )


def clients_fail_elsewhere(application: Application, cluster: ClusterName, situation: GuardContext) -> bool:
    return any(
        clients_fail_in(application.name, one, situation) for one in application.clusters if one != cluster
    )


def clients_fail_in(application: ApplicationName, cluster: ClusterName, situation: GuardContext) -> bool:
    value = situation.service_of(application, cluster, None)
    return (
        value.has_clients
        and value.state is ServiceState.FAILING
        and value.cause is not FailureCause.OLD_ANSWERS
    )
