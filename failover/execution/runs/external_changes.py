"""Finds replica counts that a person or tool (a Kubernetes field "manager") reverted after a run set them.

For example, a run scales `shop` from 4 to 6, and Argo CD sets it back. failover reports that manager.
A run notices a revert itself while waiting for new replicas; this module also finds later reverts and reverted
scale-downs. It also applies failover's own changes to inventories (cached reads of a cluster) that predate them.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta

from failover.execution.runs.baseline_records import last_write
from failover.model.autoscaler_names import KEDA, autoscaler_text, limit_fields
from failover.model.ids import ClusterName, RunId
from failover.model.inventory import Activation, ClusterInventory, WorkloadState
from failover.model.journal import Run, StepState
from failover.model.plan import RunKind
from failover.model.policy import WorkloadRef
from failover.model.replica_owner import (
    AUTOSCALERS,
    DELIVERY_TOOLS,
    FAILOVER_MANAGER,
    LastWrite,
    Owner,
    SeenNumber,
    owner_of,
)
from failover.model.snapshot import Snapshot
from failover.model.steps import ScaleField, ScaleStep
from failover.model.time import Now
from failover.model.values import replace, value_type

LandedScale = tuple[RunId, ScaleStep, LastWrite]
"""A change of replicas that reached its cluster: the run, its step, and the time and version of the write."""
REVERT_WINDOW = timedelta(hours=1)
"""How long a count is watched. A later change counts as a new decision, not as a reaction to the run."""


@value_type
class OverwrittenScale:
    """A run set `workload` in `cluster` to `set_to` replicas, and `manager` has set it to `wanted` since.

    `what`: the number that was changed, in words.
    """

    run: RunId
    cluster: ClusterName
    workload: WorkloadRef
    set_to: int
    wanted: int
    manager: str
    what: str

    def __str__(self) -> str:
        return (
            f"{self.manager} reverted a change of run {self.run}: it set {self.what} in cluster {self.cluster} "
            f"from {self.set_to} back to {self.wanted}"
        )


@value_type
class RevertedCount:
    """A count that another manager overwrote. `what`: describes the field. `value`: its current value."""

    manager: str
    what: str
    value: int


class ScaleChanges:
    """What runs have scaled, by cluster, workload and field. `runs` are in order of opening.

    Computed once for a history of runs, since every tick compares it with the clusters.
    """

    def __init__(self, runs: Sequence[Run]) -> None:
        self._landed: dict[tuple[ClusterName, WorkloadRef, ScaleField], list[LandedScale]] = {}
        self.unsettled: set[tuple[ClusterName, WorkloadRef]] = set()
        """Workloads with a journaled change whose effect is not known yet."""
        self.unanswered: dict[tuple[ClusterName, WorkloadRef, ScaleField], int] = {}
        """The number that a field's last change asked for, if nobody learned whether it was applied."""
        self.moving = {
            run.id for run in runs if run.plan.run_kind.answers_loss or run.plan.run_kind is RunKind.DRAIN
        }
        """The runs whose counts a move depends on."""
        for run in runs:
            for step in run.plan.scales:
                progress = run.steps[step.id]
                key = (step.cluster, step.workload, step.field)
                if progress.result is not None and progress.result.landed:
                    self._landed.setdefault(key, []).append((run.id, step, last_write(step, progress)))
                    self.unanswered.pop(key, None)
                elif progress.may_have_applied:
                    self.unanswered[key] = step.after
                if progress.state is StepState.INTENDED:
                    self.unsettled.add((step.cluster, step.workload))

    def last(self) -> Iterator[LandedScale]:
        """The last change of each replica count or autoscaler minimum."""
        for changes in self._landed.values():
            yield changes[-1]

    def latest(self, wall: datetime) -> Iterator[LandedScale]:
        """Like `last`, but only for changes within the last hour."""
        oldest = wall - REVERT_WINDOW
        for changes in self._landed.values():
            for change in reversed(changes):
                if change[2].at >= oldest:
                    yield change
                    break


def with_later_scales(
    inventories: Mapping[ClusterName, ClusterInventory], changes: ScaleChanges, now: Now
) -> dict[ClusterName, ClusterInventory]:
    """The inventories that predate a scaling change, with that change applied.

    Needed when a cluster becomes unreachable before its next inventory.
    """
    later = [
        step
        for _, step, write in changes.last()
        if (seen := inventories.get(step.cluster)) is not None and write.at > now.wall_of(seen.taken_mono)
    ]
    found = _with_added_replicas(inventories, later)
    for step in (one for one in later if one.field is ScaleField.REPLICAS and one.after < one.before):
        seen = found.get(step.cluster, inventories[step.cluster])
        states = (
            replace(one, wanted=step.after, ready=min(one.ready, step.after))
            if one.ref == step.workload and one.wanted > step.after
            else one
            for one in seen.workloads
        )
        found[step.cluster] = replace(seen, workloads=tuple(states))
    return found


def with_sent_replicas(snapshot: Snapshot, runs: Sequence[Run]) -> Snapshot:
    """The snapshot as if these runs' unanswered scale-ups had been applied."""
    sent = [
        step for run in runs for step in run.plan.scales if run.steps[step.id].state is StepState.INTENDED
    ]
    if not sent:
        return snapshot
    inventories, names = {seen.cluster: seen for seen in snapshot.inventories}, {run.id for run in runs}
    return replace(
        snapshot,
        inventories=tuple((inventories | _with_added_replicas(inventories, sent)).values()),
        reserved=tuple(one for one in snapshot.reserved if one.run not in names or not one.sent),
    )


def _with_added_replicas(
    inventories: Mapping[ClusterName, ClusterInventory], steps: Iterable[ScaleStep]
) -> dict[ClusterName, ClusterInventory]:
    """Returns the inventories of the clusters where `steps` add replicas, updated as if the steps were applied."""
    found: dict[ClusterName, dict[WorkloadRef, WorkloadState]] = {}
    for step in steps:
        seen = inventories.get(step.cluster)
        if seen is None or step.after <= step.before:
            continue
        states = found.setdefault(step.cluster, {state.ref: state for state in seen.workloads})
        state = states.get(step.workload)
        if state is None:
            continue
        scaler = state.autoscaler
        if scaler is not None and step.field is ScaleField.AUTOSCALER_MIN:
            scaler = replace(scaler, min_replicas=max(scaler.min_replicas, step.after))
        wanted = max(state.wanted, step.after)  # somebody may have asked for more since
        if step.field is ScaleField.AUTOSCALER_MIN and not state.wanted:
            wanted = 0  # an autoscaler leaves a workload alone that somebody has set to 0
        states[step.workload] = replace(state, exists=True, wanted=wanted, autoscaler=scaler)
    return {
        name: replace(inventories[name], workloads=tuple(states.values())) for name, states in found.items()
    }


def find_overwritten_scales(
    changes: ScaleChanges, inventories: Iterable[ClusterInventory], now: Now
) -> tuple[OverwrittenScale, ...]:
    """Replica counts overwritten in the last hour, except in workloads where failover's own change has an unknown outcome."""
    found = []
    by_cluster = {seen.cluster: seen for seen in inventories}
    for run, step, write in changes.latest(now.wall):
        cluster, ref = step.cluster, step.workload
        seen = by_cluster.get(cluster)
        state = seen.workload(ref) if seen is not None else None
        if seen is None or state is None:
            continue
        if (other := find_revert(step, state, write, now.wall_of(seen.taken_mono))) is None:
            continue
        if (
            other.manager == KEDA
            and state.autoscaler
            and state.autoscaler.activation is not Activation.FORCED
        ):
            continue  # no move needs the replicas any more, so the workload may idle
        if other.value > max(step.before, step.after):
            continue  # more than there was before the run: a new decision
        between = min(step.before, step.after) < other.value < max(step.before, step.after)
        if between and run not in changes.moving and other.manager.startswith(DELIVERY_TOOLS):
            continue  # Git has a new count, which a hold may have delayed until the failback
        if other.value == changes.unanswered.get((cluster, ref, step.field)):
            continue  # a later change by failover has landed, although its run gave up on it
        if (cluster, ref) not in changes.unsettled:
            found.append(
                OverwrittenScale(
                    run=run,
                    cluster=cluster,
                    workload=ref,
                    set_to=step.after,
                    wanted=other.value,
                    manager=other.manager,
                    what=other.what,
                )
            )
    return tuple(sorted(found, key=lambda item: (item.cluster, str(item.workload), item.what)))


def find_revert(
    step: ScaleStep, state: WorkloadState, write: LastWrite | None = None, read_at: datetime | None = None
) -> RevertedCount | None:
    """Returns the change with which a person or tool has undone a finished scaling step, or None.

    `write`, the step's own write, serves to recognize a `state` that predates the step. Without it, the caller must know that
    `state` was read later. With an autoscaler, only a count below its minimum is somebody else's doing.
    """
    scaler = state.autoscaler
    if not state.exists:
        return None
    if step.field is ScaleField.AUTOSCALER_MIN:
        if scaler is None or not _reverses_step(step, scaler.min_replicas):
            return None
        if owner_of(SeenNumber.minimum_of(scaler, read_at), step.after, write) is Owner.STALE:
            return None
        what = f"{limit_fields(scaler.name)[0]} of {autoscaler_text(state.ref.namespace, scaler.name)}"
        who = scaler.owner or other_manager(scaler.managers)
        return RevertedCount(manager=who, what=what, value=scaler.min_replicas)
    if scaler is None:
        owner, changed = "", _reverses_step(step, state.wanted)
    else:
        owner, changed = scaler.owner, state.wanted < min(step.after, scaler.min_replicas)
    if not changed:
        return None
    set_by = owner_of(SeenNumber.replicas_of(state, read_at), step.after, write)
    created_anew = set_by is Owner.OURS and not state.wanted  # failover creates a workload with 0 replicas
    if set_by is Owner.STALE or created_anew:
        return None
    may_idle = scaler is not None and scaler.activation is not Activation.NEEDLESS
    if may_idle and all(name.startswith(AUTOSCALERS) for name in state.managers):
        owner = KEDA
    return RevertedCount(
        manager=owner or other_manager(state.managers), what=str(state.ref), value=state.wanted
    )


def other_manager(managers: Collection[str]) -> str:
    """The last field manager that is not failover. The API server may not name one."""
    others = [name for name in managers if not name.startswith(FAILOVER_MANAGER)]
    return others[-1] if others else "another field manager"


def _reverses_step(step: ScaleStep, now: int) -> bool:
    """Whether a number was changed against the step: less after it added, or more after it removed."""
    return now < step.after if step.after > step.before else now > step.after
