"""Creates Route 53 health checks for `dns prepare`. It asks Route 53 itself and needs no controller."""

import asyncio
from collections.abc import Awaitable, Callable

from failover.cli import render
from failover.cli.directories import Place
from failover.cli.policy_source import policy_of
from failover.cli.run_plan import confirm
from failover.controller.clock import SystemClock
from failover.controller.zone_checks import chosen_zones
from failover.model.errors import UsageError
from failover.model.records import CAPABILITIES

Checks = tuple[tuple[str, str], ...]
"""Route 53 health checks as (address, id); the id is "" where an address has none."""


def prepare_checks(place: Place, zone: str, *, yes: bool = False) -> bool:
    """Create a zone's missing health checks at Route 53 after confirmation, and list all. Returns whether any was missing.

    Raises UsageError if the policy does not allow it (`prepare: true`), and Stop if the person does not confirm.
    """
    if place.remote is not None:
        raise UsageError(
            "`dns prepare` needs the zone's credentials: give it on a controller's machine, with --state"
        )
    policy = policy_of(place).policy
    (entry,) = chosen_zones(policy, [zone])
    if not CAPABILITIES[entry.provider].health_checked:
        raise UsageError(
            f"zone {zone} is at {entry.provider}, which needs no preparation (only route53 does)"
        )
    from failover.dnszones.route53.health_checks import checked_clusters
    from failover.dnszones.route53.zone import Route53Zone

    clusters = checked_clusters(policy, entry.name) if entry.prepare else ()
    if not clusters and not any(
        name.steered and name.zone == zone for one in policy.applications for name in one.dns
    ):
        raise UsageError(
            f"no name in zone {zone} says weights: true, and health checks stand beside weighted records"
            if entry.prepare
            else f"zone {zone} does not say prepare: true, and has no steered name"
        )

    async def with_zone(ask: Callable[[Route53Zone], Awaitable[Checks]]) -> Checks:
        opened = Route53Zone(entry, mono=lambda: SystemClock().now().mono)
        opened.follow(policy)
        try:
            return await ask(opened)
        finally:
            await opened.close()

    found = asyncio.run(with_zone(lambda opened: opened.find_checks(clusters)))
    missing = [address for address, number in found if not number]
    if missing:
        render.print_message(
            f"{zone}: a Route 53 health check will be created for {', '.join(missing)}. "
            "AWS bills each check, and it stays even if the records are not changed afterwards."
        )
        confirm(place, zone, yes=yes)
        found = asyncio.run(with_zone(lambda opened: opened.prepare(clusters, found)))
    for address, number in found:
        render.print_message(
            f"{address}: health check {number} {'was created' if address in missing else 'exists already'}"
        )
    return bool(missing)
