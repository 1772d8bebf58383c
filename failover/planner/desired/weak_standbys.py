"""Finds standbys that are too small to join DNS.

If somebody starts one replica in a standby, beside two clusters with four, that becomes its baseline. It never served clients,
though, and would fail most of the third that DNS would send it.
"""

from collections.abc import Collection, Mapping
from fractions import Fraction

from failover.model.dns_names import absolute_name
from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Application, Workload, WorkloadRef
from failover.model.records import RecordSet
from failover.model.values import replace
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.replica_load import LoadSource
from failover.planner.clients.service import Need, service_at
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.records.clients import Clients, clients_of
from failover.planner.records.record_changes import clusters_behind
from failover.planner.together.groups import published_in, wanted

TO_DESIRED_STATE = (RunKind.DEPLOY, RunKind.SYNC, RunKind.REPAIR, RunKind.FAILBACK)
"""These runs move no clients away from a cluster that fails, so they can do without a standby."""


def weak_standbys(
    fleet: FleetView,
    application: Application,
    workload: Workload,
    serving: Collection[ClusterName],
    planned: Mapping[tuple[ClusterName, WorkloadRef], int],
) -> set[ClusterName]:
    """The unpublished standbys among `serving` without which more clients are served. `planned`: the counts that a plan sets.

    A published standby counts too if a failback or `sync` removes its replacement replicas: a move had lent it the clients.
    There are none while replicas are missing, or in a move with an autoscaler, because a plan then scales the standbys up.
    """
    clients, is_move = clients_in(fleet, application), fleet.request.run_kind not in TO_DESIRED_STATE
    standbys = clients.standbys.intersection(serving) - fleet.sources
    leaving = frozenset() if fleet.request.run_kind is RunKind.FAILBACK else fleet.sources
    if not standbys or is_single_writer(fleet, workload):
        return set()
    giving_back = _scaled_down(fleet, application, workload, standbys, planned)
    if standbys <= (published := published_in(fleet, application) - giving_back):
        return set()
    if not clients.known and not is_move:
        clients = _with_first_records(fleet, application, set(serving) - standbys)
    # Even if a mesh might forward the standby's requests, leaving it out harms nobody.
    need = replace(_need_after(fleet, application, workload, planned), follows_names=True)
    counts = {
        name: count
        for name in sorted(clients.listed.intersection({*serving, *published}) - leaving)
        if not fleet.kind(name).no_longer_serves and (state := fleet.state(name, workload.ref)) is not None
        if (count := planned.get((name, workload.ref), state.wanted))
    }
    if (need.autoscaled and is_move) or sum(counts.values()) < sum(need.resting.values()):
        return set()
    joining = [
        name for name in counts if name in standbys - published and counts[name] <= need.resting.get(name, 0)
    ]
    joining.sort(key=counts.__getitem__)

    def served_without(smallest: int) -> Fraction:
        if not (present := {name: count for name, count in counts.items() if name not in joining[:smallest]}):
            return Fraction(0)
        shares = clients.baseline_shares(present, beside=present)
        service = service_at(clients, need, counts, shares, floor=application.floor)
        # Only a move must rely on a guess of the load. Otherwise the replicas may be as busy as they can be.
        if need.load.source is LoadSource.ASSUMED and not is_move:
            return service.served_at(replace(need.load, utilisation=Fraction(1)))
        # Its baseline has not proved that it carries the clients which its replacement replicas have now.
        return service.served_at(need.load) if giving_back else service.served

    return set(joining[: max(range(len(joining) + 1), key=served_without)])


def _scaled_down(
    fleet: FleetView,
    application: Application,
    workload: Workload,
    standbys: Collection[ClusterName],
    planned: Mapping[tuple[ClusterName, WorkloadRef], int],
) -> set[ClusterName]:
    """The standbys that a failback or `sync` scales down. Steered names are exempt: they return to their owners' weights."""
    steered = any(name.steered for name in application.dns)
    if steered or fleet.request.run_kind not in (RunKind.FAILBACK, RunKind.SYNC):
        return set()
    running = {name: wanted(fleet, name, workload.ref) for name in standbys}
    return {name for name, count in running.items() if planned.get((name, workload.ref), count) < count}


def _need_after(
    fleet: FleetView,
    application: Application,
    workload: Workload,
    planned: Mapping[tuple[ClusterName, WorkloadRef], int],
) -> Need:
    """The workload's need once the plan has run. The counts that a deploy sets become the baseline."""
    if fleet.request.run_kind is not RunKind.DEPLOY:
        return need_of(fleet, application, workload)
    baseline = {cluster: count for (cluster, ref), count in planned.items() if ref == workload.ref}
    return need_of(fleet, application, workload, sum(baseline.values()), baseline)


def _with_first_records(
    fleet: FleetView, application: Application, clusters: Collection[ClusterName]
) -> Clients:
    """The clients once the names that lead to no cluster yet, as before a first deploy, lead to these clusters."""
    record_sets = dict(fleet.record_sets)
    for name in application.dns:
        values = {
            value
            for cluster in clusters
            if cluster in name.clusters
            for value in fleet.published.of(name, cluster)
        }
        if values and not name.steered and not clusters_behind(fleet, name):
            first = RecordSet(
                name=absolute_name(name.name),
                record_type=name.record_type,
                ttl=0,
                values=tuple(sorted(values)),
            )
            record_sets[name.zone, *first.key] = first
    return clients_of(application, record_sets, fleet.published, application.clusters)
