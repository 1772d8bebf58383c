"""Places the replicas that an application lacks, and the workloads that a torn cluster lacks, for `sync`."""

from collections.abc import Iterator
from dataclasses import replace

from failover.model.ids import ClusterName
from failover.model.policy import Application, Workload, WorkloadRef
from failover.model.steps import is_shed
from failover.planner.failback.returns import OriginalCluster, WorkloadFailback
from failover.planner.fleet_view import FleetView
from failover.planner.intended.names import is_known
from failover.planner.intended.replicas import Account, wiped
from failover.planner.losses import Targets, asked_by, candidates, is_single_writer
from failover.planner.placement.free_capacity import FreeCapacity
from failover.planner.records.record_changes import current_set
from failover.planner.together.groups import group_by_workload, runs_in_each, wanted
from failover.planner.together.torn import Torn, torn_clusters


def is_counted(fleet: FleetView, application: Application, workload: Workload, account: Account) -> bool:
    """Whether the replicas of a workload can be compared with the intended ones: all that serve are known, and no loss is unanswered."""
    return application.name not in fleet.unproven and all(
        (rule.cluster, application.name) in fleet.snapshot.away
        if rule.cluster in account.absent
        else is_known(fleet, application, rule.cluster)
        and not _is_returning(fleet, application, rule.cluster)
        for rule in workload.placement
    )


def _is_returning(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    """Whether a failback has given the cluster replicas, and not yet all of its clients."""
    held = (current_set(fleet, name) for name in application.dns)
    return (cluster, application.name) in fleet.snapshot.away and any(
        cluster in fleet.owners.get((one.record_type, rest.value), ())
        for one in held
        if one
        for rest in one.resting
    )


def missing_replicas(fleet: FleetView, application: Application, workload: Workload, account: Account) -> int:
    """The replicas that a workload lacks. None do where others have set them, or where an open move needs their room."""
    if (
        account.excess() >= 0
        or account.set_back
        or is_single_writer(fleet, workload)
        or runs_in_each(fleet, workload)
    ):
        return 0
    states = [state for name in account.level if (state := fleet.state(name, workload.ref)) is not None]
    shed = any(
        is_shed(step) and step.workload == workload.ref
        for one in fleet.snapshot.displacements
        for step in one.plan.steps
    )
    if shed or not states or any(state.autoscaler is not None for state in states):
        return 0
    return -account.excess() if is_counted(fleet, application, workload, account) else 0


def torn_now(fleet: FleetView, application: Application) -> Torn:
    """The torn clusters among those that are known and not moved away from."""
    if not application.together and not application.predates_together:
        return {}
    known = {
        name
        for name in application.clusters
        if (name, application.name) not in fleet.snapshot.away
        and fleet.carries(name)
        and is_known(fleet, application, name)
    }
    return torn_clusters(
        application, lambda name, ref: fleet.states.get((name, ref)) if name in known else None
    )


def with_missing(
    fleet: FleetView,
    application: Application,
    returns: tuple[WorkloadFailback, ...],
    free: FreeCapacity,
    targets: Targets,
) -> tuple[tuple[WorkloadFailback, ...], int]:
    """The returns in which clusters grow by what is missing, and the replicas that find no room."""
    torn, groups = torn_now(fleet, application), group_by_workload(fleet, application)
    bound = any(group.writers for group in groups.values())
    reopened = [] if bound or application.name not in fleet.releases else wiped(fleet, application)
    found, unplaced = [], 0
    for item in returns:
        ref, group = item.workload.ref, groups.get(item.workload.ref)
        lacking = [
            name for name, refs in torn.items() if ref in refs and group is not None and not item.single
        ]
        lacking += reopened if group is not None and not item.single else []
        missing = missing_replicas(fleet, application, item.workload, item.account)
        if not lacking and not missing:
            found.append(item)
            continue
        open_ = {
            name: one
            for name, one in candidates(fleet, application, item.workload, targets, {}).items()
            if name not in item.account.absent
            and (group is None or name in group.running_in(fleet) or name in reopened)
        }
        room = {
            name: free.places(name, asked_by(item.workload, state), state.scheduling)
            for name, (_, state) in open_.items()
        }
        room = {
            name: min(count, _below_maximum(fleet, name, ref, open_[name][0].max_replicas, count))
            for name, count in room.items()
        }
        more = dict.fromkeys(open_, 0)
        for name in lacking:
            least = max(1, group.least[ref]) if group is not None else 0
            more |= {name: least} if room.get(name, 0) >= least else {}
            unplaced += least - more.get(name, 0)
        for _ in range(missing - sum(more.values())):
            able = [name for name in open_ if more[name] < room[name] and open_[name][0].weight]
            if not able:
                unplaced += 1
                continue
            more[
                min(
                    able,
                    key=lambda name: (
                        item.account.ours(name) + more[name] >= 0,
                        open_[name][0].group,
                        (wanted(fleet, name, ref) + more[name] + 1) / open_[name][0].weight,
                        name,
                    ),
                )
            ] += 1
        found.append(replace(item, originals=tuple(_grown(fleet, ref, more))))
    return tuple(found), unplaced


def _below_maximum(
    fleet: FleetView, cluster: ClusterName, ref: WorkloadRef, maximum: int | None, otherwise: int
) -> int:
    return otherwise if maximum is None else max(0, maximum - wanted(fleet, cluster, ref))


def _grown(fleet: FleetView, ref: WorkloadRef, more: dict[ClusterName, int]) -> Iterator[OriginalCluster]:
    for name, count in sorted(more.items()):
        if count and (state := fleet.state(name, ref)) is not None:
            yield OriginalCluster(cluster=name, state=state, after=state.wanted + count)
