"""The documents of a policy directory. Field descriptions become the JSON Schema and docs/reference/policy/."""

from typing import Annotated, Any, Literal

from pydantic import Field, model_validator

from failover.model.labels import LabelRequirement
from failover.model.team_steps import JobTemplate
from failover.policy.database_document import DatabaseSpec, DatabaseUseDocument
from failover.policy.drill_document import DrillSpec
from failover.policy.fields import (
    API_VERSION_PATTERN,
    KEY_PATTERN,
    KIND_PATTERN,
    Document,
    Duration,
    Name,
    NamePattern,
    OneLine,
    PublishedName,
    Steer,
)
from failover.policy.fleet_document import Amounts, ClusterSpec, EndpointDocument, FleetSpec, Labels
from failover.policy.guards_document import GuardsSpec
from failover.policy.issuer_document import IssuerSpec
from failover.policy.load_document import LoadDocument
from failover.policy.metrics_document import MetricsDocument
from failover.policy.notifier_document import NotifierSpec
from failover.policy.probe_document import Probe
from failover.policy.recovery_document import RecoveryDocument
from failover.policy.schedule_document import ScheduleSpec
from failover.policy.selector_document import LabelSelectorDocument
from failover.policy.step_document import StepDocument, template_of
from failover.policy.team_document import TeamDocument
from failover.policy.user_document import UserSpec
from failover.policy.zone_document import ZoneSpec

API_VERSION = "failover/v1alpha1"


class Metadata(Document):
    """Names a document."""

    name: Name = Field(
        description="Name of this document. Must be unique among the documents of the same kind."
    )


class PlacementDocument(Document):
    """Clusters that may run a workload. Each entry has exactly one of `cluster`, `domain` and `labels`.

    If several `placement` entries select the same cluster, only the first entry's settings apply to it.
    """

    cluster: Name | None = Field(None, description="One cluster.")
    domain: OneLine | None = Field(
        None,
        description="Selects every cluster of a failure domain, such as `region/eu-west`. `fleet` selects all clusters.",
    )
    labels: Labels | None = Field(None, description="Every cluster that has all of these labels.")
    weight: int = Field(
        1,
        ge=0,
        le=1000,
        description="Each selected cluster's share of the replicas, relative to the weights of the other clusters.",
    )
    min: int = Field(0, ge=0, le=100_000, description="Minimum number of replicas in each cluster.")
    max: int | None = Field(
        None, ge=0, le=100_000, description="Maximum number of replicas in each cluster. Default: no limit."
    )
    group: int = Field(
        0,
        ge=0,
        le=9,
        description="Order of preference. For example, group 2 gets only the replicas that do not fit in group 1.",
    )


class SpreadDocument(Document):
    """Spreads a workload over failure domains of one kind. Each `spread` entry needs a minimum number of domains (`atLeast`) or a maximum percentage of replicas per domain (`atMost`)."""

    over: Literal["provider", "region", "datacenter", "cluster"] = Field(
        description="Kind of failure domain to spread the replicas over."
    )
    at_least: int = Field(
        0,
        ge=0,
        le=1000,
        description="Minimum number of failure domains that must run a replica. 0 means no minimum.",
    )
    at_most: int | None = Field(
        None,
        ge=1,
        le=100,
        description="Percent of the placed replicas that one domain may hold, rounded up. Default: no limit.",
    )
    when_unsatisfiable: Literal["ScheduleAnyway", "DoNotSchedule"] = Field(
        "ScheduleAnyway",
        description="If the limit cannot be met, `ScheduleAnyway` still places the replicas, and `DoNotSchedule` leaves them unplaced.",
    )


class WorkloadDocument(Document):
    """Workloads that share the same rules. Without `name` and `names`, the entry selects those that the clusters have in `namespace`."""

    kind: Annotated[str, Field(pattern=KIND_PATTERN)] = Field(
        "Deployment",
        description="`Deployment`, `StatefulSet`, `ReplicaSet`, Argo's `Rollout`, or with `apiVersion` any kind that has a "
        "`scale` subresource. An entry with neither a kind nor a name selects Deployments and StatefulSets.",
    )
    api_version: Annotated[str, Field(pattern=API_VERSION_PATTERN)] | None = Field(
        None,
        description="Required for a custom workload kind: its API version, such as `apps.kruise.io/v1alpha1`.",
    )
    plural: Name | None = Field(
        None,
        description="For a custom workload kind: its plural resource name. Default: guessed from `kind`.",
    )
    replicas_field: Annotated[str, Field(pattern=KEY_PATTERN)] = Field(
        "replicas",
        description="For a custom workload kind: the `spec` key that its `scale` subresource sets.",
    )
    namespace: Name = Field(description="Namespace of the object.")
    name: Name | None = Field(
        None, description="Name of the object. An entry that names a workload wins over one that selects it."
    )
    names: list[Name] = Field([], description="Names of several objects that share these rules.")
    selector: LabelSelectorDocument | None = Field(
        None, description="Selects only the workloads with these labels. Not with `name` or `names`."
    )
    writers: Literal["many", "single"] | None = Field(
        None,
        description="`single`: two replicas must never run at once, so automation never moves the workload. Default: "
        "`single` for a StatefulSet, and for a workload that mounts a volume which only one node may write (ReadWriteOnce); "
        "`many` for the others.",
    )
    volumes: Literal["local", "shared", "replicated", "restored"] = Field(
        "local",
        description="Whether the data on the workload's writable claims, ReadWriteMany included, exists in its "
        "other clusters. `shared` or `replicated`: it is available in all its clusters, or is only a cache. "
        "`local`: no move starts the workload in a cluster where it has no clients today, because it "
        "would find empty or outdated volumes. `restored`: a move restores a backup, by the Jobs in `recovery`.",
    )
    recovery: RecoveryDocument | None = Field(None, description="Required with `volumes: restored`.")
    requests: Amounts = Field(
        {},
        description="Resource requests to assume for one replica if the workload's pods request none. CPU in cores, memory in bytes.",
    )
    replicas: Literal["divided", "each"] | None = Field(
        None, description="Overrides the application's `replicas` setting for this workload."
    )
    placement: list[PlacementDocument] = Field(
        [],
        description="Clusters that may run the workload. The object has to exist there; 0 replicas are enough. Default: the "
        "`placement` of the application.",
    )
    exclude: list[OneLine] = Field(
        [], description="Clusters and domains that never run the workload, whatever `placement` says."
    )
    spread: list[SpreadDocument] = Field([], description="Limits for each failure domain.")
    strategy: Literal["balance", "most-free", "pack", "cost"] = Field(
        "balance",
        description="How replicas are divided among equally preferred clusters. `balance` divides by weight, and `most-free` by "
        "weight and free capacity. `pack` prefers the fullest cluster, and `cost` the cheapest.",
    )
    standby: int = Field(
        0,
        ge=0,
        le=100_000,
        description="Replicas to keep running in fallback clusters (those with a higher "
        "`group`), even when the first group has free capacity.",
    )

    @model_validator(mode="after")
    def _recovery_fits(self) -> WorkloadDocument:
        if (self.volumes == "restored") != (self.recovery is not None):
            raise ValueError("`volumes: restored` and `recovery` belong together: set both")
        if self.recovery and (self.name is None or self.names):
            raise ValueError("`recovery` belongs to one workload: give its `name`")
        if self.recovery and (self.writers == "many" or self.replicas == "each"):
            raise ValueError(
                "a workload with `volumes: restored` runs in one cluster: remove `writers` and `replicas`"
            )
        return self

    @property
    def selects(self) -> bool:
        """Whether it names no workload. An empty `names`, as a template may leave it, selects nothing."""
        return self.model_fields_set.isdisjoint(("name", "names"))

    @property
    def kinds(self) -> tuple[str, ...]:
        both = self.selects and "kind" not in self.model_fields_set
        return ("Deployment", "StatefulSet") if both else (self.kind,)

    @property
    def requirements(self) -> tuple[LabelRequirement, ...]:
        return self.selector.requirements if self.selector is not None else ()


class WindowDocument(Document):
    """A time window changes which clusters an application prefers at certain hours, for example to run more replicas where it is daytime. The windows of an application must not overlap."""

    name: Name = Field(description="Unique in the application.")
    cron: OneLine = Field(description="When the window begins: minute, hour, day, month, weekday.")
    timezone: OneLine = Field("UTC", description="IANA time zone of `cron`, such as `Asia/Kolkata`.")
    duration: Duration = Field(description="How long the window lasts, 1m to 7d.")
    weights: dict[OneLine, Annotated[int, Field(ge=0, le=1000)]] = Field(
        {},
        description="Placement weights during this time window, keyed by cluster or "
        "failure domain. `weights` or `groups` is required.",
    )
    groups: dict[OneLine, Annotated[int, Field(ge=0, le=9)]] = Field(
        {},
        description="Order of preference (`group`) of the clusters during this time window, keyed by cluster or failure domain.",
    )


class DNSDocument(Document):
    """Each entry under an Application's `dns` describes a DNS name that sends clients to its clusters."""

    name: PublishedName = Field(
        description="DNS name that clients use, such as `shop.example.test`. `*.shop.example.test` matches "
        "every name below `shop.example.test` that has no records of its own."
    )
    zone: Name | None = Field(
        None,
        description="Name of the DNSZone document whose zone contains this DNS name. Default: the most specific one. A name in no zone is an error; in mode `observe` or `recommend` it is a warning, and the name is not managed.",
    )
    zones: list[Name] = Field(
        [], description="Names of the DNSZone documents, if several providers serve the zone."
    )
    type: Literal["A", "AAAA", "CNAME"] = Field(
        "A",
        description="The only record type to manage. If omitted, an existing AAAA record that points to a cluster "
        "moves with the A record. A CNAME requires `publish: first`.",
    )
    ttl: Duration = Field(
        60.0,
        description="How long resolvers may keep an answer, whole seconds from 1s to 7d. If omitted, an existing "
        "record keeps its TTL, and only a new one gets the default.",
    )
    publish: Literal["all", "first"] = Field(
        "all",
        description="`all` publishes every serving cluster. `first` publishes only the "
        "first healthy cluster in the order of `clusters`.",
    )
    weights: bool = Field(
        False,
        description="Use weighted records, so that a failback can return exact shares of the "
        "traffic. Supported by `route53` and `clouddns`.",
    )
    clusters: list[Name] = Field(
        [],
        description="Clusters that this DNS name may point to, in order of preference. "
        "Default: the clusters in the application's placements.",
    )
    endpoints: dict[Name, EndpointDocument] = Field(
        {},
        description="This DNS name's own endpoint, by cluster, such as an internal ingress. Other clusters use their `endpoint`.",
    )
    steer: Steer = Field(
        False,
        description="Use routing records that another tool owns, one per cluster; failover only disables and enables them. `true` finds each cluster's record by its endpoint; `{CLUSTER: SET-IDENTIFIER}` names the records. Cannot be combined with `type`, `ttl`, `publish` or `weights`.",
    )
    external_dns: Literal["create-only"] | None = Field(
        None,
        description="Set this if external-dns owns this DNS name but runs with "
        "`--policy=create-only`, and therefore will not revert failover's changes.",
    )


class OverrideDocument(Document):
    """An override changes a deployed Kubernetes object in chosen clusters, for example to use another image.

    If several overrides set the same field, the last one wins.
    """

    where: OneLine = Field(
        description="The cluster or failure domain that this override applies to, such as `provider/aws`."
    )
    object: OneLine = Field(
        description="The object, as `Kind/namespace/name`, or `Kind/name` if it has no namespace."
    )
    set: dict[OneLine, Any] = Field(
        min_length=1,
        description="New values by path, such as `spec.template.spec.containers[nginx].image`. Brackets hold the name or the "
        "number of a list's entry, or a key with dots in it. `null` removes a field.",
    )


class ApplicationSpec(Document):
    """An application's workloads, DNS names, clusters and automation mode. Needs `manifests`, `team`, `workloads` or `dns`."""

    mode: Literal["observe", "recommend", "approve", "auto"] = Field(
        "recommend",
        description="What automation does when a cluster fails: `observe` and `recommend` show a plan and change nothing, "
        "`approve` waits for `failover approve`, `auto` acts.",
    )
    floor: int = Field(
        100,
        ge=0,
        le=100,
        description="Percent of the needed replicas that must be ready in other clusters before a planned change "
        "moves traffic. In an outage, it caps the wait for replicas: traffic moves earlier if fewer carry "
        "the clients (see `load`), except with `onShortage: hold`.",
    )
    on_shortage: Literal["partial", "hold", "shed"] | None = Field(
        None,
        description="Required. What to do if the other clusters lack capacity: `partial` moves what fits, `hold` moves nothing unless the `floor` fits, `shed` scales down lower-priority applications (see `tier`) as far as this one's clients need.",
    )
    traffic: Literal["after-capacity", "first", "adaptive"] | None = Field(
        None,
        description="When an evacuation changes DNS: `after-capacity` waits until enough replicas "
        "are ready elsewhere, and `first` changes DNS at once. `adaptive` evacuates like `after-capacity`; in mode `auto` "
        "it also suspends a failing cluster's address, and restores it when the cluster has recovered. The default is "
        "`adaptive` in mode `auto`, unless the application is `beside` a database or has a step that clients must not "
        "overtake. Otherwise it is `after-capacity`.",
    )
    moves_on_after: Duration = Field(
        90.0,
        description="How long an added replica may crash, or fail to pull its image, before it is placed elsewhere.",
    )
    connection_drain: Duration | None = Field(
        None,
        description="How long a planned move waits for open connections, after the old DNS TTL, before it stops a "
        "cluster's last replicas. Without it, they stop once the ingress has closed a test connection, and keep "
        "running if that takes more than 90 s. A move after an outage never waits.",
    )
    manifests: OneLine | None = Field(
        None,
        description="Folder beside this file with the Kubernetes objects that the application needs: plain YAML or "
        "JSON, a Kustomize folder or a Helm chart. Subfolders are included.",
    )
    namespace: Name | None = Field(
        None,
        description="Namespace for objects in `manifests` that do not specify a namespace. The namespace is created if it is missing.",
    )
    values: list[OneLine] = Field(
        [],
        max_length=100,
        description="Values files for a Helm chart, relative to the chart or to this file. Later ones win.",
    )
    jobs: Literal["each", "once"] | dict[OneLine, Literal["each", "once"]] | None = Field(
        None,
        description="Required if `manifests` contain Jobs, or CronJobs that would be active in several clusters: `each` runs "
        'them in every cluster, `once` in one cluster of the fleet. Use a mapping to choose by name, with `"*"` for all others.',
    )
    resume_cron_jobs: Literal["when-silent", "when-suspended"] = Field(
        "when-suspended",
        description="When a `once` CronJob of a lost cluster is resumed elsewhere. `when-suspended`: only once it is suspended "
        "there or you pass `--override runs-twice`, so Jobs can be missed. "
        "`when-silent`: also if that cluster shows no sign of life, so Jobs can run twice.",
    )
    together: bool | None = Field(
        None,
        description="If true, a cluster runs either at least one replica of every workload, or no workload at "
        "all. Applies to workloads that may run in the same clusters. Default: true with "
        "`manifests`. Use `false` for a service mesh or queue workers.",
    )
    replicas: Literal["divided", "each"] | None = Field(
        None,
        description="`divided`: a workload's replica count is a total, split among the clusters. `each`: every serving "
        "cluster runs that count. The default is `divided`, except in two cases: the manifest omits "
        "`replicas`, or it sets `replicas: 1` and the application has other workloads.",
    )
    placement: list[PlacementDocument] = Field(
        [],
        description="Clusters that receive the objects of `manifests`, and how replicas are divided among "
        "them. Also applies to `workloads` without their own placement. Required with "
        "`manifests`, unless `workloads` names the clusters.",
    )
    overrides: list[OverrideDocument] = Field(
        [], max_length=1000, description="Overrides values in the manifests for specific clusters."
    )
    workloads: list[WorkloadDocument] = Field(
        [],
        description="The application's workloads, and the clusters where each may run. If a listed workload is also "
        "in `manifests`, its entry here overrides the application's `placement`.",
    )
    ignore_workloads: list[NamePattern] = Field(
        [],
        max_length=100,
        description="Workloads in this application's namespaces that stay unprotected on purpose: no entry selects them, and `failover status` does not "
        'note them. Each is a name or a pattern with `*`, such as `"preview-*"`.',
    )
    dns: list[DNSDocument] = Field([], description="The application's DNS names.")
    databases: list[DatabaseUseDocument] = Field(
        [], max_length=100, description="The databases that the application writes to."
    )
    steps: list[StepDocument] = Field(
        [],
        max_length=50,
        description="Your own steps in a move, such as the promotion of a cache. Those with the same `at` run in this order.",
    )
    probe: Probe | None = Field(
        None,
        description="A health probe of the application itself, sent to each cluster. A cluster that fails this probe is "
        "removed from this application's DNS names. Other applications are not affected.",
    )
    check: bool = Field(
        True,
        description="Whether vantages check that the application serves clients, at each cluster and through DNS "
        "(docs/guides/checks.md). With `false`, the application is shown as `unverified`, and failing requests "
        "do not page you. This setting does not disable the application's `probe`.",
    )
    max_checks_per_second: float | None = Field(
        None,
        gt=0,
        le=1000,
        description="The most requests a second that one vantage sends to the application in one cluster. Set it below "
        "your rate limit for each client address. Failures then take longer to prove. Default: no cap.",
    )
    load: LoadDocument | None = Field(
        None,
        description="What the replicas carry. Without it, an autoscaler's measured CPU counts, or else a replica is "
        "assumed to carry 1.5 times its usual load.",
    )
    metrics: MetricsDocument | None = Field(
        None,
        description="Prometheus queries that show whether the requests of real clients fail. A team cannot set them.",
    )
    failback_steps: list[Annotated[int, Field(ge=1, le=100)]] = Field(
        [10, 50, 100],
        description="Percent of their traffic that clusters get back at each step of a "
        "failback. The values must increase and end with 100.",
    )
    tier: int = Field(
        5,
        ge=1,
        le=9,
        description="Priority. Tier 1 is placed first; tiers with higher numbers may be scaled down to free capacity.",
    )
    survives: Literal["provider", "region", "datacenter", "cluster"] | None = Field(
        None,
        description="Objective: the application survives the loss of any one domain of this kind, such as `region`. Checked by `failover survivability`.",
    )
    rto: Duration | None = Field(
        None,
        description="Recovery time objective: `3m` means that clients are served elsewhere within three minutes of a loss. Drills and real incidents are measured against this value. Needs `dns`.",
    )
    windows: list[WindowDocument] = Field(
        [],
        max_length=1000,
        description="Time windows in which the clusters have different placement weights or a different order of preference.",
    )
    team: TeamDocument | None = Field(
        None,
        description="Lets the application's team (admins whose access is limited to this application) "
        "run `failover app deploy`, and limits what they may deploy.",
    )

    @property
    def has_manifests(self) -> bool:
        """Whether the application names a folder of manifests, or a team may push manifests."""
        return self.manifests is not None or self.team is not None

    @model_validator(mode="after")
    def _apply_workload_defaults(self) -> ApplicationSpec:
        """Gives the workloads the application's `placement` and `replicas`, unless they have their own."""
        for number, one in enumerate(self.workloads):
            replicas = one.replicas or (None if one.writers == "single" else self.replicas)
            if (self.placement and not one.placement) or replicas != one.replicas:
                inherited = {"placement": one.placement or self.placement, "replicas": replicas}
                self.workloads[number] = one.model_copy(update=inherited)
        return self

    @property
    def step_templates(self) -> list[JobTemplate]:
        """The suspended CronJobs of its steps and its workloads' `recovery`."""
        recoveries = (workload.recovery for workload in self.workloads if workload.recovery)
        own = (step.template for step in self.steps if step.template)
        return [*own, *(template for recovery in recoveries for template in recovery.templates)]

    @property
    def backup_reports(self) -> list[JobTemplate]:
        return [template_of(workload.recovery.report) for workload in self.workloads if workload.recovery]

    @property
    def placed(self) -> list[WorkloadDocument]:
        """All entries that have a placement: the workloads, plus one entry that represents the manifests."""
        if not self.placement or not self.has_manifests:
            return self.workloads
        return [*self.workloads, build_workload_entry("Deployment", "", ["the manifests"], self.placement)]


def build_workload_entry(
    kind: str, namespace: str, names: list[str], placement: list[PlacementDocument]
) -> WorkloadDocument:
    """Builds an entry of `workloads` without validation. `placement` must already be validated."""
    return WorkloadDocument.model_construct(
        kind=kind,
        namespace=namespace,
        names=names,
        placement=placement,
    )


class _Kinded(Document):
    api_version: Literal["failover/v1alpha1"]
    metadata: Metadata


class FleetDocument(_Kinded):
    """The clusters that one installation manages, and the vantages that probe them. A policy has exactly one Fleet."""

    kind: Literal["Fleet"]
    spec: FleetSpec


class JoinedClusterDocument(_Kinded):
    """A cluster of the fleet. `failover join` writes this document for each cluster; clusters listed in the Fleet do not need one."""

    kind: Literal["Cluster"]
    spec: ClusterSpec


class DNSZoneDocument(_Kinded):
    """A DNS zone that failover may change, at one provider."""

    kind: Literal["DNSZone"]
    spec: ZoneSpec


class ApplicationDocument(_Kinded):
    """An application: its workloads and DNS names, where it may run, and what automation may do for it."""

    kind: Literal["Application"]
    spec: ApplicationSpec


class DatabaseDocument(_Kinded):
    """A database whose writer moves between clusters, with the applications that use it."""

    kind: Literal["Database"]
    spec: DatabaseSpec


class GuardsDocument(_Kinded):
    """Fleet-wide limits on automation. A policy has at most one Guards document; without it, the defaults apply."""

    kind: Literal["Guards"]
    spec: GuardsSpec


class ScheduleDocument(_Kinded):
    """A job that the controller runs at certain times."""

    kind: Literal["Schedule"]
    spec: ScheduleSpec


class DrillDocument(_Kinded):
    """A rehearsal of the loss of a domain, at certain times or on command."""

    kind: Literal["Drill"]
    spec: DrillSpec


class NotifierDocument(_Kinded):
    """A receiver of notifications: a pager, a chat, an Alertmanager or a webhook."""

    kind: Literal["Notifier"]
    spec: NotifierSpec


class UserDocument(_Kinded):
    """A person or a pipeline that gives commands over the network. `failover user add` writes one."""

    kind: Literal["User"]
    spec: UserSpec


class IssuerDocument(_Kinded):
    """An OpenID Connect provider, with the roles that its people and pipelines get."""

    kind: Literal["Issuer"]
    spec: IssuerSpec


KINDS: dict[str, type[_Kinded]] = {
    "Fleet": FleetDocument,
    "Cluster": JoinedClusterDocument,
    "DNSZone": DNSZoneDocument,
    "Application": ApplicationDocument,
    "Database": DatabaseDocument,
    "Guards": GuardsDocument,
    "Schedule": ScheduleDocument,
    "Drill": DrillDocument,
    "Notifier": NotifierDocument,
    "User": UserDocument,
    "Issuer": IssuerDocument,
}
