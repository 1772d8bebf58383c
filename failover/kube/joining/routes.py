"""Lists the requests that a cluster's Ingresses and HTTPRoutes route to its pods. `failover init` derives probes from them."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from failover.kube.joining.owner import OwnedCluster

Item = Mapping[str, Any]
ObjectsByName = Mapping[tuple[str, str], Item]
"""Objects by their namespace and name."""
GATEWAY_GROUP = "gateway.networking.k8s.io"
ROLLOUT_HASH = "rollouts-pod-template-hash"
"""Argo Rollouts adds this label to the selector of a Service and to the pods, but not to their template."""
PLAIN_PATH = re.compile(r"/(?:[\w~%/:@=,-]|\.(?![*+?{]))*", re.ASCII)
"""The part of a path before the first character that has a meaning in a regular expression."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RouteRequest:
    """A GET request. `host` is "" for a route that takes every host, and may be a wildcard such as `*.example.com`."""

    tls: bool
    port: int
    host: str
    path: str


@dataclass(frozen=True, slots=True, kw_only=True)
class IngressRoute:
    """A request that leads to the pods which `selector` matches in `namespace`.

    `source` names the object, such as "Ingress shop/web". `addresses` are the IP addresses or host names in the status of the
    Ingress or Gateway. `declared` is False for a guess: HTTPS at an Ingress without `tls`, whose load balancer may have the certificate.
    """

    source: str
    namespace: str
    selector: Mapping[str, str]
    request: RouteRequest
    addresses: tuple[str, ...]
    declared: bool = True


async def read_routes(cluster: OwnedCluster) -> list[IngressRoute]:
    """All routes of a cluster, except those of kinds that its owner may not list. Raises TargetError."""
    ingresses = await cluster.items("/apis/networking.k8s.io/v1/ingresses") or []
    http_routes = await _list_gateway_objects(cluster, "httproutes")
    if not ingresses and not http_routes:
        return []
    return routes_of(
        services=await cluster.items("/api/v1/services") or [],
        ingresses=ingresses,
        http_routes=http_routes,
        gateways=await _list_gateway_objects(cluster, "gateways"),
    )


async def _list_gateway_objects(cluster: OwnedCluster, plural: str) -> list[dict[str, Any]]:
    for version in ("v1", "v1beta1"):
        if found := await cluster.items(f"/apis/{GATEWAY_GROUP}/{version}/{plural}"):
            return found
    return []


def routes_of(
    *,
    services: Sequence[Item],
    ingresses: Sequence[Item] = (),
    http_routes: Sequence[Item] = (),
    gateways: Sequence[Item] = (),
) -> list[IngressRoute]:
    """The routes of these objects. A rule whose Service is missing, or has no selector, gives none."""
    known_services, known_gateways = _by_name(services), _by_name(gateways)
    return [
        *(one for item in ingresses for one in _routes_of_ingress(item, known_services)),
        *(one for item in http_routes for one in _routes_of_http_route(item, known_services, known_gateways)),
    ]


def _by_name(items: Sequence[Item]) -> ObjectsByName:
    return {(one["metadata"]["namespace"], one["metadata"]["name"]): one for one in items}


def _selector(services: ObjectsByName, namespace: str, name: str) -> dict[str, str]:
    selector = (services.get((namespace, name), {}).get("spec") or {}).get("selector") or {}
    return {key: value for key, value in selector.items() if key != ROLLOUT_HASH}


def example_path(pattern: str) -> str | None:
    """A path that a rule matches: `/api` for `/api(/|$)(.*)`, and `/` for `/*`. None if there is no obvious one, as for `/v[0-9]+`."""
    plain = PLAIN_PATH.match(pattern.removeprefix("^") or "/")
    try:
        return plain[0] if plain and re.match(pattern, plain[0]) else None
    except re.error:
        return None


def _host_matches(pattern: str, host: str) -> bool:
    return pattern == host or (pattern.startswith("*.") and host.endswith(pattern[1:]))


# -- Ingress -----------------------------------------------------------------------------------------------------------


def _routes_of_ingress(item: Item, services: ObjectsByName) -> Iterator[IngressRoute]:
    namespace, spec = item["metadata"]["namespace"], item.get("spec") or {}
    reported = ((item.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    addresses = tuple(filter(None, (one.get("ip") or one.get("hostname") for one in reported)))
    ports = [
        int(port["port"])
        for one in reported
        for port in one.get("ports") or ()
        if port.get("protocol", "TCP") == "TCP"
    ]
    certified = [host for one in spec.get("tls") or () for host in one.get("hosts") or ("",)]
    for host, path, backend in _ingress_rules(spec):
        if not (selector := _selector(services, namespace, (backend.get("service") or {}).get("name", ""))):
            continue
        for name in (host,) if host else certified or ("",):
            has_tls = any(not one or _host_matches(one, name) for one in certified)
            for tls in (True,) if has_tls else (False, True):
                for port in _ingress_ports(ports, tls=tls):
                    yield IngressRoute(
                        source=f"Ingress {namespace}/{item['metadata']['name']}",
                        namespace=namespace,
                        selector=selector,
                        request=RouteRequest(tls=tls, port=port, host=name, path=path),
                        addresses=addresses,
                        declared=tls == has_tls,
                    )


def _ingress_rules(spec: Item) -> Iterator[tuple[str, str, Item]]:
    """The host, the path and the backend of each rule."""
    default = spec.get("defaultBackend")
    rules: Sequence[Item] = spec.get("rules") or ({},)
    for rule in rules:
        paths = (rule.get("http") or {}).get("paths") or ()
        for one in paths:
            if path := example_path(one.get("path") or "/"):
                yield rule.get("host") or "", path, one.get("backend") or {}
        if default and not any((one.get("path") or "/") == "/" for one in paths):
            yield rule.get("host") or "", "/", default


def _ingress_ports(reported: Sequence[int], *, tls: bool) -> list[int]:
    """An Ingress listens on 80 and 443, unless its status lists other ports instead."""
    usual = 443 if tls else 80
    return [usual] if not reported or usual in reported else sorted(set(reported) - {80, 443})


# -- HTTPRoute ---------------------------------------------------------------------------------------------------------


def _routes_of_http_route(
    item: Item, services: ObjectsByName, gateways: ObjectsByName
) -> Iterator[IngressRoute]:
    namespace, spec = item["metadata"]["namespace"], item.get("spec") or {}
    rules = list(_http_route_rules(spec, namespace, services))
    for gateway, listener in _listeners(spec, namespace, gateways):
        addresses = tuple(one["value"] for one in (gateway.get("status") or {}).get("addresses") or ())
        tls, port = listener["protocol"] == "HTTPS", int(listener["port"])
        for host in _shared_hosts(spec.get("hostnames") or (), listener.get("hostname") or ""):
            for path, backend_namespace, selector in rules:
                yield IngressRoute(
                    source=f"HTTPRoute {namespace}/{item['metadata']['name']}",
                    namespace=backend_namespace,
                    selector=selector,
                    request=RouteRequest(tls=tls, port=port, host=host, path=path),
                    addresses=addresses,
                )


def _listeners(spec: Item, namespace: str, gateways: ObjectsByName) -> Iterator[tuple[Item, Item]]:
    """The HTTP and HTTPS listeners that the route's `parentRefs` name, each with its Gateway."""
    for parent in spec.get("parentRefs") or ():
        if (parent.get("group", GATEWAY_GROUP), parent.get("kind", "Gateway")) != (GATEWAY_GROUP, "Gateway"):
            continue
        gateway = gateways.get((parent.get("namespace") or namespace, parent["name"]), {})
        for listener in (gateway.get("spec") or {}).get("listeners") or ():
            if (
                listener["protocol"] in ("HTTP", "HTTPS")
                and parent.get("sectionName") in (None, listener["name"])
                and parent.get("port") in (None, listener["port"])
            ):
                yield gateway, listener


def _shared_hosts(of_route: Sequence[str], of_listener: str) -> list[str]:
    """The Gateway API's hostname intersection: of two names that match, the more precise one counts."""
    if not of_route or not of_listener:
        return list(of_route) or [of_listener]
    return [
        host if _host_matches(of_listener, host) else of_listener
        for host in of_route
        if _host_matches(of_listener, host) or _host_matches(host, of_listener)
    ]


def _http_route_rules(
    spec: Item, namespace: str, services: ObjectsByName
) -> Iterator[tuple[str, str, Mapping[str, str]]]:
    """The path of each match that a plain GET request meets, with the namespace and the selector of each of its Services."""
    for rule in spec.get("rules") or ():
        matches: Sequence[Item] = rule.get("matches") or ({},)
        paths = [
            example_path((match.get("path") or {}).get("value") or "/")
            for match in matches
            if match.get("method", "GET") == "GET"
            and not match.get("headers")
            and not match.get("queryParams")
        ]
        for backend in rule.get("backendRefs") or ():
            where = backend.get("namespace") or namespace
            selector = _selector(services, where, backend["name"])
            if selector and backend.get("kind", "Service") == "Service" and backend.get("weight") != 0:
                yield from ((path, where, selector) for path in paths if path)
