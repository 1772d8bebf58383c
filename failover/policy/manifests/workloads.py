"""Decides which objects in the manifests are workloads, whose replicas `failover` scales, where the kind alone does not tell.

A custom resource becomes a workload when the Application lists it under `workloads`. A "template holder", such as a Deployment
that only provides the pod template of an Argo Rollout through `workloadRef`, is not a workload.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from failover.model.objects import ObjectRef, object_of
from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.manifests.objects import ValidatedObject
from failover.policy.placing import refs_of

Objects = Mapping[ObjectRef, ValidatedObject]


def with_roles(item: Parsed, objects: Objects) -> tuple[dict[ObjectRef, ValidatedObject], list[Problem]]:
    """Returns the objects and any problems, after marking custom kinds listed under `workloads` and Rollout template holders."""
    named = {object_of(ref): ref for one in item.document.spec.workloads for ref in refs_of(one)}
    holders = {holder: read for read in objects.values() if (holder := template_holder(read)) is not None}
    found, problems = {}, list[Problem]()
    for ref, read in objects.items():
        scaled = named[ref].custom if ref in named else None
        if scaled is not None or ref in holders:
            ref = replace(ref, scaled=scaled, template_only=ref in holders)
            read = replace(read, ref=ref)
        found[ref] = read
        if ref in holders:
            problems += _check_template_holder(read, holders[ref], is_named=ref in named)
    return found, [*problems, *_warn_unlisted_scalables(found)]


def template_holder(read: ValidatedObject) -> ObjectRef | None:
    """Returns the object that an Argo Rollout's `workloadRef` names, or None if `read` is not such a Rollout."""
    workload, target = read.ref.workload, read.written.get("spec", "workloadRef")
    if workload is None or not workload.is_rollout or not isinstance(target, dict):
        return None
    kind, name = str(target.get("kind")), str(target.get("name"))
    return ObjectRef(
        group="apps" * (kind != "PodTemplate"), kind=kind, namespace=read.ref.namespace, name=name
    )


def template_of(workload: ValidatedObject, objects: Objects) -> ValidatedObject:
    """Returns the object with a workload's pod template: its `workloadRef` target if among `objects`, else the workload itself."""
    holder = template_holder(workload)
    return workload if holder is None else objects.get(holder, workload)


def _check_template_holder(
    holder: ValidatedObject, rollout: ValidatedObject, *, is_named: bool
) -> Iterator[Problem]:
    if is_named:
        sentence = f"{holder.ref} only provides the pod template of {rollout.ref}: list the Rollout under workloads instead"
        yield holder.written.problem((), sentence)
    kept = rollout.written.get("spec", "workloadRef", "scaleDown") in (None, "never")
    if kept and holder.ref.kind != "PodTemplate" and holder.written.get("spec", "replicas") != 0:
        sentence = (
            f"{holder.ref} provides the pod template of {rollout.ref}, and failover never scales it. Give "
            f"{holder.ref} `replicas: 0`, or its own pods will run in every cluster"
        )
        yield holder.written.problem((), sentence, warning=True)


def _warn_unlisted_scalables(objects: Objects) -> Iterator[Problem]:
    """Warns of custom resources that have replicas but are not listed as workloads."""
    scalable = {
        (read.written.get("spec", "group"), read.written.get("spec", "names", "kind"))
        for ref, read in objects.items()
        if ref.kind == "CustomResourceDefinition" and _has_scale(read.written.get("spec", "versions"))
    }
    for ref, read in objects.items():
        counted = isinstance(read.written.get("spec", "replicas"), int) or (ref.group, ref.kind) in scalable
        if counted and ref.is_custom and ref.workload is None:
            sentence = (
                f"{ref} is not listed as a workload: every cluster runs all of its replicas, and none "
                "are replaced after an outage. If it has a `scale` subresource and holds no data, list "
                "it under workloads with its kind and apiVersion"
            )
            yield read.written.problem(("kind",), sentence, warning=True)


def _has_scale(versions: object) -> bool:
    listed = (one for one in versions if isinstance(one, dict)) if isinstance(versions, list) else ()
    return any(isinstance(parts := one.get("subresources"), dict) and "scale" in parts for one in listed)
