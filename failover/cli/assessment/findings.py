"""Lists what the clusters lack for a failover, and what the first look could not know. These are facts that it read, not forecasts."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from failover.cli.assessment.clusters import SeenCluster
from failover.cli.assessment.forecast import DraftForecast
from failover.cli.membership.application_names import ProposedName
from failover.cli.membership.application_workloads import RunningWorkloads, by_cluster
from failover.model.codec import digest
from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.policy import WorkloadRef
from failover.model.text import counted, join_abbreviated
from failover.policy.lint.fleet import VANTAGES_FOR_AUTO

UNKNOWN_WITHOUT = {
    "nodes": "the free capacity is unknown",
    "clusterroles.rbac.authorization.k8s.io": "a Kubernetes controller may be taken for an application",
    "clusterrolebindings.rbac.authorization.k8s.io": "a Kubernetes controller may be taken for an application",
    "rollouts.argoproj.io": "applications may be missing here",
    "horizontalpodautoscalers.autoscaling": "autoscalers are unknown",
    "scaledobjects.keda.sh": "autoscalers are unknown",
}
"""What follows from a list that is forbidden. The others that the look reads are routes and Services."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LookFinding:
    """`code` is stable. `command`: what would mend it, or ""."""

    code: str
    sentence: str
    command: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class FirstLook:
    """All that the look has read. `add_ons`: the workloads of no application, each with the reason."""

    clusters: Sequence[SeenCluster]
    applications: Mapping[str, RunningWorkloads]
    add_ons: Mapping[WorkloadRef, str]
    names: Mapping[str, Sequence[ProposedName]]
    forecast: DraftForecast

    def states(self, application: str, cluster: str) -> list[WorkloadState]:
        inventory = self.forecast.inventories.get(ClusterName(cluster))
        states = (inventory.workload(ref) for ref in self.applications[application]) if inventory else ()
        return [state for state in states if state is not None and state.exists]

    def stalled(self, application: str, cluster: str) -> list[str]:
        """The names of the workloads that want replicas there, and have no ready one."""
        return [
            state.ref.name for state in self.states(application, cluster) if state.wanted and not state.ready
        ]


def missing_parts(look: FirstLook) -> Iterator[LookFinding]:
    yield from _missing_regions(look.clusters)
    homes = {cluster for workloads in look.applications.values() for cluster in by_cluster(workloads)}
    if names := [cluster.name for cluster in look.clusters if cluster.name in homes and not cluster.ingress]:
        yield LookFinding(
            code="no-endpoint",
            sentence=f"No endpoint was found for {join_abbreviated(names)}: an address of the cluster's own at which clients "
            "reach it. Automation moves nothing to a cluster without one. If it is a LoadBalancer Service, add "
            "`--endpoint service/NAMESPACE/NAME`.",
        )
    has_regions = len({cluster.domain for cluster in look.clusters}) > 1
    for application in look.applications:
        yield from _missing_copies(look, application) if has_regions else ()
        yield from _obstacles(look, application)
    yield from _missing_capacity(look)


def _missing_regions(clusters: Sequence[SeenCluster]) -> Iterator[LookFinding]:
    # A cluster of unknown region counts as a region, so this is the most that there can be.
    regions = len({cluster.domain for cluster in clusters})
    if regions == 1:
        yield LookFinding(
            code="one-region",
            sentence="A second region. Name the contexts of your clusters in other regions too, if you have any.",
        )
    elif regions < VANTAGES_FOR_AUTO:
        yield LookFinding(
            code="no-witness",
            sentence="A witness: a small cluster in a third region, which runs a controller and no application. With two "
            "regions, neither can tell the loss of the other from a network partition, so no failover is automatic.",
        )


def _missing_copies(look: FirstLook, application: str) -> Iterator[LookFinding]:
    workloads = look.applications[application]
    homes = [cluster for cluster in look.clusters if cluster.name in by_cluster(workloads)]
    if len({cluster.domain for cluster in homes}) == 1:
        yield LookFinding(
            code="single-region",
            sentence=f"{application} was found only in {homes[0].domain}. Deliver it to another region, if only with 0 replicas.",
        )
        return
    absent: dict[tuple[str, ...], list[str]] = {}
    for ref, places in workloads.items():
        if lacking := tuple(cluster.name for cluster in homes if cluster.name not in places):
            absent.setdefault(lacking, []).append(ref.name)
    for lacking, names in absent.items():
        yield LookFinding(
            code="absent-workload",
            sentence=f"{application} lacks {join_abbreviated(names)} in {join_abbreviated(lacking)}. A cluster can take over "
            "only the workloads that it has, if only with 0 replicas.",
        )


def _obstacles(look: FirstLook, application: str) -> Iterator[LookFinding]:
    homes = by_cluster(look.applications[application])
    states = [state for cluster in homes for state in look.states(application, cluster)]
    if stalled := {cluster: names for cluster in homes if (names := look.stalled(application, cluster))}:
        names = sorted({name for names in stalled.values() for name in names})
        sentence = f"{application} has workloads without a ready replica in {join_abbreviated(stalled)}: {join_abbreviated(names)}."
        yield LookFinding(code="not-ready", sentence=sentence)
    if not look.names[application] and any(state.addresses for state in states):
        yield LookFinding(
            code="no-dns-name",
            sentence=f"{application} has a load balancer of its own, but no Ingress or HTTPRoute shows the name that its "
            "clients use. After `init`, add that name to the application's `dns`.",
        )
    if writers := sorted({state.ref.name for state in states if state.single_writer}):
        yield LookFinding(
            code="single-writer",
            sentence=f"{application} keeps state in {join_abbreviated(writers)} (a StatefulSet, or a volume that one node "
            "writes). Automation never moves such a workload, and failover copies no data.",
        )
    reachable = {cluster.name for cluster in look.clusters if cluster.ingress}
    for name in look.names[application]:
        if name.obstacle and reachable.issuperset(name.clusters):  # a missing endpoint has its own finding
            sentence = f"{name.entry['name']} of {application} could not move: {name.obstacle}."
            yield LookFinding(code="dns-name", sentence=sentence)


def _missing_capacity(look: FirstLook) -> Iterator[LookFinding]:
    measured = {cluster.name for cluster in look.clusters if cluster.nodes is not None}
    for row in look.forecast.row["reserve"]:
        short = [need for need in row["needs"] if need["free"] is not None and need["needed"] > need["free"]]
        if short and row["cluster"] in measured:
            resources = " and ".join(need["resource"] for need in short)
            sentence = (
                f"{row['cluster']} has too little free capacity ({resources}) for its share of a lost region."
            )
            yield LookFinding(code="no-capacity", sentence=sentence)


def unknowns(look: FirstLook) -> Iterator[LookFinding]:
    for cluster in look.clusters:
        if cluster.error:
            yield LookFinding(
                code="unread-cluster", sentence=f"{cluster.name} could not be read: {cluster.error}"
            )
    yield from _forbidden_lists(look.clusters)
    if contexts := [cluster.context for cluster in look.clusters if not cluster.region]:
        yield LookFinding(
            code="region",
            sentence=f"The region of {join_abbreviated(contexts)}, which the label of a node would show. Add "
            f"`--region {contexts[0]}=REGION`{', and so on' * (len(contexts) > 1)}.",
        )
    for name, inventory in look.forecast.inventories.items():
        for sentence in (*inventory.odd, *(f"{ref} could not be read" for ref, _ in inventory.unread)):
            yield LookFinding(code="unread-object", sentence=f"{name}: {sentence}.")
    if look.add_ons:
        names = [f"{ref.namespace}/{ref.name} ({reason})" for ref, reason in look.add_ons.items()]
        sentence = (
            f"{counted(len(names), 'workload')} of no application, and not judged: {join_abbreviated(names)}."
        )
        yield LookFinding(code="left-out", sentence=sentence)
    dns = "DNS: where your names point, whether failover can change them, and how long clients cache them."
    if nameless := [application for application, names in look.names.items() if not names]:
        dns += f" No name was found for {join_abbreviated(nameless)}, so their answers cover only replicas."
    yield LookFinding(code="dns", sentence=dns)
    yield LookFinding(
        code="health", sentence="Health: no request was sent, so each endpoint is assumed to serve."
    )
    load = "Real load: capacity is counted by the pods' requests, not by traffic."
    if any(outcome["capacity_lost"] for outcome in look.forecast.row["outcomes"]):
        load += " A workload with one replica in each cluster gets no more after a loss."
    yield LookFinding(code="load", sentence=load)
    yield LookFinding(
        code="data",
        sentence="Data: whether your databases, volumes and queues have a current copy in another region.",
    )


def _forbidden_lists(clusters: Sequence[SeenCluster]) -> Iterator[LookFinding]:
    alike: dict[frozenset[str], list[str]] = {}
    for cluster in (cluster for cluster in clusters if cluster.forbidden):
        alike.setdefault(cluster.forbidden, []).append(cluster.name)
    for forbidden, names in alike.items():
        resources = sorted(forbidden, key=lambda resource: (resource != "nodes", resource))
        effects = dict.fromkeys(
            UNKNOWN_WITHOUT.get(name, "endpoints and DNS names may be missing") for name in resources
        )
        # The guide has created `failover-assess`, and an earlier look may have offered a role for other lists.
        role = f"failover-assess-{digest(resources)[:6]}"
        yield LookFinding(
            code="forbidden",
            sentence=f"You may not list {', '.join(name.partition('.')[0] for name in resources)} in {join_abbreviated(names)}, "
            f"so {', and '.join(effects)}. To find out, have this role bound to your account:",
            command=f"kubectl create clusterrole {role} --verb=list --resource={','.join(resources)}",
        )
