"""Separates a workload's baseline replicas in a cluster, those of normal operation, from the replicas that failover added or
removed.

A `BaselineRecord` holds the baseline (`resting`) and the count that failover last set or found (`set_to`). The record is
compared with the latest inventory, because a person or an autoscaler may have changed the count since; `Owner` says who did.
For example, after failover scales `west` from 4 to 6, the baseline is 4. If a person then sets 8, the baseline becomes 8.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import field
from datetime import datetime

from msgspec import Struct, structs

from failover.model.baseline_records import (
    OUTSIDE,
    BaselineRecord,
    BaselineRecordMap,
    FormerLimits,
    SpareReplicas,
    Spares,
    WorkloadAt,
)
from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import Autoscaler, ClusterInventory, WorkloadState
from failover.model.policy import Application, Workload
from failover.model.replica_owner import Owner, SeenNumber, is_set_by_failover, owner_of
from failover.model.time import Now
from failover.model.values import replace, value_type


@value_type
class MovesAwaitingFailback:
    """The moves that await failback. `away`: clusters that an application has left, where its replicas are duplicates (I27)."""

    away: frozenset[tuple[ClusterName, ApplicationName]] = frozenset()
    records: BaselineRecordMap = field(default_factory=dict)


class ClusterReplicas(Struct, frozen=True, kw_only=True):
    """Holds the replica counts of one workload in one cluster.

    `resting` is the baseline. `current` is the baseline plus failover's changes, but not an autoscaler's. `found` is the count
    that a plan observed, or None while failover's last change is still in effect. `waived` counts replacement replicas that a
    person overrode, which no run adds again. `limits` are the autoscaler's limits before failover raised them.
    """

    resting: int
    current: int
    found: int | None = None
    waived: int = 0
    limits: FormerLimits | None = None
    by_person: bool = False
    """Whether a person has set the replica count since it was recorded."""
    unclear: bool = False
    """The number differs from the record, and the evidence does not show who set it. The baseline stays."""
    reverted_from: int = 0
    """The replicas that failover had set, if a delivery tool has put the baseline or the former limits back since."""

    @property
    def added(self) -> int:
        """The replicas that failover's runs have added; negative if they removed some."""
        return self.current - self.resting


def cluster_replicas(
    moves: MovesAwaitingFailback,
    application: ApplicationName,
    workload: Workload,
    cluster: ClusterName,
    seen: ClusterInventory | None,
    now: Now,
) -> ClusterReplicas | None:
    """Returns a workload's baseline and current replicas in one cluster, or None if there is neither a record nor an inventory."""
    state = seen.workload(workload.ref) if seen is not None else None
    record = moves.records.get(workload.ref, {}).get(cluster)
    if state is None and workload.assumed and (assumed := dict(workload.assumed).get(cluster)):
        return ClusterReplicas(resting=assumed, current=0, found=0)
    if record is None:
        number = state.wanted if state is not None else None
        return None if number is None else ClusterReplicas(resting=number, current=number, found=number)
    kept = ClusterReplicas(
        resting=record.resting.replicas,
        current=record.standing,
        found=_previously_found(record),
        waived=record.resting.waived,
        limits=record.limits,
    )
    if seen is None or state is None:
        return kept
    away, read_at = (cluster, application) in moves.away, now.wall_of(seen.taken_mono)
    owner = _owner_of_replicas(record, state, read_at, away=away)
    if owner is Owner.REVERTED:
        kept = structs.replace(kept, reverted_from=record.standing)
    if state.autoscaler is None:
        return _without_autoscaler(kept, record, state, owner, away=away)
    kept = _with_minimum(kept, record, SeenNumber.minimum_of(state.autoscaler, read_at))
    if state.wanted:
        return _autoscaled(kept, record, state, state.autoscaler, away=away)
    stays = away or not record.set_to or owner not in (Owner.PERSON, Owner.AUTOSCALER, Owner.UNCHANGED)
    found = 0 if record.set_to and kept.limits is None and owner is not Owner.STALE else kept.found
    return structs.replace(kept, resting=kept.resting if stays else 0, current=0, found=found)


def _owner_of_replicas(
    record: BaselineRecord, state: WorkloadState, read_at: datetime, *, away: bool
) -> Owner:
    seen = SeenNumber.replicas_of(state, read_at)
    return owner_of(seen, record.set_to, record.replicas_write, baseline=record.resting.replicas, away=away)


def _without_autoscaler(
    kept: ClusterReplicas, record: BaselineRecord, state: WorkloadState, owner: Owner, *, away: bool
) -> ClusterReplicas:
    """Returns the counts of a workload without an autoscaler.

    A count set by a person becomes the baseline, as does the first count seen for a workload whose baseline was unknown.
    """
    row, differs = record.resting, state.wanted != record.set_to
    kept = structs.replace(kept, current=state.wanted, limits=None)
    if owner is Owner.STALE:
        return kept
    # A deleted autoscaler may come back from a backup with the raised limits, so the record has to keep the former ones.
    if differs and record.limits is None:
        kept = structs.replace(kept, found=state.wanted)
    if row.unread and row.derived and record.since is None:
        return kept  # the baseline follows from a total, and the cluster has not got it yet
    if (row.missing or row.unread) and state.wanted and not record.set_to and record.since is None:
        return structs.replace(kept, resting=state.wanted, by_person=True)
    # Stopping the duplicates of a cluster that was left sets no number to return to.
    if owner is not Owner.PERSON or (away and not state.wanted):
        return structs.replace(kept, unclear=owner is Owner.AMBIGUOUS and differs and state.exists)
    waived = kept.waived + (0 if away else max(0, record.set_to - kept.resting))
    return structs.replace(kept, resting=state.wanted, found=state.wanted, waived=waived, by_person=True)


def _previously_found(record: BaselineRecord) -> int | None:
    """Returns the count that an earlier plan found, if no change followed. Each plan repeats the count: the earlier run may leave
    no record.
    """
    return record.resting.found if record.since is None and not record.resting.autoscaled else None


def _with_minimum(kept: ClusterReplicas, record: BaselineRecord, seen: SeenNumber) -> ClusterReplicas:
    """Updates the recorded autoscaler limits. A minimum set by a person replaces the one that failover would restore."""
    if kept.limits is None:
        return kept
    owner = owner_of(seen, record.expected_minimum, record.minimum_write, baseline=kept.limits.minimum)
    if owner is Owner.STALE:
        return kept
    if owner is Owner.REVERTED:
        return structs.replace(kept, limits=None, found=record.set_to, reverted_from=record.standing)
    if owner is Owner.PERSON:
        return structs.replace(
            kept, limits=None, found=record.set_to, waived=kept.waived + max(0, kept.added)
        )
    return structs.replace(kept, limits=replace(kept.limits, minimum_set=seen.number))


def _autoscaled(
    kept: ClusterReplicas, record: BaselineRecord, state: WorkloadState, autoscaler: Autoscaler, *, away: bool
) -> ClusterReplicas:
    """Returns the counts of an autoscaled workload. Only a raised minimum, or a start from a baseline of 0, counts as failover's
    change.
    """
    if kept.limits is not None or (kept.reverted_from and kept.resting):
        return structs.replace(kept, current=max(kept.resting, autoscaler.min_replicas, 1))
    if not record.resting.autoscaled and kept.resting < record.set_to <= autoscaler.min_replicas:
        return kept  # a deploy has brought the autoscaler, and holds our replicas by its minimum
    if 0 < kept.resting < record.set_to == state.wanted <= autoscaler.min_replicas:
        # It ran below its minimum, so the autoscaler does not act, and the added replicas are ours.
        return structs.replace(kept, current=state.wanted)
    if record.set_to and not kept.resting:
        return structs.replace(kept, current=max(min(record.set_to, state.wanted), autoscaler.min_replicas))
    baseline = (kept.resting if away else 0) or state.wanted
    return structs.replace(kept, resting=baseline, current=baseline, found=state.wanted)


def replicas_by_cluster(
    moves: MovesAwaitingFailback,
    application: ApplicationName,
    workload: Workload,
    inventories: Mapping[ClusterName, ClusterInventory],
    now: Now,
) -> dict[ClusterName, ClusterReplicas]:
    """Returns the workload's counts in each known cluster of its placement, and in recorded clusters that have since left the
    placement.
    """
    placed = [rule.cluster for rule in workload.placement]
    return {
        name: one
        for name in dict.fromkeys((*placed, *moves.records.get(workload.ref, ())))
        if (one := cluster_replicas(moves, application, workload, name, inventories.get(name), now))
    }


def has_unrecorded_count(
    records: Mapping[ClusterName, BaselineRecord],
    workload: Workload,
    inventories: Mapping[ClusterName, ClusterInventory],
    now: Now,
) -> bool:
    """Whether a workload runs a count set by failover that its last record does not show. If so, that record applies again.

    This happens when the journal has lost a run, or when a cluster rejoins the placement, either with its old replicas or after
    its share went to other clusters. A recovered record also overrules the older inventory that a restored store has.
    """
    for rule in workload.placement:
        seen, record = inventories.get(rule.cluster), records.get(rule.cluster)
        state = seen.workload(workload.ref) if seen is not None else None
        if seen is None or state is None or state.autoscaler is not None:
            continue
        if record is None or record.resting.placement == OUTSIDE:
            if workload.released is not None and state.wanted and is_set_by_failover(state):
                return True
            if record is not None:
                return state.wanted == record.set_to and (record.set_to != 0 or record.resting.derived)
        elif state.wanted != record.set_to:
            owner = _owner_of_replicas(record, state, now.wall_of(seen.taken_mono), away=False)
            if owner is Owner.OURS or (owner is Owner.STALE and record.recovered):
                return True
    return False


def is_outdated(
    records: Mapping[ClusterName, BaselineRecord],
    inventories: Mapping[ClusterName, ClusterInventory],
    now: Now,
) -> bool:
    """Whether a person or an autoscaler has taken over one of a workload's recorded counts."""
    for name, record in records.items():
        seen = inventories.get(name) if record.resting.placement != OUTSIDE else None
        if record.resting.autoscaled:
            return True
        if seen and (state := seen.workload(record.resting.workload)) and state.wanted != record.set_to:
            owner = _owner_of_replicas(record, state, now.wall_of(seen.taken_mono), away=False)
            if owner in (Owner.PERSON, Owner.AUTOSCALER):
                return True
    return False


def spare_replicas(
    moves: MovesAwaitingFailback,
    applications: Iterable[Application],
    inventories: Mapping[ClusterName, ClusterInventory],
    now: Now,
    failing: Collection[ClusterName] = (),
) -> Spares:
    """Returns the replicas that failover added and no move awaiting failback needs, for example after pre-scaling or an aborted
    drain.

    Replicas in `failing` clusters are the last to count as spare, because clients may have needed them.
    """
    found: dict[WorkloadAt, SpareReplicas] = {}
    for application in applications if moves.records else ():
        for workload in (one for one in application.workloads if one.ref in moves.records):
            rows = replicas_by_cluster(moves, application.name, workload, inventories, now)
            placed = {rule.cluster for rule in workload.placement}
            here = {
                name: one
                for name, one in rows.items()
                if name in placed and (name, application.name) not in moves.away
            }
            spare = sum(one.current for one in here.values()) - sum(one.resting for one in rows.values())
            for name in (
                sorted(here, key=lambda name: (name in failing, -here[name].added, name)) if spare > 0 else ()
            ):
                state = inventories[name].workload(workload.ref) if name in inventories else None
                wanted = state.wanted if state is not None else 0
                number = min(spare, min(wanted, here[name].current) - here[name].resting)
                if number > 0:
                    spare -= number
                    found[name, workload.ref] = SpareReplicas(
                        application=application.name, before=wanted - number, after=wanted
                    )
    return found
