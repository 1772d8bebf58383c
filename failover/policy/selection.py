"""Resolves selectors: adds the workloads that they find in the clusters' last inventories to `Application.workloads`.

A workload is selected if it matches in any cluster of the selector's placement, however old that cluster's inventory is.
A name wins over labels, and labels win over a whole namespace. The policy's generation stays the same.

Flagger serves from a copy of a Deployment, the primary. What a policy says about the original, the template, also limits who may
select the primary.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from fnmatch import fnmatchcase

from failover.model.ids import ApplicationName, ClusterName
from failover.model.listings import ListedWorkload, WorkloadListing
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
    protected = {
        workload.ref
        for application in policy.applications
        for workload in application.workloads
        if not workload.by_selector
    }
    protected.update(workload.ref for workloads in found.values() for workload in workloads)
    for application in policy.applications:
        gaps[application.name] += _flagger_gaps(application, lists, protected)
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
    named_by = {
        workload.ref: application.name
        for application in policy.applications
        for workload in application.workloads
        if not workload.by_selector
    }
    taken = named_by.keys() | {
        WorkloadRef(object_kind="StatefulSet", namespace=one.namespace, name=one.stateful_set)
        for database in policy.databases
        for one in database.members
    }
    ranked: dict[WorkloadRef, dict[tuple[bool, bool, bool], list[_Claim]]] = defaultdict(dict)
    for application in policy.applications:
        for selector in application.selectors:
            for listed in _listed(selector, lists):
                ref = replace(selector.template.ref, name=listed.name)
                stays, matches = (application.name, ref) in moved, selector.matches(dict(listed.labels))
                original = replace(ref, name=listed.template or listed.name)
                if (
                    not (stays or matches)
                    or ref in taken
                    or named_by.get(original, application.name) != application.name
                ):
                    continue
                # An application that ignores a workload makes no claim, so a weaker claim of another can win.
                if not (ignores(application, ref.name) or ignores(application, original.name)):
                    rank = (stays, matches, bool(selector.labels))
                    ranked[ref].setdefault(rank, []).append((application, selector))
    return {ref: claims[max(claims)] for ref, claims in ranked.items()}


def _flagger_gaps(
    application: Application, lists: _ByNamespace, protected: Collection[WorkloadRef]
) -> list[SelectionGap]:
    """One gap for each primary that the application ignores, although it covers the template, which serves nobody."""
    sentences = set()
    for selector in application.selectors:
        for listed in _listed(selector, lists):
            primary = replace(selector.template.ref, name=listed.name)
            if not listed.template or primary in protected or not selector.matches(dict(listed.labels)):
                continue
            if ignores(application, listed.name) and not ignores(application, listed.template):
                sentences.add(
                    f"{application.name} does not protect {primary}, which serves the clients of {listed.template} under "
                    f"Flagger; take it out of `ignoreWorkloads`, or add {listed.template} there to leave both unprotected"
                )
    return [SelectionGap(sentence=sentence) for sentence in sorted(sentences)]


def _listed(selector: WorkloadSelector, lists: _ByNamespace) -> set[ListedWorkload]:
    return {workload for _, listing in _listings(selector, lists) for workload in listing.workloads}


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
