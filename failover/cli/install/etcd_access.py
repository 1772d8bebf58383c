"""Decides whether a cluster's Service gets etcd's ports. Anybody who reaches them can overload etcd, without a certificate.

The chart reads the decision from an annotation of the Service. A Helm value of its own would keep 0.5.0 from rolling back,
because that release reuses the installed values, and refuses those that it does not know.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from enum import StrEnum
from ipaddress import ip_address

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.cli.install.clouds import cloud_of, is_internal
from failover.cli.install.site import CORE, Data, Site, chart_defaults, merged

ANNOTATION = "failover/etcd-access"
WIDE_RANGE = re.compile(r"\s*(?![fF][cdCD])[^/]*/[0-7]\s*")
"""More than a /8, except IPv6's private range. The chart's services.yaml has the same rule."""
REMEDIES = (
    "etcd demands a client certificate, but anyone who can connect can overload it, and nothing fails over without etcd.\n"
    "  List your clusters, vantages and users in `service.loadBalancerSourceRanges` of --values, or use internal load "
    "balancers (docs/guides/installation.md#network).\n"
    f"  If your own network keeps the internet out, say so: `service.annotations: {{{ANNOTATION}: private}}`."
)


class EtcdAccess(StrEnum):
    PUBLIC = "public"
    """A person accepts that the internet reaches etcd."""
    PRIVATE = "private"
    """A person vouches for a firewall or load balancer that `install` cannot see."""
    CHECKED = "checked"
    """`install` has seen that the ports are shielded, or were open already. Each run decides this anew."""
    CLOSED = "closed"


def decide(sites: Sequence[Site], *, accepts_public: bool) -> None:
    """Writes the decision into the values of each cluster that runs etcd. Raises TargetError."""
    for site in sites:
        if "etcd" not in site.parts or access_of(site) in (EtcdAccess.PUBLIC, EtcdAccess.PRIVATE):
            continue
        if not _exposure(site):
            access = EtcdAccess.CHECKED
        elif accepts_public:
            access = EtcdAccess.PUBLIC
        elif _has_etcd_ports(site) and not _changes_load_balancer(site):
            access = EtcdAccess.CHECKED  # closing them would cost a running installation its quorum
        else:
            access = EtcdAccess.CLOSED
        site.values = merged(site.values, {"service": {"annotations": {ANNOTATION: access.value}}})


def access_of(site: Site) -> str:
    return (
        str(site.chart_values["service"]["annotations"].get(ANNOTATION, "")) if "etcd" in site.parts else ""
    )


def refuse_exposure(sites: Sequence[Site], outcome: str) -> None:
    """Raises Stop if etcd's ports have to stay closed somewhere. `outcome`: what the command has changed so far."""
    reasons = [
        f"  {site.name}: {_exposure(site)}"
        for site in sites
        if access_of(site) == EtcdAccess.CLOSED and not _awaits_address(site)
    ]
    if reasons:
        lines = (
            f"etcd could be open to the internet. {outcome}",
            *reasons,
            REMEDIES,
            "  To open etcd to the internet, add --public-etcd; --yes is not enough.",
        )
        raise Stop(exit_codes.REFUSED, "\n".join(lines))


def plan_sentences(sites: Sequence[Site]) -> Iterator[str]:
    waiting = [site.name for site in sites if access_of(site) == EtcdAccess.CLOSED]
    if waiting:
        yield f"etcd's ports in {', '.join(waiting)} stay closed unless the load balancer gets a private address."
    exposed = [
        site.name
        for site in sites
        if access_of(site) in (EtcdAccess.PUBLIC, EtcdAccess.CHECKED) and _exposure(site)
    ]
    if exposed:
        yield f"Warning: etcd in {', '.join(exposed)} may be open to the internet. {REMEDIES}"


def _exposure(site: Site) -> str:
    """Why the internet might reach the Service that the values describe; "" if it cannot."""
    wanted, live = site.chart_values["service"], _live_service(site)
    if wanted["type"] == "NodePort":
        return _public_host("its address", [wanted["address"]]) or _public_node(site)
    ranges = wanted["loadBalancerSourceRanges"]
    if ranges and not any(map(WIDE_RANGE.fullmatch, ranges)):
        return ""
    entries = live.get("status", {}).get("loadBalancer", {}).get("ingress") or ()
    if (cloud := cloud_of(site)) is not None:
        balancer_class = live.get("spec", {}).get("loadBalancerClass") or wanted["loadBalancerClass"]
        if not is_internal(wanted["annotations"], balancer_class, cloud):
            return f"its load balancer on {cloud.name} is not internal, and no source ranges keep the internet out"
        # A public load balancer outlasts the new annotation for a while, and must get no new ports meanwhile.
        addresses = [entry["ip"] for entry in entries if entry.get("ip") and not _has_etcd_ports(site)]
        return _public_host("its load balancer's address", addresses)
    if not entries:
        return "its load balancer has no address that shows whether it is private"
    if _changes_load_balancer(site):
        return "the new `service` values may give its load balancer a public address"
    hosts = [entry.get("ip") or entry.get("hostname", "") for entry in entries]
    # A load balancer's Service has node ports too, which only a cloud is known to shield.
    return _public_host("its load balancer's address", hosts) or _public_node(site)


def _public_host(role: str, hosts: Iterable[str]) -> str:
    for host in hosts:
        try:
            if ip_address(host).is_global:
                return f"{role} {host} is public"
        except ValueError:  # other networks may resolve a name differently
            return f"{role} {host} is a name, which does not show whether it is private"
    return ""


def _public_node(site: Site) -> str:
    addresses = (entry for node in site.nodes() for entry in node.get("status", {}).get("addresses", ()))
    ips = [entry["address"] for entry in addresses if entry["type"] in ("InternalIP", "ExternalIP")]
    return _public_host("its node's address", ips)


def _awaits_address(site: Site) -> bool:
    """Whether a load balancer of unknown kind has yet to show its address. A cloud's is known beforehand."""
    return site.address is None and cloud_of(site) is None


def _live_service(site: Site) -> Data:
    return site.get(f"{CORE}/services/failover")


def _has_etcd_ports(site: Site) -> bool:
    return any(port["name"] == "etcd" for port in _live_service(site).get("spec", {}).get("ports", ()))


def _changes_load_balancer(site: Site) -> bool:
    return _load_balancer_settings(site.installed) != _load_balancer_settings(site.values)


def _load_balancer_settings(values: Data) -> tuple[object, ...]:
    service = merged(chart_defaults(), values)["service"]
    annotations = {key: text for key, text in service["annotations"].items() if key != ANNOTATION}
    return service["type"], service["loadBalancerClass"], service["loadBalancerSourceRanges"], annotations
