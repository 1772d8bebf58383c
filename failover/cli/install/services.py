"""Creates the controllers' Kubernetes Services as an early step of `failover install`.

The TLS certificates and the final Helm values need the load balancers' addresses. So the chart is first installed with
`servicesOnly: true`, and the controllers follow once the addresses are known. A load balancer of unknown kind
gets etcd's ports only after its address has turned out to be private.
"""

from failover.cli.install import etcd_access
from failover.cli.install.options import InstallOptions
from failover.cli.install.rollout import apply_all
from failover.cli.install.site import CORE, Data, Site
from failover.cli.install.survey import Layout
from failover.cli.install.values import read_addresses
from failover.cli.install.waiting import until

SERVICE_VALUE_KEYS = ("controller", "etcd", "dashboard", "service", "proposed")


def make_services(layout: Layout, options: InstallOptions) -> None:
    """Create the missing Services and wait for their addresses. Running workloads stay unchanged."""
    wanted: dict[Site, dict[str, object]] = {}
    for site in () if options.gitops else layout.sites:
        if not site.pods():
            lacking = (
                site.release is None
                or site.installed.get("servicesOnly")
                or (site.controller and site.address is None)
            )
            wanted |= (
                {site: site.values | {"servicesOnly": True}}
                if lacking and not any(map(site.workload, site.parts))
                else {}
            )
        elif site.controller and not site.get(f"{CORE}/services/failover"):
            had_one = site.installed.get("controller", {}).get("enabled")
            before = {key: value for key, value in site.installed.items() if key != "dashboard"}
            new = {key: site.values[key] for key in SERVICE_VALUE_KEYS if key in site.values}
            wanted[site] = _with_new_service(site) if had_one else before | new | {"servicesOnly": True}
    apply_all(wanted)
    until(lambda: read_addresses(layout), options.timeout_s)
    closed = [
        site for site in layout.controllers if etcd_access.access_of(site) == etcd_access.EtcdAccess.CLOSED
    ]
    etcd_access.decide(closed, accepts_public=options.public_etcd)
    etcd_access.refuse_exposure(closed, "Only the Services were created, without etcd's ports.")
    # The rollout waits for a running member to be reachable, perhaps before it comes to that member's cluster.
    apply_all({site: _with_new_service(site) for site in closed if site.pods("etcd")})


def _with_new_service(site: Site) -> Data:
    """The installed values, with the Service for which etcd's access was decided."""
    return site.installed | {"service": site.values.get("service", {})}
