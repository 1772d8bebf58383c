"""Turns the policy's drills into schedules for the calendar."""

from failover.controller.drills.readiness import older_controllers
from failover.controller.state.context import Context
from failover.execution.drills.selection import first_entry_for, next_domain
from failover.execution.guards.admission import SCHEDULE_PREFIX
from failover.model.drills import DRILL_PREFIX, DRILLS, Drill, DrillEnded, DrillOutcome
from failover.model.ids import ScheduleName
from failover.model.journal import Entry, JobFinished
from failover.model.policy import Policy
from failover.model.schedule import JobKind, Schedule
from failover.model.values import replace


def schedules_of(policy: Policy) -> tuple[Schedule, ...]:
    """Returns the policy's schedules, plus one per drill with a `cron`. Names cannot collide: the policy's own contain no slash."""
    drills = (
        Schedule(
            name=ScheduleName(f"{DRILL_PREFIX}{one.name}"),
            cron=one.cron,
            timezone=one.timezone,
            job=JobKind.DRAIN,
            suspended=one.suspended,
        )
        for one in policy.drills
        if one.cron
    )
    return (*policy.schedules, *drills)


def drill_of(policy: Policy, schedule: str) -> Drill | None:
    return next((one for one in policy.drills if f"{DRILL_PREFIX}{one.name}" == schedule), None)


def skipped_drill_entries(context: Context, finished: JobFinished) -> list[tuple[str, Entry]]:
    """Returns the journal entries for a scheduled drill that was missed or refused before it could journal anything."""
    drill = drill_of(context.policy, finished.schedule)
    if drill is None or finished.result == "done" or older_controllers(context, drill):
        return []
    domain = next_domain(drill, context.journal.drills)
    began = first_entry_for(drill, domain, context.policy, context.now().wall, context.journal.head)
    missed = finished.result == "missed"
    ended = DrillEnded(
        id=began.id,
        outcome=DrillOutcome.MISSED if missed else DrillOutcome.REFUSED,
        sentence="the drill " * missed + finished.sentence,
    )
    return [(DRILLS, replace(began, actor=f"{SCHEDULE_PREFIX}{finished.schedule}")), (DRILLS, ended)]
