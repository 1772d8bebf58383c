"""The table of defaults that changed after 0.5.0 and change an application's failover. `failover install` asks about them.

A controller reports the names of the rows that its release has, so no version number decides. To change a default, add a row to
`CHANGED_DEFAULTS`, and the upgrade step to the changelog. Never rename a row: every installation would be asked about it again.
"""

import json
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from failover.model.databases import Database, Driver, Promote
from failover.model.endpoints import endpoint_values
from failover.model.ids import ClusterName
from failover.model.objects import Manifests, cron_job_of
from failover.model.policy import Application, TrafficOrder, Workload, WorkloadRef
from failover.model.records import RecordType
from failover.model.team_steps import MoveKind, StepDefinition, StepPlace, StepSite
from failover.model.zones import Publish
from failover.policy.bundle import Bundle, documents_by_name
from failover.policy.loader import LoadResult
from failover.policy.manifests.hooks import ARGO_HOOK
from failover.policy.manifests.jobs import ALL_OTHER_JOBS


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundWorkload:
    """A workload as one cluster has it. `rules`: the policy's entry that names or selects it."""

    ref: WorkloadRef
    rules: Workload
    cluster: ClusterName
    replicas: int
    writes_one_node_claim: bool = False
    writes_many_nodes_claim: bool = False
    scaling_deletes_claims: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class UpgradeFacts:
    """The facts about one application. `written`: its `spec` as in the files, which alone tells a default from a stated value.

    `bodies`: its objects as they were pushed, before this release leaves any out. `reverted`: its databases with a
    member whose role a delivery tool would put back. `unread`: its clusters that could not be read.
    """

    application: Application
    written: Mapping[str, Any]
    databases: Sequence[Database]
    manifests: Manifests | None
    bodies: Sequence[str]
    workloads: Sequence[FoundWorkload] = ()
    reverted: Collection[str] = ()
    unread: Collection[ClusterName] = ()
    ipv6_clusters: Collection[ClusterName] = ()
    """The fleet's clusters that have an IPv6 endpoint."""
    cluster_probes: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """Each cluster's `probe` as in the files."""

    @property
    def clusters(self) -> list[ClusterName]:
        """The clusters of its workloads and database members."""
        placed = {rule.cluster for workload in self.application.entries for rule in workload.placement}
        return sorted(placed.union(*(database.clusters for database in self.databases)))


@dataclass(frozen=True, slots=True, kw_only=True)
class ChangedDefault:
    """`concerned` yields the parts of an application that it changes. `keep`: how to keep the old behaviour, or what to do instead.

    `reads_clusters`: whether the row needs facts from the clusters, so that an unread cluster leaves its answer unknown.
    """

    name: str
    concerned: Callable[[UpgradeFacts], Iterator[str]]
    change: str
    keep: str
    reads_clusters: Callable[[UpgradeFacts], bool] = lambda _: False


@dataclass(frozen=True, slots=True, kw_only=True)
class DefaultEffect:
    """The `parts` of an application that a changed default affects. Empty if the `unread` clusters leave that unknown."""

    application: str
    default: ChangedDefault
    parts: tuple[str, ...]
    unread: tuple[ClusterName, ...] = ()


def facts_of(bundle: Bundle, result: LoadResult) -> Iterator[UpgradeFacts]:
    """The policy's part of each application's facts. `result` is the loaded `bundle`."""
    documents, policy = documents_by_name(bundle, "Application"), result.policy
    cluster_probes = {name: spec.get("probe") or {} for name, spec in _written_clusters(bundle)}
    for application in policy.applications:
        name = application.name
        team, used = result.teams.get(name), {use.database for use in application.databases}
        bodies = [item.body for own in bundle.manifests if own.application == name for item in own.objects]
        bodies += (item.body for push in bundle.teams if push.application == name for item in push.objects)
        yield UpgradeFacts(
            application=application,
            written=team.merged.marked.get("spec") if team else documents[name]["spec"],
            databases=[database for database in policy.databases if database.name in used],
            manifests=result.manifests.get(name),
            bodies=bodies,
            cluster_probes=cluster_probes,
            ipv6_clusters=[
                entry.name for entry in policy.fleet.clusters if endpoint_values(entry, RecordType.AAAA)
            ],
        )


def _written_clusters(bundle: Bundle) -> Iterator[tuple[str, Mapping[str, Any]]]:
    for name, document in documents_by_name(bundle, "Cluster").items():
        yield name, document["spec"]
    for fleet in documents_by_name(bundle, "Fleet").values():
        for provider in fleet["spec"].get("providers") or ():
            for region in provider["regions"]:
                for datacenter in region["datacenters"]:
                    yield from ((cluster["name"], cluster) for cluster in datacenter["clusters"])


def effects_on(facts: UpgradeFacts, defaults: Sequence[ChangedDefault]) -> Iterator[DefaultEffect]:
    application = facts.application
    for default in defaults:
        if parts := tuple(dict.fromkeys(default.concerned(facts))):
            yield DefaultEffect(application=application.name, default=default, parts=parts)
        elif facts.unread and default.reads_clusters(facts):
            yield DefaultEffect(
                application=application.name, default=default, parts=(), unread=tuple(facts.unread)
            )


# -- steps -------------------------------------------------------------------------------------------------------------


def _source_steps_without_if_lost(facts: UpgradeFacts) -> Iterator[str]:
    stated = {step["name"] for step in facts.written.get("steps") or () if "ifLost" in step}
    for step in facts.application.steps:
        if step.owed_if_lost and step.name not in stated:
            yield f"step {step.name}"


def _promotions(application: Application) -> list[StepDefinition]:
    return [step for step in application.steps if step.is_promotion]


def _skipped_steps_of_a_primary(facts: UpgradeFacts) -> Iterator[str]:
    steps = facts.application.steps
    in_source = [step for step in steps if step.site is StepSite.SOURCE and MoveKind.FAILOVER in step.during]
    yield from (
        f"step {step.name}" for step in in_source if step.job and not (step.owed_if_lost or step.always)
    )
    has_follower = any(step.at is StepPlace.AFTER and not step.always for step in in_source)
    if not has_follower and not any(step.catches_up for step in steps):
        yield from (f"step {step.name}" for step in steps if step.promotes_in(MoveKind.FAILOVER))


def _source_steps_of_a_failback(facts: UpgradeFacts) -> Iterator[str]:
    if len(_serving_clusters(facts)) > 1:
        for step in facts.application.steps:
            # A step at the promotion runs only if the primary changes, and then the old primary is its source.
            is_job_in_source = step.job and step.site is StepSite.SOURCE and step.at is not StepPlace.PROMOTE
            if is_job_in_source and MoveKind.FAILBACK in step.during:
                yield f"step {step.name}"


def _moves_without_promotion(facts: UpgradeFacts) -> Iterator[str]:
    if promotions := _promotions(facts.application):
        for kind in (MoveKind.DRAIN, MoveKind.FAILBACK):
            if not any(kind in step.during for step in promotions):
                yield f"a {kind}"


def _serving_clusters(facts: UpgradeFacts) -> set[ClusterName]:
    """The clusters that have clients in normal operation: those that are published, of those that have replicas."""
    application = facts.application
    running = {found.cluster for found in facts.workloads if found.replicas}
    for workload in application.entries:
        first_group = min((rule.group for rule in workload.placement), default=0)
        for rule in workload.placement:
            if rule.min_replicas or (rule.group == first_group and rule.weight) or workload.standby:
                running.add(rule.cluster)
    if not application.dns:
        return running
    serving = set[ClusterName]()
    for name in application.dns:
        able = [cluster for cluster in name.clusters if cluster in running or not application.entries]
        serves_one = name.publish is Publish.FIRST or application.beside is not None
        serving.update(able[:1] if serves_one else able)
    return serving


# -- volumes -----------------------------------------------------------------------------------------------------------


def _has_local_volumes(facts: UpgradeFacts) -> bool:
    return any(not workload.volumes_follow for workload in facts.application.entries)


def _local_claims_with_a_standby(facts: UpgradeFacts) -> Iterator[str]:
    serving = _serving_clusters(facts)
    for found in facts.workloads:
        writes = found.writes_one_node_claim or found.writes_many_nodes_claim
        # A single writer has always stayed with its volumes.
        is_single = found.rules.has_single_writer(by_volume=found.writes_one_node_claim)
        if not writes or is_single or found.rules.volumes_follow:
            continue
        running = {other.cluster for other in facts.workloads if other.ref == found.ref and other.replicas}
        active = serving & running.union(facts.unread)
        if any(rule.cluster not in active for rule in found.rules.placement):
            yield str(found.ref)


def _has_stateful_sets(facts: UpgradeFacts) -> bool:
    return any(workload.ref.object_kind == "StatefulSet" for workload in facts.application.entries)


def _claims_deleted_by_scaling(facts: UpgradeFacts) -> Iterator[str]:
    return (str(found.ref) for found in facts.workloads if found.scaling_deletes_claims)


def _restored_workloads(facts: UpgradeFacts) -> Iterator[str]:
    return (str(workload.ref) for workload in facts.application.restored_workloads)


# -- databases ---------------------------------------------------------------------------------------------------------


def _has_cloudnative_pg(facts: UpgradeFacts) -> bool:
    return any(database.driver is Driver.CLOUDNATIVE_PG for database in facts.databases)


def _reverted_databases(facts: UpgradeFacts) -> Iterator[str]:
    return (f"database {database.name}" for database in facts.databases if database.name in facts.reverted)


def _promotions_beyond_rpo(facts: UpgradeFacts) -> Iterator[str]:
    for database in facts.databases:
        is_stricter = database.rpo_s is not None and database.rpo_s < database.max_lag_s
        if is_stricter and database.promote is not Promote.PERSON:
            yield f"database {database.name}"


def _stated_rpos(facts: UpgradeFacts) -> Iterator[str]:
    yield from (f"database {database.name}" for database in facts.databases if database.rpo_s is not None)
    yield from _restored_workloads(facts)


# -- Jobs --------------------------------------------------------------------------------------------------------------


def _once_cron_jobs(facts: UpgradeFacts) -> Iterator[str]:
    manifests = facts.manifests
    if manifests and len(manifests.clusters) > 1 and "resumeCronJobs" not in facts.written:
        yield from (str(item.ref) for item in manifests.objects if item.traits.due_once)


def _cron_jobs_without_scope(facts: UpgradeFacts) -> Iterator[str]:
    manifests, scopes = facts.manifests, facts.written.get("jobs") or {}
    if manifests is None or len(manifests.clusters) < 2 or isinstance(scopes, str):
        return
    # Each cluster reads the backups for itself, so a report needs no `jobs`.
    reports = {cron_job_of(recovery.report) for recovery in facts.application.recoveries_in(None)}
    for item in manifests.objects:
        ref = item.ref
        is_scoped = not scopes.keys().isdisjoint((ref.name, f"{ref.namespace}/{ref.name}", ALL_OTHER_JOBS))
        if ref.is_cron_job and not is_scoped and ref not in reports:
            specs = (json.loads(item.body_at(cluster)).get("spec") or {} for cluster in manifests.clusters)
            if sum(not spec.get("suspend") for spec in specs) > 1:
                yield str(ref)


def _argo_hooks(facts: UpgradeFacts) -> Iterator[str]:
    for body in facts.bodies:
        item = json.loads(body) if ARGO_HOOK in body else {}
        if ARGO_HOOK in (item.get("metadata", {}).get("annotations") or {}):
            yield f"{item['kind']}/{item['metadata']['name']}"


# -- DNS ---------------------------------------------------------------------------------------------------------------


def _names_without_type(facts: UpgradeFacts) -> Iterator[str]:
    for name in facts.application.dns:
        has_ipv6 = any(cluster in facts.ipv6_clusters for cluster in name.clusters)
        if name.both_families and has_ipv6:
            yield name.name.rstrip(".")


def _names_without_ttl(facts: UpgradeFacts) -> Iterator[str]:
    return (name.name.rstrip(".") for name in facts.application.dns if name.keeps_ttl)


def _names_without_connection_drain(facts: UpgradeFacts) -> Iterator[str]:
    if "connectionDrain" not in facts.written and not _promotions(facts.application):
        yield from (name.name.rstrip(".") for name in facts.application.dns)


def _names_without_traffic(facts: UpgradeFacts) -> Iterator[str]:
    if "traffic" not in facts.written and facts.application.traffic is TrafficOrder.ADAPTIVE:
        yield from (name.name.rstrip(".") for name in facts.application.dns)


# -- probes ------------------------------------------------------------------------------------------------------------


def _http_probes_without_port(facts: UpgradeFacts) -> Iterator[str]:
    probes = {"its probe": facts.written.get("probe") or {}}
    for cluster in sorted({*facts.clusters, *facts.application.clusters}):
        probes[f"the probe of {cluster}"] = facts.cluster_probes.get(cluster, {})
    return (part for part, probe in probes.items() if probe.get("kind") == "http" and "port" not in probe)


CHANGED_DEFAULTS = (
    ChangedDefault(
        name="aaaa-moves-too",
        concerned=_names_without_type,
        change="an AAAA record of this name that points to a cluster now moves with the A record. If it is not adopted, or the "
        "zone's credentials may not change it, a drain leaves the replicas running",
        keep="To manage only the A record, write `type: A`",
    ),
    ChangedDefault(
        name="records-keep-their-ttl",
        concerned=_names_without_ttl,
        change="a move no longer sets the record's TTL to 60 s, and an `rto` counts the TTL that the zone serves",
        keep="To keep setting it, write `ttl: 60s`",
    ),
    ChangedDefault(
        name="source-steps-run-later",
        concerned=_source_steps_without_if_lost,
        change="if its cluster is lost, the step is no longer skipped. It runs when that cluster returns, before any client does",
        keep="To keep skipping it, write `ifLost: skip`",
    ),
    ChangedDefault(
        name="skipped-steps-ask",
        concerned=_skipped_steps_of_a_primary,
        change="after a failover, a former primary whose steps were skipped, or that no step makes follow, gets no clients until a person confirms",
        keep="To need no person, have a step with `in: source` and `at: after`, and no `ifLost: skip`",
    ),
    ChangedDefault(
        name="failback-without-source-asks",
        concerned=_source_steps_of_a_failback,
        change="if no cluster loses its clients in a failback, the step is no longer dropped: the failback asks first",
        keep="To keep dropping it, leave `failback` out of `during`. To run it, write `in: survivor` after the upgrade",
    ),
    ChangedDefault(
        name="move-without-promotion-asks",
        concerned=_moves_without_promotion,
        change="such a move runs no promotion, so it is now refused if the primary changes",
        keep="Add it to the promotion's `during`, or pass `--override step-unready` and promote by hand",
    ),
    ChangedDefault(
        name="local-claims-stay",
        concerned=_local_claims_with_a_standby,
        reads_clusters=_has_local_volumes,
        change="a workload that writes to a volume claim no longer starts in a cluster without clients, which lacks its data",
        keep="If the data is there too, or is only a cache, write `volumes: shared` or `volumes: replicated`",
    ),
    ChangedDefault(
        name="scaling-keeps-claims",
        concerned=_claims_deleted_by_scaling,
        reads_clusters=_has_stateful_sets,
        change="a StatefulSet with `whenScaled: Delete` is no longer scaled down, because Kubernetes would delete its claims",
        keep="To have it scaled down, set `whenScaled: Retain` in the StatefulSet, or pass `--override deletes-claims`",
    ),
    ChangedDefault(
        name="first-restore-asks",
        concerned=_restored_workloads,
        change="the first restore into claims whose data failover has never seen is refused",
        keep="To overwrite them as before, an admin adds `--discard` to that move",
    ),
    ChangedDefault(
        name="reverted-roles-stay",
        concerned=_reverted_databases,
        reads_clusters=_has_cloudnative_pg,
        change="a planned switchover is refused while a delivery tool may put a CloudNativePG Cluster's role back",
        keep='Have the tool ignore `spec.replica`, and annotate the Clusters with `failover/role-ignored: "true"`',
    ),
    ChangedDefault(
        name="rpo-binds-promotions",
        concerned=_promotions_beyond_rpo,
        change="automation no longer promotes a standby database that lags by more than the `rpo`",
        keep="To keep promoting it, raise `rpo` to `maxLag`",
    ),
    ChangedDefault(
        name="missed-rpo-pages",
        concerned=_stated_rpos,
        change="an `rpo` that stays missed now pages",
        keep="To be paged less, raise `rpo`",
    ),
    ChangedDefault(
        name="cron-jobs-await-suspension",
        concerned=_once_cron_jobs,
        change="after a loss, a `once` CronJob is resumed elsewhere only once it is suspended in the lost cluster, or by a person",
        keep="To keep resuming it at once, write `resumeCronJobs: when-silent`",
    ),
    ChangedDefault(
        name="cron-jobs-need-jobs",
        concerned=_cron_jobs_without_scope,
        change="the CronJob still runs in every cluster, but the application's next change is refused without `jobs`",
        keep="To keep it in every cluster, write `jobs: each`",
    ),
    ChangedDefault(
        name="argo-hooks-count",
        concerned=_argo_hooks,
        change="Argo CD's hooks now count, also in a failover: PreDelete, PostDelete, SyncFail and Skip are not created, and "
        "PreSync and PostSync run before and after the other objects",
        keep="To deploy it as an ordinary object, remove the annotation `argocd.argoproj.io/hook`",
    ),
    ChangedDefault(
        name="moves-spare-connections",
        concerned=_names_without_connection_drain,
        change="a drain or failback leaves a cluster's last replicas running, and ends partial, unless the ingress closes a test connection",
        keep="To stop them right after the TTL, write `connectionDrain: 0s`",
    ),
    ChangedDefault(
        name="http-probes-port-80",
        concerned=_http_probes_without_port,
        change="a probe with `kind: http` and no `port` now goes to port 80. If nothing answers there, that counts as an outage",
        keep="If plain HTTP is served on port 443, write `port: 443`",
    ),
    ChangedDefault(
        name="traffic-is-adaptive",
        concerned=_names_without_traffic,
        change="in mode auto, a failing cluster's address may now leave DNS within seconds, and its clients return by themselves",
        keep="To move clients only after a confirmed outage, write `traffic: after-capacity`",
    ),
)
NAMES = tuple(default.name for default in CHANGED_DEFAULTS)
