"""Describes a lab, and writes the policy files for it.

A lab is a small fleet on one machine, used for demos and tests: real controllers work with simulated clusters and name servers
on loopback addresses. `Lab` lists its clusters, vantages, applications and ports.
"""

import secrets
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import yaml

from failover.lab.etcd import LabSite
from failover.lab.providers.accounts import AZURE_GROUP, AZURE_SUBSCRIPTION, CLOUDFLARE_ZONE
from failover.model.records import CAPABILITIES
from failover.web.tokens import token_digest

ZONE = "lab.test"
BALANCERS = "elb.cloud.test"
"""The domain of the clusters' load balancers in a lab with `steer`."""
DATABASE = "orders"
"""The name and the namespace of the database in a lab with one."""

NODE = {"cpu": "32", "memory": "128Gi", "pods": "250"}
"""Allocatable resources of a node, unless a lab sets its own."""
TIMING = {"stable": "10s", "inventoryInterval": "2s", "inventoryMaxAge": "10s"}
"""Timing overrides: a lab allows failback sooner than any profile, but keeps its profile's confirmation time."""
RISE = 3
"""Successful probes needed for an up vote: half the profiles' value. Not used if a lab sets `fall`, because `rise` may not be less
than `fall`.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class LabCluster:
    """One simulated cluster. `address`: the loopback address of its clients' endpoint."""

    name: str
    provider: str
    region: str
    datacenter: str
    address: str
    endpoint_port: int
    api_port: int
    nodes: int = 4


@dataclass(frozen=True, slots=True, kw_only=True)
class LabVantage:
    """One vantage. `source`: its own loopback address, so that a fault can cut its path alone."""

    name: str
    region: str
    source: str
    controller: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class LabApplication:
    """An application with `deployments` workloads of `replicas` each, spread over all serving clusters.

    * `policy`, `workload`: fields that replace those of its policy document and of its workload entries.
    * `window`: weights by domain, for a time window of half an hour that begins at a full minute, 25 to 85 s from now.
    """

    name: str
    deployments: int
    replicas: int
    mode: str = "auto"
    policy: dict[str, Any] = field(default_factory=dict)
    workload: dict[str, Any] = field(default_factory=dict)
    window: dict[str, int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Lab:
    """The configuration of one lab.

    * `ready_s`: seconds until a new pod is ready.
    * `timing`: policy timings that replace the profile's.
    * `dns`: the providers of the zone. Each has two name servers (`dns_ports`, in order) and an API (`dns_api_ports`, 0 if it
    has none).
    * `weights`: DNS names have weighted records.
    * `prepare`: records at Route 53 are prepared for health checks.
    * `steer`: DNS names have routing records that another tool owns (`owner_records`), which the policy only steers.
    * `standby_port`: port of a second controller, 0 for none. `dashboard_port`: port of the live page.
    * `remote`: the lab has an admin with a client file, and accepts pushed policies.
    * `sites`: a controller and an etcd member in each region, instead of one controller. `distance_s`: the round-trip time
    between sites.
    * `node`: allocatable resources of each node.
    * `prices`: by region, the price of a core for an hour.
    * `database`: the lab has a database, with members in the first two regions. The first application is served `beside` the
    writer.
    * `drill`: the spec of the Drill `monthly`; empty for none.
    * `witnesses`: the clusters that have no application, no endpoint and no address in DNS.
    """

    clusters: tuple[LabCluster, ...]
    vantages: tuple[LabVantage, ...]
    applications: tuple[LabApplication, ...]
    listen_port: int
    dns_ports: tuple[int, ...]
    dns: tuple[str, ...] = ("rfc2136",)
    dns_api_ports: tuple[int, ...] = (0,)
    weights: bool = False
    prepare: bool = False
    steer: bool = False
    standby_port: int = 0
    dashboard_port: int = 0
    remote: bool = False
    sites: tuple[LabSite, ...] = ()
    distance_s: float = 0.0
    profile: str = "fast"
    ready_s: float = 1.0
    floor: int = 100
    on_shortage: str = "partial"
    timing: dict[str, Any] = field(default_factory=dict)
    guards: dict[str, Any] = field(default_factory=dict)
    node: dict[str, str] = field(default_factory=lambda: dict(NODE))
    prices: dict[str, float] = field(default_factory=dict)
    database: bool = False
    drill: dict[str, Any] = field(default_factory=dict)
    witnesses: tuple[str, ...] = ()

    @property
    def serving(self) -> tuple[LabCluster, ...]:
        """The clusters that may run applications."""
        return tuple(cluster for cluster in self.clusters if cluster.name not in self.witnesses)

    @property
    def measures_clients(self) -> bool:
        return bool(self.drill) or any("rto" in one.policy for one in self.applications)

    @property
    def members(self) -> tuple[str, ...]:
        """The clusters that have a database member, starting with the initial writer's."""
        return tuple(self.in_domain(region)[0].name for region in self.regions[:2] if self.database)

    def is_beside(self, application: LabApplication) -> bool:
        return self.database and application is self.applications[0]

    def initial_clusters(self, application: LabApplication) -> tuple[LabCluster, ...]:
        """The clusters in which an application begins."""
        return self.in_domain(self.regions[0]) if self.is_beside(application) else self.serving

    @property
    def regions(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(cluster.region for cluster in self.clusters))

    @property
    def domains(self) -> tuple[str, ...]:
        """The names of all failure domains, from providers down to clusters, without a prefix such as `region/`."""
        levels = ("provider", "region", "datacenter", "name")
        return tuple(dict.fromkeys(getattr(one, level) for level in levels for one in self.clusters))

    def zone_names(self) -> tuple[str, ...]:
        """Names of the policy's DNSZone documents, one for each provider."""
        first, *rest = self.dns
        del first
        return ("lab-test", *(f"lab-test-{provider}" for provider in rest))

    def hostname_of(self, cluster: LabCluster) -> str:
        """The host name of a cluster's endpoint."""
        return f"{cluster.name}.{BALANCERS if self.steer else ZONE}"

    def in_domain(self, name: str) -> tuple[LabCluster, ...]:
        """Return the clusters of the provider, region, datacenter or cluster with this name, for example `north`."""
        return tuple(
            one for one in self.clusters if name in (one.name, one.datacenter, one.region, one.provider)
        )


class _NoAliasDumper(yaml.SafeDumper):
    """Writes YAML without aliases, which the policy loader refuses."""

    def ignore_aliases(self, data: Any) -> bool:
        return True


def write_policies(
    lab: Lab, folder: Path, *, ca_file: Path, tsig_key: Path, kubeconfig: Path
) -> dict[str, Path]:
    """Write the policy files and the vantages' tokens. Returns the token file of each vantage."""
    policies = folder / "policies"
    policies.mkdir(parents=True, exist_ok=True)
    tokens: dict[str, Path] = {}
    digests: dict[str, str] = {}
    for vantage in lab.vantages:
        if not vantage.controller:
            token = secrets.token_urlsafe(32)
            path = folder / f"{vantage.name}.token"
            path.touch(mode=0o600)
            path.write_text(token + "\n")
            tokens[vantage.name], digests[vantage.name] = path, token_digest(token)
    documents = {
        "fleet.yaml": [_document("Fleet", "lab", _fleet(lab, digests, ca_file, kubeconfig))],
        "dns.yaml": [
            _document("DNSZone", name, _zone(lab, number, folder, tsig_key))
            for number, name in enumerate(lab.zone_names())
        ],
        "applications.yaml": [
            _document("Application", one.name, _application(lab, one)) for one in lab.applications
        ],
        "guards.yaml": [_document("Guards", "guards", lab.guards)],
    }
    if lab.database:
        documents["database.yaml"] = [_document("Database", DATABASE, _database(lab))]
    if lab.drill:
        documents["drill.yaml"] = [_document("Drill", "monthly", lab.drill)]
    for name, found in documents.items():
        (policies / name).write_text(
            "---\n".join(yaml.dump(item, Dumper=_NoAliasDumper, sort_keys=False) for item in found)
        )
    return tokens


def _document(kind: str, name: str, spec: dict[str, Any]) -> dict[str, Any]:
    return {"apiVersion": "failover/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def _fleet(lab: Lab, digests: dict[str, str], ca_file: Path, kubeconfig: Path) -> dict[str, Any]:
    """Build the spec of the Fleet document. `digests` holds the hash of each vantage's token."""
    providers: dict[str, dict[str, dict[str, list[dict[str, Any]]]]] = {}
    for one in lab.clusters:
        regions = providers.setdefault(one.provider, {})
        regions.setdefault(one.region, {}).setdefault(one.datacenter, []).append(
            _cluster(lab, one, ca_file, kubeconfig)
        )
    return {
        "profile": lab.profile,
        "timing": {**TIMING, **({} if "fall" in lab.timing else {"rise": RISE}), **lab.timing},
        "probes": {"allowCidrs": ["127.0.0.0/8"]},
        **({"dashboardUrl": f"http://127.0.0.1:{lab.dashboard_port}"} if lab.dashboard_port else {}),
        "providers": [
            {
                "name": provider,
                "regions": [
                    {
                        "name": region,
                        "price": {"cpu": lab.prices[region]} if region in lab.prices else {},
                        "datacenters": [
                            {"name": datacenter, "clusters": clusters}
                            for datacenter, clusters in datacenters.items()
                        ],
                    }
                    for region, datacenters in regions.items()
                ],
            }
            for provider, regions in providers.items()
        ],
        **({"witnesses": list(lab.witnesses)} if lab.witnesses else {}),
        "vantages": [_vantage(lab, vantage, digests) for vantage in lab.vantages],
    }


def _cluster(lab: Lab, one: LabCluster, ca_file: Path, kubeconfig: Path) -> dict[str, Any]:
    """A cluster's policy entry. Where all records are aliases, its endpoint is a host name alone, as at EKS."""
    access = {"access": {"kubeconfig": str(kubeconfig), "context": one.name}, "fence": "policy"}
    if one.name in lab.witnesses:
        return {"name": one.name, **access}
    hostname = lab.hostname_of(one)
    by_name = lab.steer and lab.dns == ("route53",)
    return {
        "name": one.name,
        "endpoint": {"hostname": hostname} if by_name else {"ipv4": [one.address], "hostname": hostname},
        **access,
        "probe": {
            "kind": "https",
            **({"address": one.address, "serverName": hostname} if by_name else {}),
            "port": one.endpoint_port,
            "path": "/healthz",
            "bodyContains": "ok",
            "caFile": str(ca_file),
        },
    }


def _vantage(lab: Lab, vantage: LabVantage, digests: dict[str, str]) -> dict[str, Any]:
    """A vantage's policy entry. Its references are the name servers, which lie outside every region."""
    references = [
        {"name": f"anchor-{number}", "address": "127.0.0.1", "port": port, "kind": "tcp"}
        for number, port in enumerate(lab.dns_ports)
    ]
    found: dict[str, Any] = {"name": vantage.name, "references": references}
    if vantage.region:
        found["region"] = vantage.region
    if vantage.controller:
        found["controller"] = True
    else:
        found["tokenSHA256"] = digests[vantage.name]
    return found


def credentials_path(folder: Path, provider: str) -> Path:
    """Path of the credentials file that a provider's fake writes."""
    return folder / f"{provider}.credentials"


def _zone(lab: Lab, number: int, folder: Path, tsig_key: Path) -> dict[str, Any]:
    """A zone's policy entry. Its first name server is also the resolver, so that no DNS lookup leaves the lab."""
    provider = lab.dns[number]
    servers = [{"address": "127.0.0.1", "port": port} for port in lab.dns_ports[2 * number : 2 * number + 2]]
    common = {
        "apex": ZONE,
        "provider": provider,
        "authoritative": servers,
        **({} if lab.steer else {"adopt": True}),
        **(
            {"resolvers": servers[:1]} if lab.steer or lab.measures_clients or lab.dns == ("route53",) else {}
        ),
        "timeout": "2s",
    }
    if provider == "rfc2136":
        return {**common, "primary": servers[0], "tsigKeyFile": str(tsig_key)}
    access = {
        "credentialsFile": str(credentials_path(folder, provider)),
        "endpoint": f"http://127.0.0.1:{lab.dns_api_ports[number]}",
    }
    if CAPABILITIES[provider].switch:
        from failover.lab.providers.switch_fakes import SWITCH_FAKES

        fields = SWITCH_FAKES[provider].zone_fields(access.pop("endpoint"))
        return {
            "apex": ZONE,
            "provider": provider,
            "fence": "best-effort",
            "timeout": "2s",
            **access,
            **fields,
        }
    if provider == "route53":
        own = {"hostedZone": "Z0FAILOVERLAB", **({"prepare": True} if lab.prepare else {})}
        return {**common, **access, **own}
    if provider == "cloudflare":
        return {**common, **access, "zoneId": CLOUDFLARE_ZONE, "fence": "best-effort"}
    if provider == "azure":
        return {**common, **access, "subscription": AZURE_SUBSCRIPTION, "resourceGroup": AZURE_GROUP}
    return {**common, **access, "project": "failover-lab", "managedZone": "lab"}


def ttl_s(lab: Lab, wanted_s: int = 5) -> int:
    """Return the TTL for a DNS name: `wanted_s`, or the providers' minimum if that is higher."""
    return max(wanted_s, *(CAPABILITIES[one].minimum_ttl for one in lab.dns))


def member_name(cluster: str) -> str:
    """The name of the CloudNativePG Cluster object in this cluster."""
    return f"{DATABASE}-{cluster}"


def member_host(cluster: str) -> str:
    return f"{member_name(cluster)}.db.example"


def _database(lab: Lab) -> dict[str, Any]:
    """Build the spec of the Database document. The system's resolver does not know the lab's host names."""
    members = [
        {
            "cluster": one,
            "namespace": DATABASE,
            "name": member_name(one),
            "host": member_host(one),
            "privateHost": True,
        }
        for one in lab.members
    ]
    name = {"name": f"{DATABASE}.{ZONE}", "zone": lab.zone_names()[0], "ttl": f"{ttl_s(lab, 2)}s"}
    return {"driver": "cloudnative-pg", "members": members, "promote": "person", "dns": name}


def _application(lab: Lab, one: LabApplication) -> dict[str, Any]:
    """Build the spec of an Application document."""
    placement = [{"cluster": cluster.name, "weight": 1, "min": 1} for cluster in lab.serving]
    if lab.is_beside(one):
        placement = [
            {"cluster": cluster.name} for region in lab.regions[:2] for cluster in lab.in_domain(region)
        ]
    spec = {
        "mode": one.mode,
        "floor": lab.floor,
        "onShortage": lab.on_shortage,
        "workloads": [
            {
                "kind": "Deployment",
                "namespace": one.name,
                "names": workload_names(one),
                "placement": placement,
                **one.workload,
            }
        ],
        "dns": [_dns_name_entry(lab, one)],
        **(
            {"databases": [{"name": DATABASE, "beside": True, "restart": True}]} if lab.is_beside(one) else {}
        ),
        **one.policy,
    }
    if one.window:
        spec["windows"] = [_window(one.window, datetime.now(UTC))]
    return spec


def _dns_name_entry(lab: Lab, one: LabApplication) -> dict[str, Any]:
    """The policy entry of an application's DNS name."""
    name, zones = f"{one.name}.{ZONE}", list(lab.zone_names())
    if lab.steer:
        return {"name": name, **({"zones": zones} if zones[1:] else {"zone": zones[0]}), "steer": True}
    weights = {"weights": True} if lab.weights else {}
    return {"name": name, "zones": zones, "type": "A", "ttl": f"{ttl_s(lab)}s", "publish": "all", **weights}


def _window(weights: dict[str, int], now: datetime) -> dict[str, Any]:
    """A time window in UTC, which has no daylight saving time."""
    begins = now + timedelta(seconds=85)
    return {
        "name": "day",
        "cron": f"{begins.minute} {begins.hour} * * *",
        "timezone": "UTC",
        "duration": "30m",
        "weights": weights,
    }


def workload_names(one: LabApplication) -> list[str]:
    """Names of an application's deployments."""
    return (
        [one.name]
        if one.deployments == 1
        else [f"{one.name}-{number:03d}" for number in range(one.deployments)]
    )
