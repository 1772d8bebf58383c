"""Lets the controller regain its permissions in a namespace that it creates again: a deleted namespace takes its Role along.

The spare role is an unbound ClusterRole with the rules of that Role. The controller may bind it, and an admission policy
allows that binding only in the namespace that the role's name ends with.
"""

from typing import Any

from failover.model.rbac import GROUP, RbacPermission

PREFIX = "failover:namespace:"
POLICY = "failover-spare-roles"
ADMISSION = "admissionregistration.k8s.io/v1"
POLICY_PATHS = tuple(
    f"/apis/{ADMISSION}/{plural}/{POLICY}"
    for plural in ("validatingadmissionpolicies", "validatingadmissionpolicybindings")
)


def name_for(namespace: str) -> str:
    """The name of the spare role, and of its binding."""
    return f"{PREFIX}{namespace}"


def namespace_of(name: str) -> str:
    """The namespace of the spare role with this name; "" for any other name."""
    return name.removeprefix(PREFIX) if name.startswith(PREFIX) else ""


def role_path(namespace: str) -> str:
    return f"/apis/{GROUP}/v1/clusterroles/{name_for(namespace)}"


def binding_path(namespace: str) -> str:
    return f"/apis/{GROUP}/v1/namespaces/{namespace}/rolebindings/{name_for(namespace)}"


def permission_to_bind(namespace: str) -> RbacPermission:
    return "bind", GROUP, "clusterroles", "", "", name_for(namespace)


def binding_permissions(namespace: str) -> list[RbacPermission]:
    """The cluster-wide permissions by which the controller reads and binds one spare role."""
    name = name_for(namespace)
    return [
        permission_to_bind(namespace),
        ("get", GROUP, "clusterroles", "", "", name),
        *((verb, GROUP, "rolebindings", "", "", name) for verb in ("create", "patch")),
    ]


def policy_spec() -> dict[str, Any]:
    """The spec of the admission policy. It checks only bindings that refer to a spare role or are named like one."""
    bindings = {
        "apiGroups": [GROUP],
        "apiVersions": ["*"],
        "operations": ["CREATE", "UPDATE"],
        "resources": ["rolebindings", "clusterrolebindings"],
    }
    is_spare = (
        f"object.roleRef.name.startsWith('{PREFIX}') || "
        f"(has(object.metadata.name) && object.metadata.name.startsWith('{PREFIX}'))"
    )
    is_confined = (
        "request.resource.resource == 'rolebindings' && object.roleRef.kind == 'ClusterRole' && "
        f"object.roleRef.name == '{PREFIX}' + request.namespace"
    )
    return {
        "failurePolicy": "Fail",
        "matchConstraints": {"resourceRules": [bindings]},
        "matchConditions": [{"name": "spare", "expression": is_spare}],
        "validations": [
            {
                "expression": is_confined,
                "message": f"the role {PREFIX}NAME may be bound only in the namespace NAME",
            }
        ],
    }
