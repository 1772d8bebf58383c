"""Checks DNSZone documents: fields that each provider needs or does not know, name servers, and endpoints."""

import re
from collections.abc import Iterator, Sequence
from datetime import date
from ipaddress import ip_address
from typing import Any
from urllib.parse import urlsplit

from failover.model.dns_names import absolute_name
from failover.model.reasons import Problem
from failover.model.records import CAPABILITIES
from failover.model.zones import BEST_EFFORT
from failover.policy.compile import Parsed
from failover.policy.lint.paths import check_path

ARC_ENDPOINTS = 5
LISTENER = re.compile(r"arn:[^:]+:globalaccelerator::\d+:accelerator/[^/]+/listener/[^/]+")


def check_zones(items: Sequence[Parsed]) -> Iterator[Problem]:
    """Every problem of all zones."""
    places: dict[tuple[object, ...], str] = {}
    for item in items:
        yield from _check_zone(item)
        name, place = item.document.metadata.name, _hosting_key(item.document.spec)
        if places.setdefault(place, name) != name:
            sentence = (
                f"{place[0]} is already the apex of DNSZone {places[place]} at the same provider. "
                "Two DNSZone documents cannot share a zone, because their fence records, which "
                "identify the current leader, would conflict"
            )
            yield item.marked.problem(("spec", "apex"), sentence)


def _hosting_key(spec: Any) -> tuple[object, ...]:
    """Returns a key for where a zone is hosted. The same apex at different providers gives different keys."""
    primary = (spec.primary.address, spec.primary.port) if spec.primary is not None else ()
    where = (
        spec.hosted_zone,
        spec.project,
        spec.managed_zone,
        spec.zone_id,
        spec.subscription,
        spec.resource_group,
        spec.traffic_manager_profile,
        spec.control_panel,
        spec.listener,
        *primary,
    )
    return (absolute_name(spec.apex), spec.provider, *where)


def _check_zone(item: Parsed) -> Iterator[Problem]:
    spec = item.document.spec
    seen: set[tuple[str, int]] = set()
    for number, server in enumerate(spec.authoritative):
        if (server.address, server.port) in seen:
            path = ("spec", "authoritative", number)
            yield item.marked.problem(path, f"{server.address} port {server.port} is listed twice")
        seen.add((server.address, server.port))
    if not seen and not CAPABILITIES[spec.provider].http_api:
        yield item.marked.problem(("spec",), "authoritative is missing: list the zone's name servers")
    if len(seen) == 1:
        sentence = "has one authoritative server: if it fails, so does the zone"
        yield item.marked.problem(("spec", "authoritative"), sentence, warning=True)
    if not 0.1 <= spec.timeout <= 30:
        yield item.marked.problem(("spec", "timeout"), "must be between 100ms and 30s")
    if spec.patience is not None and not 30 <= spec.patience <= 3600:
        yield item.marked.problem(("spec", "patience"), "must be between 30s and 1h")
    yield from _check_provider_fields(item)
    yield from _check_fence(item)
    yield from check_path(item, ("spec", "tsigKeyFile"), spec.tsig_key_file)
    yield from check_path(item, ("spec", "credentialsFile"), spec.credentials_file)
    yield from _check_endpoint(item, ("spec", "endpoint"), spec.endpoint)
    for region, url in spec.cluster_endpoints.items():
        yield from _check_endpoint(item, ("spec", "clusterEndpoints", region), url or "-")
    if spec.listener and not LISTENER.fullmatch(spec.listener):
        sentence = (
            "is not the ARN of a listener: `aws globalaccelerator list-listeners --region "
            "us-west-2 --accelerator-arn ARN` prints the listener ARNs"
        )
        yield item.marked.problem(("spec", "listener"), sentence)
    if 0 < len(spec.cluster_endpoints) < ARC_ENDPOINTS:
        sentence = "lists fewer than the ARC cluster's five endpoints: list all five, because any of them may be down in an incident"
        yield item.marked.problem(("spec", "clusterEndpoints"), sentence, warning=True)
    dates = {"credentialsExpire": spec.credentials_expire, "credentialsIssued": spec.credentials_issued}
    for field in filter(dates.get, dates):
        try:
            date.fromisoformat(dates[field])
        except ValueError:
            yield item.marked.problem(("spec", field), "must be a date in the format YYYY-MM-DD")


def _check_provider_fields(item: Parsed) -> Iterator[Problem]:
    """Checks that the provider's required fields are set, and that no field of another provider is."""
    spec = item.document.spec
    provider = CAPABILITIES[spec.provider]
    of_some_provider = {name for one in CAPABILITIES.values() for name in (*one.required, *one.optional)}
    written = {
        str(field.alias): getattr(spec, attribute)
        for attribute, field in type(spec).model_fields.items()
        if field.alias in of_some_provider
    }
    for name in provider.required:
        if not written[name]:
            yield item.marked.problem(("spec",), f"{name} is missing: a zone at {spec.provider} needs it")
    for name, value in written.items():
        if value and name not in (*provider.required, *provider.optional):
            owners = [one.provider for one in CAPABILITIES.values() if name in (*one.required, *one.optional)]
            sentence = f"does not apply to {spec.provider}, only to {' and '.join(filter(None, (', '.join(owners[:-1]), owners[-1])))}"
            yield item.marked.problem(("spec", name), sentence)


def _check_fence(item: Parsed) -> Iterator[Problem]:
    """Requires an explicit `fence` setting if the provider does not guarantee to reject a former leader's changes."""
    spec = item.document.spec
    if CAPABILITIES[spec.provider].switch and spec.fence != BEST_EFFORT:
        yield item.marked.problem(
            ("spec", "fence") if spec.fence else ("spec",),
            f"{spec.provider} has no conditional writes, so a controller that stalled and lost its leadership "
            "can still change the traffic routing: accept that with `fence: best-effort`",
        )
    elif CAPABILITIES[spec.provider].fence_inferred and spec.fence is None:
        yield item.marked.problem(
            ("spec",),
            f"fence is missing: {spec.provider} may accept a DNS change from a controller that is no longer the "
            "leader. Write `fence: best-effort` to accept that risk. Change it to `fence: selftested` once "
            f"`failover dns selftest {item.document.metadata.name}` has passed",
        )


def _check_endpoint(item: Parsed, path: tuple[str, ...], text: str) -> Iterator[Problem]:
    """Checks that an API endpoint is an HTTPS URL, or an HTTP URL with a loopback address."""
    if not text:
        return
    try:
        found = urlsplit(text)
        host = found.hostname or ""
        fine = found.scheme == "https" or (found.scheme == "http" and ip_address(host).is_loopback)
    except ValueError:
        host, fine = "", False
    if not host or not fine:
        yield item.marked.problem(
            path, "must be an https URL, or an http URL with a loopback address (127.0.0.1)"
        )
