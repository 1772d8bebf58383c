"""Creates the controllers' Kubernetes Services as an early step of `failover install`.

The TLS certificates and the final Helm values need the load balancers' addresses. So the chart is first installed with
`servicesOnly: true`, and the controllers follow once the addresses are known.
"""

from failover.cli.install.options import InstallOptions
from failover.cli.install.rollout import apply_all
from failover.cli.install.site import CORE, Site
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
            wanted[site] = site.installed if had_one else before | new | {"servicesOnly": True}
    apply_all(wanted)
    until(lambda: read_addresses(layout), options.timeout_s)
