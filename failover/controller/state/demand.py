"""Computes demand: how many replicas of each workload clients need, and so how many a failover must provide.

Demand is the highest fleet-wide ready count that inventories and rollouts showed in the last 24 h, capped at the desired count.
If `shop` runs 4 replicas in each of three clusters, its demand stays 12 when `east` fails.

`resting` means baseline replicas, which a cluster runs in normal operation. `moves` describes the evacuations and drains that
await failback.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import TypeAlias

from failover.controller.state.demand_ceilings import DemandCeilings
from failover.controller.state.usual_replicas import UsualReplicas
from failover.model.baseline_records import OUTSIDE
from failover.model.baselines import WorkloadBaselines
from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import ClusterInventory, Demand, WaitCause
from failover.model.journal import Run, StepState
from failover.model.policy import Application, Policy, Workload, WorkloadRef
from failover.model.replicas import ReplicaMode
from failover.model.steps import WaitReadyStep
from failover.model.time import Now
from failover.planner.target.cluster_replicas import MovesAwaitingFailback, replicas_by_cluster
from failover.planner.target.late_workloads import late_demand

DEMAND_WINDOW = timedelta(hours=24)
DEMAND_BUCKET = timedelta(minutes=30)
SILENT_S = 30.0
"""A cluster whose last inventory is older has stopped answering."""


Key: TypeAlias = tuple[ApplicationName, WorkloadRef]


class ReadyTotals:
    """For each workload, its ready replicas in all clusters, without those that clients do not need.

    A large fleet has a new inventory every tenth of a second: only the clusters that were read again are counted again.
    """

    def __init__(self, policy: Policy, moves: MovesAwaitingFailback) -> None:
        self._policy, self._moves = policy, moves
        self._placed: defaultdict[ClusterName, list[Key]] = defaultdict(list)
        self.totals: dict[Key, int] = {}
        self._seen: dict[ClusterName, tuple[ClusterInventory, list[int]]] = {}
        for application in policy.applications:
            for workload in application.workloads:
                self.totals[application.name, workload.ref] = -_surplus_replicas(
                    moves, application.name, workload.ref
                )
                for rule in workload.placement:
                    if (rule.cluster, application.name) not in moves.away:
                        self._placed[rule.cluster].append((application.name, workload.ref))

    def is_about(
        self, policy: Policy, inventories: Collection[ClusterName], moves: MovesAwaitingFailback
    ) -> bool:
        """Whether the totals can be updated incrementally, because only inventories have changed."""
        same = moves is self._moves or moves == self._moves
        return policy is self._policy and same and self._seen.keys() <= set(inventories)

    def count(self, inventories: Mapping[ClusterName, ClusterInventory]) -> None:
        """Bring the totals up to date."""
        for cluster, keys in self._placed.items():
            inventory = inventories.get(cluster)
            seen = self._seen.get(cluster)
            if inventory is None or (seen is not None and inventory is seen[0]):
                continue
            counted = [0] * len(keys) if seen is None else seen[1]
            ready = [min(one.ready, one.wanted) if (one := inventory.workload(ref)) else 0 for _, ref in keys]
            for key, now, then in zip(keys, ready, counted, strict=True):
                self.totals[key] += now - then
            self._seen[cluster] = (inventory, ready)


def _surplus_replicas(moves: MovesAwaitingFailback, application: ApplicationName, ref: WorkloadRef) -> int:
    """Returns the replicas that failover has added beyond the baseline total.

    Replacement replicas count as such a surplus until traffic has left the cluster that they replace.
    """
    records = moves.records.get(ref, {})
    serving = sum(
        one.standing
        for name, one in records.items()
        if (name, application) not in moves.away and one.resting.placement != OUTSIDE
    )
    return max(0, serving - sum(one.resting.replicas for one in records.values()))


class DemandTracker:
    """Highest fleet-wide ready count of each workload in the last 24 h, in half-hour buckets of wall time."""

    def __init__(self) -> None:
        self._peaks: dict[Key, dict[datetime, int]] = {}
        self.usual = UsualReplicas()
        self._ceilings = DemandCeilings()
        self._ready: ReadyTotals | None = None
        self._rolled_out: defaultdict[Key, list[tuple[datetime, int]]] = defaultdict(list)

    def note_rollouts(self, deploys: Iterable[Run]) -> None:
        """Count the replicas that these deploys saw ready. A cluster may be lost before an inventory shows them."""
        self._rolled_out.clear()
        for run in deploys:
            for key, total in _rolled_out(run).items():
                self._rolled_out[key].append((run.opened_at, total))

    def note_recovered(self, workloads: Iterable[WorkloadBaselines], now: Now) -> None:
        """Count the totals in a cluster's copy. A restored store lacks the latest peaks, and a lost cluster cannot be read."""
        bucket = _bucket_of(now.wall)
        for one in workloads:
            total = sum(row.replicas for row in one.clusters.values() if row.placement != OUTSIDE)
            peaks = self._peaks.setdefault((one.application, one.workload), {})
            peaks[bucket] = max(peaks.get(bucket, 0), total)

    def note(
        self,
        policy: Policy,
        inventories: Mapping[ClusterName, ClusterInventory],
        moves: MovesAwaitingFailback,
        now: Now,
    ) -> None:
        """Count the replicas that are ready now, at most those that clients need."""
        if self._ready is None or not self._ready.is_about(policy, inventories, moves):
            self._ready = ReadyTotals(policy, moves)
        self._ready.count(inventories)
        self._note_autoscaled(policy, inventories, moves, self._ready.totals, now)
        bucket, oldest = _bucket_of(now.wall), now.wall - DEMAND_WINDOW
        moved = {application for _, application in moves.away}
        for key, total in self._ready.totals.items():
            peaks = self._peaks.setdefault(key, {})
            peaks[bucket] = max(peaks.get(bucket, 0), self._ceilings.cap(key, total))
            for old in [start for start in peaks if start < oldest]:
                # A shortage that lasts a day while a cluster awaits failback does not prove fewer clients.
                count = peaks.pop(old)
                if key[0] in moved:
                    peaks[bucket] = max(peaks[bucket], count)

    def _note_autoscaled(
        self,
        policy: Policy,
        inventories: Mapping[ClusterName, ClusterInventory],
        moves: MovesAwaitingFailback,
        ready: Mapping[Key, int],
        now: Now,
    ) -> None:
        """Tells the ceilings about each autoscaled workload that is moved, or was until recently."""
        followed = self._ceilings.moved
        for application in policy.applications if moves.records or followed else ():
            for workload in application.workloads:
                key, records = (application.name, workload.ref), moves.records.get(workload.ref, {})
                if key not in followed and not any(record.resting.autoscaled for record in records.values()):
                    continue
                displaced = frozenset(
                    cluster
                    for cluster, record in records.items()
                    if record.limits is not None or (cluster, application.name) in moves.away
                )
                demand = self._uncapped_demand(application.name, workload, inventories, moves, now)
                self._ceilings.note(key, displaced, demand, ready[key], now.wall)

    def has_run(self, application: Application) -> bool:
        """Whether any of its workloads had a ready replica in the last 24 h."""
        peaks = (self._peaks.get((application.name, workload.ref), {}) for workload in application.workloads)
        return any(any(counts.values()) for counts in peaks)

    def demands(
        self,
        policy: Policy,
        inventories: Mapping[ClusterName, ClusterInventory],
        moves: MovesAwaitingFailback,
        now: Now,
    ) -> tuple[Demand, ...]:
        """Demand of every workload."""
        return tuple(
            Demand(
                application=one.name,
                workload=item.ref,
                replicas=self.demand_of(one.name, item, inventories, moves, now),
            )
            for one in policy.applications
            for item in one.workloads
        )

    def demand_of(
        self,
        application: ApplicationName,
        workload: Workload,
        inventories: Mapping[ClusterName, ClusterInventory],
        moves: MovesAwaitingFailback,
        now: Now,
    ) -> int:
        """Returns one workload's demand, without replicas that its autoscalers have yet to remove after a move."""
        demand = self._uncapped_demand(application, workload, inventories, moves, now)
        return self._ceilings.cap((application, workload.ref), demand)

    def _uncapped_demand(
        self,
        application: ApplicationName,
        workload: Workload,
        inventories: Mapping[ClusterName, ClusterInventory],
        moves: MovesAwaitingFailback,
        now: Now,
    ) -> int:
        """Returns the peak ready count, at most the replicas that the fleet is asked to run now.

        While the inventory of one of its clusters is missing, that limit is unknown and does not apply.
        """
        if late := late_demand(application, workload, inventories, moves, now):
            return late
        peak = max(self._peaks.get((application, workload.ref), {}).values(), default=0)
        for at, total in self._rolled_out.get((application, workload.ref), ()):
            peak = max(peak, total) if now.wall - at < DEMAND_WINDOW else peak
        wanted = _desired_total(application, workload, inventories, moves, now)
        if wanted is None:
            return max(peak, self._with_unread_clusters(application, workload, inventories, moves, now))
        if 0 < peak < wanted:
            peak += _lost_while_starting(workload, inventories, now)
        return min(peak, wanted)

    def _with_unread_clusters(
        self,
        application: ApplicationName,
        workload: Workload,
        inventories: Mapping[ClusterName, ClusterInventory],
        moves: MovesAwaitingFailback,
        now: Now,
    ) -> int:
        """Estimates demand when a cluster was added back to the placement while it was down. Returns 0 without such a cluster.

        The estimate is that cluster's usual replica count plus the baseline replicas of the others. The peak can be lower than
        this sum, if a person has added replicas elsewhere meanwhile.
        """
        usual = self.usual.replicas.get((application, workload.ref), {})
        rows = replicas_by_cluster(moves, application, workload, inventories, now)
        unread = sum(usual.get(rule.cluster, 0) for rule in workload.placement if rule.cluster not in rows)
        return unread + sum(one.resting for one in rows.values()) if unread else 0

    def dump(self) -> list[list[object]]:
        """Plain data for the store."""
        peaks_rows: list[list[object]] = [
            [name, ref.object_kind, ref.namespace, ref.name, {k.isoformat(): v for k, v in peaks.items()}]
            for (name, ref), peaks in self._peaks.items()
        ]
        return peaks_rows + self.usual.dump() + self._ceilings.dump()

    def restore(self, data: Collection[Sequence[object]]) -> None:
        """The inverse of `dump`; data that does not fit is ignored (demand then grows from what is seen)."""
        self.usual.restore(data)
        self._ceilings.restore(data)
        for row in data:
            name, kind, namespace, workload, peaks = row
            if not isinstance(peaks, dict):
                continue
            ref = WorkloadRef(object_kind=str(kind), namespace=str(namespace), name=str(workload))
            self._peaks[ApplicationName(str(name)), ref] = {
                datetime.fromisoformat(start): int(count) for start, count in peaks.items()
            }


def _rolled_out(run: Run) -> Counter[Key]:
    """The replicas of each workload in the clusters whose rollout a deploy saw complete."""
    complete = {
        (cluster, ref)
        for step in run.plan.steps
        if isinstance(step, WaitReadyStep) and step.rollout and run.steps[step.id].state is StepState.DONE
        for cluster, ref, _ in step.targets
    }
    found = Counter[Key]()
    for part in run.plan.applications:
        for row in (row for row in part.placements if (row.cluster, row.workload) in complete):
            found[part.application, row.workload] += row.after
    return found


def _lost_while_starting(
    workload: Workload, inventories: Mapping[ClusterName, ClusterInventory], now: Now
) -> int:
    """The replicas that were starting without any trouble in clusters that have not answered since.

    No inventory will show them ready. They count as demand, so that they are replaced if their cluster is lost.
    """
    last = (inventories.get(rule.cluster) for rule in workload.placement)
    states = (seen.workload(workload.ref) for seen in last if seen and now.mono - seen.taken_mono > SILENT_S)
    return sum(
        max(
            0,
            state.wanted
            - state.ready
            - sum(one.replicas for one in state.waiting if one.cause is not WaitCause.STARTING),
        )
        for state in states
        if state is not None and state.waiting is not None
    )


def _desired_total(
    application: ApplicationName,
    workload: Workload,
    inventories: Mapping[ClusterName, ClusterInventory],
    moves: MovesAwaitingFailback,
    now: Now,
) -> int | None:
    """Returns the baseline replicas of all clusters, plus those that autoscalers added. None if unknown for any cluster.

    In replica mode `each`, an evacuated cluster needs no replacement replicas.
    """
    asked: dict[ClusterName, int | None] = {}
    for rule in workload.placement:
        if (rule.cluster, application) not in moves.away:
            seen = inventories.get(rule.cluster)
            state = None if seen is None else seen.workload(workload.ref)
            asked[rule.cluster] = None if state is None else state.wanted
    running = sum(number or 0 for number in asked.values())
    if workload.ref not in moves.records or (
        workload.mode is ReplicaMode.EACH and len(asked) < len(workload.placement)
    ):
        return None if None in asked.values() else running
    rows = replicas_by_cluster(moves, application, workload, inventories, now)
    if any(rule.cluster not in rows for rule in workload.placement):
        return None
    total = sum(one.resting + max(0, (asked.get(name) or 0) - one.current) for name, one in rows.items())
    away = sum(one.resting for name, one in rows.items() if name not in asked)
    return max(total - min(away, sum(one.waived for one in rows.values())), min(total, running))


def _bucket_of(wall: datetime) -> datetime:
    return wall - timedelta(
        seconds=(wall.minute * 60 + wall.second) % DEMAND_BUCKET.total_seconds(),
        microseconds=wall.microsecond,
    )
