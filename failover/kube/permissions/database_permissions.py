"""Lists the RBAC permissions that the controller needs to fail over databases.

Each permission is limited to named objects: the "members" (a database's installation in each cluster), and the workloads that
restart when the primary moves. A permission is the tuple (verb, group, resource, subresource, namespace, name).
"""

from collections.abc import Iterable, Iterator

from failover.kube.database_roles import GROUP, PLURAL, STATUS_PORT
from failover.kube.direct import proxy_name
from failover.model.databases import DatabaseMember, Driver
from failover.model.ids import ClusterName
from failover.model.policy import Policy
from failover.model.rbac import RbacPermission

PODS_NAMED = 32
"""RBAC `resourceNames` allows no patterns, so this many pod names are listed."""


def database_permissions(policy: Policy, cluster: ClusterName | None) -> list[RbacPermission]:
    """The permissions needed in one cluster, or in all clusters if `cluster` is None."""
    found = [
        right
        for database in policy.databases
        for member in database.members
        if cluster in (None, member.cluster)
        for right in member_permissions(database.driver, member)
    ]
    return list(dict.fromkeys([*found, *restart_permissions(policy, cluster)]))


def member_permissions(
    driver: Driver, member: DatabaseMember, pods: Iterable[str] | None = None
) -> Iterator[RbacPermission]:
    """The permissions for one database member. `pods`: cover only these pods, instead of all possible names. Permission to list
    pods is already granted in every cluster.
    """
    namespace = member.namespace
    if driver is Driver.CLOUDNATIVE_PG:
        yield from ((verb, GROUP, PLURAL, "", namespace, member.name) for verb in ("get", "patch"))
        for pod in (f"{member.name}-{number + 1}" for number in range(PODS_NAMED)) if pods is None else pods:
            yield "get", "", "pods", "proxy", namespace, proxy_name("https", pod, STATUS_PORT)
    elif driver is Driver.PATRONI and (name := member.stateful_set):
        yield from ((verb, "apps", "statefulsets", "", namespace, name) for verb in ("get", "patch"))
        for pod in (f"{name}-{number}" for number in range(PODS_NAMED)) if pods is None else pods:
            port = proxy_name(member.api_scheme, pod, member.api_port)
            yield from (
                (verb, "", "pods", "proxy", namespace, port) for verb in ("get", "patch") if not member.urls
            )


def restart_permissions(policy: Policy, cluster: ClusterName | None) -> list[RbacPermission]:
    return [
        ("patch", ref.api.group, ref.api.plural, "", ref.namespace, ref.name)
        for application in policy.applications
        if any(use.restart for use in application.databases)
        for ref in application.entries_at(cluster)
        if ref.can_restart
    ]
