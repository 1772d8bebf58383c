"""Mutants of the status and the intended state: each function returns the patches of one mutant."""

from failover.controller.status import condition_watch
from failover.planner.intended import differences
from failover.status import of_automation

from .health_and_execution import Patch


def knows_only_its_runs() -> list[Patch]:
    """All is well while no run is open."""
    return [(condition_watch, "conditions_of", lambda status, now: list(of_automation.of_runs(status, now)))]


def overlooks_names() -> list[Patch]:
    return [(differences, "of_name", lambda *_: ())]
