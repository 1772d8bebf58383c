"""Resolves selectors: adds the workloads that they find in the clusters' last inventories to `Application.workloads`.

A workload is selected if it matches in any cluster of the selector's placement, however old that cluster's inventory is.
A name wins over labels, and labels win over a whole namespace. The policy's generation stays the same.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from fnmatch import fnmatchcase

from failover.model.ids import ApplicationName, ClusterName
from failover.model.listings import WorkloadListing
from failover.model.policy import Application, Policy, SelectionGap, Workload, WorkloadRef, WorkloadSelector
from failover.model.text import join_abbreviated

FleetListings = Mapping[ClusterName, tuple[WorkloadListing, ...]]
_ByNamespace = Mapping[tuple[str, str], Mapping[ClusterName, WorkloadListing]]
_Claim = tuple[Application, WorkloadSelector]


def with_selected(
    policy: Policy,
    listings: FleetListings,
    *,
    single_by_volume: Collection[WorkloadRef] = (),
    moved: Collection[tuple[ApplicationName, WorkloadRef]] = (),
) -> Policy:
    """Returns the policy with the selected workloads.

    `moved`: workloads that stay with their application whatever their labels say, because a failback has to restore them.
    """
    lists: dict[tuple[str, str], dict[ClusterName, WorkloadListing]] = defaultdict(dict)
    for cluster, some in listings.items():
        for one in some:
            lists[one.object_kind, one.namespace][cluster] = one
    found: dict[ApplicationName, list[Workload]] = defaultdict(list)
    gaps: dict[ApplicationName, list[SelectionGap]] = defaultdict(list)
    for ref, claims in sorted(_claims(policy, lists, moved).items(), key=lambda pair: str(pair[0])):
        owner, selector = min(claims, key=lambda one: one[0].name)
        found[owner.name].append(_workload(selector, ref, by_volume=ref in single_by_volume))
        for other in sorted({one.name for one, _ in claims} - {owner.name}):
            sentence = f"{other} and {owner.name} both select {ref}, which moves only with {owner.name}: name it in one of them"
            gaps[other].append(SelectionGap(sentence=sentence))
    applications = (
        _completed(one, found[one.name], [*_unlisted(one, lists), *gaps[one.name]]) if one.selectors else one
        for one in policy.applications
    )
    return replace(policy, applications=tuple(applications))


def ignores(application: Application, name: str) -> bool:
    return any(fnmatchcase(name, one) for one in application.ignored_workloads)


def could_select(application: Application, ref: WorkloadRef) -> bool:
    """Whether a selector of the application finds this workload, given the right labels."""
    nameless = replace(ref, name="")
    return any(one.template.ref == nameless for one in application.selectors) and not ignores(
        application, ref.name
    )


def _claims(
    policy: Policy, lists: _ByNamespace, moved: Collection[tuple[ApplicationName, WorkloadRef]]
) -> dict[WorkloadRef, list[_Claim]]:
    """The strongest claims on each workload, in the policy's order."""
    taken = {one.ref for each in policy.applications for one in each.workloads if not one.by_selector}
    taken |= {
        WorkloadRef(object_kind="StatefulSet", namespace=one.namespace, name=one.stateful_set)
        for database in policy.databases
        for one in database.members
    }
    ranked: dict[WorkloadRef, dict[tuple[bool, bool, bool], list[_Claim]]] = defaultdict(dict)
    for application in policy.applications:
        for selector in application.selectors:
            for listed in {one for _, listing in _listings(selector, lists) for one in listing.workloads}:
                ref = replace(selector.template.ref, name=listed.name)
                stays, matches = (application.name, ref) in moved, selector.matches(dict(listed.labels))
                # An application that ignores a workload makes no claim, so a weaker claim of another can win.
                if (stays or matches) and ref not in taken and not ignores(application, ref.name):
                    rank = (stays, matches, bool(selector.labels))
                    ranked[ref].setdefault(rank, []).append((application, selector))
    return {ref: claims[max(claims)] for ref, claims in ranked.items()}


def _listings(selector: WorkloadSelector, lists: _ByNamespace) -> list[tuple[ClusterName, WorkloadListing]]:
    found = lists.get((selector.template.ref.object_kind, selector.template.ref.namespace), {})
    return [(name, found[name]) for name in selector.clusters if name in found]


def _workload(selector: WorkloadSelector, ref: WorkloadRef, *, by_volume: bool) -> Workload:
    """A single writer gets none of the rules that would start it in a second cluster."""
    found = replace(selector.template, ref=ref)
    if not found.has_single_writer(by_volume=by_volume):
        return found
    rules = tuple(replace(rule, min_replicas=0) for rule in found.placement)
    return replace(found, placement=rules, spread=(), standby=0, replicas=None)


def _unlisted(application: Application, lists: _ByNamespace) -> Iterator[SelectionGap]:
    """One gap for each cluster in which a list failed."""
    failed = {
        cluster: listing
        for selector in reversed(application.selectors)
        for cluster, listing in _listings(selector, lists)
        if listing.error
    }
    for cluster, one in sorted(failed.items()):
        yield SelectionGap(
            cluster=cluster,
            sentence=f"{application.name} may have unprotected workloads in {cluster}, because the namespace "
            f"{one.namespace} cannot be listed: {one.error}",
        )


def _completed(application: Application, found: list[Workload], gaps: list[SelectionGap]) -> Application:
    """Adds a gap for a namespace in which the application has nothing, as after a typing error."""
    workloads = (*(one for one in application.workloads if not one.by_selector), *found)
    used = {one.ref.namespace for one in workloads}
    if not gaps and (
        empty := [one for one in application.selectors if one.template.ref.namespace not in used]
    ):
        sentence = f"{application.name} selects {join_abbreviated(map(str, empty), 2)}, but none was found"
        gaps = [SelectionGap(sentence=sentence)]
    return replace(application, workloads=workloads, selection_gaps=tuple(gaps))
