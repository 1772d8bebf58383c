"""Rules of `sync`, `status` and a failback for a selected workload that appeared during a move (see `late_workloads`)."""

from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.planner.fleet_view import FleetView
from failover.planner.target.target import Target, Targets, failback_clusters
from failover.planner.together.groups import scales_to_zero


def awaits_start(fleet: FleetView, target: Target) -> bool:
    """Whether all its replicas belong to clusters that were left, and no run has started it in another."""
    if not (target.workload.by_selector and target.counted and target.has_absent_baseline) or target.single:
        return False
    records = fleet.moves.records.get(target.ref, {})
    states = [state for name in target.goal if (state := fleet.state(name, target.ref))]
    return (
        bool(states)
        and not any(state.wanted or scales_to_zero(state) for state in states)
        and not any(records[name].set_to for name in target.goal if name in records)
    )


def refuse_undelivered(fleet: FleetView, application: Application, targets: Targets) -> Refusal | None:
    """Refuses a failback to a cluster that lacks a selected workload which other clusters run in its place."""
    for target in (one for one in targets.values() if one.workload.by_selector and any(one.goal.values())):
        for home in sorted(failback_clusters(fleet).intersection(target.goal)):
            state = fleet.read_state(home, target.ref)
            if state is not None and not state.exists and target.replicas.at(home).resting:
                refusal = Refusal(
                    code="version",
                    sentence=f"cluster {home} lacks {target.ref}, which runs where clients are served; "
                    "let your delivery tool create it there first",
                    application=application.name,
                    overridable=True,
                )
                return None if fleet.overridden(refusal) else refusal
    return None
