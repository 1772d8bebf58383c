"""Proposes an application's health `probe` for `failover init`, based on the Ingresses and HTTPRoutes that lead to its pods.

Each candidate request is tried in every cluster that runs the application. A failing probe can later move traffic away, so
`init` writes only a probe that has passed everywhere.
"""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from failover.cli.membership.endpoint import private_ranges, with_resolved_name
from failover.cli.membership.probe import TIMEOUT_S
from failover.kube.joining.owner import ServiceEndpoint, endpoint_from_addresses
from failover.kube.joining.routes import IngressRoute, RouteRequest
from failover.kube.joining.survey import SurveyedWorkload
from failover.model.addresses import is_address
from failover.model.ids import ClusterName, Subject
from failover.model.observation import Outcome, ProbeDefinition, ProbeKind, ProbeResult, Signal
from failover.model.text import join_abbreviated
from failover.probes import ProberSet

REQUESTS_MAX = 6
"""How many of an application's requests are tried, the most promising first."""
APPLICATIONS_AT_ONCE = 16
FAILURES = {
    Outcome.TIMEOUT: f"no answer within {TIMEOUT_S:.0f} s",
    Outcome.REFUSED: "the connection was refused",
    Outcome.RESET: "the connection was closed without an answer",
    Outcome.TLS: "the TLS handshake failed",
    Outcome.LOCAL: "this machine cannot send a probe to that address",
}
CERTIFICATE_FAILURES = {
    "mismatch": "the certificate is for another host name",
    "has expired": "the certificate has expired",
    "CERTIFICATE_VERIFY_FAILED": "this machine does not trust the certificate; name a private CA in `caFile`",
}
"""Messages, keyed by a phrase in OpenSSL's error."""

RunningByCluster = Mapping[str, Collection[SurveyedWorkload]]
"""The workloads of one application, by cluster."""
Routes = Mapping[str, Sequence[IngressRoute]]
"""Ingress routes, by cluster."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ProposedProbe:
    """A candidate probe, and the result of trying it.

    `probe`: the fields for the policy, or None if none could be derived. `source`: the Ingress or HTTPRoute it came from.
    `findings`: messages that say where it passed, or where and why it did not.
    """

    findings: tuple[str, ...]
    probe: Mapping[str, Any] | None = None
    source: str = ""
    passes: bool = False


async def propose_probes(
    applications: Mapping[str, RunningByCluster], routes: Routes
) -> dict[str, ProposedProbe]:
    turns = asyncio.Semaphore(APPLICATIONS_AT_ONCE)

    async def propose(workloads: RunningByCluster) -> ProposedProbe:
        async with turns:
            return await propose_probe(workloads, routes)

    return dict(zip(applications, await asyncio.gather(*map(propose, applications.values())), strict=True))


async def propose_probe(workloads: RunningByCluster, routes: Routes) -> ProposedProbe:
    """The first probe that passes in every cluster with replicas. Otherwise the one that passes in most of them."""
    if idle := sorted({one.ref.name for found in workloads.values() for one in found if one.scales_to_zero}):
        return ProposedProbe(
            findings=(
                f"workload {join_abbreviated(idle)} can scale to zero, and probe requests would prevent that",
            )
        )
    serving = {
        cluster: routes_to(found, routes.get(cluster, ()))
        for cluster, found in sorted(workloads.items())
        if any(one.replicas for one in found)
    }
    if not serving:
        return ProposedProbe(findings=("no cluster runs a replica",))
    failed: list[ProposedProbe] = []
    for route in _most_promising(serving):
        tried = await asyncio.gather(*(_try_request(route.request, found) for found in serving.values()))
        passes = all(passed for passed, _ in tried)
        findings = tuple(
            f"{cluster}: {sentence}"
            for cluster, (passed, sentence) in zip(serving, tried, strict=True)
            if passed == passes
        )
        proposal = ProposedProbe(
            findings=findings, probe=_fields(route.request), source=route.source, passes=passes
        )
        if passes:
            return proposal
        failed.append(proposal)
    no_route = ProposedProbe(
        findings=("found no Ingress or HTTPRoute that routes a plain GET request to these workloads",)
    )
    return min(failed, key=lambda one: len(one.findings), default=no_route)


def routes_to(
    workloads: Collection[SurveyedWorkload], routes: Sequence[IngressRoute]
) -> dict[RouteRequest, IngressRoute]:
    """Return the routes to these workloads' pods. If two routes match a request, prefer one with an address."""
    return {
        route.request: route
        for route in sorted(routes, key=lambda route: bool(route.addresses))
        if any(
            route.namespace == one.ref.namespace and route.selector.items() <= one.pod_labels.items()
            for one in workloads
        )
    }


def _most_promising(serving: Mapping[str, Mapping[RouteRequest, IngressRoute]]) -> list[IngressRoute]:
    """Return the routes worth trying, best first: those that most clusters have, then exact hosts, short paths and HTTPS.

    Plain HTTP is left out where a route declares HTTPS for the same host: it would pass while clients fail on the certificate.
    """
    routes = {request: route for found in serving.values() for request, route in found.items()}
    secure = {one.host for one, route in routes.items() if one.tls and route.declared}

    def rank(one: RouteRequest) -> tuple[object, ...]:
        lacking = sum(one not in found for found in serving.values())
        vague = (not one.host, one.host.startswith("*"))
        return (
            lacking,
            vague,
            len(one.path),
            not routes[one].declared,
            not one.tls,
            len(one.host),
            repr(one),
        )

    wanted = (one for one in routes if one.tls or one.host not in secure)
    return [routes[one] for one in sorted(wanted, key=rank)[:REQUESTS_MAX]]


def _host(request: RouteRequest) -> str:
    """A wildcard is requested as `probe.example.com`, as vantages do for a wildcard DNS name."""
    return request.host.replace("*", "probe")


def _fields(request: RouteRequest) -> dict[str, Any]:
    named = {"serverName" if request.tls else "host": _host(request)} if request.host else {}
    return {"kind": "https" if request.tls else "http", "port": request.port, **named, "path": request.path}


async def _try_request(
    request: RouteRequest, routes: Mapping[RouteRequest, IngressRoute]
) -> tuple[bool, str]:
    """Whether the request passes in one cluster, and a sentence that says where it went and what came back."""
    if (route := routes.get(request)) is None:
        return False, "no Ingress or HTTPRoute routes this request to the application"
    if not route.addresses:
        return False, f"Kubernetes reports no address to probe for {route.source}"
    addresses = [one for one in route.addresses if is_address(one)] or route.addresses[:1]
    if is_address(addresses[0]):
        way_in = endpoint_from_addresses(addresses, "", request.port)
    else:
        way_in, _ = await with_resolved_name(ServiceEndpoint(hostname=addresses[0], port=request.port))
        if not way_in.resolved:
            return False, f"{way_in.hostname} does not resolve on this machine"
    result = await _send(request, way_in)
    if result.outcome.is_success:
        return True, f"passed at {join_abbreviated(addresses)}"
    return False, f"at {join_abbreviated(addresses)}, {_describe_failure(result)}"


async def _send(request: RouteRequest, way_in: ServiceEndpoint) -> ProbeResult:
    first, *others = (*way_in.ipv4, *way_in.ipv6, *way_in.resolved)
    host = _host(request) or way_in.hostname
    prober = ProberSet(allow_cidrs=tuple(private_ranges(way_in)))
    try:
        return await prober.probe(
            ProbeDefinition(
                subject=Subject(cluster=ClusterName("")),
                signal=Signal.DATA_PLANE,
                probe=ProbeKind.HTTPS if request.tls else ProbeKind.HTTP,
                address=first,
                more_addresses=tuple(others),
                port=request.port,
                server_name=host,
                host=host,
                path=request.path,
                interval_s=TIMEOUT_S,
                timeout_s=TIMEOUT_S,
            )
        )
    finally:
        await prober.close()


def _describe_failure(result: ProbeResult) -> str:
    if result.detail.startswith("HTTP "):
        return f"the answer was {result.detail}"
    general = FAILURES.get(result.outcome, "the answer was not HTTP")
    known = CERTIFICATE_FAILURES if result.outcome is Outcome.TLS else {}
    return next((sentence for words, sentence in known.items() if words in result.error), general)
