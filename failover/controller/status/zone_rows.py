"""The rows of the status about DNS zones."""

from collections.abc import Sequence

from failover.controller.state.context import Context
from failover.controller.state.observed import ObservedFleet
from failover.controller.state.quotas import quota_row
from failover.controller.watches.drift import find_dns_drift, record_warnings, unprobed_names
from failover.execution.runs.resolver_checks import old_answers_until
from failover.model.codec import to_plain
from failover.model.expiry import expiry_warnings
from failover.model.journal import Run
from failover.model.time import Now
from failover.model.zones import Zone
from failover.status import document as rows


def zone_rows(context: Context, recent: Sequence[Run], now: Now) -> list[rows.ZoneRow]:
    """Returns one status row for each zone. `recent`: the runs whose previous DNS answers may still be cached by resolvers."""
    policy, observed, runs = context.policy, context.observed, context.history.runs
    drift = find_dns_drift(policy, runs, observed.zones_since_changes())
    warnings = record_warnings(policy, context.journal.owned, observed.zones)
    return [
        {
            **_zone_row(zone, observed, drift.get(zone.name, ()), warnings.get(zone.name, ()), now),
            "unprobed": unprobed_names(
                policy, context.journal.owned, zone.name, observed.zones.get(zone.name)
            ),
            "old_answers_until": to_plain(old_answers_until(recent, zone.name, now.wall)),
        }
        for zone in policy.zones
    ]


def _zone_row(
    zone: Zone, observed: ObservedFleet, drift: tuple[str, ...], warnings: tuple[str, ...], now: Now
) -> rows.ZoneRow:
    state, error = observed.zones.get(zone.name), observed.zone_errors.get(zone.name, "")
    ends = expiry_warnings(zone.credentials_expire, now.wall.date(), zone.credentials_issued)
    differing = observed.zone_health.differs_since.get(zone.name, {})
    row: rows.ZoneRow = {
        "name": zone.name,
        "readable": state is not None,
        "error": error,
        "serial": state.serial if state else None,
        "drift": list(drift),
        "fallbacks": [
            {"name": one.name, "cluster": one.cluster, "sentence": one.sentence}
            for one in observed.fallbacks.known(zone.name, state.record_sets if state else ())
        ],
        "withheld": [
            {"name": held.name, "cluster": value}
            for held in (state.record_sets if state else ())
            for value in observed.withheld.lasting(zone.name, held)
        ],
        "warnings": list(
            dict.fromkeys((*warnings, *ends, *observed.zone_health.warnings.get(zone.name, ())))
        ),
        "credentials_expire": zone.credentials_expire or None,
        "quotas": [quota_row(item) for item in observed.zone_health.quotas.get(zone.name, ())],
        "servers": [
            {
                "server": answer.server,
                "answered": answer.answered,
                "matches": answer.matches,
                "serial": answer.serial,
                "detail": answer.detail,
                "delegated": answer.delegated,
                "differs_since": to_plain(now.wall_of(differing[answer.server]))
                if answer.server in differing
                else None,
            }
            for answer in observed.zone_health.servers.get(zone.name, ())
        ],
    }
    if refusal := observed.zone_health.refusals.rows.get(zone.name):
        row["refusal"] = refusal
    return row
