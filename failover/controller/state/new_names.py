"""Says which DNS names of an application are new, so that a missing certificate is no failure yet.

Everything follows from the journal and the zones, so a new leader continues with the same deadline.
"""

from collections.abc import Collection
from datetime import timedelta

from failover.controller.state.context import Context
from failover.health.checks.first_certificate import excused, fails_in_tls
from failover.model.checks import host_of
from failover.model.dns_names import absolute_name
from failover.model.observation import Observation
from failover.model.policy import Application
from failover.model.records import WIRE_TYPES, RecordType
from failover.model.values import replace

ISSUANCE = timedelta(minutes=10)
"""How long after its deploy a name may lack its certificate. An issuer's resolver may have cached that the name is missing."""
OVERDUE_MAX = timedelta(days=1)
"""An older name that has never shown a valid certificate is taken to be meant that way, unless a `probe` says otherwise."""


def never_published(context: Context, application: Application) -> set[str]:
    """The absolute names that no zone holds and no run has written. A name in an unread zone may exist."""
    missing, existing = set[str](), set[str]()
    for entry in application.dns:
        name, zone = absolute_name(entry.name), context.observed.zones.get(entry.zone)
        is_steered = entry.record_type is RecordType.STEERED  # its owner publishes it, and no deploy does
        exists = is_steered or zone is None or any(zone.find(name, kind) for kind in WIRE_TYPES)
        (existing if exists else missing).add(name)
    missing -= existing
    return missing and missing - {record_set.key[0] for record_set in context.history.written}


def is_unpublished(context: Context, application: Application) -> bool:
    """Whether the application has DNS names, and none was ever published. It then has no clients."""
    missing = never_published(context, application)
    return bool(missing) and all(absolute_name(entry.name) in missing for entry in application.dns)


def new_names(context: Context, application: Application, within: timedelta = timedelta()) -> set[str]:
    """The names that were never published, that a deploy is creating, or that one has created `within` this time."""
    oldest = context.now().wall - within
    created = context.history.first_publications.get(application.name, {})
    recent = {name for name, at in created.items() if at is None or at > oldest}
    return recent | never_published(context, application)


def overdue_hosts(context: Context, application: Application) -> frozenset[str]:
    """The hosts of lately created names whose time for getting a certificate is over."""
    created = context.history.first_publications.get(application.name, {})
    return frozenset(
        host_of(name)
        for name, at in created.items()
        if at is not None and ISSUANCE <= context.now().wall - at < OVERDUE_MAX
    )


def is_among(host: str, names: Collection[str]) -> bool:
    """Whether one of these absolute names is the host, or a wildcard for it."""
    name = absolute_name(host)
    return name in names or f"*.{name.partition('.')[2]}" in names


def excuse_new_name(context: Context, observation: Observation) -> Observation:
    """Turns a vantage's certificate error for a new name into no evidence, so that nothing moves or pages because of it."""
    name = observation.subject.application
    if name is None or not fails_in_tls(observation):
        return observation
    application = next((one for one in context.policy.applications if one.name == name), None)
    if application is None or not (names := new_names(context, application, ISSUANCE)):
        return observation
    probe = None if observation.name else context.probe_of(observation.subject)
    host = probe.server_name if probe else observation.name
    if not host or not is_among(host, names):
        return observation
    return replace(excused(observation), awaits_certificate=True)
