"""Mutants of the status and the intended state: each function returns the patches of one mutant."""

from typing import Any

from failover.controller.status import condition_watch
from failover.planner.desired import drift
from failover.planner.target import baseline, changes, replica_targets, target
from failover.status import of_automation

from .health_and_execution import Patch


def knows_only_its_runs() -> list[Patch]:
    """All is well while no run is open."""
    return [
        (
            condition_watch,
            "conditions_of",
            lambda status, now: list(of_automation.run_conditions(status, now)),
        )
    ]


def keeps_a_substitute() -> list[Patch]:
    """One replica of ours stays in each cluster."""
    give_back = target.remove_replacements

    def all_but_one(fleet: Any, application: Any, one: Any, *more: Any) -> None:
        before = dict(one.goal)
        give_back(fleet, application, one, *more)
        one.goal |= {name: goal + 1 for name, goal in one.goal.items() if 0 < goal < before[name]}

    return [(replica_targets, "remove_replacements", all_but_one)]


def rests_lopsided() -> list[Patch]:
    """The total stays, and two replicas of the first cluster rest in the last."""
    recorded = baseline._recorded_replicas

    def shifted(fleet: Any, application: Any, workload: Any) -> Any:
        found = recorded(fleet, application, workload)
        even = set(found.resting.values()) == {4} and workload.ref in fleet.moves.records
        return found.with_baseline({min(found.resting): 2, max(found.resting): 6}) if even else found

    return [(baseline, "_recorded_replicas", shifted)]


def keeps_raised_limits() -> list[Patch]:
    return [(changes, "_former_limits", lambda *_: None)]


def overlooks_names() -> list[Patch]:
    return [(drift, "dns_name_drift", lambda *_: ())]
