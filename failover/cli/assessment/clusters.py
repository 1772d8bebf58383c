"""Reads what `init` would read of each cluster, and notes what the account may not list."""

import asyncio
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.cli.membership.context_names import cluster_name_of
from failover.cli.membership.joining import as_name
from failover.controller.clock import SystemClock
from failover.kube.capacity.growth import Growth, find_growth
from failover.kube.connection.config import ClusterConfig
from failover.kube.joining.owner import OwnedCluster, ServiceEndpoint, endpoint_from_addresses, owners_config
from failover.kube.joining.routes import IngressRoute, read_routes
from failover.kube.joining.shared_ingress import SharedIngress, own_ingresses, read_ingress, service_ingress
from failover.kube.joining.survey import SurveyedWorkload, survey
from failover.model.addresses import is_address
from failover.model.errors import LocalFault, TargetError
from failover.model.text import without_name

REQUIRED_LISTS = frozenset({"deployments.apps", "statefulsets.apps"})
"""Without these, a cluster would look empty."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SeenCluster:
    """One cluster. If `error` says why it could not be read, only its names and a given `region` are known.

    `region`: "" if unknown. `nodes`: None if the account may not list them. `forbidden`: the resources that the cluster serves
    and the account may not list, as kubectl names them.
    """

    context: str
    name: str
    region: str = ""
    error: str = ""
    config: ClusterConfig | None = None
    uid: str = ""
    nodes: int | None = None
    growth: Growth | None = None
    ingress: SharedIngress | None = None
    workloads: Sequence[SurveyedWorkload] = ()
    routes: Sequence[IngressRoute] = ()
    forbidden: frozenset[str] = field(default_factory=frozenset)

    @property
    def domain(self) -> str:
        """The failure domain whose loss is forecast: its region or, if that is unknown, the cluster alone."""
        return f"region/{self.region}" if self.region else f"cluster/{self.name}"

    @property
    def endpoint(self) -> ServiceEndpoint | None:
        if self.ingress is None:
            return None
        addresses = sorted(self.ingress.addresses)
        hostname = next((address for address in addresses if not is_address(address)), "")
        return endpoint_from_addresses(filter(is_address, addresses), hostname, 443)


async def read_clusters(
    kubeconfig: str, contexts: Sequence[str], regions: Mapping[str, str], service: str
) -> list[SeenCluster]:
    """Read all clusters at once. `regions`: by context. `service`: `NAMESPACE/NAME` of each endpoint, or "". Raises Stop."""
    unread = [
        SeenCluster(context=context, name=name, region=regions.get(context, ""))
        for context, name in _cluster_names(contexts).items()
    ]
    clusters = await asyncio.gather(*(_read_or_explain(kubeconfig, cluster, service) for cluster in unread))
    first_contexts: dict[str, str] = {}
    for cluster in (cluster for cluster in clusters if cluster.uid):
        if (first := first_contexts.setdefault(cluster.uid, cluster.context)) != cluster.context:
            raise Stop(
                exit_codes.USAGE,
                f"the contexts {first} and {cluster.context} lead to the same cluster: name only one",
            )
    own = own_ingresses({cluster.name: cluster.ingress for cluster in clusters if cluster.ingress})
    return [replace(cluster, ingress=own.get(cluster.name)) for cluster in clusters]


def _cluster_names(contexts: Sequence[str]) -> dict[str, str]:
    """By context. Clusters of different regions often share a name such as `prod`, and are then numbered."""
    names = {context: cluster_name_of(context) for context in contexts}
    uses = Counter(names.values())
    return {
        context: name if uses[name] == 1 else f"{name[:58]}.{number}"
        for number, (context, name) in enumerate(names.items(), start=1)
    }


async def _read_or_explain(kubeconfig: str, unread: SeenCluster, service: str) -> SeenCluster:
    try:
        cluster = OwnedCluster(
            replace(owners_config(kubeconfig, unread.context), name=unread.name), SystemClock()
        )
        try:
            return await _read(cluster, unread, service)
        finally:
            await cluster.close()
    except TargetError as error:
        return replace(unread, error=without_name(str(error), unread.name))


async def _read(cluster: OwnedCluster, unread: SeenCluster, service: str) -> SeenCluster:
    location, workloads, routes = await cluster.look(), await survey(cluster), await read_routes(cluster)
    ingress = await (service_ingress(cluster, service) if service else read_ingress(cluster, routes))
    forbidden = await _forbidden_resources(cluster)
    if lacking := sorted(forbidden & REQUIRED_LISTS):
        raise LocalFault(
            f"you may not list {' and '.join(lacking)} in all namespaces, as the ClusterRole `view` allows"
        )
    return replace(
        unread,
        region=unread.region or as_name(location.region),
        config=cluster.config,
        uid=location.uid,
        nodes=location.nodes,
        growth=await find_growth(cluster),
        ingress=ingress,
        workloads=workloads,
        routes=routes,
        forbidden=forbidden,
    )


async def _forbidden_resources(cluster: OwnedCluster) -> frozenset[str]:
    """An API server also forbids the lists of kinds that it does not have. Those hide nothing, and are left out."""
    resources = set()
    for path in cluster.forbidden_lists:
        _, _, *group, _, plural = path.split("/")
        if not group or any(kind.plural == plural for kind in await cluster.discovery.of_group(group[0])):
            resources.add(".".join((plural, *group)))
    return frozenset(resources)
