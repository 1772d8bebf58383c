"""`failover init` tries an application's probe at real servers on loopback, and writes it only if it passes at all of them."""

import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.cli.membership.application_probe import ProposedProbe, propose_probe
from failover.cli.membership.first_policies import probe_text
from failover.kube.joining.routes import IngressRoute, RouteRequest
from failover.kube.joining.survey import SurveyedWorkload
from failover.model.policy import WorkloadRef
from failover.probes.tls import context_for
from tests.probes.servers import HOST, Authority, site

SHOP = "shop.example.test"
WEB = SurveyedWorkload(
    ref=WorkloadRef(object_kind="Deployment", namespace="shop", name="web"),
    replicas=2,
    pod_labels={"app": "web"},
)
IN_BOTH = {"east": [WEB], "west": [WEB]}


@pytest.fixture
def authority(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Authority]:
    """A CA that this machine trusts."""
    made = Authority()
    (tmp_path / "ca.pem").write_text(made.pem)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    context_for.cache_clear()
    yield made
    context_for.cache_clear()


def route(port: int, *, tls: bool = False, host: str = SHOP, path: str = "/", **changes: Any) -> IngressRoute:
    request = RouteRequest(tls=tls, port=port, host=host, path=path)
    made = IngressRoute(
        source="Ingress shop/web",
        namespace="shop",
        selector={"app": "web"},
        request=request,
        addresses=(HOST,),
    )
    return replace(made, **changes)


async def in_both(*routes: IngressRoute) -> ProposedProbe:
    return await propose_probe(IN_BOTH, dict.fromkeys(IN_BOTH, routes))


def written(proposal: ProposedProbe) -> Any:
    return (yaml.safe_load(probe_text(proposal)) or {}).get("probe")


async def test_a_probe_that_passes_everywhere_is_written(authority: Authority) -> None:
    async with site(authority.server("*.example.test")) as server:
        proposal = await in_both(route(server.port, tls=True, host="*.example.test", path="/api"))
    name = "probe.example.test"
    assert written(proposal) == {"kind": "https", "port": server.port, "serverName": name, "path": "/api"}
    assert [(one.host, one.path) for one in server.asked] == [(name, "/api")] * 2
    assert server.names == [name] * 2


@pytest.mark.parametrize(
    ("certificate", "why"),
    [
        ("other name", "another host name"),
        ("expired", "the certificate has expired"),
        ("private", "name a private CA in `caFile`"),
    ],
)
async def test_a_bad_certificate_makes_it_a_comment_although_plain_http_passes(
    authority: Authority, certificate: str, why: str
) -> None:
    issuer = Authority() if certificate == "private" else authority
    name = "other.example.test" if certificate == "other name" else SHOP
    async with site(issuer.server(name, expired=certificate == "expired")) as secure, site() as plain:
        proposal = await in_both(route(plain.port), route(secure.port, tls=True))
    assert written(proposal) is None
    assert why in probe_text(proposal)
    assert f"# probe: {{kind: https, port: {secure.port}, serverName: {SHOP}, path: /}}" in probe_text(
        proposal
    )


@pytest.mark.parametrize("status", [302, 401, 404, 503])
async def test_only_a_2xx_answer_passes(status: int) -> None:
    async with site(status=status) as server:
        proposal = await in_both(route(server.port))
    assert written(proposal) is None
    assert f"west: at {HOST}, the answer was HTTP {status}" in probe_text(proposal)


async def test_the_comment_names_only_the_clusters_that_fail() -> None:
    workloads = {name: [WEB] for name in ("east", "south", "west")} | {"standby": [replace(WEB, replicas=0)]}
    async with site() as server:
        routes = {"east": [route(server.port)], "south": [route(server.port, addresses=())]}
        proposal = await propose_probe(workloads, routes)
    assert written(proposal) is None
    south, west = proposal.findings
    assert re.match(r"south: .*no address.* Ingress shop/web$", south)
    assert west.startswith("west: no Ingress or HTTPRoute")


async def test_the_next_rule_is_tried_and_a_host_of_one_cluster_is_not_chosen() -> None:
    async with site(status=404) as root, site() as api:
        shared = [route(root.port), route(api.port, path="/api", addresses=("localhost",))]
        routes = {name: [route(api.port, host=f"{name}.test"), *shared] for name in IN_BOTH}
        proposal = await propose_probe(IN_BOTH, routes)
    assert written(proposal) == {"kind": "http", "port": api.port, "host": SHOP, "path": "/api"}


async def test_a_route_to_other_pods_gives_no_probe() -> None:
    async with site() as server:
        proposal = await in_both(
            route(server.port, selector={"app": "grafana"}), route(server.port, namespace="other")
        )
    assert (proposal.probe, server.asked) == (None, [])


async def test_an_application_that_scales_to_zero_in_one_cluster_gets_no_request() -> None:
    workloads = {"east": [WEB], "west": [replace(WEB, scales_to_zero=True)]}
    async with site() as server:
        proposal = await propose_probe(workloads, {name: [route(server.port)] for name in workloads})
    assert (proposal.probe, server.peers) == (None, [])
    assert "web can scale to zero" in probe_text(proposal)
