"""Mutants of `traffic: adaptive`: each function returns the patches of one mutant. `test_adaptive.py` has their stories."""

import sys
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from failover.controller.state.services import Services
from failover.execution.guards import admission, harm_rules, permits, suspension_rules
from failover.execution.journal import suspended
from failover.health import confirm
from failover.lab.simulation.fleet import API, ZONE
from failover.model.policy import Application, Mode, TrafficOrder
from failover.model.records import RecordChange
from failover.model.steps import Phase, ScaleStep
from failover.model.suspensions import NAME_CHANGES_MAX, AddressOrder, AddressReason, why_not_adaptive
from failover.planner.records import address_plans, suspended_values
from failover.planner.suspensions import decision, returning

from .health_and_execution import Patch, nothing, returns_none


def _everywhere(shipped: Any, defect: Any) -> list[Patch]:
    """Replace a function in every module that has imported it."""
    modules = [one for name, one in sys.modules.items() if name.startswith("failover.")]
    return [(one, shipped.__name__, defect) for one in modules if vars(one).get(shipped.__name__) is shipped]


def _misreads(as_read: Callable[[Application], Application]) -> list[Patch]:
    return _everywhere(why_not_adaptive, lambda one, *rest, **more: why_not_adaptive(as_read(one), **more))


def suspends_unasked() -> list[Patch]:
    """Such an application gets no quick evidence, so this mutant needs none."""
    return [
        *_misreads(lambda one: replace(one, traffic=TrafficOrder.ADAPTIVE)),
        (Services, "adaptive", lambda self: frozenset(one.name for one in self._from.policy.applications)),
        *suspends_what_serves(),
    ]


def suspends_in_any_mode() -> list[Patch]:
    return _misreads(lambda one: replace(one, mode=Mode.AUTO))


def suspends_a_single_writer() -> list[Patch]:
    return _misreads(lambda one: replace(one, workloads=one.workloads[:1]))


def suspends_beside_a_database() -> list[Patch]:
    return _misreads(lambda one: replace(one, databases=()))


def _with_steps(changed: Callable[[Any, Any], tuple[Any, ...]]) -> list[Patch]:
    shipped = address_plans.address_part

    def address_part(fleet: Any, *rest: Any) -> Any:
        part = shipped(fleet, *rest)
        return replace(part, steps=changed(fleet, part.steps[0]))

    return _everywhere(shipped, address_part)


def moves_a_databases_name() -> list[Patch]:
    shipped = suspended_values.rebased

    def steps(fleet: Any, step: Any) -> tuple[Any, ...]:
        (database,) = fleet.policy.databases
        after = database.dns.leading_to(database.members[1])
        change = RecordChange(before=fleet.record_sets[(ZONE, *after.key)], after=after)
        return (replace(step, changes=(*step.changes, change)),)

    return [
        *_with_steps(steps),
        *_everywhere(shipped, lambda planned, *_: planned),
        (permits, "record_refusals", nothing),
    ]


def sheds_for_a_suspension() -> list[Patch]:
    def steps(fleet: Any, step: Any) -> tuple[Any, ...]:
        shed = ScaleStep(
            id="shed", application=step.application, owner="ledger", phase=Phase.SHED,
            cluster="south-a1", workload=API, before=4, after=1,
        )  # fmt: skip
        return step, shed

    return [*_with_steps(steps), (permits, "scale_refusals", nothing)]


def confirms_as_quickly() -> list[Patch]:
    """Shortens the confirmation itself, which databases read too."""
    shipped = confirm.confirmation

    def confirmation(*arguments: Any, timing: Any, **named: Any) -> Any:
        return shipped(
            *arguments, timing=replace(timing, confirm_s=3.0, confirm_without_dissent_s=3.0), **named
        )

    return _everywhere(shipped, confirmation)


def suspends_without_capacity() -> list[Patch]:
    return [
        *_everywhere(suspension_rules.readiness_refusals, nothing),
        *_everywhere(harm_rules.address_harm_refusal, nothing),
    ]


def suspends_what_serves() -> list[Patch]:
    """Suspends the clusters that pass their checks instead of the one that fails."""

    def decide(situation: Any, place: Any, start: Any, leaving: Any) -> Any:
        order = AddressOrder(
            application=situation.application.name,
            cluster=place.cluster,
            percent=0,
            reason=AddressReason.DEAD,
        )
        began = [one.health.since_mono for one in situation.others(place) if one.health.since_mono]
        return (
            order
            if place.clients and not place.failing and began and situation.now.mono > min(began) + 25
            else None
        )

    return [
        (decision, "_decide_place", decide),
        (suspension_rules, "_suspension_refusals", nothing),
        (permits, "record_refusals", nothing),
        *suspends_without_capacity(),
    ]


def _ignores(code: str) -> list[Patch]:
    shipped = admission.automation_blockers
    return _everywhere(shipped, lambda situation: (one for one in shipped(situation) if one.code != code))


def suspends_in_a_pause() -> list[Patch]:
    return _ignores("paused")


def restores_in_a_freeze() -> list[Patch]:
    return _ignores("frozen")


def restores_after_a_person() -> list[Patch]:
    """A person's move does not take the suspension over."""
    return [(suspended, "_taken_over", lambda *_: [])]


def hasty_returns() -> list[Patch]:
    """No defect by itself: it lets a short story reach the limit of changes."""
    return [(returning, "PROVING_S", 1.0), (returning, "PROVING_MAX_S", 1.0)]


def changes_without_limit() -> list[Patch]:
    return [(suspension_rules, "NAME_CHANGES_MAX", 10 * NAME_CHANGES_MAX)]


def never_restores() -> list[Patch]:
    return [(decision, "decide_return", returns_none)]
