"""Safety rules for a failback that automation starts (I26). They replace the wait for `stable`, for adaptive applications only."""

from collections.abc import Iterator
from datetime import timedelta

from failover.execution.guards.guard_context import GuardContext
from failover.execution.guards.ongoing_outages import runs_awaiting_failback
from failover.execution.guards.rules import refuse
from failover.execution.runs.displaced import DISPLACING_RUN_KINDS, RunSummary
from failover.model.ids import ApplicationName, ClusterName
from failover.model.plan import Plan, RunKind
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.service import FailureCause, ServiceState
from failover.model.steps import ObjectStep
from failover.model.suspensions import why_not_adaptive

PASSING_S, PASSING_IF_NEEDED_S = 60.0, 5.0
"""How long the checks must have passed: normally, and while clients fail elsewhere. Each recent return doubles both."""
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
    if refusal := why_not_adaptive(application, situation.single_by_volume):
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
    wait_s = 2**recent * (
        PASSING_IF_NEEDED_S if clients_fail_elsewhere(application, cluster, situation) else PASSING_S
    )
    since = situation.service_of(name, cluster, None).passing_since_mono
    if (
        since is None
        or situation.now.mono - since < wait_s
        or not situation.probes.serves(cluster, application)
    ):
        yield refuse(
            "not-stable", f"{name} has not passed its checks in {cluster} for {wait_s:g} s", application=name
        )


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
