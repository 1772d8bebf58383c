"""Compiles the placement settings of policy documents, which say where workloads may run, into values for each cluster.

For example, the entry `{domain: fleet, weight: 2}` becomes one rule with weight 2 for `east` and one for `west`. Also converts
workload entries, resource amounts, time windows, and the settings that a cluster inherits from its failure domains.
"""

from collections.abc import Iterable, Mapping
from decimal import Decimal

from failover.model.ids import ClusterName, DomainKind
from failover.model.policy import (
    ClusterEntry,
    PlacementRule,
    Spread,
    Strategy,
    WhenUnsatisfiable,
    Workload,
    WorkloadRef,
    WorkloadSelector,
    Writers,
)
from failover.model.replicas import ReplicaMode
from failover.model.resources import Resources
from failover.model.schedule import Window
from failover.model.workload_kinds import DEFAULT_KINDS, WorkloadKind, guessed_plural
from failover.policy.documents import PlacementDocument, WindowDocument, WorkloadDocument
from failover.policy.fields import smallest_units
from failover.policy.fleet_index import FleetIndex, ResolvedPlacement
from failover.policy.recovery_document import compile_recovery


def clusters_of(index: FleetIndex, document: PlacementDocument) -> Iterable[ClusterEntry]:
    """Clusters that one placement entry selects, in the fleet's order. Unknown names select none; lint reports them."""
    if document.cluster is not None:
        return index.chosen(frozenset([ClusterName(document.cluster)]))
    if document.domain is not None:
        return index.clusters_in(index.named(document.domain))
    return index.clusters_with_labels(document.labels or {})


def excluded_clusters(index: FleetIndex, document: WorkloadDocument) -> frozenset[ClusterName]:
    """Returns the clusters that the workload's `exclude` rules out."""
    return frozenset(
        entry.name for text in document.exclude for entry in index.clusters_in(index.named(text))
    )


def resolve_placement(index: FleetIndex, document: WorkloadDocument) -> ResolvedPlacement:
    """Returns one placement rule per cluster. The first entry that selects a cluster wins."""
    key = (
        tuple(document.exclude),
        *((*_selector(one), one.weight, one.min, one.max, one.group) for one in document.placement),
    )
    if key not in index.placed:
        rules = _rules(index, document)
        index.placed[key] = ResolvedPlacement(rules, frozenset(rule.cluster for rule in rules))
    return index.placed[key]


def _selector(one: PlacementDocument) -> tuple[object, ...]:
    return one.cluster, one.domain, tuple((one.labels or {}).items())


def _rules(index: FleetIndex, document: WorkloadDocument) -> tuple[PlacementRule, ...]:
    rules: dict[ClusterName, PlacementRule] = {}
    never = excluded_clusters(index, document).union(index.fleet.witnesses)
    for item in document.placement:
        for entry in clusters_of(index, item):
            if entry.name not in never and entry.name not in rules:
                rules[entry.name] = PlacementRule(
                    cluster=entry.name,
                    weight=item.weight,
                    min_replicas=item.min,
                    max_replicas=item.max,
                    group=item.group,
                )
    return tuple(rules.values())


def needs_several_clusters(document: WorkloadDocument, rules: Iterable[PlacementRule]) -> bool:
    """Whether the placement requires replicas in several clusters at once, which a single writer cannot have."""
    wanted = sum(1 for rule in rules if rule.min_replicas > 0)
    return wanted > 1 or bool(document.spread) or bool(document.standby)


def workloads_of(index: FleetIndex, document: WorkloadDocument) -> list[Workload]:
    """Compiles an entry of an Application's `workloads` into one `Workload` for each name in the entry."""
    return [_workload(index, document, ref) for ref in refs_of(document)]


def selectors_of(index: FleetIndex, document: WorkloadDocument) -> list[WorkloadSelector]:
    """Compiles an entry without a name into one selector for each of its kinds."""
    return [
        WorkloadSelector(
            template=_workload(index, document, ref_of(document, kind, "")), labels=document.requirements
        )
        for kind in (document.kinds if document.selects else ())
    ]


def _workload(index: FleetIndex, document: WorkloadDocument, ref: WorkloadRef) -> Workload:
    """Rules that need several clusters imply `writers: many` only for a workload that the author has named."""
    rules, named = resolve_placement(index, document).rules, bool(ref.name)
    each = named and document.replicas == "each"
    default = (
        Writers.SINGLE
        if document.recovery or (ref.object_kind == "StatefulSet" and not each)
        else Writers.MANY
    )
    return Workload(
        ref=ref,
        placement=rules,
        writers=Writers(document.writers) if document.writers else default,
        writers_said=document.writers is not None
        or each
        or document.recovery is not None
        or (named and needs_several_clusters(document, rules)),
        replicas=ReplicaMode(document.replicas) if document.replicas else None,
        volumes_follow=document.volumes != "local",
        recovery=compile_recovery(document.recovery, ref.name) if document.recovery else None,
        requests=requests_of(document.requests),
        spread=tuple(
            Spread(
                over=DomainKind(one.over),
                at_least=one.at_least,
                at_most_percent=one.at_most,
                when=WhenUnsatisfiable(one.when_unsatisfiable),
            )
            for one in document.spread
        ),
        strategy=Strategy(document.strategy),
        standby=document.standby,
        by_selector=not named,
    )


def refs_of(document: WorkloadDocument) -> list[WorkloadRef]:
    """The workloads that an entry names."""
    return [ref_of(document, document.kind, name) for name in (document.name, *document.names) if name]


def ref_of(document: WorkloadDocument, kind: str, name: str) -> WorkloadRef:
    """One workload of an entry. `name` is empty for a selector."""
    group, _, version = (document.api_version or "").partition("/")
    usual = DEFAULT_KINDS.get(kind)
    custom = WorkloadKind(
        group=group,
        version=version,
        plural=document.plural or guessed_plural(kind),
        field=document.replicas_field,
    )
    is_usual = usual is not None and group in ("", usual.group)
    return WorkloadRef(
        object_kind=kind, namespace=document.namespace, name=name, custom=None if is_usual else custom
    )


def requests_of(amounts: Mapping[str, Decimal]) -> Resources | None:
    """Returns the requests of one replica: the given amounts plus one pod. None if no amounts are given."""
    if not amounts:
        return None
    return Resources.of({"pods": 1, **{name: smallest_units(name, value) for name, value in amounts.items()}})


def assumed_capacity(amounts: Mapping[str, Decimal]) -> Resources | None:
    """Converts `assumedFree`, the capacity that a cluster is assumed to have available. None if unset."""
    if not amounts:
        return None
    return Resources.of({name: smallest_units(name, value) for name, value in amounts.items()})


def merge_inherited(levels: Iterable[Mapping[str, object]]) -> tuple[tuple[str, object], ...]:
    """Merges settings from a cluster's domains. `levels` goes from widest to narrowest, and the narrowest wins."""
    merged: dict[str, object] = {}
    for level in levels:
        merged |= level
    return tuple(sorted(merged.items()))


def window_of(index: FleetIndex, document: WindowDocument) -> Window:
    """Returns the time window with its domains expanded to clusters. Where domains overlap, the smaller domain wins."""
    return Window(
        name=document.name,
        cron=document.cron,
        timezone=document.timezone,
        duration_s=document.duration,
        weights=_by_cluster(index, document.weights),
        groups=_by_cluster(index, document.groups),
    )


def _by_cluster(index: FleetIndex, told: Mapping[str, int]) -> tuple[tuple[ClusterName, int], ...]:
    """Expands values keyed by domain into (cluster, value) pairs. The narrowest domain of a cluster wins."""
    levels = list(DomainKind)
    domains = [(domain, value) for text, value in told.items() if (domain := index.named(text)) is not None]
    domains.sort(key=lambda pair: (levels.index(pair[0].kind), pair[0].name))
    found = {entry.name: value for domain, value in domains for entry in index.clusters_in(domain)}
    return tuple(sorted(found.items()))
