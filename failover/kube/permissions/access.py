"""Asks an API server which RBAC permissions the caller has, and describes missing ones for people.

A permission (`right`) is the tuple (verb, group, resource, subresource, namespace, name). One SelfSubjectRulesReview per
namespace answers any number of checks.
"""

from collections.abc import Iterable
from contextlib import suppress

from failover.kube.connection.responses import Forbidden
from failover.kube.connection.transport import Transport
from failover.kube.permissions import spare_roles
from failover.model.errors import NotFound
from failover.model.rbac import DelegatedRules, RbacPermission, RbacRule, rules_of

REVIEWS = "/apis/authorization.k8s.io/v1"
NONEXISTENT_NAMESPACE = "failover-no-namespace"
"""A rules review needs a namespace. In one that does not exist it shows the rules of the whole cluster."""
NAMED_MAX = 5
"""The most objects that one message names."""


class GrantedPermissions:
    """The caller's permissions in one cluster, cached on first use. Every method raises TargetError."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._rules: dict[str, tuple[RbacRule, ...]] = {}
        self._complete = True
        self._reviewed: dict[RbacPermission, bool] = {}

    async def allows(self, right: RbacPermission) -> bool:
        """Whether the caller has this permission. Falls back to an access review for the kind if a cloud authorizer lists no
        rules.
        """
        if await self._granted_by_rbac(right):
            return True
        if self._complete:
            return False
        unnamed = (*right[:5], "")
        if unnamed not in self._reviewed:
            self._reviewed[unnamed] = await self._review(unnamed)
        return self._reviewed[unnamed]

    async def lacking(self, permissions: Iterable[RbacPermission]) -> list[RbacPermission]:
        """Returns the permissions that are not granted."""
        return [right for right in permissions if not await self.allows(right)]

    async def lacking_for(self, delegation: DelegatedRules) -> list[RbacPermission]:
        """Returns the permissions that the caller lacks to write a role or binding. Kubernetes lets a caller grant only what it
        holds through RBAC itself, unless it has the permission `delegation.instead`.
        """
        wanted = (right for rule in delegation.rules for right in rule.rights(delegation.source.namespace))
        found = [right for right in wanted if not await self._granted_by_rbac(right)]
        return found if found and not await self.allows(delegation.instead) else []

    async def _granted_by_rbac(self, right: RbacPermission) -> bool:
        for namespace in dict.fromkeys(("", right[4])):
            if namespace not in self._rules:
                self._rules[namespace] = await self._read_rules(namespace or NONEXISTENT_NAMESPACE)
                self._rules[namespace] += await self._spare_rules(namespace)
            if any(rule.allows(right) for rule in self._rules[namespace]):
                return True
        return False

    async def _spare_rules(self, namespace: str) -> tuple[RbacRule, ...]:
        """The rules that the controller will bind when it creates a namespace that does not exist."""
        right = spare_roles.permission_to_bind(namespace)
        if any(rule.names and rule.allows(right) for rule in self._rules[""]):
            with suppress(NotFound, Forbidden):
                if not await self._exists(namespace):
                    return rules_of(
                        (await self._transport.get(spare_roles.role_path(namespace))).get("rules")
                    )
        return ()

    async def _exists(self, namespace: str) -> bool:
        try:
            await self._transport.get(f"/api/v1/namespaces/{namespace}")
        except NotFound:
            return False
        return True

    async def _read_rules(self, namespace: str) -> tuple[RbacRule, ...]:
        status = await self._ask("SelfSubjectRulesReview", {"namespace": namespace})
        self._complete &= status.get("incomplete") is False
        return (*rules_of(status.get("resourceRules")), *rules_of(status.get("nonResourceRules")))

    async def _review(self, right: RbacPermission) -> bool:
        keys = ("verb", "group", "resource", "subresource", "namespace", "name")
        attributes = {key: value for key, value in zip(keys, right, strict=True) if value}
        status = await self._ask("SelfSubjectAccessReview", {"resourceAttributes": attributes})
        return bool(status.get("allowed"))

    async def _ask(self, kind: str, spec: dict[str, object]) -> dict[str, object]:
        body = {"apiVersion": "authorization.k8s.io/v1", "kind": kind, "spec": spec}
        status = (await self._transport.ask(f"{REVIEWS}/{kind.lower()}s", body)).get("status")
        return status if isinstance(status, dict) else {}


def describe_permissions(permissions: Iterable[RbacPermission]) -> list[str]:
    """Describes permissions, grouped by namespace, because one missing binding removes them all."""
    return [
        "; ".join(items) + _namespace_suffix(namespace)
        for namespace, items in describe_by_namespace(permissions).items()
    ]


def describe_by_namespace(
    permissions: Iterable[RbacPermission], named_max: int | None = NAMED_MAX
) -> dict[str, list[str]]:
    """Describes permissions, such as `get, patch configmaps one two`, keyed by namespace; "" for the whole cluster."""
    verbs: dict[tuple[str, str, str, str, str], dict[str, None]] = {}
    for verb, group, resource, subresource, namespace, name in permissions:
        verbs.setdefault((namespace, group, resource, subresource, name), {})[verb] = None
    names: dict[tuple[str, str, str, str, str, bool], list[str]] = {}
    for (namespace, group, resource, subresource, name), some in verbs.items():
        every = verbs.get((namespace, group, resource, subresource, ""), {}) if name else {}
        if said := ", ".join(verb for verb in some if verb not in every):
            names.setdefault((namespace, said, group, resource, subresource, bool(name)), []).append(name)
    found: dict[str, list[str]] = {}
    for (namespace, said, group, resource, subresource, _), named in names.items():
        which = " ".join([*named[:named_max], *(["…"] if named_max and named[named_max:] else [])])
        found.setdefault(namespace, []).append(
            describe_permission((said, group, resource, subresource, "", which))
        )
    return found


def _namespace_suffix(namespace: str) -> str:
    return f" in namespace {namespace}" if namespace else ""


def describe_permission(right: RbacPermission) -> str:
    """Such as `patch deployments.apps/scale web in namespace shop`."""
    verb, group, resource, subresource, namespace, name = right
    what = f"{resource}.{group}" if group else resource
    part = f"/{subresource}" if subresource else ""
    return f"{verb} {what}{part}{' ' + name if name else ''}{_namespace_suffix(namespace)}"
