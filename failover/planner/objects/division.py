"""Decides how many replicas of each workload every cluster runs after a deploy.

The manifest's `replicas` is normally the total for all clusters, and only the change is placed: going from 9 to 12 adds 3
replicas and leaves the 9 where they are. The result for one workload is a `ReplicaDivision`.

The baseline (`resting`) is a cluster's count in normal operation. A single writer is a workload that must run in only one
cluster. `open_to` lists the clusters whose count may change now.
"""

from collections.abc import Collection, Mapping, Sequence

from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import WorkloadState
from failover.model.objects import Release
from failover.model.policy import Application, PlacementRule, Workload, WorkloadRef
from failover.model.service import ServiceReader
from failover.model.text import join_abbreviated
from failover.model.values import replace
from failover.planner.clients.delisted import takeover_replicas
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.service import service
from failover.planner.clients.sizing import Purpose, replicas_needed
from failover.planner.clients.surplus import highest_of, risen_replicas, without_surplus
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import Eligibility, Loss, PlacementRequest, candidates, is_single_writer
from failover.planner.moves.volumes import clusters_with_its_data
from failover.planner.objects.division_result import ReplicaDivision
from failover.planner.objects.drained import empty_drained_clusters
from failover.planner.objects.webhook_workloads import companions, is_webhook_workload
from failover.planner.placement.adapter import JointPlacement
from failover.planner.placement.free_capacity import FreeCapacity
from failover.planner.presence import Presence, presence_in
from failover.planner.target.baseline import baseline_of
from failover.planner.target.division import divide_replicas
from failover.planner.together.groups import (
    Group,
    groups_of,
    published_in,
    runs_in_each,
    scales_to_zero,
    wanted,
)
from failover.planner.together.placing import place_together

Candidates = dict[ClusterName, tuple[PlacementRule, WorkloadState]]


def divide(
    fleet: FleetView,
    releases: Mapping[ApplicationName, tuple[Application, Release]],
    free: FreeCapacity,
    targets: Eligibility,
    held: Mapping[ApplicationName, Collection[ClusterName]],
) -> dict[ApplicationName, list[ReplicaDivision]]:
    """Returns the divisions of all workloads. New replicas are placed together, because applications share capacity.

    `held`: the clusters that do not get the version. Their replicas count, and do not change.
    """
    found: dict[ApplicationName, list[ReplicaDivision]] = {}
    cases: dict[ApplicationName, list[PlacementRequest]] = {}
    groups: dict[WorkloadRef, Group] = {}
    for name, (application, release) in releases.items():
        written = {ref: item.replicas for ref, item in release.workloads.items()}
        running = [ref for ref, replicas in written.items() if replicas != 0]
        groups |= {ref: group for group in groups_of(fleet, application, running) for ref in group.least}
        found[name], cases[name] = [], []
        for workload in (one for one in application.workloads if one.ref in written):
            group, replicas = groups.get(workload.ref), written[workload.ref]
            if (
                replicas is None
                and group is None
                and not (fleet.request.creates_only and is_single_writer(fleet, workload))
            ):
                found[name].append(_start_autoscaled(fleet, application, workload, held[name]))
            elif not fleet.request.creates_only:
                item = _keep_held_clusters(
                    fleet, _current_division(fleet, application, workload, replicas, group), held[name]
                )
                found[name].append(item)
                cases[name] += (
                    [_placement_request(fleet, application, item, group, targets)] if replicas != 0 else []
                )
            elif is_webhook_workload(workload):
                found[name].append(_start_autoscaled(fleet, application, workload, held[name]))
    asked, placed = place_together(fleet, cases, free, targets)
    by_workload = {case.workload.ref: case for some_cases in asked.values() for case in some_cases}
    return {
        name: [
            _with_webhook_replicas(
                fleet,
                releases[name],
                _final_division(fleet, releases[name][0], item, by_workload.get(item.workload.ref), placed),
            )
            for item in items
        ]
        for name, items in found.items()
    }


def _keep_held_clusters(
    fleet: FleetView, item: ReplicaDivision, held: Collection[ClusterName]
) -> ReplicaDivision:
    """Return the division with no change in the `held` clusters, which the deploy skips. A workload that they lack stays absent."""
    if not held:
        return item
    absent = {name for name in held if fleet.is_to_be_created(name, item.workload.ref)}
    before = {name: number for name, number in item.before.items() if name not in absent}
    after = {name: before[name] if name in held else item.after[name] for name in before}
    return replace(item, before=before, after=after, frozen=frozenset(held))


def _with_webhook_replicas(
    fleet: FleetView, deployed: tuple[Application, Release], item: ReplicaDivision
) -> ReplicaDivision:
    """If the workload serves a Kubernetes webhook, give it one replica in each cluster that would otherwise have none."""
    if not is_webhook_workload(item.workload) or item.written == 0:
        return item
    before, after, standby = dict(item.before), dict(item.after), set[ClusterName]()
    for name in (rule.cluster for rule in item.workload.placement):
        state = fleet.real_state(name, item.workload.ref)
        changes = name not in item.frozen and _may_change(fleet, name) and name in deployed[1].clusters
        if state is None or (name not in before and (state.wanted or not changes)):
            continue
        before[name] = state.wanted
        if not after.get(name):
            after[name] = 1 if changes else state.wanted
            standby.add(name)
    return replace(item, before=before, after=after, standby=frozenset(standby))


def _start_autoscaled(
    fleet: FleetView, application: Application, workload: Workload, held: Collection[ClusterName]
) -> ReplicaDivision:
    """Gives a new or stopped autoscaled workload one replica, except in reserve clusters: an autoscaler does nothing at 0."""
    before, after, active = {}, {}, _active_clusters(fleet, application, workload, held)
    restarts = _restarts_in(fleet, application, workload, active)
    for rule in workload.placement:
        state = fleet.state(rule.cluster, workload.ref)
        if state is not None:
            lacking = fleet.creations.missing.get((rule.cluster, application.name), ())
            new = any(item.ref.workload == workload.ref for _, item in lacking)
            before[rule.cluster] = state.wanted
            after[rule.cluster] = max(
                state.wanted, int((new and rule.cluster in active) or rule.cluster in restarts)
            )
    return _keep_held_clusters(
        fleet, ReplicaDivision(workload=workload, written=None, before=before, after=after), held
    )


def _restarts_in(
    fleet: FleetView, application: Application, workload: Workload, active: Collection[ClusterName]
) -> list[ClusterName]:
    """The clusters in which a person's deploy starts an autoscaled workload that has 0 replicas everywhere."""
    states = {
        rule.cluster: state
        for rule in sorted(workload.placement, key=lambda one: (one.group, -one.weight))
        if (state := fleet.state(rule.cluster, workload.ref)) is not None
    }
    left = {name for name in states if _was_moved_away(fleet, application, workload, name)}
    single = is_single_writer(fleet, workload)
    runs = any(state.wanted for name, state in states.items() if single or name not in left)
    if runs or not fleet.request.by_person or any(map(scales_to_zero, states.values())):
        return []
    found = [
        name
        for name in states
        if name in active and name not in left and fleet.carries(name) and _may_change(fleet, name)
        if not states[name].unscalable
    ]
    homes = clusters_with_its_data(fleet, application, workload) if single else []
    return [name for name in found if name in homes or not homes][: 1 if single else None]


def _active_clusters(
    fleet: FleetView, application: Application, workload: Workload, held: Collection[ClusterName]
) -> set[ClusterName]:
    """Return the clusters in which a new autoscaled workload starts.

    These are the placement groups up to the first that can serve, clusters with a minimum, and one more cluster if `standby` is
    set.
    """
    rules = [rule for rule in workload.placement if rule.max_replicas != 0]
    weighted = sorted(
        (one for one in rules if one.weight), key=lambda one: (one.group, -one.weight, one.cluster)
    )
    serving = (
        rule.group
        for rule in weighted
        if fleet.state(rule.cluster, workload.ref) is not None
        and fleet.carries(rule.cluster)
        and not _was_moved_away(fleet, application, workload, rule.cluster)
        and not (rule.cluster in held and fleet.is_to_be_created(rule.cluster, workload.ref))
    )
    first = min(serving, default=weighted[0].group if weighted else 0)
    reserves = [rule.cluster for rule in weighted if rule.group > first][1 if workload.standby else 0 :]
    return {
        rule.cluster for rule in rules if rule.min_replicas or (rule.weight and rule.cluster not in reserves)
    }


def _current_division(
    fleet: FleetView, application: Application, workload: Workload, written: int | None, group: Group | None
) -> ReplicaDivision:
    """Return the division before any new replica is placed.

    A workload that must run with a single writer (`group`) drops to 0 in clusters without that writer, unless DNS sends clients
    there.
    """
    before = {
        rule.cluster: state.wanted
        for rule in workload.placement
        if (state := fleet.state(rule.cluster, workload.ref)) is not None
        and not _was_moved_away(fleet, application, workload, rule.cluster)  # a failback decides about these
        and not fleet.kind(rule.cluster).no_longer_serves  # its replicas help no client
    }
    if written and not runs_in_each(fleet, workload):
        before = {
            name: count for name, count in before.items() if not _is_replaced(fleet, application, name)
        } or before
    after = dict(before)
    bound_to = group.writers_in(fleet) & before.keys() if group is not None else None
    if bound_to:
        useless = before.keys() - bound_to - published_in(fleet, application)
        after |= {name: 0 for name in useless if _may_change(fleet, name)}
    return ReplicaDivision(
        workload=workload, written=written, before=before, after=after, each=runs_in_each(fleet, workload)
    )


def _is_replaced(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    """Whether pre-scaled replicas stand in for the cluster's, because its address is suspended or about to be."""
    if application.name not in fleet.snapshot.suspected:
        return False
    suspension = fleet.snapshot.suspensions.get((application.name, cluster))
    value = fleet.snapshot.services.get((application.name, cluster))
    return bool((suspension and suspension.active) or (value and value.failure_for(ServiceReader.SUSPENSION)))


def _was_moved_away(
    fleet: FleetView, application: Application, workload: Workload, cluster: ClusterName
) -> bool:
    """Whether the application was moved away from the cluster, and does not have replicas and clients there again.

    A single writer there may be the old copy, so it never counts.
    """
    presence = presence_in(fleet, application, cluster)
    if presence is Presence.PRESENT:
        return cluster in empty_drained_clusters(fleet, application)
    has_replicas = any(wanted(fleet, cluster, other.ref) for other in application.workloads)
    return is_single_writer(fleet, workload) or not presence.counts(has_replicas=has_replicas)


def _may_change(fleet: FleetView, cluster: ClusterName) -> bool:
    return fleet.control_is_up(cluster) and fleet.fresh(cluster)


def _placement_request(
    fleet: FleetView,
    application: Application,
    item: ReplicaDivision,
    group: Group | None,
    targets: Eligibility,
) -> PlacementRequest:
    workload, kept = item.workload, sum(item.after.values())
    more = max(0, (item.written or 0) - kept)
    single = is_single_writer(fleet, workload)
    if single and item.written is None and not kept:
        more = 1
    notes: dict[str, None] = {}
    found = {
        name: one
        for name, one in candidates(fleet, application, workload, targets, notes).items()
        if name in item.before and name not in item.frozen
    }
    if not single:
        short = _below_baseline(fleet, application, item, found)
        more = max(more, sum(baseline - item.after[name] for name, baseline in short.items()))
        for name, baseline in short.items():
            found[name] = (replace(found[name][0], min_replicas=baseline), found[name][1])
    runs_in = _writer_runs_in(fleet, application, workload) if single else []
    homes = clusters_with_its_data(fleet, application, workload) if single and not runs_in else []
    found = {name: one for name, one in found.items() if name in homes or not homes}
    left_behind = [name for name in runs_in if name not in item.before]
    told = (
        f"workload {workload.ref} must never run twice and may still run in cluster {name}; no second instance is "
        f"started. To move the workload anyway, run `failover evacuate {name} --override single-writer`"
        for name in left_behind[: 1 if more else 0]
    )
    return PlacementRequest(
        application=application,
        workload=workload,
        loss=Loss(replicas=more, demand=kept + more, kept=kept, unknown=False),
        single=single,
        candidates=_writer_candidates(runs_in, found, first=group is None) if single else found,
        notes=(
            *told,
            *(
                [
                    f"workload {workload.ref} starts only in a cluster that has its volumes: {join_abbreviated(homes)}"
                ]
                * bool(homes and more)
            ),
        ),
    )


def _baseline_to_restore(
    fleet: FleetView, application: Application, item: ReplicaDivision
) -> Mapping[ClusterName, int]:
    """Returns the baseline replicas to move towards, if runs have moved the workload and the deploy keeps its total."""
    replicas = baseline_of(fleet, application).get(item.workload.ref)
    if replicas is None or item.each or replicas.total != item.written:
        return {}
    return replicas.resting if any(one.added for one in replicas.clusters.values()) else {}


def _below_baseline(
    fleet: FleetView, application: Application, item: ReplicaDivision, found: Candidates
) -> dict[ClusterName, int]:
    """Returns the baseline replicas of candidate clusters that run fewer, within their placement limits."""
    baseline = _baseline_to_restore(fleet, application, item)
    return {
        name: count
        for name, (rule, _) in found.items()
        if max(item.after[name], rule.min_replicas) < (count := baseline.get(name, 0))
        and (rule.max_replicas is None or count <= rule.max_replicas)
    }


def _writer_runs_in(fleet: FleetView, application: Application, workload: Workload) -> list[ClusterName]:
    """Return the clusters where a single writer is scaled above 0. Evacuated or drained ones count only if there is no other."""
    running = [rule.cluster for rule in workload.placement if wanted(fleet, rule.cluster, workload.ref)]
    return [name for name in running if (name, application.name) not in fleet.snapshot.away] or running


def _writer_candidates(running: Sequence[ClusterName], found: Candidates, *, first: bool) -> Candidates:
    """Limit a single writer's candidates to the cluster where it runs. If it runs nowhere, allow all, or with `first` only the
    first.
    """
    if running:
        return {name: found[name] for name in running if name in found and len(running) == 1}
    order = sorted(found, key=lambda name: (found[name][0].group, -found[name][0].weight))
    return {name: found[name] for name in (order[:1] if first else order)}


def _final_division(
    fleet: FleetView,
    application: Application,
    item: ReplicaDivision,
    case: PlacementRequest | None,
    placed: JointPlacement,
) -> ReplicaDivision:
    """Return the final division, with the placed replicas added and surplus replicas removed."""
    if case is not None:
        totals = placed.totals.get(case.key, {})
        after = {
            name: max(replicas, totals.get(name, 0)) if name in case.candidates else replicas
            for name, replicas in item.after.items()
        }
        added = sum(after.values()) - sum(item.after.values())
        unplaced = case.loss.replicas - added
        if item.written is not None and not item.each:
            unplaced = min(unplaced, item.written - sum(after.values()))
        new_nodes = placed.on_new_nodes.get(case.key, {})
        item = replace(
            item,
            after=after,
            unplaced=max(0, unplaced),
            on_new_nodes=new_nodes,
            notes=case.notes,
        )
    if item.written is None:
        return item
    open_to = [name for name in item.after if _may_change(fleet, name) and name not in item.frozen]
    least = case.least if case is not None else 0
    if item.written and is_webhook_workload(item.workload) and not companions(application, item.workload):
        least = item.written if item.each else 1  # no cluster is on standby: each runs the whole application
        item = replace(item, after={**item.after, **{name: max(least, item.after[name]) for name in open_to}})
        item = replace(
            item, unplaced=min(item.unplaced, max(0, (item.written or 0) - sum(item.after.values())))
        )
    if item.each:
        capped = {name: min(item.after[name], item.written or 0) for name in open_to}
        return replace(item, after={**item.after, **capped})
    item = _without_idle_surplus(fleet, application, item, open_to, least=least)
    if sum(item.after.values()) > (item.written or 0) and (lost := _lost_with_clients(fleet, application)):
        # Nobody knows yet where their clients end up, so no replica is known to be spare.
        return replace(item, waits_for=lost)
    baseline = _baseline_to_restore(fleet, application, item)
    takeover = takeover_replicas(fleet, application, item.workload, published_in(fleet, application))
    risen = risen_replicas(fleet, application, item.workload.ref, item.before, baseline)
    kept, for_clients = highest_of(baseline, takeover), _minimums_for_traffic(fleet, application, item)
    if waiting := _down_to_their_shares(item, open_to, kept, highest_of(for_clients, risen), least=least):
        return waiting
    kept = highest_of(kept, risen)
    # The manifests' total is reached even if the clients' minimums, which are rounded up, add up to more.
    for bound in (highest_of(kept, for_clients), kept):
        item = replace(item, after=_remove_surplus(item, open_to, bound, least=least))
    return replace(
        item, risen=tuple(name for name in sorted(risen) if item.after.get(name, 0) > baseline[name])
    )


def _lost_with_clients(fleet: FleetView, application: Application) -> tuple[ClusterName, ...]:
    """The clusters in the application's DNS names that no longer serve, and that no move has left yet."""
    return tuple(
        cluster
        for cluster in sorted(published_in(fleet, application))
        if fleet.kind(cluster).no_longer_serves and (cluster, application.name) not in fleet.snapshot.away
    )


def _down_to_their_shares(
    item: ReplicaDivision,
    open_to: Sequence[ClusterName],
    baseline: Mapping[ClusterName, int],
    for_clients: Mapping[ClusterName, int],
    *,
    least: int,
) -> ReplicaDivision | None:
    """Handle surplus replicas in clusters that cannot be changed now; return None if there is no such surplus.

    The other clusters scale down only to their own shares, and to what their clients need, so the total stays too high
    for now.
    """
    if not item.written or sum(item.after.values()) <= item.written:
        return None
    shares = baseline or divide_replicas(item.written, item.workload, item.before, {})
    fuller = sorted(
        name for name, count in item.after.items() if name not in open_to and count > shares.get(name, 0)
    )
    after = _remove_surplus(item, open_to, highest_of(shares, for_clients), least=least)
    too_many = sum(after.values()) > item.written
    return replace(item, after=after, waits_for=tuple(fuller)) if fuller and too_many else None


def _minimums_for_traffic(
    fleet: FleetView, application: Application, item: ReplicaDivision
) -> dict[ClusterName, int]:
    """During an evacuation or drain, return the replicas that each cluster needs for its clients. A scale-down removes others
    first.
    """
    if sum(item.after.values()) <= (item.written or 0) or all(
        rule.cluster in item.after for rule in item.workload.placement
    ):
        return {}
    need = need_of(fleet, application, item.workload, item.written).without_mesh
    found = service(clients_in(fleet, application), need, item.after, floor=application.floor)
    return {
        name: replicas_needed(application, needed, Purpose.PLANNED) for name, needed in found.needed.items()
    }


def _without_idle_surplus(
    fleet: FleetView,
    application: Application,
    item: ReplicaDivision,
    open_to: Sequence[ClusterName],
    *,
    least: int,
) -> ReplicaDivision:
    """During a move, first scales clusters without clients down to their shares: the other clusters carry the moved clients."""
    after, written = dict(item.after), item.written or 0
    if sum(after.values()) <= written or all(rule.cluster in after for rule in item.workload.placement):
        return item
    published = published_in(fleet, application)
    shares = _baseline_to_restore(fleet, application, item) or divide_replicas(written, item.workload, {}, {})
    for name in sorted(set(open_to) - published) if published else ():
        spare = after[name] - max(least, shares.get(name, 0))
        after[name] -= max(0, min(spare, sum(after.values()) - written))
    return replace(item, after=after)


def _remove_surplus(
    item: ReplicaDivision, open_to: Sequence[ClusterName], kept: Mapping[ClusterName, int], *, least: int
) -> dict[ClusterName, int]:
    """Lowers the counts towards the manifests' total, and below the placement's minimums only last. Each cluster keeps
    `least`.
    """
    rules, after = item.workload.placement, dict(item.after)
    kept = highest_of(kept, dict.fromkeys(open_to, least))
    for bound in (highest_of(kept, {rule.cluster: rule.min_replicas for rule in rules}), kept):
        after = without_surplus(
            after,
            sum(after.values()) - (item.written or 0),
            # New replicas go to the first name, so a deploy of the former total restores the former counts.
            clusters=sorted(open_to, reverse=True),
            least=bound,
            weights={rule.cluster: rule.weight for rule in rules},
            groups={rule.cluster: rule.group for rule in rules},
        )
    return after
