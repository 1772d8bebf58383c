"""Writes the sentences that summarize a plan: why it is made, how many replicas move, and which applications are left out.

A `part` is one application's share of the plan. `sources` are the clusters that the run leaves, or that a failback returns to.
"""

from failover.model.plan import RunKind
from failover.model.reasons import Refusal
from failover.model.text import run_kind_text
from failover.planner.explain import totals
from failover.planner.fleet_view import FleetView
from failover.planner.steps.builder import ApplicationSteps


def _left_out_reasons(parts: list[ApplicationSteps]) -> tuple[str, ...]:
    """One sentence for each application that is left out, with the reason."""
    return tuple(
        f"{part.plan.application} is left out: {part.plan.left_out}"
        for part in parts
        if part.plan.left_out is not None
    )


def summarize_plan(
    fleet: FleetView, parts: list[ApplicationSteps], refusals: tuple[Refusal, ...]
) -> tuple[str, ...]:
    """Returns the sentences that summarize the plan for people."""
    request = fleet.request
    word = "assumed to be" if request.assume_down else "is"
    sources = ", ".join(f"{cluster} {word} {fleet.kind(cluster)}" for cluster in sorted(fleet.sources))
    reasons = [f"{run_kind_text(request.run_kind)} of {request.domain}: {sources or 'no clusters'}"]
    if request.failing_percent < 100:
        reasons.append(
            f"these clusters fail again and again: {request.failing_percent} % of the requests to them fail"
        )
    if request.run_kind is RunKind.REBALANCE:
        moves = request.moves or fleet.policy.guards.rebalance_moves
        reasons = [f"rebalance of {request.domain}: at most {moves} replicas may move"]
    if request.run_kind.about_applications:
        return (*_left_out_reasons(parts), *(refusal.sentence for refusal in refusals))
    if request.run_kind is not RunKind.FAILBACK:
        headroom = fleet.policy.fleet.headroom_percent
        reasons.append(f"{headroom:g} % of each cluster's free capacity stays unused (headroom)")
    reasons += [refusal.sentence for refusal in refusals]
    if not parts:
        return (
            *reasons,
            *(
                ()
                if refusals
                else ("no application runs in these clusters or has a DNS record that points to them",)
            ),
        )
    acting = [part.plan for part in parts if part.plan.left_out is None]
    reasons.append(totals(request.run_kind, [part.plan for part in parts]))
    shed = [row for part in acting for row in part.sheds if row.after < row.before]
    if shed:
        given = sum(row.before - row.after for row in shed)
        owners = ", ".join(sorted({str(row.owner) for row in shed}))
        reasons.append(
            f"{given} replicas of lower-priority applications are stopped to free capacity: {owners}"
        )
    unplaced = sum(part.unplaced for part in acting)
    if unplaced:
        reasons.append(f"{unplaced} replicas cannot be replaced")
    reasons += [
        f"{part.plan.application} is left out: {part.plan.left_out}" for part in parts if part.plan.left_out
    ]
    return tuple(reasons)
