"""Extracts the workload properties ("traits") that the planner needs from manifests, such as whether a Service selects the pods.

Also warns if a single writer, a workload that must never run in two places, ties its whole application to one cluster.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from failover.model.objects import Manifest, ObjectRef
from failover.model.policy import Workload
from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.documents import build_workload_entry
from failover.policy.fleet_index import FleetIndex
from failover.policy.manifests.objects import ValidatedObject
from failover.policy.manifests.workloads import template_of
from failover.policy.placing import workloads_of

_SINGLE_NODE_MODES = ("ReadWriteOnce", "ReadWriteOncePod")


class ObjectRelations:
    """Relates an application's workloads to the PersistentVolumeClaims and Services in the same manifests."""

    def __init__(self, objects: Mapping[ObjectRef, ValidatedObject]) -> None:
        self._objects = objects
        self._one_node: set[tuple[str, str]] = set()
        self._selectors: dict[str, list[dict[str, Any]]] = defaultdict(list)
        for ref, read in objects.items():
            if (ref.group, ref.kind) == ("", "PersistentVolumeClaim"):
                modes = read.written.get("spec", "accessModes")
                if (
                    isinstance(modes, list)
                    and "ReadWriteMany" not in modes
                    and any(mode in _SINGLE_NODE_MODES for mode in modes)
                ):
                    self._one_node.add((ref.namespace, ref.name))
            elif (ref.group, ref.kind) == ("", "Service") and read.written.get(
                "spec", "type"
            ) != "ExternalName":
                selector = read.written.get("spec", "selector")
                if isinstance(selector, dict) and selector:
                    self._selectors[ref.namespace].append(selector)

    def mounts_single_node_claim(self, workload: ValidatedObject) -> bool:
        """Whether the workload's pods mount a PersistentVolumeClaim that only one node may write."""
        volumes = template_of(workload, self._objects).written.get("spec", "template", "spec", "volumes")
        claims = (
            [one.get("persistentVolumeClaim") for one in volumes if isinstance(one, dict)]
            if isinstance(volumes, list)
            else []
        )
        return any(
            (workload.ref.namespace, str(claim.get("claimName"))) in self._one_node
            for claim in claims
            if isinstance(claim, dict)
        )

    def is_selected(self, workload: ValidatedObject) -> bool:
        """Whether a Service selects its pods."""
        labels = template_of(workload, self._objects).written.get("spec", "template", "metadata", "labels")
        return isinstance(labels, dict) and any(
            selector.items() <= labels.items() for selector in self._selectors[workload.ref.namespace]
        )


def has_steps(rollout: ValidatedObject) -> bool:
    """Whether a Rollout has canary steps, canary analysis or a blue-green strategy."""
    paths = (("canary", "steps"), ("canary", "analysis"), ("blueGreen",))
    return any(rollout.written.get("spec", "strategy", *path) for path in paths)


def workloads_among(
    item: Parsed, index: FleetIndex, objects: Sequence[Manifest]
) -> dict[ObjectRef, Workload]:
    """The policy's rules for each workload of the manifests."""
    spec, found = item.document.spec, {}
    listed = {one.ref: one for document in spec.workloads for one in workloads_of(index, document)}
    for ref in (one.ref for one in objects):
        if ref.workload is not None:
            usual = build_workload_entry(ref.kind, ref.namespace, [ref.name], spec.placement)
            found[ref] = (
                listed.get(ref.workload)
                or workloads_of(index, usual.model_copy(update={"replicas": spec.replicas}))[0]
            )
    return found


def single_writer_warnings(
    item: Parsed,
    workloads: Mapping[ObjectRef, Workload],
    objects: Sequence[Manifest],
    written: Mapping[ObjectRef, ValidatedObject],
) -> Iterator[Problem]:
    """Warns of each single writer that a Service selects, because `together` then keeps the other workloads in its cluster too."""
    if item.document.spec.together is False:
        return
    groups: dict[frozenset[str], list[tuple[Manifest, Workload]]] = defaultdict(list)
    for manifest in (one for one in objects if one.ref in workloads and one.replicas != 0):
        workload = workloads[manifest.ref]
        groups[frozenset(rule.cluster for rule in workload.placement)].append((manifest, workload))
    for clusters, group in groups.items():
        for manifest, workload in group if len(group) > 1 and len(clusters) > 1 else ():
            if manifest.traits.selected and workload.has_single_writer(
                by_volume=manifest.traits.single_writer
            ):
                sentence = (
                    f"{manifest.ref} is a single writer, so it may run in only one cluster. Because a Service selects this workload, "
                    f"application {item.document.metadata.name} is kept in that cluster too, and automation will not move the "
                    "application. If every cluster may run an independent instance, set `replicas: each` for this workload. If the "
                    "other workloads can reach it across clusters, set `together: false`"
                )
                yield written[manifest.ref].written.problem((), sentence, warning=True)
