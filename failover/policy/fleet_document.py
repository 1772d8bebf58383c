"""The `spec` of the Fleet document: clusters, timings, vantages. See `documents` for the other kinds."""

from typing import Annotated, Literal

from pydantic import Field

from failover.policy.fields import (
    CIDR,
    AbsolutePath,
    Address,
    Document,
    Duration,
    HostName,
    IPv4,
    IPv6,
    Name,
    OneLine,
    Port,
    Quantity,
    ResourceName,
    TokenDigests,
)
from failover.policy.metrics_document import PrometheusDocument
from failover.policy.probe_document import ClusterProbe, ReferenceProbe


class HoldDown(Document):
    """Temporarily keeps a flapping cluster from getting replicas or traffic back."""

    changes: int = Field(
        3,
        ge=2,
        le=100,
        description="How many times a cluster must change between up and down within `window` to count as "
        "flapping. A flapping cluster temporarily receives no replicas (hold-down).",
    )
    window: Duration = Field(
        600.0,
        description="Time window in which a cluster's changes between up and down are counted to detect flapping.",
    )
    base: Duration = Field(
        300.0,
        description="How long a flapping cluster receives no replicas the first time "
        "(hold-down). Each further hold-down is twice as long.",
    )
    max: Duration = Field(21600.0, description="Longest hold-down.")


class ObjectiveDocument(Document):
    """`objective` limits how many probes of a cluster's endpoint may fail or be slow. A cluster with too many failed or slow probes is reported as `DEGRADED`, but is not evacuated."""

    errors_percent: float = Field(
        7.0,
        gt=0,
        le=100,
        description="Percent of the probes that may fail or be slower than `latency` before the cluster counts as `DEGRADED`.",
    )
    window: Duration = Field(
        60.0, description="Time window over which the percentage of failed or slow probes is measured."
    )
    latency: Duration | None = Field(
        None, description="A probe that takes longer than this counts as an error. Default: no limit."
    )


class TimingDocument(Document):
    """`timing` overrides individual intervals and timeouts, whose defaults come from the Fleet's `profile` (`balanced` or `fast`)."""

    interval: Duration | None = Field(
        None, description="Time between two probes of the same target from one vantage, 100ms to 10m."
    )
    jitter: float | None = Field(
        None, ge=0, le=0.5, description="Share of the interval by which each probe is randomly shifted."
    )
    timeout: Duration | None = Field(
        None, description="A probe without an answer fails after this time. At most `interval`."
    )
    fall: int | None = Field(
        None, ge=1, le=20, description="Consecutive failures that turn a vantage's vote to down."
    )
    rise: int | None = Field(
        None,
        ge=1,
        le=60,
        description="Consecutive successes that turn a vantage's vote back to up. At least `fall`.",
    )
    confirm: Duration | None = Field(
        None, description="How long a quorum must see an outage before automation acts. At most 1h."
    )
    inventory_interval: Duration | None = Field(
        None, description="How often the controller reads each cluster's nodes and workloads (the inventory)."
    )
    inventory_max_age: Duration | None = Field(
        None,
        description="A cluster gets no new replicas if its nodes and workloads were last read "
        "longer ago than this. At least twice `inventoryInterval`.",
    )
    lease: Duration | None = Field(
        None,
        description="How long a controller remains the leader without renewing its leader-election lease.",
    )
    lease_renew: Duration | None = Field(
        None, description="How often the leading controller renews its leader-election lease."
    )
    lease_margin: Duration | None = Field(
        None,
        description="The leader stops sending changes this long before its leader-election lease expires. "
        "`leaseRenew` plus `leaseMargin` must be shorter than `lease`.",
    )
    stable: Duration | None = Field(
        None, description="How long a cluster must have been healthy before a failback to it."
    )
    hold_down: HoldDown | None = Field(
        None,
        description="When a cluster counts as flapping, and how long it then receives no replicas.",
    )
    objective: ObjectiveDocument | None = Field(
        None, description="Limits on probe errors and latency above which a cluster counts as `DEGRADED`."
    )


class Probes(Document):
    """Probe ranges are the private or loopback IP address ranges to which vantages may send probes of cluster endpoints."""

    allow_cidrs: list[CIDR] = Field(
        [], description="Private or loopback ranges that data-plane probes may go to, such as `10.0.0.0/8`."
    )


class EndpointDocument(Document):
    """How clients reach a cluster. An address belongs to one cluster."""

    ipv4: list[IPv4] = Field([], description="Addresses that A records publish.")
    ipv6: list[IPv6] = Field([], description="Addresses that AAAA records publish.")
    hostname: HostName | None = Field(
        None,
        description="Name that CNAME records point to, and the default `serverName` of probes. Without "
        "`ipv4` and `ipv6`, each vantage resolves this name for each probe.",
    )


class Access(Document):
    """How the controller reaches the API server: by `kubeconfig` or by `inCluster`, not both."""

    kubeconfig: OneLine = Field(
        "", description="Kubeconfig file, or several joined by `:` as in `KUBECONFIG`."
    )
    context: OneLine = Field("", description="Context of the kubeconfig. Default: its current context.")
    in_cluster: bool = Field(
        False, description="The controller runs in this cluster and uses the pod's service account."
    )
    exec_allowed: list[AbsolutePath] = Field(
        [],
        description="Absolute paths of the credential plugins that the kubeconfig may start, "
        "even if the kubeconfig names them without a path.",
    )


PRICE_MAX = 10_000.0
Price = Annotated[float, Field(ge=0, le=PRICE_MAX, strict=False)]
Labels = dict[Annotated[str, Field(min_length=1, max_length=253)], Annotated[str, Field(max_length=63)]]
Amounts = dict[ResourceName, Quantity]


class DomainFacts(Document):
    """Settings that apply to every cluster in a domain. The setting of the most specific domain wins."""

    labels: Labels = Field({}, description="Labels by which placements select clusters.")
    price: dict[ResourceName, Price] = Field(
        {},
        description="Hourly price by resource, for one core (`cpu`), one GiB (`memory`), one pod (`pods`), "
        "or one unit of any other resource. Used by `strategy: cost`.",
    )


class Named(Document):
    """Something that has a name in the fleet."""

    name: Name = Field(description="Unique in the fleet.")


class ClusterFacts(DomainFacts):
    """Settings of one cluster, whether it is defined in the Fleet or in a Cluster document."""

    endpoint: EndpointDocument = Field(
        EndpointDocument(),
        description="How clients reach the cluster. Without an address or a host name, probes cannot "
        "check whether the cluster serves. Automation never moves replicas to such a cluster, "
        "but `failover deploy` still places replicas in it.",
    )
    access: Access = Field(description="How the controller reaches the cluster's API server.")
    fence: Literal["policy", "best-effort"] | None = Field(
        None,
        description="How the cluster rejects changes from a controller that is no longer the leader. `policy`: by the "
        "admission policy of `failover rbac --fence`. `best-effort`: by `resourceVersion` alone. "
        "Default: by the admission policy, if the cluster has it. Must be set, to "
        "either value, if an application in mode `auto` is placed in the cluster.",
    )
    hold_replicas: bool = Field(
        False,
        description="During a move, keep delivery tools such as Argo CD from reverting replica counts and autoscaler limits. "
        "Needs Kubernetes 1.36, and the admission policy that `failover join` applies and `failover rbac` prints.",
    )
    probe: ClusterProbe = Field(
        ClusterProbe(), description="How vantages check that the cluster serves clients."
    )
    prometheus: PrometheusDocument | None = Field(
        None, description="The Prometheus that has this cluster's request metrics. Default: the Fleet's."
    )
    heartbeat_sha256: TokenDigests = Field(
        None,
        validate_default=True,
        alias="heartbeatSHA256",
        description="SHA-256 digest of the token with which the cluster sends heartbeats (`failover "
        "heartbeat`). List two digests during a token rotation.",
    )
    assumed_free: Amounts = Field(
        {},
        description="Extra free capacity to assume because an autoscaler adds nodes on demand: `cpu`, `memory` and `pods`. `failover join` fills this in from the autoscaler's limits, unless you set `{}`.",
    )


class ClusterDocument(ClusterFacts, Named):
    """One cluster."""


class ClusterSpec(ClusterFacts):
    """A cluster of the fleet in a document of its own, as `failover join` writes it."""

    provider: Name = Field(
        description="Name of the cluster's provider. This may be a provider that the Fleet document already lists."
    )
    region: Name = Field(description="The cluster's region. A region name belongs to only one provider.")
    datacenter: Name | None = Field(
        None, description="The cluster's datacenter. Default: the name of the region."
    )
    probes: Probes = Field(
        Probes(),
        description="Private ranges that probes may go to, in addition to those listed in the Fleet.",
    )


class Datacenter(DomainFacts):
    """One datacenter of a region."""

    name: Name = Field(description="Unique in the fleet.")
    clusters: list[ClusterDocument] = Field(min_length=1, description="The datacenter's clusters.")


class Region(DomainFacts):
    """One region of a provider."""

    name: Name = Field(description="Unique in the fleet.")
    datacenters: list[Datacenter] = Field(min_length=1, description="The region's datacenters.")


class Provider(DomainFacts):
    """A cloud provider, or your own machines."""

    name: Name = Field(description="Unique in the fleet.")
    regions: list[Region] = Field(min_length=1, description="The provider's regions.")


class ReferenceDocument(Document):
    """An address that a vantage probes to check its own network."""

    name: Name = Field(description="Unique among the vantage's references.")
    address: Address = Field(description="IPv4 or IPv6 address.")
    port: Port = Field(443, description="TCP port.")
    kind: ReferenceProbe = Field(
        "tcp", description="How to probe the address: an HTTPS request, an HTTP request, or a TCP connection."
    )
    region: Name | None = Field(None, description="Region of the fleet that the address lies in, if any.")


class VantageDocument(Document):
    """A place that probes are sent from."""

    name: Name = Field(description="Unique in the fleet.")
    region: Name | None = Field(
        None,
        description="Region of the fleet in which the vantage runs. A vantage does not vote on whether clusters "
        "in its own region serve clients. Default: outside every region.",
    )
    controller: bool = Field(
        False,
        description="Whether a controller sends this vantage's probes. At least one vantage must be a controller. With "
        "several controllers, give each its vantage name with `failover run --vantage`.",
    )
    token_sha256: TokenDigests = Field(
        None,
        validate_default=True,
        alias="tokenSHA256",
        description="SHA-256 digest of the vantage's token, as `failover vantage-token` prints it. List two digests "
        "during a token rotation. Required for every vantage except the controller's.",
    )
    references: list[ReferenceDocument] = Field(
        [],
        description="Addresses that the vantage probes to test its own network. The vantage does not vote while fewer than two answer.",
    )


class FleetSpec(Document):
    """All clusters, and the vantages that watch them."""

    profile: Literal["balanced", "fast"] = Field(
        "balanced",
        description="Set of timings. `fast` detects an outage in seconds instead of tens of seconds, with more false alarms.",
    )
    timing: TimingDocument = Field(
        TimingDocument(), description="Timings that override those of the profile."
    )
    probes: Probes = Field(Probes(), description="Private ranges that probes may go to.")
    prometheus: PrometheusDocument | None = Field(
        None, description="The Prometheus that has the request metrics of all clusters without their own."
    )
    headroom: float = Field(
        5.0,
        ge=0,
        le=90,
        strict=False,
        description="Percent of a cluster's free capacity that plans leave unused, because that capacity is fragmented across nodes.",
    )
    replicas_ignored_by: list[Literal["argo-cd", "flux-kustomize", "flux-helm", "helm"]] = Field(
        [],
        description="Delivery tools that you have told to ignore replica counts and autoscaler limits, with the rule that "
        "`validate --live` prints. failover cannot see such a rule, and takes your word.",
    )
    journal_retention_days: int | None = Field(
        None,
        ge=30,
        le=36_500,
        description="Journal entries older than this are deleted, segment by segment. Default: nothing is ever deleted.",
    )
    dashboard_url: OneLine = Field(
        "",
        max_length=500,
        description="Address at which people reach `failover dashboard`. Notifications link to the dashboard and its "
        "runbooks. Default: the `--dashboard-url` of the controller that sends them.",
    )
    folders: list[OneLine] = Field(
        [],
        max_length=100,
        description="Additional folders next to this file from which policies are read, "
        "including their subfolders. Other folders are not read.",
    )
    providers: list[Provider] = Field(
        [],
        description="The fleet as a tree: providers, regions, datacenters, clusters. Clusters that have a document of their "
        "own (`kind: Cluster`) belong to it as well.",
    )
    witnesses: list[Name] = Field(
        [],
        description="Clusters that run a controller but no applications, as added by `failover join "
        "--witness`. These clusters never receive replicas, and need no endpoint.",
    )
    vantages: list[VantageDocument] = Field(
        min_length=1,
        description="Where probes are sent from. Five are recommended; mode `auto` requires three, with a majority of them "
        "outside each region.",
    )
