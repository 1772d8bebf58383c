"""Detects clusters that have no endpoint yet. Clients cannot reach such a cluster, and its data plane cannot be probed."""

from failover.model.ids import ClusterName
from failover.model.policy import ClusterEntry, Fleet


def is_reachable(entry: ClusterEntry) -> bool:
    """Whether the cluster has an address or a host name that clients and probes use."""
    return bool(entry.ipv4 or entry.ipv6 or entry.hostname)


def has_endpoint(fleet: Fleet, cluster: ClusterName) -> bool:
    """Like `is_reachable`, by cluster name. True for a cluster that is no longer in the fleet."""
    return cluster not in fleet.region_of or is_reachable(fleet.cluster(cluster))


def no_endpoint_warning(cluster: ClusterName) -> str:
    """The warning for a cluster without an endpoint."""
    return (
        f"cluster {cluster} has no `endpoint` in the policy, so probes cannot tell whether it serves "
        "clients. Automation therefore moves no replicas or traffic to this cluster"
    )
