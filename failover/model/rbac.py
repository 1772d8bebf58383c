"""Models Kubernetes RBAC rules, and works out which permissions failover needs to apply an application's roles and bindings.

An API server lets a user write a role only if they hold its rules or may `escalate` it, and a binding only if they hold the
role's rules or may `bind` it. For example, to deploy a Role that reads Secrets in `shop`, failover must itself be allowed to
read them. Such a requirement is called a `delegation` here.
"""

import json
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import product
from typing import Any

from failover.model.inventory import PermissionProblem
from failover.model.objects import Manifest, ObjectRef
from failover.model.values import value_type

GROUP = "rbac.authorization.k8s.io"
ROLES = ("Role", "ClusterRole")
BINDINGS = ("RoleBinding", "ClusterRoleBinding")
RbacPermission = tuple[str, str, str, str, str, str]
"""Verb, API group, resource, subresource, namespace, name. For a non-resource URL such as `/metrics`, the path is the resource."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MissingPermissions(PermissionProblem):
    """A cluster has answered, and denies these permissions. `rights`: the permissions in words."""

    rights: str
    namespace: str = ""
    """Empty for permissions in the whole cluster."""


@value_type
class RbacRule:
    """One rule of a role: about resources, or about paths. Without `names` it holds for every object."""

    verbs: tuple[str, ...]
    groups: tuple[str, ...] = ()
    resources: tuple[str, ...] = ()
    names: tuple[str, ...] = ()
    paths: tuple[str, ...] = ()

    def allows(self, right: RbacPermission) -> bool:
        """Whether the rule grants a permission, ignoring the namespace."""
        verb, group, resource, subresource, _, name = right
        if verb not in self.verbs and "*" not in self.verbs:
            return False
        if resource.startswith("/"):
            return any(
                resource == one or (one[-1:] == "*" and resource.startswith(one[:-1])) for one in self.paths
            )
        spellings = ("*", f"{resource}/{subresource}", f"*/{subresource}") if subresource else ("*", resource)
        return (
            (group in self.groups or "*" in self.groups)
            and any(one in self.resources for one in spellings)
            and (not self.names or name in self.names)
        )

    def rights(self, namespace: str) -> Iterator[RbacPermission]:
        """Yield each permission that the rule grants in a namespace; "" for the whole cluster."""
        for group, text, name, verb in product(self.groups, self.resources, self.names or ("",), self.verbs):
            resource, _, subresource = text.partition("/")
            yield verb, group, resource, subresource, namespace, name
        for path, verb in product(self.paths, self.verbs):
            yield verb, "", "/*" if path == "*" else path, "", "", ""

    def document(self) -> dict[str, Any]:
        """Return the rule in the format of a Role's `rules` list."""
        return {key: list(getattr(self, name)) for name, key in _KEYS.items() if getattr(self, name)}


_KEYS = {
    "groups": "apiGroups",
    "resources": "resources",
    "paths": "nonResourceURLs",
    "verbs": "verbs",
    "names": "resourceNames",
}


def rules_of(documents: object) -> tuple[RbacRule, ...]:
    """Parse a role's `rules`, skipping invalid ones. The API server refuses those when the role is applied."""
    found = []
    for item in documents if isinstance(documents, list) else ():
        lists = {name: item.get(key) or [] for name, key in _KEYS.items()} if isinstance(item, dict) else {}
        if lists and all(map(_is_string_list, lists.values())):
            found.append(RbacRule(**{name: tuple(word or "" for word in one) for name, one in lists.items()}))
    return tuple(rule for rule in found if _is_valid(rule))


def _is_string_list(value: object) -> bool:
    """Whether the value is a list of strings. Nulls are allowed, because Kubernetes reads them as empty strings."""
    return isinstance(value, list) and all(word is None or isinstance(word, str) for word in value)


def _is_valid(rule: RbacRule) -> bool:
    if rule.paths:
        return bool(rule.verbs) and not (rule.groups or rule.resources or rule.names)
    return bool(rule.verbs and rule.groups and rule.resources)


@value_type
class DelegatedRules:
    """The rules that failover must itself hold, in the object's namespace, to apply one role or binding of the manifests.

    `instead`: the `escalate` or `bind` permission that would also suffice. `opaque`: the rules cannot be known, so `rules`
    holds that permission.
    """

    source: ObjectRef
    rules: tuple[RbacRule, ...]
    instead: RbacPermission
    opaque: bool = False


def is_role_or_binding(ref: ObjectRef) -> bool:
    """Whether the object is a role or binding, so that writing it needs permissions that depend on its contents."""
    return ref.group == GROUP and ref.kind in (*ROLES, *BINDINGS)


def delegations(objects: Iterable[Manifest]) -> list[DelegatedRules]:
    """One delegation for each role and binding among an application's objects."""
    bodies = [(item.ref, json.loads(item.body or "{}")) for item in objects if is_role_or_binding(item.ref)]
    roles = [_role_delegation(ref, body) for ref, body in bodies if ref.kind in ROLES]
    known = {one.source: one.rules for one in roles if not one.opaque}
    bindings = (_binding_delegation(ref, body, known) for ref, body in bodies if ref.kind in BINDINGS)
    return [*roles, *(one for one in bindings if one is not None)]


def delegated_rules(applications: Iterable[Iterable[Manifest]]) -> dict[str, list[RbacRule]]:
    """Return the rules that failover needs to apply these applications' roles and bindings, by namespace ("" for the whole
    cluster).
    """
    found: dict[str, dict[RbacRule, None]] = {}
    for one in (one for each in applications for one in delegations(each)):
        if one.rules and (one.opaque or one.source.kind in ROLES):
            found.setdefault(one.source.namespace, {}).update(dict.fromkeys(one.rules))
    return {namespace: list(rules) for namespace, rules in found.items()}


def _role_delegation(ref: ObjectRef, body: dict[str, Any]) -> DelegatedRules:
    escalate = ("escalate", GROUP, f"{ref.kind.lower()}s", "", ref.namespace, ref.name)
    if ref.kind == "ClusterRole" and body.get("aggregationRule"):
        return _opaque_delegation(ref, escalate)
    rules = tuple(rule for rule in rules_of(body.get("rules")) if not (rule.paths and ref.namespace))
    return DelegatedRules(source=ref, rules=rules, instead=escalate)


def _binding_delegation(
    ref: ObjectRef, body: dict[str, Any], known: dict[ObjectRef, tuple[RbacRule, ...]]
) -> DelegatedRules | None:
    """Return the rules that failover needs to apply a binding; None if it names no role. `known` holds the rules of the manifests'
    own roles.
    """
    target = body.get("roleRef")
    if not isinstance(target, dict) or target.get("kind") not in ROLES or not target.get("name"):
        return None
    kind, name = str(target["kind"]), str(target["name"])
    role = ObjectRef(group=GROUP, kind=kind, namespace=ref.namespace if kind == "Role" else "", name=name)
    bind = ("bind", GROUP, f"{kind.lower()}s", "", ref.namespace, name)
    if role not in known:
        return _opaque_delegation(ref, bind)
    rules = tuple(rule for rule in known[role] if not (rule.paths and ref.namespace))
    return DelegatedRules(source=ref, rules=rules, instead=bind)


def _opaque_delegation(ref: ObjectRef, right: RbacPermission) -> DelegatedRules:
    verb, group, resource, _, _, name = right
    rule = RbacRule(verbs=(verb,), groups=(group,), resources=(resource,), names=(name,))
    return DelegatedRules(source=ref, rules=(rule,), instead=right, opaque=True)


# -- permissions that amount to cluster-admin ---------------------------------------------------------------------------------

ADMIN_ROLES = ("cluster-admin", "admin", "edit")
"""Roles of Kubernetes itself that may start pods and read Secrets."""
_WORKLOADS = (
    ("", "pods"),
    *(("apps", plural) for plural in ("deployments", "statefulsets", "daemonsets", "replicasets")),
    *(("batch", plural) for plural in ("jobs", "cronjobs")),
)
_NAMESPACE_ESCALATIONS: dict[str, tuple[tuple[str, str, str, str], ...]] = {
    "do everything": (("*", "*", "*", ""),),
    "read every Secret": tuple((verb, "", "secrets", "") for verb in ("get", "list", "watch")),
    "make tokens of service accounts": (("create", "", "serviceaccounts", "token"),),
    "start pods under any service account": tuple(
        (verb, *kind, "") for kind in _WORKLOADS[1:] for verb in ("update", "patch")
    )
    + tuple(("create", *kind, "") for kind in _WORKLOADS),
    "run commands in every pod": (("create", "", "pods", "exec"),),
    "act as other users": tuple(
        ("impersonate", "", who, "") for who in ("users", "groups", "serviceaccounts")
    ),
    "give itself any role": tuple(
        (verb, GROUP, plural, "") for verb in ("escalate", "bind") for plural in ("clusterroles", "roles")
    ),
}
_CLUSTER_ESCALATIONS = {
    **_NAMESPACE_ESCALATIONS,
    "run commands through every kubelet": tuple((verb, "", "nodes", "proxy") for verb in ("get", "create")),
    "modify any object through an admission webhook": tuple(
        (verb, "admissionregistration.k8s.io", "mutatingwebhookconfigurations", "")
        for verb in ("create", "update", "patch")
    ),
}
"""Permissions that each allow gaining all others ("Privilege escalation risks" in Kubernetes' good practices for RBAC)."""


def admin_warnings(objects: Iterable[Manifest]) -> list[str]:
    """Return a warning for each role or binding that makes failover's permissions equivalent to cluster-admin."""
    found = (
        f"{one.source} gives failover permissions that amount to cluster-admin: it may {power}"
        for one in delegations(objects)
        if one.source.namespace in ("", "kube-system") and (power := _describe_escalation(one))
    )
    return list(dict.fromkeys(found))


def _describe_escalation(one: DelegatedRules) -> str:
    """Describe the most powerful action that the rules allow; "" if they are harmless, or for a binding whose role is checked
    separately.
    """
    verb, *_, name = one.instead
    where = f" in namespace {one.source.namespace}" if one.source.namespace else ""
    if one.opaque and verb == "escalate":
        return "add any permission to that aggregated ClusterRole"
    if one.opaque:
        return f"bind the role {name} to anybody{where}" if name in ADMIN_ROLES else ""
    if verb == "bind":
        return ""
    for words, permissions in (_NAMESPACE_ESCALATIONS if where else _CLUSTER_ESCALATIONS).items():
        if any(rule.allows((*right, "", "")) for rule in one.rules for right in permissions):
            return f"{words}{where}"
    return ""
