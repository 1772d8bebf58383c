"""Places the lost replicas of all applications together, tier by tier, because they compete for the same free capacity."""

from collections.abc import Iterable, Sequence
from functools import partial
from itertools import starmap

from failover.model.ids import ApplicationName
from failover.model.plan import RunKind
from failover.model.policy import Application, OnShortage
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.moves.client_shares import (
    RequestsByApplication,
    with_client_minimums,
    with_misplaced_replicas,
    with_replicas_for_peaks,
)
from failover.planner.moves.losses import Eligibility, placement_requests
from failover.planner.moves.relocation import plan_relocation
from failover.planner.moves.shed_limits import with_shed_limits
from failover.planner.placement.adapter import JointPlacement
from failover.planner.placement.eligibility import target_refusals
from failover.planner.placement.free_capacity import FreeCapacity
from failover.planner.placement.plan_capacity import usable_capacity
from failover.planner.steps.builder import ApplicationSteps
from failover.planner.together.placing import Cases, place_together

ROUNDS_MAX = 40
"""The number of rounds that leave out one refused application at a time. Later rounds leave out all refused applications."""


def plan_moves(fleet: FleetView, concerned: tuple[Application, ...]) -> list[ApplicationSteps]:
    """Plans the applications together. A drain waits for slowly starting replicas rather than leave their application out."""
    parts = _plan_jointly(fleet, concerned)
    if fleet.request.run_kind is RunKind.DRAIN and fleet.has_waiting_replicas and (left := _left_out(parts)):
        waiting = _plan_jointly(replace(fleet, awaited=left), concerned)
        return waiting if _left_out(waiting) < left else parts
    return parts


def _left_out(parts: Iterable[ApplicationSteps]) -> frozenset[ApplicationName]:
    return frozenset(one.plan.application for one in parts if one.plan.left_out)


def _plan_jointly(fleet: FleetView, concerned: tuple[Application, ...]) -> list[ApplicationSteps]:
    """Plans all affected applications together.

    Leaving an application out frees its planned capacity, so the others are placed again. The last application of the lowest
    tier is left out first, because earlier ones may then fit.
    """
    targets = target_refusals(fleet)
    free = usable_capacity(fleet, tuple(application.name for application in concerned))
    cases = {application.name: placement_requests(fleet, application, targets) for application in concerned}
    settled: dict[ApplicationName, ApplicationSteps] = {}
    for attempt in range(len(concerned) + 1):
        rest = [application for application in concerned if application.name not in settled]
        placed, parts = _place_for_clients(fleet, rest, cases, free, targets)
        refused = [one for one in rest if parts[one.name].plan.left_out is not None]
        taking = [one for one in refused if any(case.key in placed.totals for case in cases[one.name])]
        if not taking:
            settled |= parts
            break
        last = max(taking, key=lambda one: (one.tier, concerned.index(one)))
        for one in refused if attempt >= ROUNDS_MAX else [last]:
            settled[one.name] = parts[one.name]
    return [settled[application.name] for application in concerned]


def _place_for_clients(
    fleet: FleetView,
    applications: Sequence[Application],
    cases: Cases,
    free: FreeCapacity,
    targets: Eligibility,
) -> tuple[JointPlacement, dict[ApplicationName, ApplicationSteps]]:
    """Places by the policy's weights. If a cluster then has too few replicas for its clients, places again with that minimum.

    A placement that sheds is repeated with limits, because only now is it known where the clients will go.
    """

    def relocate(
        asked: RequestsByApplication, placed: JointPlacement
    ) -> dict[ApplicationName, ApplicationSteps]:
        return {
            one.name: plan_relocation(fleet, one, asked[one.name], placed, targets) for one in applications
        }

    def place(cases: Cases) -> tuple[JointPlacement, dict[ApplicationName, ApplicationSteps]]:
        asked, placed = place_together(fleet, cases, free, targets)
        parts = relocate(asked, placed)
        raised, placed = with_replicas_for_peaks(fleet, asked, placed, parts, free, targets)
        return placed, parts if raised == asked else relocate(raised, placed)

    asked = {one.name: cases[one.name] for one in applications}
    placed, parts = place(asked)
    for revise in (with_client_minimums, partial(with_misplaced_replicas, targets=targets)):
        again = {
            name: some
            if parts[name].without_room
            else tuple(revise(fleet, case, parts[name]) for case in some)
            for name, some in asked.items()
        }
        if again != asked:
            second = place(again)
            pairs = [(one, parts[name]) for name, one in second[1].items()]
            if not fleet.unplanned or (
                any(starmap(_differs, pairs)) and not any(starmap(_costs_more, pairs))
            ):
                asked, (placed, parts) = again, second
    if not placed.sheds:
        return placed, parts
    for borrower in applications:
        if borrower.on_shortage is OnShortage.SHED:
            name = borrower.name
            asked[name] = with_shed_limits(fleet, borrower, asked[name], parts[name].plan)
    return place(asked)


def _differs(second: ApplicationSteps, first: ApplicationSteps) -> bool:
    return [row.after for row in second.plan.placements] != [row.after for row in first.plan.placements]


def _costs_more(second: ApplicationSteps, first: ApplicationSteps) -> bool:
    """Whether more replicas wait for new nodes, find no place, or are shed. After a loss, that outweighs a better division."""
    shed_first, shed = (sum(row.before - row.after for row in one.plan.sheds) for one in (first, second))
    return (
        second.plan.on_new_nodes > first.plan.on_new_nodes
        or second.without_room > first.without_room
        or shed > shed_first
    )
