"""Mutants of databases and of single writers with volumes: each function returns the patches of one mutant."""

from dataclasses import replace
from datetime import datetime
from typing import Any

from failover.controller.automation import deposed_writers
from failover.controller.runs import role_steps, role_waits
from failover.controller.runs.apply_changes import apply_changes, done
from failover.execution.guards import permits
from failover.model.database_steps import AwaitedMemberState, DatabaseAction, DatabaseStep
from failover.model.ids import ClusterName
from failover.model.plan import Plan
from failover.model.replication import DatabaseState, MemberReport
from failover.model.time import Now
from failover.planner.databases import promoting
from failover.planner.databases.deposed import plan_fence
from failover.planner.databases.situation import DatabaseSituation
from failover.planner.moves import volumes

from .health_and_execution import Patch, nothing


def leaves_the_volumes() -> list[Patch]:
    return [(volumes, "has_local_data", lambda fleet, workload: False)]


def silence_is_a_fence() -> list[Patch]:
    return [(promoting, "_why_not_unfenced", lambda found, writer, target: "")]


def trusts_the_copy() -> list[Patch]:
    """A copy that says that it streams counts as current."""
    shipped = DatabaseState.safe_until

    def safe_until(self: DatabaseState, cluster: ClusterName, now: Now) -> datetime | None:
        return now.wall if self.member(cluster).look.streaming else shipped(self, cluster, now)

    return [(DatabaseState, "safe_until", safe_until)]


def skips_the_last_position() -> list[Patch]:
    shipped = role_waits._why_not_reached

    def lacks(until: AwaitedMemberState, *rest: Any) -> str:
        return (
            ""
            if until in (AwaitedMemberState.CAUGHT_UP, AwaitedMemberState.LAST_POSITION)
            else shipped(until, *rest)
        )

    return [(role_waits, "_why_not_reached", lacks), (permits, "database_refusals", nothing)]


def repeats_a_promotion() -> list[Patch]:
    """Overlooks that a promotion has landed: when it reads it back, and before it sends it again."""
    shipped, overlooked = role_steps.shows_change, list[DatabaseStep]()

    def shows_change(step: DatabaseStep, look: MemberReport) -> bool:
        shows = shipped(step, look)
        if shows and step.action is DatabaseAction.PROMOTE and sum(one is step for one in overlooked) < 2:
            overlooked.append(step)
            return False
        return shows

    return [(role_steps, "shows_change", shows_change)]


def believes_the_answer() -> list[Patch]:
    async def apply(*arguments: Any, **named: Any) -> Any:
        named["completed"] = lambda intent, effect: [done(intent.step, "it was accepted")]
        return await apply_changes(*arguments, **named)

    return [(role_steps, "apply_changes", apply)]


def fences_by_a_demotion() -> list[Patch]:
    """Makes an old writer that returns a copy of its successor."""

    def plan(found: DatabaseSituation, cluster: ClusterName) -> Plan:
        made = plan_fence(found, cluster)
        return replace(
            made, steps=(replace(made.steps[0], action=DatabaseAction.DEMOTE, other=found.state.writer),)
        )

    return [(deposed_writers, "plan_fence", plan), (permits, "database_refusals", nothing)]
