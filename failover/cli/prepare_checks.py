"""Creates the Route 53 health checks of `dns prepare`, after a confirmation. On a controller's machine it needs no controller."""

from functools import partial
from typing import Any

from failover.cli import render
from failover.cli.directories import Place
from failover.cli.run_plan import confirm
from failover.cli.zone_requests import ask_zone
from failover.controller.diagnostics.zone_preparation import prepare_zone
from failover.dnszones.route53.health_checks import OFF
from failover.model import api

ALWAYS_FAILS = "a check that always fails, used to disable latency and failover routing records"


def prepare_checks(place: Place, zone: str, *, yes: bool = False) -> dict[str, Any]:
    """Create a zone's missing checks, and list all. Returns an `api_answers.ZoneChecks`. Raises Stop if the person does not confirm."""
    found = ask_zone(place, api.ZONE_CHECKS, api.OfZone(zone=zone), partial(prepare_zone, zone=zone))
    if missing := [one["for"] for one in found["checks"] if not one["id"]]:
        addresses = ", ".join(one for one in missing if one != OFF)
        wanted = [
            *([f"one for each of {addresses}"] if addresses else []),
            *([ALWAYS_FAILS] if OFF in missing else []),
        ]
        render.print_message(
            f"{zone}: these Route 53 health checks will be created: {'; '.join(wanted)}. "
            "AWS bills each check until you delete it. A new check changes no record."
        )
        confirm(place, zone, yes=yes, what="create them")
        request = api.Preparing(zone=zone, create=missing)
        found = ask_zone(place, api.ZONE_PREPARE, request, partial(prepare_zone, zone=zone, create=missing))
    for one in found["checks"]:
        state = f"health check {one['id']} {'was created' if one['created'] else 'exists already'}"
        render.print_message(f"{state}: {ALWAYS_FAILS}" if one["for"] == OFF else f"{one['for']}: {state}")
    if not found["applications"] and not any(one["created"] for one in found["checks"]):
        render.print_message(f"nothing to do in zone {zone}: {found['nothing'] or 'it is prepared'}")
    return found
