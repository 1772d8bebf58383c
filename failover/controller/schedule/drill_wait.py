"""Lets a scheduled drill wait for deploys and other runs, within a window that begins when it is due."""

from datetime import datetime, timedelta

from failover.controller.schedule.drill_times import drill_of
from failover.controller.state.context import Context
from failover.model.drills import How
from failover.model.schedule import Schedule
from failover.policy.cron import first_due

WINDOW = timedelta(hours=1)
CALM_S = 30.0
"""After a run, a drill that has waited lets the inventories and checks catch up for so long."""


def window_end(context: Context, schedule: Schedule, due: datetime) -> datetime | None:
    """At most half of the time until it is due again. None for a job that does not wait, or a drill that has begun since."""
    drill = drill_of(context.policy, schedule.name)
    if drill is None or drill.how is How.PLAN:
        return None
    if any(one.began_at >= due for one in context.journal.drills.of(drill.name)):
        return None
    again = first_due(schedule.cron, schedule.timezone, due + timedelta(seconds=1))
    return due + min(WINDOW, (again - due) / 2 if again else WINDOW)


async def wait_for_calm(context: Context, schedule: Schedule, until: datetime, *, taken_over: bool) -> None:
    """`taken_over`: it was due under an earlier leader, and this one may still lack votes and inventories."""

    def is_busy() -> bool:
        return bool(context.open_runs()) or (taken_over and context.judgement.warm_up is not None)

    if not (taken_over or is_busy()) or context.journal.drills.under_way is not None:
        return
    what = f"run {context.open_runs()[0].id}" if context.open_runs() else "the new leader's first readings"
    sentence = f"{schedule.name} waits for {what}, at most until {until:%H:%M} UTC"
    context.emit_event("drill.waits", sentence, schedule=schedule.name)
    busy_at = context.now().mono
    while context.now().wall < until and context.now().mono - busy_at < CALM_S:
        await context.ports.clock.sleep(1.0)
        busy_at = context.now().mono if is_busy() else busy_at
