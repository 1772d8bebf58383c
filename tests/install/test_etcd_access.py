"""When the Service gets etcd's ports. The clusters are only answers, and no address is contacted."""

from typing import Any

import pytest
import yaml

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.cli.install import clouds, etcd_access
from failover.cli.install.site import CORE, Data, Site
from failover.model.errors import LocalFault
from failover.rendering.releases import render_chart
from tests.install.test_choices import AUTO_MODE, GKE, site_with
from tests.install.test_parts import LIMITED, THREE

PUBLIC = "93.184.216.34"
INTERNAL = {"annotations": clouds.INTERNAL["GKE"]}
PUBLIC_NODE = {
    "/api/v1/nodes": {
        "items": [{"metadata": {}, "status": {"addresses": [{"type": "ExternalIP", "address": PUBLIC}]}}]
    }
}
OPEN, WAITS, REFUSED = "open", "waits", "refused"


def balancer(*hosts: str, ports: tuple[str, ...] = ("api",)) -> Data:
    ingress = [{"hostname" if host.endswith(".test") else "ip": host} for host in hosts]
    spec = {"ports": [{"name": name} for name in ports]}
    return {f"{CORE}/services/failover": {"spec": spec, "status": {"loadBalancer": {"ingress": ingress}}}}


def running(*hosts: str) -> Data:
    return balancer(*hosts, ports=("api", "etcd", "peer"))


def stated(access: str) -> Data:
    return {"annotations": {etcd_access.ANNOTATION: access}}


def decided(cluster: Data, service: Data, before: Data, *, accepts_public: bool = False) -> Site:
    values = {"etcd": {"enabled": True}, "service": service}
    site = site_with(cluster, values=values, printed={"service": before})
    if f"{CORE}/services/failover" in cluster or "address" in service:
        site.address = {"host": "known"}
    etcd_access.decide([site], accepts_public=accepts_public)
    return site


def outcome(site: Site) -> str:
    try:
        etcd_access.refuse_exposure([site], "")
    except Stop as stop:
        is_named = stop.code == exit_codes.REFUSED and "--public-etcd" in stop.sentence
        return REFUSED if is_named else stop.sentence
    return WAITS if etcd_access.access_of(site) == "closed" else OPEN


@pytest.mark.parametrize(
    ("cluster", "service", "expected"),
    [
        ({}, {}, WAITS),
        ({}, INTERNAL, WAITS),
        ({}, {"address": "10.0.0.1"}, REFUSED),
        (balancer("10.77.0.21"), {}, OPEN),
        (balancer("10.77.0.21", PUBLIC), {}, REFUSED),
        (balancer("10.77.0.21") | PUBLIC_NODE, {}, REFUSED),
        (balancer("lb.example.test"), {}, REFUSED),
        (balancer(PUBLIC), stated("checked"), REFUSED),
        (balancer(PUBLIC), stated("private"), OPEN),
        (GKE, {}, REFUSED),
        (AUTO_MODE, {"annotations": clouds.NLB_BY_AUTO_MODE}, REFUSED),
        (GKE, LIMITED, OPEN),
        (GKE, {"loadBalancerSourceRanges": ["10.0.0.0/8", "::/0"]}, REFUSED),
        (GKE, {"loadBalancerSourceRanges": ["0.0.0.0/1", "128.0.0.0/1"]}, REFUSED),
        (GKE, {"loadBalancerSourceRanges": ["fc00::/7"]}, OPEN),
        (GKE, INTERNAL, OPEN),
        (GKE | balancer(PUBLIC), INTERNAL, REFUSED),
        (GKE, {"annotations": clouds.INTERNAL["AKS"]}, REFUSED),
        ({}, {"type": "NodePort", "address": "fd00::1"}, OPEN),
        ({}, {"type": "NodePort", "address": "node.example.test"}, REFUSED),
        (PUBLIC_NODE, {"type": "NodePort", "address": "10.0.0.1"}, REFUSED),
    ],
)
def test_new_ports_open_only_behind_a_shield_or_by_name(cluster: Data, service: Data, expected: str) -> None:
    site = decided(cluster, service, service)
    assert outcome(site) == expected
    assert "Warning" not in "".join(etcd_access.plan_sentences([site]))
    assert outcome(decided(cluster, service, service, accepts_public=True)) == OPEN


@pytest.mark.parametrize(
    ("cluster", "before", "service", "expected"),
    [
        (GKE | running(PUBLIC), {}, {}, OPEN),
        (running("lb.example.test"), stated("public"), {}, OPEN),
        (GKE | running(PUBLIC), {}, INTERNAL, OPEN),
        (GKE | running(PUBLIC), LIMITED, {}, REFUSED),
        (GKE | running("10.0.0.1"), INTERNAL, {}, REFUSED),
        (running("10.0.0.1"), {"annotations": {"lb.example.test/internal": "true"}}, {}, REFUSED),
        (GKE, stated("checked"), stated("checked"), REFUSED),
    ],
)
def test_an_upgrade_keeps_its_ports_but_loses_no_shield(
    cluster: Data, before: Data, service: Data, expected: str
) -> None:
    assert outcome(decided(cluster, service, before)) == expected


def test_a_public_etcd_that_stays_open_is_named() -> None:
    (sentence,) = etcd_access.plan_sentences([decided(running(PUBLIC), {}, {})])
    assert sentence.startswith("Warning: etcd in east ")


@pytest.mark.usefixtures("renderers")
def test_the_chart_alone_opens_nothing() -> None:
    def has_etcd_ports(**values: Any) -> bool:
        objects = yaml.safe_load_all(
            render_chart({"controllers": THREE, "etcd": {"enabled": True}, **values})
        )
        (service,) = [item for item in objects if item and item.get("spec", {}).get("type") == "LoadBalancer"]
        return bool({2379, 2380} & {port["port"] for port in service["spec"]["ports"]})

    for service in ({}, {"loadBalancerSourceRanges": ["10.0.0.0/8", "0.0.0.0/0"]}):
        with pytest.raises(LocalFault, match="open to the internet"):
            has_etcd_ports(service=service)
    assert not has_etcd_ports(servicesOnly=True)
    assert has_etcd_ports(service=LIMITED)
    for access in etcd_access.EtcdAccess:
        assert has_etcd_ports(service=stated(access.value)) == (access != "closed")
