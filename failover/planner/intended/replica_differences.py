"""Finds replica drift by comparing each workload with its target, and finds "starved" clusters, which have too few replicas for
their clients.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from math import ceil

from failover.model.ids import ClusterName
from failover.model.policy import Application
from failover.model.text import counted, some
from failover.planner.clients.harm import LEAST_READY
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.service import service
from failover.planner.fleet_view import FleetView
from failover.planner.intended.difference import Difference
from failover.planner.target.changes import changes_of
from failover.planner.target.lost_moves import stranded_writers
from failover.planner.target.target import Target, Targets
from failover.planner.target.whole import torn_now
from failover.planner.together.torn import torn_sentence


@dataclass(frozen=True, slots=True, kw_only=True)
class Starved:
    """A cluster with too few ready replicas of a workload for its clients. `stuck`: replicas there cannot start."""

    cluster: ClusterName
    ready: int
    needed: int
    stuck: bool


def tells_its_load(target: Target) -> bool:
    """Whether the baseline replicas indicate the load. One replica per cluster does not, because it is needed however few clients
    there are.
    """
    return any(count > 1 for count in target.replicas.resting.values())


def starved_clusters(fleet: FleetView, application: Application, targets: Targets) -> Iterator[Starved]:
    """Yield the clusters with too few ready replicas for their clients.

    This applies only while a cluster awaits failback, or replicas are stuck or lack capacity. Otherwise the missing replicas
    are just starting. During a run, starting replicas count as ready.
    """
    busy = any(name == application.name for name, _ in fleet.snapshot.busy)
    for target in (one for one in targets.values() if one.others_away or one.stuck or one.no_room):
        states = {
            name: state
            for name in target.goal
            if fleet.credited(name) and (state := fleet.state(name, target.ref))
        }
        ready = {
            name: max(state.ready, state.wanted - target.stuck.get(name, 0) if busy else 0)
            for name, state in states.items()
        }
        need = need_of(fleet, application, target.workload, resting=target.replicas.resting)
        found = service(clients_in(fleet, application), need, ready, floor=application.floor)
        usual = fleet.snapshot.usual.get((application.name, target.ref), {})
        for name in sorted(found.starved().keys() & states.keys()):
            # Clients have never needed the part of a new baseline that finds no room. `loads_of` notices if they become more.
            as_usual = name in usual and ready[name] >= usual[name]
            if ready[name] and not tells_its_load(target):
                continue
            if target.others_away or name in target.stuck or (name in target.no_room and not as_usual):
                yield Starved(
                    cluster=name,
                    ready=ready[name],
                    needed=ceil(found.needed[name]),
                    stuck=name in target.stuck,
                )


def lopsided_clusters(fleet: FleetView, application: Application, targets: Targets) -> Iterator[Starved]:
    """Yield the clusters whose baseline is below two thirds of the replicas that their share of the clients needs.

    A shortfall from rounding is ignored unless another cluster has a replica to spare.
    """
    clients = clients_in(fleet, application)
    for target in (one for one in targets.values() if clients.known and one.at_rest):
        resting = target.replicas.resting
        need = need_of(fleet, application, target.workload, target.replicas.total, resting)
        if need.autoscaled or not need.follows_names:
            continue
        needs = service(clients, need, resting, floor=application.floor).needed
        spare = any(resting.get(name, 0) > ceil(needed) for name, needed in needs.items())
        for name, needed in needs.items():
            if 0 < resting.get(name, 0) < min(LEAST_READY * needed, needed if spare else int(needed)):
                yield Starved(cluster=name, ready=resting[name], needed=ceil(needed), stuck=False)


def unclear_replicas(targets: Targets) -> Iterator[str]:
    """Describes each replica count that may or may not be a person's decision, and that therefore changes no baseline."""
    for ref, target in targets.items():
        for name, one in target.replicas.clusters.items():
            if one.unclear and one.current != one.resting:
                yield (
                    f"{ref} has {counted(one.current, 'replica')} in {name}, and it is unclear whether a person chose that "
                    f"number, so its baseline there stays {one.resting}; to change the baseline, set another number with "
                    "`kubectl scale`"
                )


def of_replicas(fleet: FleetView, application: Application, targets: Targets) -> Iterator[Difference]:
    """Yield an application's replica drift. `targets`: the replica counts that a `sync` would reach."""
    name, sync = application.name, f"failover sync {application.name}"
    torn = torn_now(fleet, application) if name not in fleet.unproven else {}
    for ref, target in targets.items():
        mended = any(ref in refs for refs in torn.values())
        if not mended and (found := _of_workload(fleet, application, target)) is not None:
            yield Difference(
                code=found[0], subject=str(ref), application=name, sentence=found[1], command=sync
            )
    yield from _barred(fleet, application, targets)
    for ref, cluster in stranded_writers(fleet, application):
        if targets[ref].counted:
            yield Difference(
                code="misplaced-replicas",
                subject=str(ref),
                application=name,
                sentence=f"the single writer {ref} does not run in {cluster}, where it normally runs",
                command=f"failover failback cluster/{cluster}",
            )
    if torn:
        command = f"failover deploy {name}" if application.predates_together else sync
        sentence = torn_sentence(application, torn)
        yield Difference(code="torn", subject=name, application=name, sentence=sentence, command=command)


def _barred(fleet: FleetView, application: Application, targets: Targets) -> Iterator[Difference]:
    """Report a cluster that has baseline replicas, but in which `sync` cannot create the workload. Only a deploy can take objects
    over.
    """
    name = application.name
    for target in (one for one in targets.values() if one.counted and name not in fleet.unproven):
        for cluster in target.goal:
            why = fleet.creations.impossible.get((cluster, name))
            if why and target.replicas.at(cluster).resting and fleet.state(cluster, target.ref) is None:
                yield Difference(
                    code="misplaced-replicas",
                    subject=f"{name}@{cluster}",
                    application=name,
                    sentence=f"{cluster} lacks {target.ref}, which cannot be created there: {why}",
                    command=f"failover deploy {name}",
                )
                return


def _of_workload(fleet: FleetView, application: Application, target: Target) -> tuple[str, str] | None:
    """Return the code and sentence of a workload's drift, or None. Pre-scaled replicas are not drift, because automation removes
    them.
    """
    name, ref, changes = application.name, target.ref, list(changes_of(fleet, target))
    if not target.counted:
        return None
    more = {one.cluster: one.added for one in changes if one.added > 0}
    fewer = {one.cluster: -one.added for one in changes if one.shrinks}
    if (stuck := fewer.keys() & target.stuck.keys()) and more:
        what = counted(sum(target.stuck[one] for one in stuck), "replica")
        return (
            "stuck-replicas",
            f"{name} has {what} of {ref} that cannot start in {some(sorted(stuck))}; {some(more)} can run them",
        )
    total = target.replicas.total
    if (missing := sum(more.values()) - sum(fewer.values()) + target.unplaced) > 0:
        running = min(total - missing, sum(target.goal.values()) - sum(one.added for one in changes))
        return "too-few-replicas", f"{name} has {running} of {counted(total, 'replica')} of {ref}"
    if more:
        what = counted(sum(more.values()), "replica")
        return "misplaced-replicas", f"{name} runs {what} of {ref} in {some(fewer)} instead of {some(more)}"
    if fewer and name not in fleet.snapshot.suspected:
        what = (
            counted(sum(fewer.values()), "replica") if any(fewer.values()) else "a raised autoscaler minimum"
        )
        return (
            "surplus-replicas",
            f"{name} has {what} of {ref} in {some(fewer)} that no evacuation or drain still needs",
        )
    if target.no_room and not fleet.snapshot.away and not target.replicas.derived:
        what = counted(sum(target.no_room.values()), "replica")
        return (
            "misplaced-replicas",
            f"{name} runs {what} of {ref} elsewhere, because {some(target.no_room)} has no free capacity for them",
        )
    return None
