"""Proposes an application's `placement`, `workloads` and `ignoreWorkloads` for `failover init`.

One entry selects the namespace, so that it covers later workloads too. Only workloads with settings of their own are named.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from failover.kube.joining.survey import SurveyedWorkload
from failover.model.policy import WorkloadRef
from failover.model.workload_kinds import ROLLOUT

RunningWorkloads = Mapping[WorkloadRef, Mapping[str, SurveyedWorkload]]
"""Maps each workload to what was found about it in each cluster that has it."""
IGNORED_MAX = 100
"""The policy's limit for `ignoreWorkloads`. A namespace with more to leave out gets no selector."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ProposedWorkloads:
    placement: list[dict[str, str]]
    entries: list[dict[str, object]]
    ignored: list[str]


def by_workload(clusters: Mapping[str, Collection[SurveyedWorkload]]) -> RunningWorkloads:
    places: dict[WorkloadRef, dict[str, SurveyedWorkload]] = {}
    for cluster, workloads in clusters.items():
        for workload in workloads:
            places.setdefault(workload.ref, {})[cluster] = workload
    return {ref: places[ref] for ref in sorted(places, key=str)}


def by_cluster(workloads: RunningWorkloads) -> dict[str, list[SurveyedWorkload]]:
    clusters: dict[str, list[SurveyedWorkload]] = {}
    for places in workloads.values():
        for cluster, workload in places.items():
            clusters.setdefault(cluster, []).append(workload)
    return clusters


def split_workloads(found: RunningWorkloads) -> tuple[dict[str, RunningWorkloads], dict[WorkloadRef, str]]:
    """The workloads that several clusters have, by namespace, and those that must stay where they are, with the reasons.

    A workload of a single cluster is left out only if another cluster runs the application without it. Otherwise the standby
    may need it: the selector then covers it, and `validate --live` reports that it is missing there.
    """
    reasons = {ref: max(one.infrastructure for one in places.values()) for ref, places in found.items()}
    applications: dict[str, dict[WorkloadRef, Mapping[str, SurveyedWorkload]]] = {}
    serving: dict[str, set[str]] = {}
    for ref, places in found.items():
        if len(places) > 1 and not reasons[ref]:
            applications.setdefault(ref.namespace, {})[ref] = places
            serving.setdefault(ref.namespace, set()).update(name for name in places if places[name].replicas)
    left_out = {}
    for ref, places in found.items():
        if reasons[ref] and (len(places) > 1 or ref.namespace in applications):
            left_out[ref] = reasons[ref]
        elif len(places) == 1 and serving.get(ref.namespace, set()) - set(places):
            left_out[ref] = f"only in {next(iter(places))}"
        # A policy that ignores Flagger's primary, but not its template, gets a warning.
        if ref in left_out and (template := max(workload.template for workload in places.values())):
            left_out[replace(ref, name=template)] = left_out[ref]
    return {name: applications[name] for name in sorted(applications)}, left_out


def propose_workloads(
    namespace: str, workloads: RunningWorkloads, left_out: Collection[WorkloadRef], clusters: Collection[str]
) -> ProposedWorkloads:
    homes = Counter(frozenset(places) for places in workloads.values())
    usual = max(homes, key=lambda one: (homes[one], len(one)))
    in_each = {ref for ref, places in workloads.items() if _runs_in_each(ref, places.values())}
    all_in_each = len(in_each) == len(workloads)
    ignored = sorted({ref.name for ref in left_out if ref.namespace == namespace})
    selects = len(ignored) <= IGNORED_MAX

    def settings(each: bool, home: frozenset[str]) -> dict[str, object]:
        own: dict[str, object] = {} if home == usual else {"placement": _placement(home, clusters)}
        return {"replicas": "each", **own} if each else own

    entries: list[dict[str, object]] = []
    if selects:
        entries.append({"namespace": namespace, **settings(all_in_each, usual)})
        if any(ref.is_rollout for ref in workloads):
            entries.append({"kind": ROLLOUT, **entries[0]})
    named: dict[tuple[str, bool, frozenset[str]], list[str]] = {}
    for ref, places in workloads.items():
        own = (ref in in_each, frozenset(places))
        if own != (all_in_each, usual) or not selects or ref.name in ignored:
            named.setdefault((ref.object_kind, *own), []).append(ref.name)
    entries += [
        {"kind": kind, "namespace": namespace, "names": names, **settings(each, home)}
        for (kind, each, home), names in named.items()
    ]
    return ProposedWorkloads(
        placement=_placement(usual, clusters), entries=entries, ignored=ignored if selects else []
    )


def _placement(clusters: Collection[str], all_of_them: Collection[str]) -> list[dict[str, str]]:
    if len(clusters) == len(all_of_them):
        return [{"domain": "fleet"}]
    return [{"cluster": cluster} for cluster in sorted(clusters)]


def _runs_in_each(ref: WorkloadRef, places: Collection[SurveyedWorkload]) -> bool:
    """Whether each cluster has a copy of its own, such as a cache: one replica, or a StatefulSet of the same size."""
    counts = {one.replicas for one in places}
    same = counts == {1} or (ref.object_kind == "StatefulSet" and len(counts) == 1 and counts != {0})
    return same and len(places) > 1 and not any(one.autoscaled for one in places)
