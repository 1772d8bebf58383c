"""Opens a client for each cluster of a policy, and warns of access problems such as expiring credentials.

A cluster with an unreadable kubeconfig is reported and left out. It counts as unknown, never as down.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from failover.model.errors import LocalFault
from failover.model.expiry import ExpiryStage
from failover.model.ids import ClusterName
from failover.model.policy import FenceMode, Policy
from failover.model.ports import Clock

if TYPE_CHECKING:  # the SDK is imported when a cluster is opened, not before
    from failover.kube.cluster import KubeCluster


@dataclass(frozen=True, slots=True, kw_only=True)
class AccessWarning:
    """A cluster's access works now, but needs a person's attention."""

    code: str
    cluster: ClusterName
    sentence: str
    remedy: str
    page: bool = False


def open_clusters(
    policy: Policy, clock: Clock, already: Mapping[ClusterName, KubeCluster] | None = None
) -> tuple[dict[ClusterName, KubeCluster], dict[ClusterName, str]]:
    """Open clusters by name, and a sentence for each cluster whose access cannot be read. Sends nothing.

    `already`: open clusters. One is kept while its access is unchanged or cannot be read, so that a kubeconfig that is
    just being rewritten does not cost a working client.
    """
    from failover.kube.cluster import KubeCluster
    from failover.kube.connection.kubeconfig import read_config
    from failover.kube.database_roles import members_at

    found: dict[ClusterName, KubeCluster] = {}
    problems: dict[ClusterName, str] = {}
    for entry in policy.fleet.clusters:
        known = (already or {}).get(entry.name)
        if known is not None:
            found[entry.name] = known
        try:
            config = read_config(entry.name, entry.access)
            if known is None or known.config != config:
                found[entry.name] = KubeCluster(entry.name, config, clock)
            found[entry.name].fenced = entry.fence is FenceMode.POLICY
            found[entry.name].holds.enabled = entry.hold_replicas
        except LocalFault as error:
            problems[entry.name] = f"cluster {entry.name}: {error}"
        except Exception as error:  # one file that trips a mistake of ours must not mute the whole fleet
            problems[entry.name] = (
                f"cluster {entry.name}: its kubeconfig cannot be read ({type(error).__name__})"
            )
    for name, cluster in found.items():
        cluster.keep_roles_of(members_at(policy, name))
    return found, problems


def access_warnings(
    clusters: Mapping[ClusterName, KubeCluster], problems: Mapping[ClusterName, str], at: datetime
) -> Iterator[AccessWarning]:
    """Warnings about open clusters: an outdated kubeconfig still in use, credentials that expire soon, or one API server under two
    cluster names.
    """
    places = defaultdict(list)
    for name, cluster in clusters.items():
        places[cluster.config.server, cluster.config.server_name].append(name)
        if name in problems:
            yield AccessWarning(
                code="kubeconfig-unreadable",
                cluster=name,
                sentence=f"{problems[name]}; the previously loaded kubeconfig stays in use",
                remedy="Fix the kubeconfig file; the controller reloads it automatically.",
            )
        yield from _most_urgent_expiry(name, cluster, at)
    for (server, _), names in places.items():
        for name in names[1:]:
            yield AccessWarning(
                code="same-cluster",
                cluster=name,
                sentence=f"clusters {names[0]} and {name} reach the same API server, {server}, so its capacity is counted twice",
                remedy="Fix the kubeconfig context of one of the two clusters, or remove one cluster from the policy.",
            )


def _most_urgent_expiry(name: ClusterName, cluster: KubeCluster, at: datetime) -> Iterator[AccessWarning]:
    """The most urgent expiry warning among the cluster's CA and the credentials in its kubeconfig."""
    from failover.kube.connection.certificates import authority_lifetime
    from failover.kube.connection.credentials import lifetimes

    config, found = cluster.config, []
    for one in filter(None, (*lifetimes(config), authority_lifetime(config.ca_pem))):
        level = one.expiry_stage_at(at.timestamp())
        # The kubelet replaces a token file when a fifth of its life is left, so only a later age shows a fault.
        if level is ExpiryStage.PAGES or (level and not (config.token_file and one.what == "token")):
            found.append((level, one))
    for level, one in sorted(found, key=lambda pair: (-pair[0], pair[1].ends))[:1]:
        ends = datetime.fromtimestamp(one.ends, UTC)
        yield AccessWarning(
            code="credentials-end",
            cluster=name,
            sentence=f"the {one.what} in the kubeconfig of {name} expires on {ends:%Y-%m-%d at %H:%M} UTC",
            remedy=f"Renew the {one.what} and update the kubeconfig; the controller reloads the file automatically.",
            page=level is ExpiryStage.PAGES,
        )
