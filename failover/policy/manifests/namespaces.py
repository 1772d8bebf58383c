"""Applies an application's `namespace` field: adds a Namespace object, and fills in the namespace of RBAC binding subjects."""

import re
from collections.abc import Collection, Iterator
from typing import Any

from failover.model.codec import canonical_json
from failover.model.objects import Manifest, ObjectRef
from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.manifests.reading import SourceObject

NAME = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
BUILT_IN_NAMESPACES = frozenset({"default", "kube-system", "kube-public", "kube-node-lease"})
NAMESPACE_PATH = ("spec", "namespace")
_RBAC = "rbac.authorization.k8s.io"


def added_namespace(item: Parsed, refs: Collection[ObjectRef]) -> list[Manifest]:
    """Returns a Namespace manifest for the application's objects, unless the manifests include it or every cluster has it."""
    name = item.document.spec.namespace
    ref = ObjectRef(group="", kind="Namespace", namespace="", name=name or "")
    if (
        name is None
        or name in BUILT_IN_NAMESPACES
        or ref in refs
        or all(one.namespace != name for one in refs)
    ):
        return []
    body = canonical_json({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    return [
        Manifest(
            ref=ref,
            api_version="v1",
            body=body,
            place=f"{item.marked.file}:{item.marked.place(NAMESPACE_PATH)[0]}",
        )
    ]


def is_generated_namespace(item: Parsed, manifest: Manifest) -> bool:
    """Whether this object was generated from the policy's `namespace` field rather than read from a manifest file."""
    return manifest.ref.kind == "Namespace" and manifest.place.rpartition(":")[0] == item.marked.file


def with_subject_namespaces(ref: ObjectRef, data: dict[str, Any], namespace: str) -> dict[str, Any]:
    """Sets `namespace` on a ClusterRoleBinding's ServiceAccounts that lack one. A RoleBinding defaults to its own namespace."""
    subjects = data.get("subjects")
    if (
        (ref.group, ref.kind) != (_RBAC, "ClusterRoleBinding")
        or not namespace
        or not isinstance(subjects, list)
    ):
        return data
    filled = [
        {**one, "namespace": one.get("namespace") or namespace} if _is_account(one) else one
        for one in subjects
    ]
    return {**data, "subjects": filled}


def check_binding_subjects(
    ref: ObjectRef, written: SourceObject, moved: Collection[str], namespace: str
) -> Iterator[Problem]:
    """Warns if an RBAC binding expects a ServiceAccount in `default`, but the account is deployed to the application's
    `namespace`.

    `moved` names the ServiceAccounts whose manifests have no namespace, and which therefore get the application's.
    """
    subjects = written.get("subjects")
    if ref.group != _RBAC or not isinstance(subjects, list) or namespace == "default":
        return
    for number, one in enumerate(subjects):
        if _is_account(one) and one.get("namespace") == "default" and str(one.get("name")) in moved:
            sentence = (
                f"the ServiceAccount {one['name']} is in namespace {namespace}, but this binding names `default`, so it grants the "
                f"account no permissions: write {namespace} here, or `namespace: default` in the policy"
            )
            yield written.problem(("subjects", number, "namespace"), sentence, warning=True)


def _is_account(subject: Any) -> bool:
    return isinstance(subject, dict) and subject.get("kind") == "ServiceAccount"
