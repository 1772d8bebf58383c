"""Which requests Ingresses and HTTPRoutes lead to pods."""

from typing import Any

import pytest

from failover.kube.joining.routes import IngressRoute, example_path, routes_of
from tests.federation.newcomer import thing

SERVICES = [
    thing("v1", "Service", "shop/web", spec={"selector": {"app": "web", "rollouts-pod-template-hash": "1"}}),
    thing("v1", "Service", "shop/alias", spec={"type": "ExternalName"}),
]
LISTENERS = [
    {"name": "plain", "protocol": "HTTP", "port": 80},
    {"name": "secure", "protocol": "HTTPS", "port": 8443, "hostname": "*.example.test"},
    {"name": "exact", "protocol": "HTTPS", "port": 443, "hostname": "shop.example.test"},
    {"name": "database", "protocol": "TCP", "port": 5432},
]


def backend(service: str = "web") -> dict[str, Any]:
    return {"service": {"name": service, "port": {"number": 80}}}


def rule(host: str, path: str = "/", service: str = "web") -> dict[str, Any]:
    return {"host": host, "http": {"paths": [{"path": path, "backend": backend(service)}]}}


def urls(routes: list[IngressRoute]) -> list[str]:
    return [
        f"{'https' if one.tls else 'http'}://{one.host}:{one.port}{one.path}"
        for one in (route.request for route in routes if route.declared)
    ]


@pytest.mark.parametrize(
    ("pattern", "path"),
    [
        ("/", "/"),
        ("/index.html", "/index.html"),
        ("/*", "/"),
        ("/.*", "/"),
        ("^/api/.*$", "/api/"),
        ("/api(/|$)(.*)", "/api"),
        ("/v[0-9]+/items", None),
        ("/api/.+", None),
        ("/broken(", None),
        ("relative", None),
    ],
)
def test_a_path_is_derived_only_if_its_rule_matches_it(pattern: str, path: str | None) -> None:
    assert example_path(pattern) == path


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"rules": [rule("a.test")]}, ["http://a.test:80/"]),
        (
            {"tls": [{"hosts": ["*.a.test"]}], "rules": [rule("www.a.test", "/x"), rule("b.test")]},
            ["https://www.a.test:443/x", "http://b.test:80/"],
        ),
        ({"tls": [{"secretName": "any"}], "rules": [rule("a.test")]}, ["https://a.test:443/"]),
        ({"defaultBackend": backend()}, ["http://:80/"]),
        ({"tls": [{"hosts": ["a.test"]}], "defaultBackend": backend()}, ["https://a.test:443/"]),
        ({"rules": [rule("a.test", service="alias"), rule("a.test", service="missing")]}, []),
    ],
)
def test_the_requests_of_an_ingress(spec: dict[str, Any], expected: list[str]) -> None:
    ingress = thing("networking.k8s.io/v1", "Ingress", "shop/web", spec=spec)
    assert urls(routes_of(services=SERVICES, ingresses=[ingress])) == expected


def of_http_route(parent: dict[str, Any], **spec: Any) -> list[IngressRoute]:
    status = {"addresses": [{"type": "Hostname", "value": "gateway.example.test"}]}
    gateway = thing("v1", "Gateway", "edge/main", spec={"listeners": LISTENERS}, status=status)
    spec = {"rules": [{"backendRefs": [{"name": "web"}]}], **spec}
    spec["parentRefs"] = [{"name": "main", "namespace": "edge", **parent}]
    route = thing("v1", "HTTPRoute", "shop/web", spec=spec)
    return routes_of(services=SERVICES, http_routes=[route], gateways=[gateway])


@pytest.mark.parametrize(
    ("parent", "hostnames", "expected"),
    [
        ({}, ["a.example.test"], ["http://a.example.test:80/", "https://a.example.test:8443/"]),
        ({"sectionName": "exact"}, [], ["https://shop.example.test:443/"]),
        ({"port": 443}, ["*.example.test"], ["https://shop.example.test:443/"]),
        ({"sectionName": "secure"}, ["example.test", "other.test"], []),
        ({"sectionName": "database"}, [], []),
        ({"namespace": "shop"}, [], []),
        ({"group": "", "kind": "Service"}, [], []),
    ],
)
def test_an_http_route_has_the_hosts_and_ports_of_its_listeners(
    parent: dict[str, Any], hostnames: list[str], expected: list[str]
) -> None:
    assert urls(of_http_route(parent, hostnames=hostnames)) == expected


def test_only_matches_that_a_plain_get_request_meets_count() -> None:
    matches = [
        {"path": {"value": "/post"}, "method": "POST"},
        {"path": {"value": "/canary"}, "headers": [{"name": "canary", "value": "yes"}]},
        {"path": {"type": "RegularExpression", "value": "/items/.*"}},
    ]
    rules = [
        {"matches": matches, "backendRefs": [{"name": "web"}]},
        {"backendRefs": [{"name": "web", "weight": 0}]},
        {"filters": [{"type": "RequestRedirect"}]},
    ]
    (route,) = of_http_route({"sectionName": "exact"}, rules=rules)
    assert (route.request.path, route.addresses, route.selector) == (
        "/items/",
        ("gateway.example.test",),
        {"app": "web"},
    )
