"""Runs all checks of a policy that go beyond the schema of a single document.

For example, the zone that an Application names must have a DNSZone document. The checks for each kind of document are in the
other modules of this package.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from failover.model.reasons import Problem
from failover.policy.compile import Parsed, documents_of
from failover.policy.documents import (
    ApplicationDocument,
    DNSZoneDocument,
    FleetDocument,
    GuardsDocument,
    ScheduleDocument,
)
from failover.policy.lint.applications import check_applications
from failover.policy.lint.databases import check_databases
from failover.policy.lint.dns_names import check_names_without_zone
from failover.policy.lint.drills import check_drills
from failover.policy.lint.fleet import check_fleet
from failover.policy.lint.guards import check_guards
from failover.policy.lint.health_checks import check_route53_health_checks
from failover.policy.lint.issuers import check_issuers
from failover.policy.lint.known_names import KnownNames
from failover.policy.lint.metrics import check_metrics
from failover.policy.lint.notifiers import check_notifiers
from failover.policy.lint.probes import check_rate_caps, check_secret_names
from failover.policy.lint.schedules import check_schedule
from failover.policy.lint.steps import check_steps
from failover.policy.lint.teams import check_teams
from failover.policy.lint.users import check_users
from failover.policy.lint.zones import check_zones
from failover.policy.marked import MarkedDocument

NO_FLEET = "no document of kind Fleet was found, here or in any other file"
NON_FLEET_KINDS = (
    "Cluster",
    "DNSZone",
    "Application",
    "Database",
    "Guards",
    "Schedule",
    "Drill",
    "Notifier",
    "User",
    "Issuer",
)


def check_all(
    parsed: Sequence[Parsed], broken: Sequence[MarkedDocument] = (), *, vantages_follow: bool = False
) -> Iterator[Problem]:
    """Yields every error and warning that schema validation of the single documents cannot find.

    `broken` holds the documents that failed that validation. The names that they define still count as known, and problems that
    only follow from their errors are left out. Set `vantages_follow` if more vantages will be added later: too few vantages or
    references for mode `auto` are then only warnings.
    """
    yield from _check_duplicates(parsed)
    fleets = documents_of(parsed, FleetDocument)
    zones = documents_of(parsed, DNSZoneDocument)
    applications = documents_of(parsed, ApplicationDocument)
    fleet = fleets[0] if fleets else None
    if fleet is None:
        yield from _report_missing_fleet(parsed, broken)
    for extra in fleets[1:]:
        yield extra.marked.problem(
            ("kind",), "there is a Fleet already: an installation manages only one fleet"
        )
    for extra in documents_of(parsed, GuardsDocument)[1:]:
        yield extra.marked.problem(("kind",), "duplicate Guards document: a policy may have only one")
    known = KnownNames.of(fleet, zones, broken)
    if fleet is not None:
        auto = any(item.document.spec.mode == "auto" for item in applications)
        yield from check_fleet(fleet, known, auto=auto and not vantages_follow)
        if fleet.repaired:  # what it does not say for that reason is no other document's problem
            known = replace(known, index=None, fences={})
        else:
            yield from check_metrics(fleet, applications, known)
            yield from check_rate_caps(fleet, applications)
    yield from check_zones(zones)
    yield from check_applications(applications, known)
    yield from check_names_without_zone(applications, known)
    yield from check_secret_names(parsed)
    yield from check_teams(applications)
    yield from check_route53_health_checks(zones, applications, known)
    for item in documents_of(parsed, GuardsDocument)[:1]:
        yield from check_guards(item, known)
    for item in documents_of(parsed, ScheduleDocument):
        yield from check_schedule(item, known)
    yield from check_databases(parsed, broken, known)
    yield from check_steps(parsed, known)
    yield from check_drills(parsed, broken, known)
    yield from check_notifiers(parsed, broken)
    yield from check_users(parsed, broken)
    yield from check_issuers(parsed, broken)


def _report_missing_fleet(parsed: Sequence[Parsed], broken: Sequence[MarkedDocument]) -> Iterator[Problem]:
    """Reports a missing Fleet, unless one of the broken documents may be it."""
    others = all(marked.get("kind") in NON_FLEET_KINDS for marked in broken)
    documents = [*(item.marked for item in parsed), *broken]
    if others and documents:
        first = min(documents, key=lambda marked: (marked.file, marked.place(())))
        yield first.problem((), NO_FLEET)


def _check_duplicates(parsed: Sequence[Parsed]) -> Iterator[Problem]:
    seen: dict[tuple[str, str], Parsed] = {}
    for item in parsed:
        key = (item.document.kind, item.document.metadata.name)
        first = seen.setdefault(key, item)
        if first is not item:
            line, _ = first.marked.place(("metadata", "name"))
            sentence = f"{key[0]} {key[1]!r} is already defined at {first.marked.file}:{line}"
            yield item.marked.problem(("metadata", "name"), sentence)
