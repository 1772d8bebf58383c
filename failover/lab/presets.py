"""Ready-made labs for scenarios: three regions with a cluster each, or five clusters in three regions."""

from dataclasses import replace
from typing import Any

from failover.lab.etcd import ports_needed, sites_of
from failover.lab.free_ports import free_ports
from failover.lab.scenario import ScenarioError
from failover.lab.topology import Lab, LabApplication, LabCluster, LabVantage

THREE_REGIONS = (
    ("alpha", "north", "north-a", "north-1"),
    ("alpha", "south", "south-a", "south-1"),
    ("beta", "west", "west-a", "west-1"),
)
FIVE_CLUSTERS = (
    ("alpha", "north", "north-a", "north-a1"),
    ("alpha", "north", "north-b", "north-b1"),
    ("alpha", "south", "south-a", "south-a1"),
    ("alpha", "south", "south-a", "south-a2"),
    ("beta", "west", "west-a", "west-a1"),
)
PRESETS = {"three-regions": THREE_REGIONS, "five-clusters": FIVE_CLUSTERS}
REPLICAS_PER_CLUSTER = 2


def make_lab(preset: str = "three-regions", **changes: Any) -> Lab:
    """Describe a lab with free ports. `changes` sets fields of `Lab`, or these options:

    * `dns`: the DNS providers. `nodes`: the number of nodes in each cluster.
    * `standby`, `dashboard`: reserve a port for a second controller, or for the live page.
    * `etcd`: give each region a controller and an etcd member (`Lab.sites`).
    * `applications`: rows of (name, deployments, replicas[, mode[, further fields of LabApplication]]).
    * `vantages`: 5, or 3 with `etcd`, in which case only the controllers probe.
    * `regions`: 3, or 2, in which case the third region is only a witness.
    """
    places = PRESETS[preset]
    serving_regions = changes.pop("regions", 3)
    if serving_regions not in (2, 3):
        raise ScenarioError("unsupported number of regions: a lab has 3 regions, or 2 and a witness")
    dns = tuple(changes.pop("dns", ["rfc2136"]))
    ports = free_ports(len(places) + 4 + 3 * len(dns))
    standby_port = ports.pop() if changes.pop("standby", False) else 0
    dashboard_port = ports.pop() if changes.pop("dashboard", False) else 0
    dns_api_ports = tuple(0 if provider == "rfc2136" else ports.pop() for provider in dns)
    dns_ports = tuple(ports.pop() for _ in range(2 * len(dns)))
    endpoint_port = ports.pop()
    nodes = {"nodes": changes.pop("nodes")} if "nodes" in changes else {}
    clusters = tuple(
        LabCluster(
            name=name,
            provider=provider,
            region=region,
            datacenter=datacenter,
            address=f"127.0.1.{number + 1}",
            endpoint_port=endpoint_port,
            api_port=ports[number],
            **nodes,
        )
        for number, (provider, region, datacenter, name) in enumerate(places)
    )
    regions = tuple(dict.fromkeys(cluster.region for cluster in clusters))
    sites = sites_of(regions, free_ports(ports_needed(len(regions)))) if changes.pop("etcd", False) else ()
    outside = (
        LabVantage(name="control", region="", source="127.0.2.1", controller=not sites),
        LabVantage(name="elsewhere", region="", source="127.0.2.2"),
    )
    count = changes.pop("vantages", 5)
    if count != 5 and (count != 3 or not sites):
        raise ScenarioError(
            "unsupported number of vantages: a lab has 5 vantages, or 3 with `--controllers 3 --store etcd`"
        )
    vantages = (
        *(outside if count == 5 else ()),
        *(
            LabVantage(name=region, region=region, source=f"127.0.2.{number + 3}", controller=bool(sites))
            for number, region in enumerate(regions)
        ),
    )
    witnesses = tuple(cluster.name for cluster in clusters if cluster.region in regions[serving_regions:])
    if witnesses and sites:
        # `status` recognises a lost witness by its etcd member, which `failover install` names after the cluster.
        names = {cluster.region: cluster.name for cluster in clusters}
        sites = tuple(replace(site, member=names[site.region]) for site in sites)
    share = REPLICAS_PER_CLUSTER * (len(clusters) - len(witnesses))
    rows = changes.pop("applications", [["shop", 3, share], ["ledger", 1, share]])
    applications = tuple(
        LabApplication(
            name=row[0],
            deployments=row[1],
            replicas=row[2],
            mode=row[3] if len(row) > 3 else "auto",
            **(row[4] if len(row) > 4 else {}),
        )
        for row in rows
    )
    return Lab(
        clusters=clusters,
        vantages=vantages,
        applications=applications,
        listen_port=ports[-1],
        dns_ports=dns_ports,
        dns=dns,
        dns_api_ports=dns_api_ports,
        standby_port=standby_port,
        dashboard_port=dashboard_port,
        sites=sites,
        witnesses=witnesses,
        **changes,
    )
