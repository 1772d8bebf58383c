"""Lists a cluster's dead addresses for `status`, each with the applications whose clients are sent to it."""

from collections.abc import Iterator, Mapping

from failover.model.codec import to_plain
from failover.model.endpoints import address_of, endpoint_of, name_values
from failover.model.ids import ZoneName
from failover.model.policy import ClusterEntry, Policy
from failover.model.records import RecordType, ZoneState
from failover.model.verdict import DeadAddress, Judgement
from failover.model.zones import DNSName
from failover.planner.records.addresses import dead_addresses_of, dead_values
from failover.planner.records.record_changes import values_of
from failover.status.document import DeadAddressRow


def dead_address_rows(
    policy: Policy, entry: ClusterEntry, judgement: Judgement, zones: Mapping[ZoneName, ZoneState]
) -> list[DeadAddressRow]:
    rows: dict[str, DeadAddressRow] = {}
    for one in (one for one in judgement.dead_addresses if one.subject.cluster == entry.name):
        row = DeadAddressRow(
            address=one.address,
            since=to_plain(one.since),
            no_such_name=one.no_such_name,
            applications=[],
            removable=[],
        )
        rows.setdefault(one.address, row)
    for application in policy.applications if rows else ():
        for name in application.dns:
            zone = zones.get(name.zone)
            held = values_of(name, zone.find(name.name, name.record_type) if zone else None)
            failing = {
                value
                for other in policy.fleet.clusters
                for value in dead_values(judgement, application, name, other)
            }
            spare = any(
                set(name_values(name, policy.fleet.cluster(other))) - failing for other in name.clusters
            )
            for one in dead_addresses_of(judgement, application, entry):
                row, leading = rows[one.address], held.intersection(_values_leading_to(one, name, entry))
                if leading and application.name not in row["applications"]:
                    row["applications"].append(application.name)
                if leading & failing and spare and application.name not in row["removable"]:
                    row["removable"].append(application.name)
    return [rows[address] for address in sorted(rows)]


def _values_leading_to(dead: DeadAddress, name: DNSName, entry: ClusterEntry) -> Iterator[str]:
    """The address itself, and the host name or routing record behind which it was found."""
    yield dead.address
    if name.record_type in (RecordType.CNAME, RecordType.STEERED):
        way = endpoint_of(name, entry)
        if probed := address_of(dead.subject):
            behind = probed in way.probed
        else:
            behind = dead.subject.application is not None or (
                way == entry.endpoint and entry.name not in dict(name.identifiers)
            )
        yield from name_values(name, entry) if behind else ()
