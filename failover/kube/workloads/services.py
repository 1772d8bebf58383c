"""Finds the Services that select the pods of a workload, and their outside addresses."""

from collections.abc import Mapping, Sequence

from msgspec import field

from failover.kube.reading.shapes import ApiShape


class ServiceSpec(ApiShape):
    type: str | None = None
    selector: dict[str, str] | None = None
    external_ips: list[str] | None = field(default=None, name="externalIPs")


class Ingress(ApiShape):
    ip: str | None = None
    hostname: str | None = None


class LoadBalancerStatus(ApiShape):
    ingress: list[Ingress] | None = None


class ServiceStatus(ApiShape):
    load_balancer: LoadBalancerStatus | None = None


class ServiceObject(ApiShape):
    spec: ServiceSpec
    status: ServiceStatus | None = None


def services_path(namespace: str) -> str:
    """Path of all Services of a namespace."""
    return f"/api/v1/namespaces/{namespace}/services"


def services_selecting(
    services: Sequence[ServiceObject], pods: Sequence[Mapping[str, str]]
) -> list[ServiceObject]:
    """The Services that select one of these pods, given by their labels. An alias, or one without a selector, selects none."""
    return [
        one
        for one in services
        if one.spec.selector
        and one.spec.type != "ExternalName"
        and any(one.spec.selector.items() <= labels.items() for labels in pods)
    ]


def outside_addresses(services: Sequence[ServiceObject]) -> tuple[str, ...]:
    """Addresses and host names of load balancers, and external IPs, sorted."""
    found: set[str | None] = set()
    for one in services:
        balancer = one.status.load_balancer if one.status is not None else None
        for entry in (balancer.ingress if balancer is not None else None) or ():
            found |= {entry.ip, entry.hostname}
        found.update(one.spec.external_ips or ())
    return tuple(sorted(filter(None, found)))
