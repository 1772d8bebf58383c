"""Mutants of the calendar and of pushed policies: each function returns the patches of one mutant."""

from typing import Any

from failover.controller.policies.stored_policy import StoredPolicySource, revisions_in
from failover.controller.schedule.calendar import Calendar
from failover.controller.schedule.time_windows import Windows

from .health_and_execution import Patch


def skips_jobs() -> list[Patch]:
    return [(Calendar, "_start_job", lambda self, schedule, due, now: None)]


def overlooks_windows() -> list[Patch]:
    return [(Windows, "_is_due", lambda self, application: False)]


def forgets_pushes() -> list[Patch]:
    real = StoredPolicySource.fetch

    async def fetch(self: Any) -> None:
        if self.result is None:
            self.revision = len((await revisions_in(self.store))[1])
        await real(self)

    return [(StoredPolicySource, "fetch", fetch)]
