"""Builds the ordered steps of one application's failback or `sync`.

The steps scale clusters up, wait for the replicas, move single writers (workloads that must never run twice), change DNS, and
remove the replacement replicas. The inputs are already decided: `targets` has the replica counts to reach, `renewal` the
version update of outdated clusters, and `ramp` the staged DNS changes.
"""

from collections.abc import Collection, Iterable

from failover.model.ids import ClusterName, StepId
from failover.model.policy import Application
from failover.model.steps import Phase, Step
from failover.planner.clients.delisted import delisted_clusters
from failover.planner.desired.versions import VersionUpdate, version_update_steps
from failover.planner.fleet_view import FleetView
from failover.planner.records.ramp import Ramp, ramp_steps
from failover.planner.steps.builder import Builder, ReadyTarget, Resize, ids
from failover.planner.target.changes import changes_of, idle_autoscalers, replicas_after, shrink_steps
from failover.planner.target.target import Target, Targets
from failover.planner.target.writers import other_writer_clusters
from failover.planner.together.groups import groups_of, published_in, wanted


def failback_steps(
    fleet: FleetView, application: Application, targets: Targets, renewal: VersionUpdate, ramp: Ramp
) -> tuple[Step, ...]:
    """Return one application's steps. Replacement replicas are removed after the last old TTL.

    In a failback, the DNS changes do not wait for clusters that already have clients.
    """
    build, after = Builder(application=application.name), replicas_after(fleet, targets)
    replicated, singles = (
        [target for target in targets.values() if target.single is single] for single in (False, True)
    )
    grow = build.grow(row for target in replicated for row in _additions(fleet, target))
    beside = published_in(fleet, application) - fleet.sources if fleet.sources else frozenset()
    gaining = _gaining_clusters(fleet, application, ramp)
    idle = [one for target in replicated for one in idle_autoscalers(fleet, target, gaining)]
    grow += [build.scale_minimum(raised, Phase.CAPACITY) for raised, _ in idle]
    awaited = _replicas_to_await(fleet, application, replicated, gaining)
    ready = _wait_for_originals(
        build, "many-home", (row for row in awaited if row[0] not in beside), ids(grow)
    )
    needs = ids(ready)
    if any(group.writers for group in groups_of(fleet, application)):
        needs = ids(grow)  # workloads that need their writer get ready only once it runs beside them
    writers = [
        step
        for target in singles
        for step in build.move_writer(_writer_scale_downs(fleet, target), _additions(fleet, target), needs)
    ]
    writing = _wait_for_originals(
        build, "single-home", _replicas_to_await(fleet, application, singles), ids(writers) or needs
    )
    first, rolled_out = version_update_steps(fleet, application, renewal, after, (*grow, *ready, *writers))
    needs = (*ids(ready), *ids(writing), *ids(rolled_out))
    shrinking = [change for target in replicated for change in changes_of(fleet, target) if change.shrinks]
    records = ramp_steps(fleet, build, ramp, needs, then_shrinks=bool(fleet.sources or shrinking))
    others = _wait_for_originals(
        build, "many-others", (row for row in awaited if row[0] in beside), ids(grow)
    )
    needs = (*(ids(records[-1:]) or needs), *ids(others))
    stuck = {(name, target.ref) for target in replicated for name in target.stuck}
    release = [
        step
        for change in shrinking
        for step in shrink_steps(
            build,
            change,
            needs,
            "these replicas cannot start in this cluster, and run elsewhere instead"
            if (change.cluster, change.state.ref) in stuck
            else "these replicas are no longer needed as replacements for another cluster",
        )
    ]
    release += [build.scale_minimum(restored, Phase.RELEASE, needs) for _, restored in idle]
    return (*first, *writing, *rolled_out, *records, *others, *release)


def _gaining_clusters(fleet: FleetView, application: Application, ramp: Ramp) -> frozenset[ClusterName]:
    """The clusters that join DNS, or take over from a serving cluster that the policy has taken out of DNS."""
    before, after = published_in(fleet, application), published_in(fleet, application, ramp.net)
    delisted = {name for one in application.workloads for name in delisted_clusters(fleet, application, one)}
    return after if any(map(fleet.serves, delisted & (before - after))) else after - before


def _additions(fleet: FleetView, target: Target) -> list[Resize]:
    return [
        Resize.of(change.cluster, change.state, change.after, "restores the desired replica count")
        for change in changes_of(fleet, target)
        if change.added > 0
    ]


def _writer_scale_downs(fleet: FleetView, writer: Target) -> list[Resize]:
    """Return the scale-downs that stop a single writer wherever it runs outside its target."""
    reason = "this workload must never run in two places, so it stops in this cluster before it starts in its original cluster"
    return [
        Resize(
            cluster=cluster,
            workload=writer.ref,
            before=wanted(fleet, cluster, writer.ref),
            after=0,
            reason=reason,
        )
        for cluster in other_writer_clusters(fleet, writer)[0]
    ]


def _replicas_to_await(
    fleet: FleetView,
    application: Application,
    targets: Collection[Target],
    gaining: Collection[ClusterName] = (),
) -> list[ReadyTarget]:
    """Return the replica counts that must be ready in the clusters that return, scale up, or follow a new database primary into
    DNS. Any other cluster `gaining` clients is awaited if its replicas are still starting.
    """
    found = []
    for target in targets:
        changes = {change.cluster: change for change in changes_of(fleet, target)}
        for name in target.goal:
            number = changes[name].after if name in changes else wanted(fleet, name, target.ref)
            if name in fleet.sources and name in target.stuck:
                number = min(number, wanted(fleet, name, target.ref) - target.stuck[name])
            grows = name in changes and changes[name].added > 0
            joins = fleet.gets_writer(application, name) and name not in published_in(fleet, application)
            if number and (name in fleet.sources or grows or joins):
                found.append((name, target.ref, number))
            elif name in gaining and (state := fleet.state(name, target.ref)) is not None:
                able = min(number, state.wanted - target.stuck.get(name, 0))
                found += [(name, target.ref, able)] if state.ready < able else []
    return found


def _wait_for_originals(
    build: Builder, name: str, rows: Iterable[ReadyTarget], needs: tuple[StepId, ...]
) -> list[Step]:
    """Return a step that waits until these replicas are ready, or no step if there are none."""
    targets = list(rows)
    reason = "clients return once the original clusters are ready"
    return [build.wait_ready(name, targets, needs=needs, reason=reason)] if targets else []
