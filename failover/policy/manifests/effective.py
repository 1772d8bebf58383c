"""Decides which manifests are in effect for each application: the current files if valid, otherwise the last good version.

Each Kubernetes object may belong to only one application, except for identical Namespaces. For example, if `reports` adds a
ConfigMap that `shop` already has, the new manifests of `reports` are rejected. Below, `read` holds the manifests that were just
read, and `kept` the last good ones.
"""

import os
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from failover.model.ids import ApplicationName
from failover.model.objects import Manifest, Manifests, ObjectRef, object_of
from failover.model.policy import WorkloadRef
from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.fleet_index import FleetIndex
from failover.policy.manifests.assemble import AssembledManifests, assemble, restrict_to_clusters
from failover.policy.manifests.folder import folder_of
from failover.policy.manifests.namespaces import is_generated_namespace
from failover.policy.manifests.sources import Render
from failover.policy.placing import refs_of

LastGoodManifests = Mapping[ApplicationName, Manifests]


@dataclass(slots=True)
class LoadedManifests:
    """The manifests in effect, the problems of rejected manifests, and each application's workloads.

    If no good version is known, `workloads` still lists the readable workloads, because they run and a failover must move them.
    """

    manifests: dict[ApplicationName, Manifests] = field(default_factory=dict)
    problems: dict[ApplicationName, tuple[Problem, ...]] = field(default_factory=dict)
    warnings: list[Problem] = field(default_factory=list)
    workloads: dict[ApplicationName, tuple[WorkloadRef, ...]] = field(default_factory=dict)
    folders: tuple[Path, ...] = ()
    unrendered: tuple[ApplicationName, ...] = ()
    absent: tuple[ApplicationName, ...] = ()


def read_all(
    applications: Sequence[Parsed],
    index: FleetIndex | None,
    before: LastGoodManifests,
    *,
    root: Path,
    render: Render | None,
) -> LoadedManifests:
    """Reads every application's manifests folder, and falls back to the last good manifests (`before`) where that fails.

    `applications` must be all Application documents of the policy. `index` is None if the fleet is invalid, and `root` is the
    resolved policy folder.
    """
    named = [item for item in applications if item.document.spec.manifests is not None]
    read = sorted((assemble(item, index, root, render) for item in named), key=lambda one: one.name)
    kept = {
        one.name: restrict_to_clusters(before[one.name], one.clusters) for one in read if one.name in before
    }
    listed = _listed_workloads(applications)
    for one in read:
        _refuse_listed(one, listed)
    _refuse_shared(read, kept)
    _share_namespaces(read, kept)
    found = LoadedManifests(
        folders=tuple(
            dict.fromkeys([*map(folder_of, named), *(path for one in read for path in one.watched)])
        ),
        unrendered=tuple(one.name for one in read if one.unrendered),
        absent=tuple(one.name for one in read if not os.path.lexists(folder_of(one.item))),
    )
    taken = {object_of(ref): owner for ref, owner in listed.items()}
    for one in read:
        if one.problems:
            found.problems[one.name] = tuple(dict.fromkeys(one.problems))
        found.warnings += dict.fromkeys(one.warnings)
        manifests = one.manifests or kept.get(one.name)
        workloads = one.workloads
        if manifests is not None:
            found.manifests[one.name] = manifests
            workloads = tuple(
                item.ref.workload for item in manifests.objects if item.ref.workload is not None
            )
        found.workloads[one.name] = tuple(
            ref for ref in workloads if taken.setdefault(object_of(ref), one.name) == one.name
        )
    return found


def _listed_workloads(applications: Sequence[Parsed]) -> dict[WorkloadRef, ApplicationName]:
    """Workloads that the policy itself lists, and their application."""
    return {
        ref: ApplicationName(item.document.metadata.name)
        for item in applications
        for one in item.document.spec.workloads
        for ref in refs_of(one)
    }


def _refuse_listed(one: AssembledManifests, listed: Mapping[WorkloadRef, ApplicationName]) -> None:
    """Rejects manifests that contain a workload which another application lists under `workloads`."""
    for ref in one.workloads:
        owner = listed.get(ref, one.name)
        if owner != one.name:
            _refuse(
                one,
                object_of(ref),
                f"belongs to the application {owner}, which lists it under workloads: two "
                "applications cannot manage the same workload",
            )


def _refuse_shared(read: Sequence[AssembledManifests], kept: Mapping[ApplicationName, Manifests]) -> None:
    """Rejects manifests that contain another application's object. The previous owner wins, or else the first by name.

    A rejection restores the application's last good manifests, so the check repeats. Last good manifests never conflict with
    each other.
    """
    while refused := list(_ownership_conflicts(read, kept)):
        for one, ref, owner in refused:
            _refuse(
                one,
                ref,
                f"belongs to the application {owner} already: keep the object in only one of the two applications",
            )


def _ownership_conflicts(
    read: Sequence[AssembledManifests], kept: Mapping[ApplicationName, Manifests]
) -> Iterator[tuple[AssembledManifests, ObjectRef, ApplicationName]]:
    """Yields (new manifests, object, owner) for each object that belongs to another application."""
    holders: dict[ObjectRef, list[tuple[int, ApplicationName, AssembledManifests, Manifest]]] = defaultdict(
        list
    )
    for one in read:
        last_good = kept.get(one.name)
        had = {manifest.ref for manifest in last_good.objects} if last_good is not None else set()
        in_force = one.manifests or last_good
        for manifest in in_force.objects if in_force is not None else ():
            if is_generated_namespace(one.item, manifest):
                continue
            rank = 0 if one.manifests is None else 1 if manifest.ref in had else 2
            holders[manifest.ref].append((rank, one.name, one, manifest))
    for ref, several in holders.items():
        (_, owner, _, first), *others = sorted(several, key=lambda holder: holder[:2])
        for rank, _, one, manifest in others:
            if rank and not _same_namespace(manifest, first):
                yield one, ref, owner


def _share_namespaces(read: Sequence[AssembledManifests], kept: Mapping[ApplicationName, Manifests]) -> None:
    """Copies a Namespace manifest to the applications that only name that namespace, because any of them may create it."""
    shipped = {
        manifest.ref: manifest
        for one in read
        if (in_force := one.manifests or kept.get(one.name)) is not None
        for manifest in in_force.objects
        if manifest.ref.kind == "Namespace" and not is_generated_namespace(one.item, manifest)
    }
    for one in read:
        if one.manifests is not None:
            objects = tuple(
                replace(own, body=shipped[own.ref].body, varied=shipped[own.ref].varied)
                if own.ref in shipped and is_generated_namespace(one.item, own)
                else own
                for own in one.manifests.objects
            )
            one.manifests = replace(one.manifests, objects=objects)


def _same_namespace(one: Manifest, other: Manifest) -> bool:
    """Whether both manifests define an identical Namespace, which applications may share."""
    return one.ref.kind == "Namespace" and (one.body, one.varied) == (other.body, other.varied)


def _refuse(one: AssembledManifests, ref: ObjectRef, sentence: str) -> None:
    """Discards an application's new manifests, and records a problem about the object `ref` as the reason."""
    read = one.written.get(ref)
    problem = (
        read.written.problem(("metadata", "name"), f"{ref} {sentence}")
        if read is not None
        else one.item.marked.problem(("spec", "manifests"), f"{ref} {sentence}")
    )
    if problem not in one.problems:
        one.problems.append(problem)
    one.manifests = None
