"""Finds drift for `status`: the differences between each application's desired state and what the clusters and DNS show.

For example, `west` runs an old version of `shop`, or has too few replicas. Most drift is corrected by `failover sync`. Anything
unreadable is unknown, and is not drift.

The baseline is a cluster's replica count in normal operation. A `release` is one version of an application's manifests, and is
`unproven` until its rollout has succeeded.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, Policy, WorkloadRef
from failover.model.reasons import SUGGEST_COMMAND, WORKLOAD_MISSING
from failover.model.snapshot import Snapshot
from failover.model.text import join_abbreviated
from failover.model.zones import DNSName
from failover.planner.clients.delisted import delisted_clusters
from failover.planner.clients.shown_loads import PresentLoads, present_loads
from failover.planner.desired.difference import DriftItem
from failover.planner.desired.dns_drift import dns_name_drift, former_name_drift
from failover.planner.desired.missing_workloads import missing_sentence, missing_workloads
from failover.planner.desired.names import Duties, TrafficDuty, has_current_inventory
from failover.planner.desired.no_replicas import is_stopped, no_replicas_drift
from failover.planner.desired.overload import Load, loads_of
from failover.planner.desired.remedies import helpful_returns, rebalancing_helps, without_futile_sync
from failover.planner.desired.replica_drift import (
    NOT_STARTED,
    OverloadedCluster,
    overloaded_standby_drift,
    replica_drift,
    starved_clusters,
    unclear_replicas,
    undersized_clusters,
)
from failover.planner.desired.routing_weights import desired_answers
from failover.planner.desired.second_writers import second_writer_drift
from failover.planner.desired.served_release import release_left_behind
from failover.planner.desired.versions import (
    VERSION,
    desired_release,
    missing_objects_in,
    plan_version_update,
    with_newer_version,
)
from failover.planner.failback.failback import placement_clusters
from failover.planner.fleet_view import FleetView, view_fleet
from failover.planner.objects.cron_jobs import cron_job_moves, empty_part
from failover.planner.objects.event_consumers import consumer_moves
from failover.planner.objects.promotion import awaiting_promotion
from failover.planner.target.changes import replicas_after
from failover.planner.target.fleet_capacity import FleetCapacity
from failover.planner.target.replica_targets import (
    clusters_with_clients,
    duties_after,
    grow_targets,
    shrink_targets,
)
from failover.planner.target.reverted import reverted_replicas
from failover.planner.target.target import Targets, current_targets
from failover.planner.target.whole_groups import partially_running_now
from failover.planner.together.groups import runs_in_each, wanted


@dataclass(frozen=True, slots=True, kw_only=True)
class DesiredState:
    """The desired state of one application, and how well its replicas match its traffic.

    * `version`: "" without manifests.
    * `starved`: the clusters with too few ready replicas for their clients now.
    * `lopsided`: the clusters whose baseline is too small for their share of the clients.
    * `names`: the values that each DNS name should resolve to; only for zones that could be read.
    """

    clusters: tuple[ClusterName, ...]
    version: str
    replicas: Mapping[WorkloadRef, int]
    own: Mapping[ClusterName, int]
    """The baseline replicas of each cluster, excluding workloads with `replicas: each`."""
    target: Mapping[ClusterName, int]
    """The replicas that each cluster should have now. Clusters that should serve no client have none."""
    starved: tuple[OverloadedCluster, ...]
    lopsided: tuple[OverloadedCluster, ...]
    loads: Mapping[WorkloadRef, Load]
    present_loads: PresentLoads | None
    helpful_returns: tuple[ClusterName, ...]
    rebalancing_helps: bool
    """A rebalancing would give more replicas to a cluster that has too few for its clients."""
    unclear: tuple[str, ...]
    """One sentence for each replica count that differs from the baseline, where it is unknown whether a person chose it."""
    names: Mapping[DNSName, frozenset[str]]
    other_release: str
    """How the served images differ from those of a cluster that awaits failback."""
    stopped: bool
    """It was deployed with `replicas: 0`, so no client is expected to be served."""
    reverted: int
    """The replacement replicas that are missing because a delivery tool has removed them."""


def find_drift(
    snapshot: Snapshot, policy: Policy
) -> dict[ApplicationName, tuple[DesiredState, tuple[DriftItem, ...]]]:
    """Return the desired state and the drift of each application.

    While a run changes an application, most of its drift is hidden. Failing clients and a single-instance workload that runs
    twice still count.
    """
    domain = Domain(kind=DomainKind.FLEET, name=policy.fleet.name)
    fleet = view_fleet(
        snapshot, policy, PlanRequest(run_kind=RunKind.SYNC, domain=domain, sources=(), by_person=True)
    )
    busy, capacity, found = {name for name, _ in snapshot.busy}, FleetCapacity(fleet), {}
    untouched = FleetCapacity(fleet)  # for a command about one application
    for application in fleet.policy.applications:
        running = current_targets(fleet, application, frozenset())
        duties = duties_after(fleet, application, running)
        at_rest = application.name in busy or (
            all(one.at_rest for one in running.values())
            and not _is_overloaded_by_delisting(fleet, application, running)
        )
        targets = (
            running
            if at_rest and not partially_running_now(fleet, application)
            else _targets(fleet, application, capacity)
        )
        desired = _desired_state(fleet, application, duties, running, targets, untouched)
        emptied = {name for name, replicas in desired.target.items() if not replicas}
        differences = [
            one
            for name, values in desired.names.items()
            for one in dns_name_drift(fleet, application, name, values, duties, emptied)
        ]
        if application.name in busy:
            explain = f"failover explain {application.name}"  # every other command would find it busy
            urgent = (one for one in differences if one.failing or one.code == "member-on")
            differences = [replace(one, command=explain) for one in urgent]
        elif _was_never_deployed(fleet, application):
            differences.append(_not_deployed(application))
        else:
            differences += (*_version_drift(fleet, application), *replica_drift(fleet, application, targets))
            differences += (
                *_leftover_workload_drift(fleet, application),
                *_cron_job_drift(fleet, application),
            )
            differences += overloaded_standby_drift(fleet, application, targets, desired.starved, duties)
            differences += _event_consumer_drift(fleet, application)
            differences += _selection_drift(fleet, application)
            differences += _missing_workload_drift(fleet, application, differences)
            differences = list(without_futile_sync(fleet, application, differences, untouched))
        if all(one.code != NOT_STARTED for one in differences):
            differences += no_replicas_drift(fleet, application)
        differences += second_writer_drift(fleet, application)
        differences += former_name_drift(fleet, application)
        found[application.name] = (desired, tuple(differences))
    return found


def _is_overloaded_by_delisting(fleet: FleetView, application: Application, running: Targets) -> bool:
    """Whether the baseline cannot carry the clients of a cluster that the policy has taken out of DNS. A `sync` adds replicas."""
    return any(delisted_clusters(fleet, application, one) for one in application.workloads) and any(
        one.overloaded for one in loads_of(fleet, application, running).values()
    )


def _targets(fleet: FleetView, application: Application, capacity: FleetCapacity) -> Targets:
    """The targets that a `sync` would reach."""
    growth = grow_targets(fleet, application, capacity)
    return shrink_targets(
        fleet,
        application,
        growth,
        clusters_with_clients(fleet, application, duties_after(fleet, application, growth.targets)),
    )


def _desired_state(
    fleet: FleetView,
    application: Application,
    duties: Duties,
    running: Targets,
    targets: Targets,
    capacity: FleetCapacity,
) -> DesiredState:
    release, after = desired_release(fleet, application), replicas_after(fleet, targets)
    serving = {name for name, duty in duties.items() if duty is TrafficDuty.SERVES}
    own, target = Counter[ClusterName](), Counter[ClusterName]()
    for ref, one in targets.items():
        own.update({} if runs_in_each(fleet, one.workload) else one.replicas.resting)
        target.update({name: after.get((name, ref), wanted(fleet, name, ref)) for name in one.goal})
    loads, starved = (
        loads_of(fleet, application, targets),
        tuple(starved_clusters(fleet, application, targets)),
    )
    told = {one.cluster for one in starved}
    overloaded = {
        one.cluster: one for load in loads.values() for one in load.overloaded if one.cluster not in told
    }
    return DesiredState(
        stopped=is_stopped(fleet, application),
        reverted=sum(sum(reverted_replicas(fleet, one).values()) for one in running.values()),
        other_release=release_left_behind(fleet, application),
        own=own,
        target=target,
        starved=(*starved, *overloaded.values()),
        loads=loads,
        helpful_returns=tuple(helpful_returns(fleet, application, running)),
        present_loads=present_loads(fleet, application),
        rebalancing_helps=bool(overloaded)
        and all(
            one.at_rest
            or not (one.stuck or one.has_absent_baseline or fleet.snapshot.away or fleet.snapshot.busy)
            for one in targets.values()
        )
        and rebalancing_helps(fleet, application, overloaded, capacity),
        lopsided=tuple(undersized_clusters(fleet, application, targets)),
        unclear=tuple(unclear_replicas(targets)),
        clusters=tuple(sorted(serving.union(+target))),
        version=release.version if release is not None else "",
        replicas={
            ref: sum(one.goal.values()) if runs_in_each(fleet, one.workload) else one.replicas.total
            for ref, one in targets.items()
        },
        names={
            name: desired_answers(fleet, application, name, duties)
            for name in application.dns
            if name.zone in fleet.zones
        },
    )


def _sync_command(application: Application) -> str:
    return f"failover sync {application.name}"


def _was_never_deployed(fleet: FleetView, application: Application) -> bool:
    """Whether it has manifests, no run has changed it, and every cluster was read and has none of its workloads."""
    name = application.name
    states = [
        fleet.read_state(rule.cluster, workload.ref)
        for workload in application.workloads
        for rule in workload.placement
    ]
    return (
        any(workload.released is not None for workload in application.workloads)
        and name not in fleet.snapshot.changed_at
        and name not in fleet.unproven
        and bool(states)
        and all(state is not None and not state.exists for state in states)
    )


def _not_deployed(application: Application) -> DriftItem:
    name = application.name
    return DriftItem(
        code="not-deployed",
        subject=name,
        application=name,
        sentence=f"application {name} is in the policy, but no cluster has its workloads yet",
        command=f"failover deploy {name}",
    )


def _selection_drift(fleet: FleetView, application: Application) -> list[DriftItem]:
    """Report the first reason why the application may lack workloads or DNS names that it asks for.

    A cluster that cannot be read has its own condition.
    """
    name = application.name
    reasons = [(sentence, f"failover app history {name}") for sentence in application.left_out]
    reasons += [
        (gap.sentence, "failover validate --live")
        for gap in application.selection_gaps
        if all(map(fleet.fresh, [gap.cluster] if gap.cluster else application.clusters))
    ]
    return [
        DriftItem(
            code="selection-incomplete", subject=name, application=name, sentence=sentence, command=command
        )
        for sentence, command in reasons[:1]
    ]


def _missing_workload_drift(
    fleet: FleetView, application: Application, others: Sequence[DriftItem]
) -> list[DriftItem]:
    """Report workloads that exist in no cluster, except those from manifests if `old-version` drift is already reported."""
    name, told = application.name, any(one.code == "old-version" for one in others)
    read_since_deploy = partial(has_current_inventory, fleet, application)
    missing = [
        one
        for one in missing_workloads(fleet, application)
        if one.released is None
        or (not told and all(read_since_deploy(rule.cluster) for rule in one.placement))
    ]
    if not missing:
        return []
    deployed = all(one.released is not None for one in missing)
    advice = (
        "" if deployed else "; a workload that was renamed is not protected until the policy has its new name"
    )
    return [
        DriftItem(
            code=WORKLOAD_MISSING,
            subject=name,
            application=name,
            sentence=missing_sentence(application, missing) + advice,
            command=f"failover deploy {name}" if deployed else SUGGEST_COMMAND,
        )
    ]


def _leftover_workload_drift(fleet: FleetView, application: Application) -> Iterator[DriftItem]:
    """Report workloads in clusters that have left the placement. `sync` cannot fix this, because only a person's command deletes
    objects (I36).
    """
    name, placed = application.name, set(placement_clusters(application))
    for cluster in fleet.entries if name in fleet.releases else ():
        if cluster not in placed and (cluster, name) in fleet.snapshot.hosting:
            yield DriftItem(
                code="left-behind",
                subject=f"{name}@{cluster}",
                application=name,
                sentence=f"the policy no longer places application {name} in cluster {cluster}, but the cluster still has its workloads",
                command=f"failover prune {name} --cluster {cluster}",
            )
    for cluster in sorted({one for one, _ in fleet.snapshot.left_running} & fleet.entries.keys()):
        left = (one for one in application.workloads if (cluster, one.ref) in fleet.snapshot.left_running)
        refs = [str(one.ref) for one in left if all(rule.cluster != cluster for rule in one.placement)]
        if refs and name not in fleet.releases:
            yield DriftItem(
                code="left-behind",
                subject=f"{name}@{cluster}",
                application=name,
                sentence=f"the policy no longer places application {name} in cluster {cluster}, but the cluster still runs "
                f"{join_abbreviated(refs)}. Once no DNS name points to that cluster, remove the workload with the tool that deploys it",
                command=f"failover explain {name}",
            )


def _cron_job_drift(fleet: FleetView, application: Application) -> Iterator[DriftItem]:
    for move in cron_job_moves(fleet, application, empty_part(application)):
        clusters = (move.home, *move.leaves) if move.home is not None else ()
        if (move.resumes or move.leaves) and all(
            has_current_inventory(fleet, application, one) for one in clusters
        ):
            due = [
                one for one in move.leaves if (seen := fleet.inventories[one].cron_job(move.ref)) and seen.due
            ]
            if not move.resumes:
                how = f"is enabled in {join_abbreviated((*clusters[:1], *due))}, and so runs more than once"
            elif due:
                how = f"is enabled in {join_abbreviated(due)}, but should run in {move.home}, which serves {application.name}"
            else:
                how = "is not enabled in any reachable cluster"
            yield DriftItem(
                code="cron-job",
                subject=str(move.ref),
                application=application.name,
                sentence=f"{move.ref} {how}",
                command=_sync_command(application),
            )


def _event_consumer_drift(fleet: FleetView, application: Application) -> Iterator[DriftItem]:
    for move in consumer_moves(fleet, application, empty_part(application)):
        if all(has_current_inventory(fleet, application, one) for one in (*move.resumes, *move.pauses)):
            how = (
                f"is paused in {join_abbreviated(move.resumes)}, where {application.name} serves traffic"
                if move.resumes
                else f"consumes events in {join_abbreviated(move.pauses)}, where {application.name} does not serve traffic"
            )
            yield DriftItem(
                code="event-consumer",
                subject=str(move.ref),
                application=application.name,
                sentence=f"{move.ref} {how}",
                command=_sync_command(application),
            )


def _version_drift(fleet: FleetView, application: Application) -> Iterator[DriftItem]:
    name, release = application.name, desired_release(fleet, application)
    here = [
        one
        for one in placement_clusters(application)
        if (one, name) not in fleet.snapshot.away and fleet.carries(one) and fleet.fresh(one)
    ]
    others = {
        one: other for one in here if (other := fleet.snapshot.other_versions.get((one, name))) is not None
    }

    def difference(code: str, sentence: str, command: str) -> DriftItem:
        return DriftItem(code=code, subject=name, application=name, sentence=sentence, command=command)

    if newer := with_newer_version(fleet, application):
        known = all(fleet.snapshot.other_versions[one, name].in_manifests for one in newer)
        sentence = (
            f"the version of {name} in {join_abbreviated(newer)} is newer than the backup from which "
            "failover's store was restored. That version is left in place. "
            + (
                "The manifests match the deployed version: deploy them again, so that failover records that version"
                if known
                else "The manifests differ from the deployed version: push the latest manifests before the next deploy"
            )
        )
        yield difference(
            "newer-version", sentence, f"failover deploy {name}" if known else f"failover diff {name}"
        )
        return
    if (version := fleet.unproven.get(name)) is not None:
        back = (
            f"; `failover deploy {name} --previous` goes back to {release.version}"
            if release is not None
            else ""
        )
        if unproven := [one for one, other in others.items() if other.unproven]:
            sentence = f"{join_abbreviated(unproven)} has version {version} of {name}, whose rollout has not succeeded{back}"
            yield difference("unproven-version", sentence, f"failover deploy {name}")
        else:
            yield difference(
                "rollout-stopped",
                f"the rollout of version {version} of {name} has stopped{back}",
                f"failover deploy {name}",
            )
    if release is None:
        return
    waiting = awaiting_promotion(fleet, application)
    if old := [one for one, other in others.items() if not other.unproven and one not in waiting]:
        objects = join_abbreviated(map(str, others[old[0]].objects), 2)
        held = [
            one for one in plan_version_update(fleet, application, old, ()).refusals if one.code != VERSION
        ]
        sentence = (
            f"{join_abbreviated(old)} {'lacks' if len(old) == 1 else 'lack'} version "
            f"{release.version} of application {name} (objects that differ: {objects})"
        )
        if unknown := next((others[one].unknown for one in old if others[one].unknown), ()):
            sentence += f"; no cluster still has the desired version of {unknown[0]} to copy from, so only a deploy can restore that object"
            yield difference("old-version", sentence, f"failover deploy {name}")
            return
        yield difference(
            "old-version",
            "; ".join((sentence, *(one.sentence for one in held[:1]))),
            "".join((_sync_command(application), *dict.fromkeys(f" --override {one.code}" for one in held))),
        )
    elif lacking := {
        one: found
        for one in here
        if one not in others and (found := missing_objects_in(fleet, application, one))
    }:
        objects = join_abbreviated((str(item.ref) for item in next(iter(lacking.values()))), 2)
        yield difference(
            "old-version",
            f"{join_abbreviated(lacking)} lacks {objects}, which version {release.version} of application {name} includes",
            _sync_command(application),
        )
