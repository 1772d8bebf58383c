"""The rows of `status` about an application's DNS names: their values, and each cluster's share of the clients."""

from failover.controller.state.observed import ObservedFleet
from failover.model.baseline_records import Spares
from failover.model.policy import Application
from failover.model.values import replace
from failover.model.zones import DNSName
from failover.status.document import RecordRow


def record_row(
    application: Application, name: DNSName, observed: ObservedFleet, prepared: Spares
) -> RecordRow:
    """Returns the row of one DNS name. `shares`: percent of the clients, if the name has weights or routing records."""
    state = observed.zones.get(name.zone)
    found = state.find(name.name, name.record_type) if state else None
    row: RecordRow = {
        "name": name.name,
        "type": name.record_type.value,
        "zone": name.zone,
        "known": state is not None,
        "values": list(found.values) if found else [],
        "weights": list(found.weights) if found else [],
        "ttl": found.ttl if found else None,
    }
    if found is not None and found.weights:
        replicas = {
            str(cluster): sum(
                (observed.requested_replicas(cluster, ref) or 0)
                - (more.replicas if (more := prepared.get((cluster, ref))) else 0)
                for ref in application.workloads_at(cluster)
            )
            for cluster in (application.clusters if found.steered else ())
        }
        shares = (
            found.shares(replicas) or replace(found, weights=()).shares()
        )  # weights that are all 0 count as equal
        row["shares"] = {value: round(100 * shares.get(value, 0)) for value in found.values}
        row["standbys"] = [value for value in found.values if found.is_standby(value)]
    return row
