"""Compiles valid policy documents into a `Policy`: fills in the profile's defaults and makes paths and names absolute."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, cast

from failover.model.databases import DatabaseUse
from failover.model.dns_names import absolute_name
from failover.model.endpoints import with_name_endpoints
from failover.model.guard_settings import SOAK_S, AddReplicas, GuardSettings
from failover.model.ids import (
    ApplicationName,
    ClusterName,
    DatacenterName,
    DomainKind,
    ProviderName,
    RegionName,
    ScheduleName,
    VantageName,
    ZoneName,
)
from failover.model.issuer import Issuer
from failover.model.notifier import Notifier, NotifierType
from failover.model.objective import Objective
from failover.model.observation import ProbeKind, Reference
from failover.model.policy import (
    Application,
    ClusterAccess,
    ClusterEntry,
    DataProbe,
    FenceMode,
    Fleet,
    Mode,
    OnShortage,
    Policy,
    TrafficOrder,
    VantageEntry,
    WorkloadRef,
)
from failover.model.probe_options import NO_OPTIONS
from failover.model.records import SWITCHES, RecordType
from failover.model.replicas import ReplicaMode
from failover.model.schedule import JobKind, Schedule
from failover.model.timing import Profile, Timing
from failover.model.user import Role, User
from failover.model.zones import (
    ZONE_PATIENCE_BESIDE_S,
    ZONE_PATIENCE_S,
    DNSName,
    NameEndpoint,
    Publish,
    Zone,
    ZoneServer,
)
from failover.policy.database_document import compile_database
from failover.policy.documents import (
    ApplicationDocument,
    ApplicationSpec,
    DatabaseDocument,
    DNSDocument,
    DNSZoneDocument,
    DrillDocument,
    FleetDocument,
    GuardsDocument,
    IssuerDocument,
    NotifierDocument,
    ScheduleDocument,
    UserDocument,
    build_workload_entry,
)
from failover.policy.drill_document import compile_drill
from failover.policy.fleet_document import FleetSpec
from failover.policy.fleet_index import FleetIndex
from failover.policy.generation import generation_of
from failover.policy.issuer_document import compile_issuer
from failover.policy.load_document import compile_load
from failover.policy.marked import MarkedDocument
from failover.policy.metrics_document import compile_metrics, compile_prometheus
from failover.policy.placing import (
    assumed_capacity,
    merge_inherited,
    resolve_placement,
    selectors_of,
    window_of,
    workloads_of,
)
from failover.policy.probe_document import GRPC_KINDS, ClusterProbe, Probe
from failover.policy.step_document import compile_steps
from failover.policy.zone_document import NameServerDocument

AZURE_TIMEOUT_S = 10.0
"""Recorded writes at Azure's API took up to 4.4 s."""
FAST_TIMING = Timing(profile=Profile.FAST, interval_s=1.0, timeout_s=1.0, confirm_s=2.0)
DEFAULT_SURVIVABILITY_CHECK = Schedule(
    name=ScheduleName("survivability"), cron="*/30 * * * *", job=JobKind.SURVIVABILITY, jitter_s=0.0
)
"""The survivability check runs by default, even without a schedule for it."""
Workloads = Mapping[ApplicationName, Sequence[WorkloadRef]]
CHANGES_PER_SECOND = {Profile.BALANCED: 40.0, Profile.FAST: 100.0}


@dataclass(frozen=True, slots=True, kw_only=True)
class Parsed:
    """Holds one validated document, and its file and line positions (`marked`).

    A `repaired` document became valid only after some fields were dropped, so it is used for further checks only.
    """

    document: Any
    marked: MarkedDocument
    repaired: bool = False

    @property
    def folder(self) -> Path:
        """The folder that relative paths in the document start from."""
        return self.marked.source.folder


def documents_of(parsed: Iterable[Parsed], kind: type) -> list[Parsed]:
    """Documents of one kind, in file order."""
    return [item for item in parsed if isinstance(item.document, kind)]


def compile_policy(parsed: Sequence[Parsed], workloads: Workloads | None = None) -> Policy:
    """Builds the `Policy` from documents that passed every check. The order of files and documents does not matter.

    `workloads` lists, for each application, the workloads found in its manifests.
    """
    of_manifests = workloads or {}
    fleets = documents_of(parsed, FleetDocument)
    fleet = compile_fleet(fleets[0])
    index = FleetIndex(fleet)
    apexes = Counter(
        absolute_name(item.document.spec.apex)
        for item in documents_of(parsed, DNSZoneDocument)
        if item.document.spec.provider not in SWITCHES
    )
    zones = tuple(
        sorted(
            (_zone(item, apexes) for item in documents_of(parsed, DNSZoneDocument)),
            key=lambda zone: zone.name,
        )
    )
    applications = tuple(
        sorted(
            (
                _application(item, index, of_manifests.get(item.document.metadata.name, ()))
                for item in documents_of(parsed, ApplicationDocument)
            ),
            key=lambda one: one.name,
        )
    )
    schedules = tuple(
        sorted((_schedule(item) for item in documents_of(parsed, ScheduleDocument)), key=lambda one: one.name)
    )
    if not any(one.job is JobKind.SURVIVABILITY for one in schedules):
        schedules = (*schedules, DEFAULT_SURVIVABILITY_CHECK)
    confirm = fleets[0].document.spec.timing.confirm
    if confirm and any(one.traffic is TrafficOrder.ADAPTIVE for one in applications):
        fleet = replace(fleet, timing=replace(fleet.timing, suspend_after_s=confirm))
    guards = _guards(documents_of(parsed, GuardsDocument), fleet)
    made = Policy(
        generation="",
        fleet=with_name_endpoints(fleet, applications),
        zones=zones,
        applications=applications,
        guards=guards,
        schedules=schedules,
        databases=tuple(
            compile_database(item.document.metadata.name, item.document.spec, partial(path_of, item))
            for item in sorted(
                documents_of(parsed, DatabaseDocument), key=lambda one: one.document.metadata.name
            )
        ),
        drills=tuple(
            compile_drill(item.document.metadata.name, item.document.spec, index)
            for item in sorted(
                documents_of(parsed, DrillDocument), key=lambda one: one.document.metadata.name
            )
        ),
        users=tuple(sorted(map(_user, documents_of(parsed, UserDocument)), key=lambda one: one.name)),
        issuers=tuple(
            sorted(map(_issuer, documents_of(parsed, IssuerDocument)), key=lambda issuer: issuer.name)
        ),
        notifiers=tuple(
            sorted(map(compile_notifier, documents_of(parsed, NotifierDocument)), key=lambda one: one.name)
        ),
    )
    return replace(made, generation=generation_of(made))


def timing_of(spec: FleetSpec) -> Timing:
    """Returns the profile's timings, overridden by those in the Fleet document."""
    timing = FAST_TIMING if spec.profile == "fast" else Timing()
    own = spec.timing
    names = {
        "interval": "interval_s",
        "jitter": "jitter",
        "timeout": "timeout_s",
        "fall": "fall",
        "rise": "rise",
        "confirm": "confirm_s",
        "inventory_interval": "inventory_interval_s",
        "inventory_max_age": "inventory_max_age_s",
        "lease": "lease_s",
        "lease_renew": "lease_renew_s",
        "lease_margin": "lease_margin_s",
        "stable": "stable_s",
    }
    changes = {target: value for name, target in names.items() if (value := getattr(own, name)) is not None}
    if own.hold_down is not None:
        hold = own.hold_down
        changes |= {
            "hold_down_changes": hold.changes,
            "hold_down_window_s": hold.window,
            "hold_down_base_s": hold.base,
            "hold_down_max_s": hold.max,
        }
    if own.objective is not None:
        told = own.objective
        changes["objective"] = Objective(
            errors_percent=told.errors_percent,
            window_s=told.window,
            latency_ms=None if told.latency is None else told.latency * 1000,
        )
    return replace(timing, **changes)


def compile_fleet(item: Parsed) -> Fleet:
    """Flattens the Fleet document into clusters, in file order, each with its provider, region and datacenter."""
    spec: FleetSpec = item.document.spec
    clusters = []
    for provider in spec.providers:
        for region in provider.regions:
            for datacenter in region.datacenters:
                for one in datacenter.clusters:
                    levels = (provider, region, datacenter, one)
                    source = one.prometheus or spec.prometheus
                    clusters.append(
                        ClusterEntry(
                            name=ClusterName(one.name),
                            provider=ProviderName(provider.name),
                            region=RegionName(region.name),
                            datacenter=DatacenterName(datacenter.name),
                            ipv4=tuple(one.endpoint.ipv4),
                            ipv6=tuple(one.endpoint.ipv6),
                            hostname=one.endpoint.hostname or "",
                            access=ClusterAccess(
                                kubeconfig=path_of(item, one.access.kubeconfig),
                                context=one.access.context,
                                in_cluster=one.access.in_cluster,
                                exec_allowed=tuple(one.access.exec_allowed),
                            ),
                            fence=FenceMode(one.fence or FenceMode.WHERE_INSTALLED),
                            hold_replicas=one.hold_replicas,
                            data_probe=_probe(item, one.probe),
                            heartbeat_sha256="".join(one.heartbeat_sha256[:1]),
                            more_heartbeat_sha256=one.heartbeat_sha256[1:],
                            labels=cast(Any, merge_inherited(level.labels for level in levels)),
                            price=cast(Any, merge_inherited(level.price for level in levels)),
                            assumed_free=assumed_capacity(one.assumed_free),
                            prometheus=compile_prometheus(source, partial(path_of, item)) if source else None,
                            prometheus_value=source.value_of(one.name) if source else "",
                        )
                    )
    return Fleet(
        name=item.document.metadata.name,
        clusters=tuple(clusters),
        vantages=tuple(_vantage(one) for one in spec.vantages),
        timing=timing_of(spec),
        probe_allow_cidrs=tuple(spec.probes.allow_cidrs),
        headroom_percent=float(spec.headroom),
        dashboard_url=spec.dashboard_url.rstrip("/"),
        journal_retention_days=spec.journal_retention_days,
        replicas_ignored_by=tuple(sorted(set(spec.replicas_ignored_by))),
        witnesses=tuple(ClusterName(name) for name in sorted(set(spec.witnesses))),
    )


def path_of(item: Parsed, text: str) -> str:
    """Makes a path absolute, starting from the document's folder. `~` is expanded; lint reports a missing home directory."""
    if not text:
        return ""
    try:
        return str(item.folder / Path(text).expanduser())
    except RuntimeError:
        return str(item.folder / text)


def _probe(item: Parsed, probe: Probe) -> DataProbe:
    path, *more_paths = dict.fromkeys(probe.paths or [probe.path])
    options = replace(
        probe.options(),
        more_paths=tuple(more_paths),
        grpc_service=probe.service if probe.kind in GRPC_KINDS else None,
    )
    return DataProbe(
        probe=GRPC_KINDS.get(probe.kind) or ProbeKind(probe.kind),
        port=probe.tcp_port,
        server_name=probe.server_name or "",
        host=probe.host or "",
        path=path,
        options=None if options == NO_OPTIONS else options.with_files(lambda file: path_of(item, file)),
        statuses=tuple(probe.statuses),
        body_contains=probe.body_contains,
        ca_file=path_of(item, probe.ca_file),
        address=(probe.address or "") if isinstance(probe, ClusterProbe) else "",
    )


def _vantage(one: Any) -> VantageEntry:
    return VantageEntry(
        name=VantageName(one.name),
        region=one.region or "",
        controller=one.controller,
        token_sha256="".join(one.token_sha256[:1]),
        more_token_sha256=one.token_sha256[1:],
        references=tuple(
            Reference(
                name=reference.name,
                address=reference.address,
                port=reference.port,
                region=reference.region or "",
                probe=ProbeKind(reference.kind),
            )
            for reference in one.references
        ),
    )


def _zone(item: Parsed, apexes: Counter[str]) -> Zone:
    spec = item.document.spec
    alone = spec.provider in SWITCHES or apexes[absolute_name(spec.apex)] == 1
    return Zone(
        name=ZoneName(item.document.metadata.name),
        apex=absolute_name(spec.apex),
        provider=spec.provider,
        primary=_name_server(spec.primary) if spec.primary is not None else None,
        authoritative=tuple(_name_server(one) for one in spec.authoritative),
        tsig_key_file=path_of(item, spec.tsig_key_file),
        adopt=spec.adopt,
        timeout_s=spec.timeout
        if "timeout" in spec.model_fields_set or not spec.subscription
        else AZURE_TIMEOUT_S,
        hosted_zone=spec.hosted_zone
        or spec.managed_zone
        or spec.zone_id
        or spec.traffic_manager_profile
        or spec.control_panel
        or spec.listener,
        cluster_endpoints=tuple(spec.cluster_endpoints.items()),
        subscription=spec.subscription,
        resource_group=spec.resource_group,
        fence=spec.fence or "",
        project=spec.project or spec.account,
        credentials_file=path_of(item, spec.credentials_file),
        profile=spec.profile,
        endpoint=spec.endpoint,
        requests_per_s=spec.requests_per_second,
        resolvers=tuple(_name_server(one) for one in spec.resolvers),
        changes_per_second=spec.changes_per_second,
        repair=spec.repair,
        prepare=spec.prepare,
        credentials_expire=spec.credentials_expire,
        credentials_issued=spec.credentials_issued,
        patience_s=spec.patience or (ZONE_PATIENCE_S if alone else ZONE_PATIENCE_BESIDE_S),
    )


def _name_server(one: NameServerDocument) -> ZoneServer:
    return ZoneServer(address=one.address, port=one.port)


def _application(item: Parsed, index: FleetIndex, of_manifests: Iterable[WorkloadRef]) -> Application:
    spec = item.document.spec
    workloads = [one for document in spec.workloads for one in workloads_of(index, document)]
    listed = {one.ref for one in workloads}
    for ref in of_manifests:
        if ref not in listed:
            document = build_workload_entry(ref.object_kind, ref.namespace, [ref.name], spec.placement)
            workloads += workloads_of(index, document.model_copy(update={"replicas": spec.replicas}))
    of_folder = spec.has_manifests
    placed = tuple(
        dict.fromkeys(
            rule.cluster for document in spec.placed for rule in resolve_placement(index, document).rules
        )
    )
    return Application(
        name=ApplicationName(item.document.metadata.name),
        mode=Mode(spec.mode),
        workloads=tuple(workloads),
        selectors=tuple(one for document in spec.workloads for one in selectors_of(index, document)),
        dns=tuple(name for one in spec.dns for name in _dns(one, placed, zones_of(one))),
        dns_without_zone=tuple(
            name for one in spec.dns if not zones_of(one) for name in _dns(one, placed, [""])
        ),
        floor=spec.floor,
        on_shortage=OnShortage(spec.on_shortage),
        traffic=_traffic_order(spec),
        moves_on_after_s=spec.moves_on_after,
        resumes_cron_jobs_when_silent=spec.resume_cron_jobs == "when-silent",
        data_probe=_probe(item, spec.probe) if spec.probe is not None else None,
        checked=spec.check,
        max_checks_per_s=spec.max_checks_per_second or 0.0,
        metrics=compile_metrics(spec.metrics) if spec.metrics is not None else None,
        load=compile_load(spec.load),
        steps=compile_steps(spec.steps),
        failback_steps=tuple(spec.failback_steps),
        tier=spec.tier,
        rto_s=spec.rto,
        connection_drain_s=spec.connection_drain or 0.0,
        ignores_connections=spec.connection_drain == 0,
        ignored_workloads=tuple(spec.ignore_workloads),
        team_may_adopt=spec.team is None or "adoption" in spec.team.allow,
        awaits_team_push=spec.team is not None and spec.manifests is None,
        survives=DomainKind(spec.survives) if spec.survives else None,
        windows=tuple(window_of(index, one) for one in spec.windows),
        together=of_folder if spec.together is None else spec.together,
        together_said=spec.together is not None or any(one.replicas for one in (spec, *spec.workloads)),
        placement=resolve_placement(index, spec.placed[-1]).rules if of_folder and spec.placement else (),
        replicas=ReplicaMode(spec.replicas) if spec.replicas else None,
        databases=tuple(
            DatabaseUse(database=one.name, beside=one.beside, restart=one.restart) for one in spec.databases
        ),
    )


def zones_of(one: DNSDocument) -> list[str]:
    """The zones that a record set is published in, as written."""
    return [*([one.zone] if one.zone is not None else []), *one.zones]


def identifiers_of(one: DNSDocument) -> Mapping[str, str]:
    """The set identifiers that `steer` names, by cluster."""
    return one.steer if isinstance(one.steer, dict) else {}


def own_endpoints(one: DNSDocument) -> dict[ClusterName, NameEndpoint]:
    """The `endpoints` of a DNS name, sorted by cluster."""
    return {
        ClusterName(cluster): NameEndpoint(
            ipv4=tuple(way.ipv4), ipv6=tuple(way.ipv6), hostname=way.hostname or ""
        )
        for cluster, way in sorted(one.endpoints.items())
    }


def _dns(one: DNSDocument, placed: tuple[ClusterName, ...], zones: list[str]) -> list[DNSName]:
    """Returns one `DNSName` for each zone of a `dns` entry, because each provider's record is changed, fenced and read back
    separately.
    """
    return [
        DNSName(
            name=absolute_name(one.name),
            zone=ZoneName(zone),
            record_type=RecordType.STEERED if one.steer else RecordType(one.type),
            ttl=int(one.ttl),
            publish=Publish(one.publish),
            clusters=tuple(ClusterName(name) for name in one.clusters) or placed,
            weighted=one.weights,
            identifiers=tuple(
                sorted((ClusterName(name), text) for name, text in identifiers_of(one).items())
            ),
            create_only=one.external_dns is not None,
            endpoints=tuple(own_endpoints(one).items()),
            both_families=not one.steer and "type" not in one.model_fields_set,
            keeps_ttl=not one.steer and "ttl" not in one.model_fields_set,
        )
        for zone in zones
    ]


def _guards(found: list[Parsed], fleet: Fleet) -> GuardSettings:
    """Returns the guard settings. Blast-radius limits that are not set default by the number of regions."""
    usual = GuardSettings.for_regions(len(fleet.regions()))
    velocity = CHANGES_PER_SECOND[fleet.timing.profile]
    if not found:
        return replace(usual, changes_per_second=velocity)
    spec = found[0].document.spec
    written = spec.model_fields_set
    return GuardSettings(
        regions_at_once=spec.regions_at_once if "regions_at_once" in written else usual.regions_at_once,
        per_hour=spec.per_hour if "per_hour" in written else usual.per_hour,
        per_day=spec.per_day if "per_day" in written else usual.per_day,
        correlated_limit=spec.correlated_limit,
        changes_per_second=spec.changes_per_second or velocity,
        share_per_step=spec.share_per_step,
        parallel_per_cluster=spec.parallel_per_cluster,
        rebalance_moves=spec.rebalance_moves,
        add_replicas=AddReplicas(spec.add_replicas),
        soak_s=spec.soak,
        names_default_soak="soak" in written and spec.soak == SOAK_S,
    )


def _schedule(item: Parsed) -> Schedule:
    spec = item.document.spec
    return Schedule(
        name=ScheduleName(item.document.metadata.name),
        cron=spec.cron,
        timezone=spec.timezone,
        jitter_s=spec.jitter,
        job=JobKind(spec.job),
        domain=spec.domain,
        reason=spec.reason,
        suspended=spec.suspended,
    )


def compile_notifier(item: Parsed) -> Notifier:
    """Compiles a Notifier document. `severity` includes all higher severities: `warn` means `warn` and `page`."""
    spec, ladder = item.document.spec, ("none", "page", "warn", "info")
    return Notifier(
        name=item.document.metadata.name,
        type=NotifierType(spec.type),
        url=spec.url,
        url_file=path_of(item, spec.url_file),
        secret_file=path_of(item, spec.secret_file),
        ca_file=path_of(item, spec.ca_file),
        severities=ladder[1 : ladder.index(spec.severity) + 1],
        applications=tuple(spec.applications),
        otherwise=spec.otherwise or "",
        heartbeat_s=spec.heartbeat or 0.0,
        routes_by_code=spec.routes_by_code if "routes_by_code" in spec.model_fields_set else None,
    )


def _issuer(item: Parsed) -> Issuer:
    return compile_issuer(item.document.metadata.name, item.document.spec, partial(path_of, item))


def _user(item: Parsed) -> User:
    spec = item.document.spec
    return User(
        name=item.document.metadata.name,
        role=Role(spec.role),
        token_sha256=spec.token_sha256,
        expires=spec.expires,
        issued=spec.issued,
        break_glass=spec.break_glass,
        applications=tuple(spec.applications),
    )


def _traffic_order(spec: ApplicationSpec) -> TrafficOrder:
    """The stated order, or else `adaptive` wherever automation may act on it."""
    if spec.traffic is not None:
        return TrafficOrder(spec.traffic)
    follows_data = any(use.beside for use in spec.databases) or any(
        step.precedes_clients for step in spec.steps
    )
    is_allowed = spec.mode == "auto" and bool(spec.dns) and not follows_data
    return TrafficOrder.ADAPTIVE if is_allowed else TrafficOrder.AFTER_CAPACITY
