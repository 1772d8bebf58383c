"""Finds what a drill has left behind: changes of its drain that the failback did not undo.

A failback can finish without restoring everything. For example, `west` was unreachable and still runs extra replicas, or the
address of `east` is still missing from DNS. The drill then starts a `sync` run to clean up.
"""

from collections.abc import Iterable, Iterator

from failover.controller.state.context import Context
from failover.execution.drills.team_steps import is_unfinished
from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.journal import Run
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import WorkloadRef
from failover.model.step_ledger import MoveRecord
from failover.model.steps import ChangeRecordsStep
from failover.model.text import counted, join_abbreviated
from failover.planner.clients.delisted import takeover_replicas
from failover.planner.fleet_view import view_fleet
from failover.planner.target.cluster_replicas import spare_replicas
from failover.planner.together.groups import published_in

Leftover = tuple[ApplicationName, str]
"""An application's name, and a sentence that says what has not been restored."""


def leftovers(context: Context, drain: Run) -> list[Leftover]:
    """Return the drain's changes that are still in place, which a `sync` would undo.

    Returns nothing if a later run has moved or pre-scaled one of the applications, since the differences may be that run's.
    """
    moves = (
        run for run in context.runs.values() if run.plan.sources and run.plan.run_kind is not RunKind.FAILBACK
    )
    if any(
        run.opened_at > drain.opened_at and set(run.applications) & set(drain.applications) for run in moves
    ):
        return []
    return [*_missing_dns_values(context, drain), *_extra_replicas(context, drain)]


def unfinished_moves(context: Context, runs: Iterable[Run]) -> list[MoveRecord]:
    """The moves with steps that these runs of a drill began, and that are neither made nor undone."""
    own = {step.move.id for run in runs for step in run.plan.team_steps}
    latest = (ledger.latest for ledger in context.history.step_ledgers.values())
    return [record for record in latest if record and record.move.id in own and is_unfinished(record)]


def unreadable_zones(context: Context, drain: Run) -> list[Leftover]:
    """Returns the zones that the drain changed and that are unreadable. Unknown DNS records do not count as failed back."""
    steps = (one for one in drain.plan.steps if isinstance(one, ChangeRecordsStep) and drain.dns_written)
    return [
        (one.application, f"zone {one.zone} cannot be read")
        for one in steps
        if one.zone in context.observed.zone_errors
    ]


def _extra_replicas(context: Context, drain: Run) -> Iterator[Leftover]:
    scales = (step for step in reversed(drain.plan.scales) if step.after > step.before)
    before = {(step.cluster, step.workload): step.before for step in scales}
    applications = [one for one in context.policy.applications if one.name in drain.applications]
    spares = spare_replicas(context.history.moves, applications, context.observed.inventories, context.now())
    added = {place: one for place, one in spares.items() if one.after > before.get(place, one.after)}
    needed = _needed_for_delisted(context, drain) if added else {}
    for (cluster, workload), spare in added.items():
        if spare.after > needed.get((cluster, workload), 0):
            yield (
                spare.application,
                f"{cluster} still has {counted(spare.replicas, 'extra replica')} of {workload}",
            )


def _needed_for_delisted(context: Context, drain: Run) -> dict[tuple[ClusterName, WorkloadRef], int]:
    """The counts that a `sync` keeps for the clients of clusters that the policy has taken out of DNS."""
    domain = Domain(kind=DomainKind.FLEET, name=context.policy.fleet.name)
    request = PlanRequest(run_kind=RunKind.SYNC, domain=domain, sources=(), by_person=True)
    fleet = view_fleet(context.snapshot(), context.policy, request)
    return {
        (cluster, workload.ref): count
        for one in fleet.policy.applications
        if one.name in drain.applications
        for workload in one.workloads
        for cluster, count in takeover_replicas(fleet, one, workload, published_in(fleet, one)).items()
    }


def _missing_dns_values(context: Context, drain: Run) -> Iterator[Leftover]:
    """Yields the DNS values that the drain removed and that are still missing. Empty after a policy change, which may have dropped
    them.
    """
    zones = context.observed.zones_since_changes()
    steps = drain.plan.steps if drain.plan.policy_generation == context.policy.generation else ()
    for step in (one for one in steps if isinstance(one, ChangeRecordsStep) and one.zone in zones):
        for before, after in ((one.before, one.after) for one in step.changes):
            held = zones[step.zone].find(after.name, after.record_type)
            if before is None or held is None:
                continue
            if lacking := set(before.answered).difference(after.answered, held.answered):
                yield step.application, f"{held.label} lacks {join_abbreviated(sorted(lacking))}"
