"""Validates an object from a manifest file and converts it to a reference and a JSON body.

Rejects objects that would not map to exactly one object in each cluster.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from failover.model.codec import canonical_json
from failover.model.objects import Hook, ObjectRef
from failover.model.policy import WorkloadRef
from failover.model.reasons import Problem
from failover.policy.fields import quote_value
from failover.policy.manifests import namespaces
from failover.policy.manifests.appliable import normalize_for_apply, repeated_entries
from failover.policy.manifests.hooks import as_job, hook_of
from failover.policy.manifests.kinds import GROUPS, KINDS, group_of, looks_cluster_wide
from failover.policy.manifests.reading import SourceObject
from failover.policy.marked import Path_

BYTES_MAX = 1024 * 1024
"""The maximum size of one object. The limit of etcd is only slightly higher."""

_KIND_WARNINGS = {
    (
        "",
        "Pod",
    ): "a bare Pod runs in every cluster, cannot be changed, and is not "
    "replaced when its node fails: prefer a Deployment",
    ("", "ReplicationController"): "a ReplicationController runs all of its replicas in every cluster: use a "
    "Deployment to divide the replicas among the clusters",
}
_NAME = re.compile(r"[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?")
_ANY_NAME = re.compile(r"(?!\.\.?$)[^/%\x00-\x1f\x7f]{1,253}")
_FREELY_NAMED = frozenset(
    {
        "APIService", "CertificateSigningRequest", "ClusterRole", "ClusterRoleBinding",
        "ClusterTrustBundle", "IPAddress", "PodDisruptionBudget", "Role", "RoleBinding",
    }
)  # fmt: skip
"""Kinds that, like custom resources, may have names such as `system:reader`. The API server validates those names."""
_STRING_MAPPINGS: tuple[tuple[str, Path_], ...] = (
    ("", ("metadata", "labels")),
    ("", ("metadata", "annotations")),
    ("ConfigMap", ("data",)),
    ("Secret", ("data",)),
    ("Secret", ("stringData",)),
)
"""(kind, path) of mappings that allow only strings; "" means every kind. The API server's error would not name the field."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ValidatedObject:
    """Holds one valid object. `written` is the object as read from its file; `data` is the form to apply, with its namespace
    filled in.
    """

    written: SourceObject
    ref: ObjectRef
    data: dict[str, Any]
    hook: Hook | None = None


def crd_scopes(objects: list[SourceObject]) -> dict[tuple[str, str], bool]:
    """Maps the (group, kind) of each CustomResourceDefinition among `objects` to whether that kind is namespaced."""
    found = {}
    for written in objects:
        if written.get("kind") == "CustomResourceDefinition":
            group, kind = written.get("spec", "group"), written.get("spec", "names", "kind")
            if isinstance(group, str) and isinstance(kind, str):
                found[group, kind] = written.get("spec", "scope") != "Cluster"
    return found


def read_object(
    written: SourceObject, scopes: Mapping[tuple[str, str], bool], usual_namespace: str
) -> tuple[ValidatedObject | None, list[Problem]]:
    """Validates one object, and returns it (None if it is unusable) with its errors and warnings.

    `scopes` is the result of `crd_scopes`. `usual_namespace` is the application's `namespace`, or "" if that is unset; an
    object without a namespace gets it.
    """
    written = _with_fixed_job_name(as_job(written))
    problems = list(_type_problems(written)) or list(_object_problems(written, scopes, usual_namespace))
    if any(not problem.warning for problem in problems):
        return None, problems
    group, kind = group_of(written.data["apiVersion"]), written.data["kind"]
    metadata = dict(written.data["metadata"])
    named = metadata.pop("namespace", None) or ""
    namespaced = _has_namespace(group, kind, scopes, usual=bool(named) or not looks_cluster_wide(group, kind))
    if named and not namespaced and written.origin is None:
        problems.append(
            written.problem(
                ("metadata", "namespace"), f"is ignored: a {kind} is cluster-scoped", warning=True
            )
        )
    namespace = (named or usual_namespace) if namespaced else ""
    ref = ObjectRef(group=group, kind=kind, namespace=namespace, name=metadata["name"])
    data = {**written.data, "metadata": {**metadata, "namespace": namespace} if namespace else metadata}
    problems += repeated_entries(ref, written)
    data = normalize_for_apply(ref, namespaces.with_subject_namespaces(ref, data, usual_namespace))
    return ValidatedObject(written=written, ref=ref, data=data, hook=hook_of(written)), problems


def _with_fixed_job_name(written: SourceObject) -> SourceObject:
    """Uses a Job's `generateName` as its fixed name, so that each run replaces the previous Job."""
    prefix = written.get("metadata", "generateName")
    if written.get("kind") != "Job" or not isinstance(prefix, str) or written.get("metadata", "name"):
        return written
    metadata = {key: value for key, value in written.data["metadata"].items() if key != "generateName"}
    return replace(written, data={**written.data, "metadata": {**metadata, "name": prefix.rstrip("-.")}})


def body_of(data: dict[str, Any], *, workload: WorkloadRef | None) -> str:
    """Returns the canonical JSON of an object. If the object is a workload, its replica count is left out."""
    spec = data.get("spec")
    if workload is not None and isinstance(spec, dict) and workload.api.field in spec:
        data = {**data, "spec": {key: value for key, value in spec.items() if key != workload.api.field}}
    return canonical_json(data)


def _has_namespace(
    group: str, kind: str, scopes: Mapping[tuple[str, str], bool], *, usual: bool | None = None
) -> bool | None:
    """Whether a kind is namespaced. Returns `usual` for a kind that only the API server knows."""
    known = KINDS.get(kind)
    if known is not None and known.group == group:
        return known.namespaced
    return scopes.get((group, kind), usual)


def _type_problems(written: SourceObject) -> Iterator[Problem]:
    """Checks kind and apiVersion."""
    version, kind = written.get("apiVersion"), written.get("kind")
    if isinstance(written.get("sops"), dict):
        sentence = "is encrypted by SOPS: decrypt the file before failover reads it, with `sops --decrypt --in-place FILE`"
        yield written.problem(("sops",), sentence, key=True)
    elif not isinstance(kind, str) or not kind:
        yield written.problem(("kind",), "is missing: every object needs a kind, such as `kind: ConfigMap`")
    elif not isinstance(version, str) or not version:
        usual = KINDS[kind].api_version if kind in KINDS else "v1"
        yield written.problem(("apiVersion",), f"is missing: write `apiVersion: {usual}`")
    elif version.startswith("failover/"):
        yield written.problem(
            (),
            f"is a failover policy document ({kind}), not a Kubernetes object: move it out of the folder of manifests",
        )
    elif version == "v1" and kind == "Config":
        yield written.problem((), "is a kubeconfig: move it out of the folder of manifests")
    elif group_of(version) == "kustomize.config.k8s.io":
        sentence = (
            "belongs to Kustomize, which reads only a file named kustomization.yaml: "
            "rename it, or move it out of the folder of manifests"
        )
        yield written.problem((), sentence)
    elif kind in KINDS and group_of(version) in GROUPS and group_of(version) != KINDS[kind].group:
        sentence = f"a {kind} requires apiVersion {KINDS[kind].api_version}, not {quote_value(version)}"
        yield written.problem(("apiVersion",), sentence)


def _object_problems(
    written: SourceObject, scopes: Mapping[tuple[str, str], bool], usual_namespace: str
) -> Iterator[Problem]:
    group, kind = group_of(written.data["apiVersion"]), written.data["kind"]
    if sentence := _KIND_WARNINGS.get((group, kind)):
        yield written.problem(("kind",), sentence, warning=True)
    metadata = written.get("metadata")
    if not isinstance(metadata, dict):
        yield written.problem(("metadata",), "is missing: every object needs `metadata` with a `name`")
        return
    yield from _check_name(written, kind, metadata)
    namespace = metadata.get("namespace")
    if namespace in (None, ""):
        if not usual_namespace and _has_namespace(group, kind, scopes):
            sentence = (
                f"is missing, and a {kind} needs a namespace: add `namespace: …` to the "
                "spec of the Application, or to this manifest"
            )
            yield written.problem(("metadata", "namespace"), sentence)
    elif not _matches(namespace, namespaces.NAME):
        sentence = f"{quote_value(namespace)} is not a valid namespace: use lower-case letters, digits and - (at most 63 characters)"
        yield written.problem(("metadata", "namespace"), sentence)
    for only, path in _STRING_MAPPINGS:
        if not only or (only == kind and not group):
            yield from _check_string_values(written, path)
    if "spec" in written.data and not isinstance(written.data["spec"], dict | None) and kind in KINDS:
        yield written.problem(("spec",), "must be a mapping")


def _matches(value: Any, pattern: re.Pattern[str]) -> bool:
    return isinstance(value, str) and pattern.fullmatch(value) is not None


def _check_name(written: SourceObject, kind: str, metadata: dict[str, Any]) -> Iterator[Problem]:
    name = metadata.get("name")
    if name is None and metadata.get("generateName"):
        sentence = "`generateName` would create a new object on every deploy: write `name` instead"
        yield written.problem(("metadata", "generateName"), sentence, key=True)
    elif name is None:
        yield written.problem(("metadata", "name"), "is missing")
    elif isinstance(name, bool):
        yield written.problem(("metadata", "name"), "is read as a boolean by Kubernetes: put it in quotes")
    elif isinstance(name, int | float):
        yield written.problem(("metadata", "name"), "is a number: put it in quotes")
    elif not _matches(name, _NAME if kind in KINDS and kind not in _FREELY_NAMED else _ANY_NAME):
        sentence = f"{quote_value(name)} is not a valid name: use lower-case letters, digits, - and . (at most 253 characters)"
        yield written.problem(("metadata", "name"), sentence)


def _check_string_values(written: SourceObject, path: Path_) -> Iterator[Problem]:
    """Checks that every value of a mapping is a string."""
    held = written.get(*map(str, path))
    if held is None:
        return
    if not isinstance(held, dict):
        yield written.problem(path, "must map keys to strings")
        return
    for key, value in held.items():
        if value is not None and not isinstance(value, str):
            what = {bool: "a boolean", int: "a number", float: "a number"}.get(type(value), "not a string")
            yield written.problem(
                (*path, key), f"is {what}, but Kubernetes requires a string here: put it in quotes"
            )
