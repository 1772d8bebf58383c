"""Implements `failover dns prepare`, which finds and creates the Route 53 health checks that a zone needs. Changes no record.

Latency and failover records need an always-failing check, which `failover` attaches to disable a record. In a zone with
`prepare: true`, weighted records also get checks of the clusters' addresses.
"""

from collections.abc import Collection
from typing import Any

from failover.controller.clock import SystemClock
from failover.controller.diagnostics.zone_checks import chosen_zones
from failover.dnszones.route53.health_checks import checked_clusters
from failover.dnszones.route53.zone import Route53Zone
from failover.model.errors import UsageError
from failover.model.policy import Policy
from failover.model.records import CAPABILITIES


async def prepare_zone(policy: Policy, zone: str, create: Collection[str] | None = None) -> dict[str, Any]:
    """List the health checks that a zone needs, and create the missing ones if a person has confirmed them in `create`.

    In the result, a missing check has the `id` "". `applications` names those whose weighted records get address checks. If no
    check is needed, `nothing` says why. Raises UsageError, TargetError.
    """
    (entry,) = chosen_zones(policy, [zone])
    answer = {"zone": zone, "checks": [], "applications": [], "nothing": ""}
    if not CAPABILITIES[entry.provider].health_checked:
        return answer | {
            "nothing": f"the zone is hosted at {entry.provider}, and only Route 53 needs health checks"
        }
    clusters = checked_clusters(policy, entry.name) if entry.prepare else ()
    opened = Route53Zone(entry, mono=lambda: SystemClock().now().mono)
    opened.follow(policy)
    try:
        found = await opened.find_checks(clusters)
        missing = [purpose for purpose, number in found if not number] if create is not None else []
        if unconfirmed := [purpose for purpose in missing if purpose not in (create or ())]:
            raise UsageError(
                "no health check was created, because the list that you confirmed is out of date: the "
                f"check for {unconfirmed[0]} is now missing too; run the command again"
            )
        if missing:
            found = await opened.prepare(clusters, found)
    finally:
        await opened.close()
    weighted = (
        "no DNS name in the zone sets `weights: true`"
        if entry.prepare
        else "the zone does not set `prepare: true`"
    )
    nothing = (
        f"this zone has no latency or failover records that the policy controls with `steer`, and {weighted}"
    )
    return answer | {
        "checks": [
            {"for": purpose, "id": number, "created": purpose in missing} for purpose, number in found
        ],
        "applications": [
            str(one.name)
            for one in policy.applications
            if clusters and any(name.zone == zone and name.weighted for name in one.dns)
        ],
        "nothing": "" if found else nothing,
    }
