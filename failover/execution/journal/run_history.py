"""Derives facts from all runs (executed plans, such as evacuations), and caches them for the planner and the safety rules.

The main facts are what awaits failback (`moves`, `displacements`), the DNS record sets written last, and the baseline records.
A *baseline record* remembers a cluster's normal replica count: after an evacuation scales `west` from 4 to 6, it says 4. Old
runs are *folded* into these records before they are dropped from memory.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import field
from datetime import datetime, timedelta
from functools import cached_property
from operator import is_

from failover.execution.guards.ongoing_outages import evacuated_regions
from failover.execution.journal.step_ledgers import step_ledgers
from failover.execution.journal.suspended import within_policy
from failover.execution.journal.volume_records import VolumeRecords, volume_records
from failover.execution.runs.baseline_copies import (
    RecoveredBaseline,
    after_recovery,
    recovered_by,
    with_recovered,
)
from failover.execution.runs.baseline_records import active_baselines, fold_baselines
from failover.execution.runs.displaced import (
    RunSummary,
    active_prescaling_runs,
    displacements,
    former_ttls,
    is_return_at_once,
    moved_away,
    summarise,
    written_records,
)
from failover.execution.runs.external_changes import ScaleChanges
from failover.execution.runs.first_publications import Publications, first_publications
from failover.execution.runs.interrupted_deploys import InterruptedDeploy, interrupted_deploys
from failover.execution.runs.open_connections import maybe_connected
from failover.execution.runs.proven_versions import proving_runs
from failover.execution.runs.rises import RiseEntries, RiseEntry, rise_entries, standing_rise
from failover.model.baseline_records import BaselineRecordMap
from failover.model.ids import ApplicationName, ClusterName, RegionName, RunId, ZoneName
from failover.model.inventory import ClusterInventory
from failover.model.journal import BaselinesRecovered, Run
from failover.model.overloads import WATCH_S, RiseRule
from failover.model.plan import Shed
from failover.model.policy import Policy, WorkloadRef
from failover.model.records import RecordSet
from failover.model.service import ApplicationPlace
from failover.model.snapshot import Displacement
from failover.model.step_ledger import StepLedgers
from failover.model.suspensions import AddressReason, Suspensions
from failover.model.time import Now
from failover.model.values import replace, value_type
from failover.planner.target.cluster_replicas import MovesAwaitingFailback, has_unrecorded_count, is_outdated


@value_type
class Folded:
    """The baseline records that result from the oldest runs. `runs` names those of them that are still in memory."""

    records: BaselineRecordMap = field(default_factory=dict)
    runs: frozenset[RunId] = frozenset()
    recovered: tuple[RecoveredBaseline, ...] = ()
    """The workloads whose baseline records were recovered from the clusters after the journal was restored."""

    def after(self, oldest: Sequence[Run], kept: Collection[RunId]) -> Folded:
        """Returns a copy that also includes the runs in `oldest`. `kept`: the runs that stay in memory."""
        new = self.pending(oldest)
        records = fold_baselines(new, self.records) if new else self.records
        runs = self.runs.union(run.id for run in oldest).intersection(kept)
        return replace(self, records=records, runs=runs)

    def pending(self, runs: Sequence[Run]) -> list[Run]:
        """Those of these runs that the records do not include yet."""
        overtaken = {name for one in self.recovered for name, _ in one.open_runs}
        new = (run for run in runs if run.id not in self.runs)
        return [after_recovery(run, self.recovered) if run.id in overtaken else run for run in new]

    def recovering(self, event: BaselinesRecovered, runs: Mapping[RunId, Run]) -> Folded:
        """Returns a copy that includes all finished runs, and then the baselines recovered from a cluster's backup."""
        folded = self.after([run for run in runs.values() if run.state.final], runs)
        notes = recovered_by(event, [run for run in runs.values() if not run.state.final])
        latest = {one.workload: one for one in (*self.recovered, *notes)}
        return replace(
            folded, records=with_recovered(folded.records, event), recovered=tuple(latest.values())
        )


class RunHistory:
    """Cached facts about all runs. Every tick needs them, but they change only with the journal."""

    def __init__(
        self,
        runs: tuple[Run, ...],
        policy: Policy,
        before: RunHistory | None = None,
        folded: Folded | None = None,
        suspensions: Suspensions | None = None,
    ) -> None:
        """`before`: the history that this one replaces. Runs that have not changed since keep their summaries."""
        self.runs, self.policy, self._folded = runs, policy, folded or Folded()
        self._suspensions = suspensions or {}
        self._written_before: tuple[datetime, frozenset[tuple[str, str]]] | None = None
        self._settled: tuple[Sequence[Run], BaselineRecordMap] | None = None
        """The first runs, which had ended before the next one opened, and the records after them."""
        if before is not None and before._folded is self._folded:
            self._settled = before._settled
        known = before._summarised if before is not None and before.policy is policy else {}
        self._summarised: dict[RunId, tuple[Run, RunSummary]] = {
            run.id: known[run.id] for run in runs if run.id in known and known[run.id][0] is run
        }

    def is_about(self, runs: tuple[Run, ...], policy: Policy) -> bool:
        """Whether the answers hold for these runs and this policy."""
        same = len(self.runs) == len(runs) and all(map(is_, self.runs, runs, strict=False))
        return same and self.policy is policy

    @cached_property
    def suspensions(self) -> Suspensions:
        """The latest suspension of each application and cluster, including those that are no longer `active`."""
        return within_policy(self._suspensions, self.policy)

    @cached_property
    def away(self) -> frozenset[tuple[ClusterName, ApplicationName]]:
        """The clusters that each application was moved away from. Cheaper than `moves`."""
        return moved_away(self.runs)

    @cached_property
    def moves(self) -> MovesAwaitingFailback:
        away, open_ = self.away, {run.id for run in self.runs if not run.state.final}
        moved, records = {name for _, name in away}, self._records
        if resting := {one.name for one in self.policy.applications if one.selectors} - moved:
            # A selected workload that was deleted during a move never returns to its baseline.
            known = {one.ref for each in self.policy.applications for one in each.workloads}
            records = {
                ref: some
                for ref, some in records.items()
                if ref in known
                or any(one.run in open_ or one.resting.application not in resting for one in some.values())
            }
        return MovesAwaitingFailback(away=away, records=active_baselines(records, moved, open_))

    @cached_property
    def displacements(self) -> tuple[Displacement, ...]:
        return displacements(self.runs)

    @cached_property
    def maybe_connected(self) -> frozenset[tuple[ClusterName, ApplicationName]]:
        return maybe_connected(self.runs)

    @cached_property
    def step_ledgers(self) -> StepLedgers:
        return step_ledgers(self.runs)

    @cached_property
    def volume_records(self) -> VolumeRecords:
        return volume_records(self.runs)

    @cached_property
    def shed(self) -> dict[ApplicationName, list[Shed]]:
        """By application: the replicas that others have shed for it, and have not got back."""
        found: dict[ApplicationName, list[Shed]] = {}
        for part in (
            one for run in self.runs if run.plan.run_kind.answers_loss for one in run.plan.applications
        ):
            for row in part.sheds:
                if self._added(row.workload, row.cluster) < 0:
                    found.setdefault(part.application, []).append(row)
        return found

    @cached_property
    def borrowed(self) -> dict[ApplicationName, list[Shed]]:
        """Those of `shed` whose capacity the application's replacement replicas still use."""
        found: dict[ApplicationName, list[Shed]] = {}
        for borrower, rows in self.shed.items():
            if used := [row for row in rows if self._added(row.made_room_for, row.cluster) > 0]:
                found[borrower] = used
        return found

    def _added(self, workload: WorkloadRef, cluster: ClusterName) -> int:
        record = self.moves.records.get(workload, {}).get(cluster)
        return record.set_to - record.resting.replicas if record else 0

    @cached_property
    def shed_for(self) -> dict[ApplicationName, set[ApplicationName]]:
        """By application: the others that still use the capacity of its shed replicas."""
        found: dict[ApplicationName, set[ApplicationName]] = {}
        for borrower, rows in self.borrowed.items():
            for row in rows:
                found.setdefault(row.owner, set()).add(borrower)
        return found

    @cached_property
    def left_unplaced(self) -> frozenset[ApplicationName]:
        """The applications whose replicas a move awaiting failback could not all place."""
        parts = (part for item in self.displacements for part in item.plan.applications)
        return frozenset(part.application for part in parts if part.unplaced)

    @cached_property
    def written(self) -> tuple[RecordSet, ...]:
        return written_records(self.runs)

    @cached_property
    def first_publications(self) -> Publications:
        return first_publications(self.runs, self.policy)

    def written_before(self, at: datetime) -> frozenset[tuple[str, str]]:
        """The keys of the `written` record sets that no run has written since `at`."""
        if self._written_before is None or self._written_before[0] != at:
            newer = {one.key for one in written_records(self.runs, since=at)}
            self._written_before = at, frozenset(one.key for one in self.written) - newer
        return self._written_before[1]

    @cached_property
    def former_ttls(self) -> dict[tuple[ZoneName, str, str], int]:
        return former_ttls(self.runs)

    def moves_as_read(
        self, inventories: Mapping[ClusterName, ClusterInventory], now: Now
    ) -> MovesAwaitingFailback:
        """Returns `moves`, plus the dropped baseline records that the inventories show are still needed."""
        moves, records = self.moves, self._records
        again = {
            one.ref: records[one.ref]
            for application in (self.policy.applications if len(records) > len(moves.records) else ())
            for one in application.workloads
            if one.ref in records and one.ref not in moves.records
            if has_unrecorded_count(records[one.ref], one, inventories, now)
        }
        return replace(moves, records={**moves.records, **again}) if again else moves

    def settled_baselines(
        self, active: BaselineRecordMap, inventories: Mapping[ClusterName, ClusterInventory], now: Now
    ) -> BaselineRecordMap:
        """The records besides the `active` ones, of workloads that still have the baseline at which a run left them."""
        return {
            ref: some
            for ref, some in self._records.items()
            if ref not in active and not is_outdated(some, inventories, now)
        }

    @cached_property
    def _records(self) -> BaselineRecordMap:
        """Returns the baseline records after all runs, reusing the result for runs that ended earlier."""
        runs = self._folded.pending(self.runs)
        first, records = self._settled or ((), self._folded.records)
        if len(first) > len(runs) or not all(map(is_, first, runs, strict=False)):
            first, records = (), self._folded.records
        end = len(first)
        while end + 1 < len(runs) and (at := runs[end].closed_at) and at <= runs[end + 1].opened_at:
            end += 1
        if end > len(first):
            records = fold_baselines(runs[len(first) : end], records)
        self._settled = (runs[:end], records)
        return fold_baselines(runs[end:], records)

    @cached_property
    def changed_at(self) -> dict[ApplicationName, datetime]:
        """The end of each application's last run."""
        ends = sorted(
            (run.closed_at, name)
            for run in self.runs
            if run.closed_at and not run.plan.run_kind.about_addresses
            for name in run.plan.changed
        )
        return {name: at for at, name in ends}

    @cached_property
    def relieved_at(self) -> dict[ApplicationName, datetime]:
        """When all clients of each application have followed the last return that was made to relieve its other clusters."""
        returns = [
            (one.changed_at, one.application)
            for one in self.suspensions.values()
            if one.reason is AddressReason.NEEDED
        ]
        returns += [
            (run.opened_at, name) for run in self.runs if is_return_at_once(run) for name in run.applications
        ]
        applications = self.policy.applications if returns else ()
        ttls = {one.name: max(name.cached_s for name in one.dns) for one in applications if one.dns}
        return {name: at + timedelta(seconds=ttls.get(name, 0)) for at, name in sorted(returns)}

    @cached_property
    def scale_changes(self) -> ScaleChanges:
        return ScaleChanges(self.runs)

    @cached_property
    def preparations(self) -> dict[ApplicationName, tuple[Run, ...]]:
        """The pre-scaling runs whose replicas still exist, by application."""
        return active_prescaling_runs(self.runs)

    @cached_property
    def rises(self) -> RiseEntries:
        return rise_entries(self.runs)

    @cached_property
    def risen(self) -> frozenset[ApplicationPlace]:
        """The places that still run the replicas of a rise."""
        return frozenset(
            place
            for name, runs in self.preparations.items()
            for run in runs
            for place in run.plan.risen_places
            if place[0] == name and standing_rise(self.rises.get(place, {}))
        )

    def stepped_down(self, now: datetime) -> dict[ApplicationPlace, RiseEntry]:
        """The steps down that are so recent that new errors may be their result."""
        steps = ((place, entries.get(RiseRule.STEP_DOWN)) for place, entries in self.rises.items())
        return {
            place: step for place, step in steps if step and (now - step.at).total_seconds() < 2 * WATCH_S
        }

    @cached_property
    def drilled(self) -> frozenset[tuple[ClusterName, ApplicationName]]:
        """The standbys that run only for a drill: no failure has called for their application's replicas since."""
        return frozenset(
            (step.cluster, name)
            for name, runs in self.preparations.items()
            if all(run.plan.starts_standby for run in runs)
            for run in runs
            for step in run.plan.scales
            if step.application == name
        )

    @cached_property
    def summaries(self) -> tuple[RunSummary, ...]:
        return tuple(map(self._summary_of, self.runs))

    def _summary_of(self, run: Run) -> RunSummary:
        known = self._summarised.get(run.id)
        if known is None:
            known = self._summarised[run.id] = (run, summarise(run, self.policy.fleet))
        return known[1]

    @cached_property
    def unfinished_deploys(self) -> frozenset[InterruptedDeploy]:
        """The deploys that clusters missed because they became unreachable."""
        return interrupted_deploys(self.runs)

    @cached_property
    def proofs(self) -> dict[ApplicationName, tuple[str, RunId, bool]]:
        return proving_runs(self.runs)

    @cached_property
    def evacuated_regions(self) -> frozenset[RegionName]:
        """Regions that finished runs have moved away from."""
        return evacuated_regions(self.summaries, self.policy)
