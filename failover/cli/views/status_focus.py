"""Narrows the status to one application or failure domain, for `failover status NAME`.

A problem of the whole fleet, such as a pause or a dead controller, concerns every name.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from failover.cli import clock, exit_codes
from failover.cli.exit_codes import Stop
from failover.model.checks import ServiceState
from failover.model.values import replace
from failover.status.causes import IncidentCause, causes_of
from failover.status.condition import Condition, Severity
from failover.status.conditions import conditions_of
from failover.status.document import ApplicationRow, Status
from failover.status.outages import domains_of
from failover.status.scopes import Scope, Scopes
from failover.status.service_texts import service_of


@dataclass(frozen=True, slots=True, kw_only=True)
class Focus:
    """The part of the status that is shown. `name`: an application, a domain such as `region/north`, or "" for the fleet.

    `status`: the document with only that part's rows. `causes_elsewhere`: how many causes do not concern it.
    """

    name: str = ""
    status: Status
    conditions: Sequence[Condition]
    causes: Sequence[IncidentCause]
    causes_elsewhere: int = 0


def focus_on(status: Status, name: str) -> Focus:
    """Raises Stop for a name that is neither an application nor a domain."""
    conditions = conditions_of(status, clock.now())
    causes = causes_of(status, conditions)
    if not name:
        return Focus(status=status, conditions=conditions, causes=causes)
    scopes = Scopes(status)
    name, wanted = _resolve(status, scopes, name)
    is_domain = "/" in name

    def concerns(scope: Scope) -> bool:
        if is_domain and scope.clusters:
            return not set(scope.clusters).isdisjoint(wanted.clusters)
        return not set(scope.applications).isdisjoint(wanted.applications)

    scope_of = {condition.key: scopes.of(condition) for condition in conditions}
    own = {key for key, scope in scope_of.items() if concerns(scope)}
    fleet_wide = {key for key, scope in scope_of.items() if scope == Scope()}
    kept_causes = []
    for cause in causes:
        # A fault in other clusters does not concern a domain merely because an application of both lacks replicas.
        located = {name for condition in cause.conditions for name in scope_of[condition.key].clusters}
        if is_domain and located and located.isdisjoint(wanted.clusters):
            continue
        # A fleet-wide symptom, such as a lost region's silent vantage, is left out with its cause.
        if cause.lead.key in fleet_wide or any(condition.key in own for condition in cause.conditions):
            symptoms = tuple(symptom for symptom in cause.symptoms if symptom.key in own | fleet_wide)
            kept_causes.append(replace(cause, symptoms=symptoms))
    in_causes = {condition.key for cause in kept_causes for condition in cause.conditions}
    kept = [
        condition
        for condition in conditions
        if condition.key in in_causes
        or (condition.severity is Severity.INFO and condition.key in own | fleet_wide)
    ]
    applications = [row for row in status["applications"] if row["name"] in wanted.applications]
    narrowed: Status = {
        **status,
        "conditions": [condition.row() for condition in kept],
        "clusters": [row for row in status["clusters"] if row["name"] in wanted.clusters],
        "applications": [_within(row, wanted.clusters) for row in applications]
        if is_domain
        else applications,
        "runs": [
            run
            for run in status["runs"]
            if concerns(replace(scopes.of_domain(run["domain"]), applications=tuple(run["applications"])))
        ],
    }
    if "incidents" in status:
        narrowed["incidents"] = [
            row
            for row in status["incidents"]
            if concerns(
                Scope(
                    applications=tuple(row["applications"]),
                    clusters=_clusters_in(status, row.get("regions", ())),
                )
            )
        ]
    _narrow_own_rows(narrowed, wanted.applications)
    return Focus(
        name=name,
        status=narrowed,
        conditions=kept,
        causes=kept_causes,
        causes_elsewhere=len(causes) - len(kept_causes),
    )


def _narrow_own_rows(status: Status, applications: Sequence[str]) -> None:
    """Removes the steps, volumes and databases of other applications."""
    if "steps" in status:
        status["steps"] = [step for step in status["steps"] if step["application"] in applications]
    if "restored_volumes" in status:
        status["restored_volumes"] = [
            row for row in status["restored_volumes"] if row["application"] in applications
        ]
    if "databases" in status:
        status["databases"] = [
            {**row, "applications": users}
            for row in status["databases"]
            if (users := [user for user in row["applications"] if user in applications])
        ]


def _clusters_in(status: Status, regions: Sequence[str]) -> tuple[str, ...]:
    return tuple(cluster["name"] for cluster in status["clusters"] if cluster["region"] in regions)


def _resolve(status: Status, scopes: Scopes, name: str) -> tuple[str, Scope]:
    """Return the full name, and its clusters and applications. An application wins over a domain of the same name."""
    for row in status["applications"]:
        if row["name"] == name:
            return name, Scope(
                applications=(name,), clusters=tuple(place["cluster"] for place in row["clusters"])
            )
    domains = dict.fromkeys(domain for cluster in status["clusters"] for domain in domains_of(cluster))
    matches = [domain for domain in domains if name in (domain, domain.partition("/")[2])]
    if not matches:
        from failover.cli.suggestions import no_such

        known = {domain if "/" in name else domain.partition("/")[2] for domain in domains}
        known.update(row["name"] for row in status["applications"])
        raise Stop(exit_codes.USAGE, no_such("application or domain", name, known))
    if len({scopes.of_domain(domain).clusters for domain in matches}) > 1:
        raise Stop(exit_codes.USAGE, f"{name!r} may mean {' or '.join(matches)}: use the full name")
    return matches[0], scopes.of_domain(matches[0])


def _within(application: ApplicationRow, clusters: Sequence[str]) -> ApplicationRow:
    """The application's row with the replicas and failures of these clusters only."""
    places = [place for place in application["clusters"] if place["cluster"] in clusters]
    failures = [
        failure for failure in application.get("failures", ()) if failure["cluster"] in ("", *clusters)
    ]
    if failures or any(
        place.get("published") and service_of(place) == ServiceState.FAILING for place in places
    ):
        service = ServiceState.FAILING
    elif any(service_of(place) == ServiceState.SERVING for place in places):
        service = ServiceState.SERVING
    else:
        service = ServiceState.UNVERIFIED
    return {
        **application,
        "clusters": places,
        "failures": failures,
        "service": service.value,
        "ready": sum(place["ready"] or 0 for place in places),
        "wanted": sum(place["wanted"] or 0 for place in places),
        "unread": [place["cluster"] for place in places if place["ready"] is None],
    }
