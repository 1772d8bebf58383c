"""Checks, just before traffic or replicas are removed from a cluster, that the replicas ready elsewhere can serve the clients.

The policy's `floor` is the percentage of the needed replicas ("demand") that must be ready: with `floor: 75` and a demand of
12, `east` is drained only while 9 are ready in other clusters. The plan passed the same check, but a cluster may have failed
since (invariants I9, I10), so this one uses current DNS records and demand. A `row` is the plan for one workload in one
cluster.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence

from failover.execution.guards.guard_context import GuardContext
from failover.execution.guards.rules import refuse
from failover.model.endpoints import has_endpoint
from failover.model.ids import ClusterName, ZoneName
from failover.model.plan import Placement, Plan, RunKind
from failover.model.policy import Application, WorkloadRef
from failover.model.reasons import Refusal
from failover.model.records import RecordChange
from failover.model.verdict import SignalState
from failover.planner.clients.floor import keeps_floor
from failover.planner.clients.move_rules import MoveRules, rules_of
from failover.planner.clients.service import Need, Service, need_during_drain, service


def capacity_floor_refusal(
    application: Application,
    plan: Plan,
    situation: GuardContext,
    *,
    without: str,
    changes: Iterable[tuple[ZoneName, RecordChange]] = (),
    only: Collection[WorkloadRef] = (),
    rules: MoveRules | None = None,
) -> Iterator[Refusal]:
    """Refuses if a workload has too few ready replicas in the clusters that get its clients after the DNS `changes`.

    `without` names the clusters that lose replicas or clients. `only` limits the check to some workloads.
    `rules`: those of the move, if they may differ from the policy's.
    """
    reading, changes, rules = situation.readiness, list(changes), rules or rules_of(application)
    if reading.clients is None:
        yield refuse(
            "capacity-floor",
            "cannot check the remaining capacity: the number of ready replicas was not read",
            application=application.name,
        )
        return
    rows = [
        row for part in plan.applications if part.application == application.name for row in part.placements
    ]
    left = frozenset(() if plan.run_kind is RunKind.FAILBACK or plan.removes_prescaled else plan.sources)

    def counts(cluster: ClusterName) -> bool:
        """Whether the cluster's replicas count as capacity. In an outage they do unless a quorum sees the cluster down."""
        verdict = situation.judgement.of_cluster(cluster)
        if plan.run_kind.answers_loss and not plan.intermittent:
            return verdict is None or not verdict.kind.no_longer_serves
        return _serves(cluster, application, plan, situation)

    for ref, need in reading.needs.items():
        staying = [row for row in rows if row.workload == ref and row.after > 0 and row.cluster not in left]
        if (only and ref not in only) or not any(row.workload == ref for row in rows):
            continue
        ready = {
            row.cluster: _ready_replicas(row, need, situation, shrinks=row.cluster == without)
            for row in staying
            if counts(row.cluster)
        }
        after = service(reading.clients.after(changes), need, ready, floor=rules.floor)
        demand = min(after.demand, sum(row.after for row in staying)) if need.each else after.demand
        if not keeps_floor(ready=after.capacity, demand=demand, floor=rules.floor):
            yield _below_floor_refusal(application, rules, plan, after, staying, situation, without)
            return
        if changes and not plan.run_kind.answers_loss:
            if plan.run_kind is RunKind.DRAIN:
                whole = need_during_drain(reading.clients, need, plan.sources)
                after = service(reading.clients.after(changes), whole, ready, floor=rules.floor)
            had = {row.cluster: row.ready for row in rows if row.workload == ref}
            for name, least in after.starved(service(reading.clients, need, had, floor=rules.floor)).items():
                sentence = (
                    f"cluster {name} would get {round(100 * after.shares[name])} % of the clients with only "
                    f"{ready.get(name, 0)} ready replicas of {ref}, but that traffic needs at least {least}"
                )
                yield refuse("capacity-floor", sentence, name, application=application.name)
                return


def _below_floor_refusal(
    application: Application,
    rules: MoveRules,
    plan: Plan,
    after: Service,
    rows: Sequence[Placement],
    situation: GuardContext,
    without: str,
) -> Refusal:
    """The refusal for too few replicas. In an outage it is `stale-plan` if all planned replicas are ready, since only a new plan
    can help.
    """
    gone = sorted({row.cluster for row in rows if not _serves(row.cluster, application, plan, situation)})
    silent = {
        row.cluster: why
        for row in rows
        if (why := _why_ready_unknown(row, situation)) and row.cluster not in gone
    }
    unreached = sorted({row.cluster for row in rows} - {*after.ready, *gone, *silent})
    weak = sorted(
        {row.cluster for row in rows if after.ready.get(row.cluster, row.after) < row.after}
        - {*gone, *silent}
    )
    reasons = [
        *([f"{', '.join(gone)} no longer serves"] if gone else []),
        *(
            f"the number of ready replicas in cluster {name} is unknown ({why})"
            for name, why in sorted(silent.items())
        ),
        *([f"fewer replicas than planned are ready in {', '.join(weak)}"] if weak else []),
        *([f"no DNS name sends clients to {', '.join(unreached)}"] if unreached else []),
    ]
    required = f"the policy's `floor` requires {rules.floor} % of them to be ready"
    if not rules.is_policy:
        required = f"with under {rules.floor} % of them ready, {rules.why_partial}"
    stale = plan.run_kind.answers_loss and not reasons and "capacity-floor" not in plan.overrides
    return refuse(
        "stale-plan" if stale else "capacity-floor",
        f"{'; '.join(reasons) or 'the other clusters run too few replicas'}: without {without}, only "
        f"{after.capacity} ready replicas would be left. Clients need {after.demand} replicas, and {required}",
        *gone,
        *sorted(silent),
        *weak,
        application=application.name,
    )


def unreached_cluster_refusal(
    application: Application, plan: Plan, situation: GuardContext
) -> Iterator[Refusal]:
    """Refuses while a cluster that the plan relies on has had no successful probe since its last failed one: it may be down
    without a verdict yet.
    """
    away = () if plan.run_kind is RunKind.FAILBACK else plan.sources
    relied_on = {
        row.cluster
        for part in plan.applications
        if part.application == application.name
        for row in part.placements
        if row.after > 0 and row.cluster in plan.served and row.cluster not in away
    }
    silent = sorted(name for name in relied_on if not _reached_since_failure(name, situation))
    if silent:
        yield refuse(
            "capacity-floor",
            f"this run relies on {', '.join(silent)}, where no probe has succeeded since the latest "
            "failure: no traffic or replicas are removed until a probe succeeds",
            *silent,
            application=application.name,
        )


def _reached_since_failure(cluster: ClusterName, situation: GuardContext) -> bool:
    """Whether it serves, and no failure is newer than its latest success."""
    verdict = situation.judgement.of_cluster(cluster)
    if verdict is None or not verdict.serves:
        return False
    failed, succeeded = verdict.first_failure_mono, verdict.last_success_mono
    return failed is None or (succeeded is not None and failed <= succeeded)


def _ready_replicas(row: Placement, need: Need, situation: GuardContext, *, shrinks: bool) -> int:
    """Ready replicas of a row, without those that the run is about to remove; 0 if they could not be read.

    Replicas that a person has added since the plan have raised the baseline and the demand, so they count too.
    `shrinks`: the change in question is in this cluster.
    """
    ready = _ready_count_or_reason(row, situation)
    if not isinstance(ready, int):
        return 0
    baseline = need.resting.get(row.cluster, 0)
    staying = baseline if baseline > max(row.before, row.after) and not shrinks else row.after
    return ready if need.autoscaled else min(staying, ready)


def _why_ready_unknown(row: Placement, situation: GuardContext) -> str:
    """Why the ready replicas of a row are unknown, or ""."""
    ready = _ready_count_or_reason(row, situation)
    return ready if isinstance(ready, str) else ""


def _ready_count_or_reason(row: Placement, situation: GuardContext) -> int | str:
    """The ready replicas as read for this removal, or why they are unknown. Older inventories do not count."""
    known = situation.readiness.ready.get((row.cluster, row.workload), "the count was not read")
    late = isinstance(known, int) and situation.now.mono >= situation.readiness.good_until
    return "the last count of ready replicas is too old" if late else known


def _serves(cluster: ClusterName, application: Application, plan: Plan, situation: GuardContext) -> bool:
    """Whether replicas there serve the application.

    An application without DNS names is also served in a cluster without an endpoint, if that cluster's API server is up.
    """
    verdict = situation.judgement.of_cluster(cluster)
    if verdict is None or plan.counts_on(verdict):
        return verdict is not None
    hidden = not application.dns and not has_endpoint(situation.policy.fleet, cluster)
    return hidden and verdict.control.state is SignalState.UP
