"""Compares the workloads in the policy with those in the clusters, and suggests edits to the policy.

For example, if `shop` lists `web` but the clusters only have `web-v2`, the suggestion is a rename. Other suggestions add an
unlisted workload, or remove or deploy a missing one.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from difflib import SequenceMatcher
from fnmatch import fnmatchcase

from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, Policy, Workload, WorkloadRef
from failover.model.policy_update import PolicyUpdate, UpdateKind
from failover.model.snapshot import Snapshot
from failover.model.values import value_type
from failover.model.workload_kinds import ROLLOUT
from failover.planner.desired.missing_workloads import missing_workloads
from failover.planner.fleet_view import view_fleet

Listings = Mapping[tuple[ClusterName, str, str], frozenset[str]]
"""The names of the workloads by cluster, kind and namespace. A list that could not be read has no entry."""
SIMILARITY_MIN = 0.6
"""Two names count as similar at this `difflib` ratio or above. `web` and `web-v2` have 0.67."""


@value_type
class Unlisted:
    """A workload that no application lists. `application`: the first one with workloads of its kind in its namespace.

    `clusters` have it, and `lacking` are known not to have it.
    """

    application: ApplicationName
    ref: WorkloadRef
    clusters: tuple[ClusterName, ...]
    lacking: frozenset[ClusterName]

    def exists_wherever(self, workload: Workload) -> bool:
        """Whether it exists in each cluster of this workload's placement, as far as they were read."""
        placed = {rule.cluster for rule in workload.placement}
        return self.lacking.isdisjoint(placed) and not placed.isdisjoint(self.clusters)


def unlisted_workloads(policy: Policy, listings: Listings) -> list[Unlisted]:
    """The workloads in protected namespaces that are neither listed, nor members of a database, nor in `ignoreWorkloads`."""
    known = {(one.namespace, one.stateful_set) for database in policy.databases for one in database.members}
    listed: dict[tuple[str, str], set[str]] = defaultdict(set)
    first: dict[tuple[str, str], tuple[ApplicationName, WorkloadRef]] = {}
    ignored: dict[str, set[str]] = defaultdict(set)
    for application in policy.applications:
        for ref in (one.ref for one in application.entries):
            listed[ref.object_kind, ref.namespace].add(ref.name)
            first.setdefault((ref.object_kind, ref.namespace), (application.name, ref))
            if not ref.name and ref.object_kind == "Deployment":
                first.setdefault((ROLLOUT, ref.namespace), (application.name, ref))
            ignored[ref.namespace].update(application.ignored_workloads)
    read: dict[tuple[str, str], set[ClusterName]] = defaultdict(set)
    found: dict[tuple[str, str, str], set[ClusterName]] = defaultdict(set)
    for (cluster, kind, namespace), names in listings.items():
        read[kind, namespace].add(cluster)
        for name in names - listed[kind, namespace] if (kind, namespace) in first else ():
            if (namespace, name) not in known and not any(
                fnmatchcase(name, one) for one in ignored[namespace]
            ):
                found[kind, namespace, name].add(cluster)
    return [
        Unlisted(
            application=application_name,
            ref=WorkloadRef(object_kind=kind, namespace=namespace, name=name, custom=alike.custom),
            clusters=tuple(sorted(clusters)),
            lacking=frozenset(read[kind, namespace] - clusters),
        )
        for (kind, namespace, name), clusters in sorted(found.items())
        for application_name, alike in (first[kind, namespace],)
    ]


def policy_updates(snapshot: Snapshot, policy: Policy, unlisted: Sequence[Unlisted]) -> list[PolicyUpdate]:
    """The updates after which the policy lists the workloads that the clusters have."""
    domain = Domain(kind=DomainKind.FLEET, name=policy.fleet.name)
    fleet = view_fleet(
        snapshot, policy, PlanRequest(run_kind=RunKind.SYNC, domain=domain, sources=(), by_person=True)
    )
    applications = {one.name: one for one in fleet.policy.applications}
    missing = [(name, one) for name, item in applications.items() for one in missing_workloads(fleet, item)]
    renamed = _renames([one for _, one in missing if one.released is None], unlisted)
    updates = []
    for name, workload in missing:
        if (new := renamed.get(workload.ref)) is not None:
            update = PolicyUpdate(
                application=name,
                change=UpdateKind.RENAME,
                workload=workload.ref,
                new_name=new.ref.name,
                clusters=new.clusters,
            )
        else:
            change = UpdateKind.REMOVE if workload.released is None else UpdateKind.DEPLOY
            update = PolicyUpdate(application=name, change=change, workload=workload.ref)
        updates.append(update)
    taken = {one.ref for one in renamed.values()}
    return updates + [
        _addition(applications[one.application], one) for one in unlisted if one.ref not in taken
    ]


def _addition(application: Application, new: Unlisted) -> PolicyUpdate:
    neighbours = (one for one in application.workloads if one.ref.namespace == new.ref.namespace)
    return PolicyUpdate(
        application=application.name,
        change=UpdateKind.ADD,
        workload=new.ref,
        clusters=new.clusters,
        placed_like=next((one.ref for one in neighbours if new.exists_wherever(one)), None),
    )


def _renames(missing: Sequence[Workload], unlisted: Sequence[Unlisted]) -> dict[WorkloadRef, Unlisted]:
    """The likely successor of each missing workload. The pairs with the most similar names are matched first."""
    found: dict[WorkloadRef, Unlisted] = {}
    taken: set[WorkloadRef] = set()
    for _, old, new in sorted(_rename_candidates(missing, unlisted), key=lambda one: -one[0]):
        if old not in found and new.ref not in taken:
            found[old] = new
            taken.add(new.ref)
    return found


def _rename_candidates(
    missing: Sequence[Workload], unlisted: Sequence[Unlisted]
) -> Iterator[tuple[float, WorkloadRef, Unlisted]]:
    """Pairs of one kind and namespace, with the similarity of their names.

    Names that are not alike make a pair only if no other is possible, and the new workload exists in all clusters of the old one.
    """
    groups: dict[tuple[str, str], tuple[list[Workload], list[Unlisted]]] = defaultdict(lambda: ([], []))
    for old in missing:
        groups[old.ref.object_kind, old.ref.namespace][0].append(old)
    for new in unlisted:
        groups[new.ref.object_kind, new.ref.namespace][1].append(new)
    for olds, news in groups.values():
        for old, new in ((old, new) for old in olds for new in news):
            ratio = SequenceMatcher(None, old.ref.name, new.ref.name).ratio()
            if ratio >= SIMILARITY_MIN or (len(olds) == len(news) == 1 and new.exists_wherever(old)):
                yield ratio, old.ref, new
