"""Collects from the journal what a change of the policy could break.

These are the DNS names that failover manages, and the moves (such as evacuations and drains) that are running or await
failback. If `shop` was moved from `east` to `west`, the move's `sources` contain `east`, and its `stand_ins`, the clusters with
replacement replicas, contain `west`.
"""

from collections.abc import Collection, Iterable, Iterator

from failover.controller.state.context import Context
from failover.model.ids import ApplicationName, ClusterName
from failover.model.plan import subject_of
from failover.model.steps import ClusterStep, Step, WaitReadyStep
from failover.model.text import run_kind_text
from failover.policy.consequences import OngoingMove, PolicyChangeContext


def policy_impact_of(context: Context) -> PolicyChangeContext:
    return PolicyChangeContext(
        moves=(*_awaiting_failback(context), *_suspended(context), *_moves_in_progress(context)),
        owned=context.journal.owned,
    )


def _awaiting_failback(context: Context) -> Iterator[OngoingMove]:
    """Yields one move per domain, as in `status`. Its replacement replicas may have been started by pre-scaling."""
    displacements = context.history.displacements
    for domain in dict.fromkeys(one.domain for one in displacements if one.moved):
        own = [one for one in displacements if one.domain == domain and one.moved]
        sources = {name for one in own for name in one.plan.sources}
        moved = {name for one in own for name in one.moved}
        related = (one for one in displacements if sources.intersection(one.plan.sources))
        steps = (step for one in related for step in one.plan.steps)
        stand_ins = _clusters_of(steps, moved) | _changed_clusters(context, moved)
        yield OngoingMove(
            title=f"{run_kind_text(own[-1].plan.run_kind)} of {domain}",
            sources=tuple(sorted(sources)),
            stand_ins=tuple(sorted(stand_ins - sources)),
            applications=tuple(sorted(moved)),
        )


def _suspended(context: Context) -> Iterator[OngoingMove]:
    standing = [one for one in context.history.suspensions.values() if one.active]
    for cluster in sorted({one.cluster for one in standing}):
        yield OngoingMove(
            title=f"suspension of the address of {cluster}",
            sources=(cluster,),
            stand_ins=(),
            applications=tuple(sorted(one.application for one in standing if one.cluster == cluster)),
            suspended=True,
        )


def _changed_clusters(context: Context, applications: Collection[ApplicationName]) -> set[ClusterName]:
    """Returns the clusters in which any run has left these applications above or below their baseline replicas."""
    return {
        name
        for records in context.history.moves.records.values()
        for name, one in records.items()
        if one.resting.application in applications and not one.at_rest
    }


def _moves_in_progress(context: Context) -> Iterator[OngoingMove]:
    for run in context.open_runs():
        plan = run.plan
        yield OngoingMove(
            title=f"{run_kind_text(plan.run_kind)} of {subject_of(plan.run_kind, str(plan.domain), run.applications)}",
            run=run.id,
            sources=plan.sources,
            stand_ins=tuple(sorted(_clusters_of(plan.steps, set(run.applications)) - set(plan.sources))),
            applications=run.applications,
        )


def _clusters_of(steps: Iterable[Step], applications: Collection[ApplicationName]) -> set[ClusterName]:
    """The clusters in which steps for these applications change or await something."""
    found: set[ClusterName] = set()
    for step in (one for one in steps if one.application in applications):
        if isinstance(step, ClusterStep):
            found.add(step.cluster)
        elif isinstance(step, WaitReadyStep):
            found.update(step.clusters)
    return found
