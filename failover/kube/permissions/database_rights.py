"""The rights that databases need in a cluster, each for named objects: their members, and the workloads that a move restarts."""

from collections.abc import Iterable, Iterator

from failover.kube.database_roles import GROUP, PLURAL, STATUS_PORT
from failover.kube.direct import proxy_name
from failover.model.databases import DatabaseMember, Driver
from failover.model.ids import ClusterName
from failover.model.policy import Policy
from failover.model.rbac import Right

PODS_NAMED = 32
"""A right names no pattern, so it names the pods up to this number."""


def database_rights(policy: Policy, cluster: ClusterName | None) -> list[Right]:
    """For None, those of all clusters."""
    found = [
        right
        for database in policy.databases
        for member in database.members
        if cluster in (None, member.cluster)
        for right in member_rights(database.driver, member)
    ]
    return list(dict.fromkeys([*found, *restart_rights(policy, cluster)]))


def member_rights(
    driver: Driver, member: DatabaseMember, pods: Iterable[str] | None = None
) -> Iterator[Right]:
    """`pods`: only for these, and not for all that it may get. The right to list pods comes with every cluster."""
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


def restart_rights(policy: Policy, cluster: ClusterName | None) -> list[Right]:
    return [
        ("patch", ref.api.group, ref.api.plural, "", ref.namespace, ref.name)
        for application in policy.applications
        if any(use.restart for use in application.databases)
        for ref in (
            [one.ref for one in application.workloads]
            if cluster is None
            else application.workloads_at(cluster)
        )
        if ref.can_restart
    ]
