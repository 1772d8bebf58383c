"""Builds the rows, notes, refusals and capacity totals that describe the replica changes of a failback or `sync` plan.

A row says, for example, that `web` in `east` goes from 0 to 4 replicas, and why. A `Target` holds the count that a workload
should reach in each cluster (`goal`). The baseline (`resting`) is the count in normal operation, and `home` is a returning
cluster.
"""

from collections.abc import Iterator
from fractions import Fraction

from failover.model.ids import ClusterName
from failover.model.plan import Placement
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.planner.clients.sizing import replicas_needed
from failover.planner.fleet_view import FleetView
from failover.planner.target.changes import changes_of
from failover.planner.target.target import Target, Targets, failback_clusters, may_change
from failover.planner.target.writers import other_writer_clusters, writer_failback_clusters


def placement_rows(fleet: FleetView, target: Target) -> Iterator[Placement]:
    """Yield a row with the replicas before and after the plan for each cluster that has the workload.

    A single writer (a workload that must never run twice) gets the baseline 0 where the failback stops it. Otherwise `status`
    would offer to move it back there.
    """
    changes = {one.cluster: one for one in changes_of(fleet, target)}
    stopped = other_writer_clusters(fleet, target)[0] if target.single else ()
    for cluster in sorted(rule.cluster for rule in target.workload.placement):
        state, baseline = fleet.state(cluster, target.ref), target.replicas.at(cluster).resting
        if state is None:
            continue
        after = changes[cluster].after if cluster in changes else state.wanted
        if cluster in failback_clusters(fleet) and after:
            reason = f"original cluster: {'already runs' if after == state.wanted else 'back to'} {after}"
        elif after > state.wanted:
            reason = f"adds missing replicas: {after - state.wanted}"
        elif cluster in changes:
            what = "some replicas cannot start" if cluster in target.stuck else "replacement replicas"
            reason = f"{what}: removes {state.wanted - after}, keeps {after}"
        else:
            reason = f"keeps {after}"
        known = cluster not in target.absent and fleet.fresh(cluster) and state.autoscaler is None
        yield Placement(
            workload=target.ref,
            cluster=cluster,
            before=state.wanted,
            after=after,
            ready=min(state.ready, state.wanted),
            reason=reason,
            own=(0 if cluster in stopped else baseline) if known else None,
        )


def notes_of(fleet: FleetView, application: Application, target: Target) -> Iterator[str]:
    """Yield notes on where the workload will not return to its baseline replicas, and warnings to read before it returns."""
    ref, changes = target.ref, {one.cluster: one for one in changes_of(fleet, target)}
    replacing = {cluster for cluster, row in target.replicas.clusters.items() if row.added > 0}
    for cluster, goal in target.goal.items():
        state, row = fleet.state(cluster, ref), target.replicas.at(cluster)
        if state is None:
            continue
        if (
            cluster in failback_clusters(fleet)
            and state.wanted
            and row.resting
            and replacing - {cluster}
            and not target.workload.recovery
        ):
            yield (
                f"the returning cluster {cluster} runs {state.wanted} replicas of {ref} again, so the fleet has "
                "extra replicas until their replacements in other clusters are removed"
            )
        if cluster in failback_clusters(fleet) and not (
            target.single or state.autoscaler or application.beside
        ):
            yield from _warn_lowered_baseline(fleet, application, target, cluster)
        if lacking := target.no_room.get(cluster):
            yield f"{cluster} has no free capacity yet for {lacking} of its {goal + lacking} replicas of {ref}"
        if goal > row.resting and row.added > 0 and not target.single:
            if not may_change(fleet, cluster):
                yield f"{cluster} is unreachable and keeps its {state.wanted} replicas of {ref}"
            elif suspended := fleet.suspended(application):
                yield (
                    f"cluster {cluster} keeps {goal - row.resting} extra replicas of {ref} "
                    f"while the address of {', '.join(suspended)} is suspended"
                )
            elif target.has_absent_baseline:
                yield (
                    f"cluster {cluster} keeps {goal - row.resting} extra replicas of {ref}, "
                    "because they still replace those of another lost cluster"
                )
        if goal and cluster in changes and changes[cluster].added <= 0 and state.autoscaler is not None:
            yield f"scaling down {ref} in cluster {cluster} is left to its autoscaler {state.autoscaler.name}"
    for cluster in other_writer_clusters(fleet, target)[0] if target.single else ():
        if target.replicas.at(cluster).added <= 0:
            yield (
                f"workload {ref} must run in only one cluster, so the plan first stops an "
                f"extra instance in {cluster} that failover did not start"
            )
        if target.workload.recovery:  # `restores` says what happens to its data
            continue
        home = writer_failback_clusters(fleet, target)[0]
        yield (
            f"workload {ref} stops in {cluster} and starts in {home} with the data that "
            f"{home} already has: failover does not copy data"
        )


def _warn_lowered_baseline(
    fleet: FleetView, application: Application, target: Target, home: ClusterName
) -> Iterator[str]:
    """Warns if a cluster returns with far fewer replicas than served its clients, as after `kubectl scale` for a smoke test."""
    row = target.replicas.at(home)
    usual = fleet.snapshot.usual.get((application.name, target.ref), {}).get(home, 0)
    if max(row.resting, target.goal[home]) >= replicas_needed(application, usual):
        return
    outcome = "traffic may overload that cluster" if target.goal[home] else "that cluster gets no traffic"
    yield (
        f"warning: the baseline of {target.ref} in {home} was lowered from {usual} to {row.resting} replicas, so "
        f"{outcome}. If that is not intended, scale the workload to {usual} there with `kubectl scale`"
    )


def refuse_lowered_baseline(fleet: FleetView, application: Application, targets: Targets) -> Refusal | None:
    """Refuse to return a cluster's usual share of clients if its baseline was sharply lowered compared with the other clusters."""
    for target in (
        one for one in targets.values() if application.dns and not (one.single or application.beside)
    ):
        usual = fleet.snapshot.usual.get((application.name, target.ref), {})
        for home in sorted(fleet.sources & usual.keys()):
            goal, state = target.goal.get(home, 0), fleet.state(home, target.ref)
            if not goal or state is None or state.autoscaler:
                continue
            # If all clusters were scaled down alike, there are fewer clients.
            in_proportion = Fraction(usual[home] * sum(target.goal.values()), sum(usual.values()) or 1)
            too_few = goal < replicas_needed(application, in_proportion)
            if too_few and any(_warn_lowered_baseline(fleet, application, target, home)):
                refusal = Refusal(
                    code="capacity-floor",
                    sentence=f"cluster {home} would get its clients back with only {goal} of its usual {usual[home]} replicas of "
                    f"{target.ref}; first scale the workload to {usual[home]} in that cluster with `kubectl scale`",
                    application=application.name,
                    overridable=True,
                )
                return None if fleet.overridden(refusal) else refusal
    return None


def missing_workload_refusals(
    fleet: FleetView, application: Application, targets: Targets
) -> Iterator[Refusal]:
    """The workloads that cannot return, because somebody has deleted them and no manifest brings them back.

    One that is gone from all clusters is left to `missing_workloads`.
    """
    for ref, target in targets.items():
        stands = any(fleet.state(name, ref) is not None for name in target.goal)
        for cluster in sorted(failback_clusters(fleet).intersection(target.goal)) if stands else ():
            if fleet.state(cluster, ref) is None and (baseline := target.replicas.at(cluster).resting):
                yield Refusal(
                    code="workload-deleted",
                    sentence=f"{ref} does not exist in {cluster} any more; it ran {baseline} replicas there",
                    application=application.name,
                    overridable=False,
                )


def capacity_of(fleet: FleetView, application: Application, targets: Targets) -> tuple[int, int]:
    """Return the demand and the capacity after the run, both in replicas summed over all workloads."""
    demand, capacity = 0, 0
    for target in targets.values():
        total = sum(
            row.after if row.after != row.before or row.cluster in failback_clusters(fleet) else row.ready
            for row in placement_rows(fleet, target)
            if row.cluster in target.goal and (row.cluster in fleet.sources or fleet.credited(row.cluster))
        )
        known = fleet.demands.get((application.name, target.ref))
        demand += total if known is None else min(known.replicas, target.replicas.total)
        capacity += total
    return demand, capacity
