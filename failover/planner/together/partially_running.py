"""Finds clusters that run only some of an application's workloads, for `status` and for deploy plans."""

from collections.abc import Callable, Mapping

from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.policy import Application, Workload, WorkloadRef
from failover.model.text import join_abbreviated
from failover.planner.objects.webhook_workloads import companions, is_webhook_workload
from failover.planner.together.groups import by_clusters, is_selected, scales_to_zero

MissingByCluster = Mapping[ClusterName, tuple[WorkloadRef, ...]]
"""The missing workloads of each cluster that runs only part of an application."""


def partial_clusters(
    application: Application, state_of: Callable[[ClusterName, WorkloadRef], WorkloadState | None]
) -> MissingByCluster:
    """Returns the clusters that run some workloads of the application and lack others.

    `state_of` returns None for a workload that is unknown or should be ignored.
    """
    found: dict[ClusterName, tuple[WorkloadRef, ...]] = {}
    if not application.together and not application.predates_together:
        return found
    for members in by_clusters(application.workloads):
        rows = {
            rule.cluster: [(one, state) for one in members if (state := state_of(rule.cluster, one.ref))]
            for rule in members[0].placement
        }
        active = {one.ref for states in rows.values() for one, state in states if state.wanted}
        for name, states in rows.items():
            lacking = [
                one.ref for one, state in states if one.ref in active and _is_stopped_but_needed(one, state)
            ]
            if lacking and any(
                state.wanted for one, state in states if not _runs_in_standby_clusters(application, one)
            ):
                found[name] = (*found.get(name, ()), *lacking)
    return found


def _runs_in_standby_clusters(application: Application, workload: Workload) -> bool:
    """Whether the workload is a webhook server or helper that also runs in standby clusters."""
    return is_webhook_workload(workload) and bool(companions(application, workload))


def _is_stopped_but_needed(workload: Workload, state: WorkloadState) -> bool:
    """Whether the workload is stopped although needed. Scale-to-zero workloads, and single writers that no Service selects, are
    not needed.
    """
    if state.wanted or scales_to_zero(state):
        return False
    return not workload.has_single_writer(by_volume=state.single_writer) or is_selected(workload, [state])


def describe_partial_clusters(application: Application, incomplete: MissingByCluster) -> str:
    """Says which clusters cannot serve, and how to mend that."""
    lacks = "; ".join(
        f"{name} lacks {join_abbreviated(map(str, refs), 2)}" for name, refs in sorted(incomplete.items())[:3]
    )
    if application.predates_together:
        remedy = (
            f"add `together: true` to the application's policy and run `failover deploy {application.name}`"
        )
    else:
        remedy = f"run `failover sync {application.name}` to start the missing workloads where they exist and have free capacity"
    more = f"; and {len(incomplete) - 3} more clusters" if len(incomplete) > 3 else ""
    return (
        f"{application.name} is partially running: {lacks}{more}. Calls to a missing workload can "
        f"fail, because a Service reaches only pods of its own cluster. Either {remedy}, or set "
        "`together: false` if a service mesh connects the clusters"
    )
