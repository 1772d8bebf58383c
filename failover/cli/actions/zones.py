"""Reads DNS zones and the journal for `dns status`, `verify`, `history` and `discover`.

On the controller's machine a command asks the providers itself, and needs no controller.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from failover.cli import render
from failover.cli.actions.journal_reading import journal_state, newest_first
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.policy_source import policy_of
from failover.cli.views.discovery import write_discovery
from failover.cli.views.zones import record_change_rows, write_record_changes, write_servers, write_zones
from failover.cli.zone_requests import ask_zone, local_document
from failover.controller.diagnostics.zone_checks import JournaledRuns, zone_status, zone_verification
from failover.controller.diagnostics.zone_discovery import discover
from failover.model import api
from failover.model.dns_names import absolute_name
from failover.model.errors import PolicyError, UsageError
from failover.store.errors import NoStore


def _query_zones(place: Place, route: api.Route[api.Zones], zones: Sequence[str]) -> list[dict[str, Any]]:
    """Query the zones. A remote client has no provider credentials, so it goes through the controller."""
    if place.remote is not None:
        return list(command(place, route, api.Zones(zones=list(zones)))["results"])
    check = zone_status if route is api.ZONE_STATUS else zone_verification
    return asyncio.run(
        check(
            policy_of(place).policy, zones, lambda: _read_dns_decisions(place), partial(local_document, place)
        )
    )


def _read_dns_decisions(place: Place) -> JournaledRuns:
    """Read the runs' DNS decisions from the journal. A missing or damaged journal gives "unknown"."""
    try:
        with place.reader() as reader:
            return JournaledRuns(runs=tuple(journal_state(reader).runs.values()))
    except NoStore as error:
        return JournaledRuns(
            unknown="only the primary name server's current records are known, because failover's "
            f"past DNS changes cannot be read from the journal: {error}"
        )


def show_status(place: Place, zones: Sequence[str], output: render.Format) -> int:
    """Print one row per zone, then every problem. Returns exit code 3 if there is a problem."""
    return write_zones(_query_zones(place, api.ZONE_STATUS, zones), output)


def show_verification(place: Place, zones: Sequence[str], output: render.Format) -> int:
    """Compare each name server with the primary, and the primary with the runs in the journal.

    LAG is how long after a change the server was first seen to serve it, in the last run that checked. Exit 3 if a server's
    answer differs, no server answers, or the primary has drifted.
    """
    return write_servers(_query_zones(place, api.ZONE_VERIFY, zones), output)


def show_history(place: Place, name: str, limit: int, output: render.Format) -> None:
    """Show record changes, newest last. Raises UsageError for a zone or DNS name in neither journal nor policy."""
    rows, known = list[dict[str, Any]](), set[str]()
    with place.reader() as reader:
        for row in record_change_rows(newest_first(reader)):
            places = (_bare_name(row["name"]), row["zone"])
            known.update(places)
            if not name or _bare_name(name) in places:
                rows.append(row)
                if len(rows) == limit:
                    break
    if name and not rows:
        _refuse_unknown(place, name, known)
    write_record_changes(rows[::-1], output)


def _bare_name(name: str) -> str:
    return absolute_name(name).rstrip(".")


def _refuse_unknown(place: Place, name: str, journaled: set[str]) -> None:
    """Raise UsageError if neither the policy nor the journal has this zone or DNS name."""
    zones: set[str] = set()
    names: set[str] = set()
    with suppress(PolicyError):  # the journal outlives its policies
        policy = policy_of(place).policy
        zones = {str(zone.name) for zone in policy.zones}
        names = {_bare_name(item.name) for application in policy.applications for item in application.dns}
    if _bare_name(name) not in zones | names | journaled:
        listed = ", ".join(sorted(zones | {item for item in journaled if "." not in item})) or "none"
        raise UsageError(
            f"there is no zone or DNS name {name!r} in the policies or in the journal; zones are {listed}"
        )


def show_discovery(place: Place, zone: str, output: render.Format) -> None:
    here = partial(discover, zone=zone, documents=partial(local_document, place))
    found = ask_zone(place, api.ZONE_DISCOVER, api.OfZone(zone=zone), here)
    write_discovery(zone, found, output)
