"""Mutants that shed too much, or for too long. `tests/controller/test_shed_replicas.py` has a story for each."""

from dataclasses import replace
from typing import Any

from failover.controller.automation import giving_back
from failover.model.policy import Mode
from failover.planner.failback.give_back import plan_give_back
from failover.planner.moves import joint_moves

from .health_and_execution import Patch, returns_none


def sheds_for_the_demand() -> list[Patch]:
    return [(joint_moves, "with_shed_limits", lambda fleet, application, cases, unlimited: cases)]


def never_gives_back() -> list[Patch]:
    return [(giving_back.GivingBack, "due", returns_none)]


def gives_back_in_any_mode() -> list[Patch]:
    def plan(snapshot: Any, policy: Any, shed: Any) -> Any:
        automatic = tuple(replace(application, mode=Mode.AUTO) for application in policy.applications)
        return plan_give_back(snapshot, replace(policy, applications=automatic), shed)

    return [(giving_back, "plan_give_back", plan)]
