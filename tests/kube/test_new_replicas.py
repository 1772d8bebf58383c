"""Where new replicas may run, and how many more quotas allow: the rules of the scheduler and of the quota admission."""

import json
from datetime import UTC, datetime
from typing import Any

import pytest

from failover.kube.capacity.new_replicas import PodEnvironment
from failover.kube.capacity.nodes import free_nodes
from failover.kube.capacity.quotas import Quotas
from failover.kube.capacity.scheduling import NodePools
from failover.kube.reading.pages import PageDecoder
from failover.kube.reading.shapes import Node, Pod
from failover.kube.reading.tables import NodeTable, PodTable
from failover.kube.reading.template_shapes import LimitRange, ResourceQuota
from failover.kube.workloads.objects import workload_state
from failover.kube.workloads.pods import PodSummaries
from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory, WorkloadState
from failover.model.policy import WorkloadRef
from failover.model.time import Now
from failover.planner.placement.free_capacity import FreeCapacity

WEB = WorkloadRef(object_kind="Deployment", namespace="shop", name="web")
NOW = Now(mono=1000.0, wall=datetime(2026, 3, 1, 12, 10, tzinfo=UTC))
ONE_CORE = {"resources": {"requests": {"cpu": "1", "memory": "1Gi"}}}
HOSTNAME, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"


def node(name: str, *taints: Any, cores: int = 4, **labels: str) -> dict[str, Any]:
    found = {key.replace("_", "-"): value for key, value in labels.items()}
    return {
        "metadata": {"name": name, "labels": {HOSTNAME: name, ZONE: f"z-{name[0]}", **found}},
        "spec": {"taints": taints},
        "status": {
            "conditions": [{"type": "Ready", "status": "True"}],
            "allocatable": {"cpu": cores, "memory": "32Gi", "pods": "20"},
        },
    }


def taint(key: str = "team", value: str = "ml", effect: str = "NoSchedule") -> dict[str, str]:
    return {"key": key, "value": value, "effect": effect}


def items(kind: Any, found: Any) -> Any:
    return PageDecoder(kind).decode(json.dumps({"items": [*found]}).encode())


def inventory(
    spec: Any, *nodes: Any, pods: Any = (), quotas: Any = (), ranges: Any = ()
) -> tuple[ClusterInventory, WorkloadState]:
    """What a look at such a cluster says of a Deployment with this pod spec."""
    seen, table, rules = NodeTable(), PodTable("c", [WEB]), Quotas()
    for one in items(Node, nodes).items:
        seen.put(one)
    for pod in items(Pod, pods).items:
        table.put(pod)
    running = PodSummaries(table.replicas(), NOW)
    rules.add_quotas(items(ResourceQuota, quotas))
    rules.add_defaults(items(LimitRange, ranges))
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [ONE_CORE], **spec}}
    item = {"metadata": {"name": "web"}, "spec": {"replicas": 1, "template": template}}
    free = free_nodes(seen.ready(), {})
    pools = NodePools(seen.ready(), free)
    state = PodEnvironment(running, pools, rules).complete(workload_state(WEB, item, []), item)
    whole = ClusterInventory(
        cluster=ClusterName("c"),
        uid="u",
        taken_mono=0.0,
        nodes_total=len(seen),
        nodes=pools.states(free),
        workloads=(state,),
    )
    return whole, state


def places(spec: Any, *nodes: Any, **more: Any) -> int:
    """How many more replicas the planner sees room for."""
    seen, state = inventory(spec, *nodes, **more)
    return FreeCapacity({seen.cluster: seen}).places(seen.cluster, state.requests, state.scheduling)


def required(*expressions: tuple[str, str, list[str]]) -> dict[str, Any]:
    found = [{"key": key, "operator": operator, "values": values} for key, operator, values in expressions]
    terms = [{"matchExpressions": [one]} for one in found]
    return {
        "affinity": {
            "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
        }
    }


def apart(key: str, **selector: Any) -> dict[str, Any]:
    """No two replicas in one domain of this key."""
    term = {"topologyKey": key, "labelSelector": selector or {"matchLabels": {"app": "web"}}}
    return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


FAST, SLOW, OTHER = node("a1", disk="ssd", gen="3"), node("a2", disk="hdd", gen="1"), node("b1")


@pytest.mark.parametrize(
    ("spec", "fit"),
    [
        ({}, 12),
        ({"nodeSelector": {"disk": "ssd"}}, 4),
        ({"nodeSelector": {"disk": "nvme"}}, 0),
        (required(("disk", "In", ["ssd", "hdd"])), 8),
        (required(("disk", "NotIn", ["ssd"])), 8),
        (required(("disk", "Exists", [])), 8),
        (required(("disk", "DoesNotExist", [])), 4),
        (required(("gen", "Gt", ["1"])), 4),
        (required(("gen", "Gt", ["0_0"])), 0),
        (required(("gen", "Lt", ["2"]), ("disk", "In", ["ssd"])), 8),
        (apart(HOSTNAME), 3),
        (apart(ZONE), 2),
        (apart(HOSTNAME, matchLabels={"app": "another"}), 12),
        ({"nodeSelector": {"disk": "ssd"}, **apart(HOSTNAME)}, 1),
        ({"containers": [{**ONE_CORE, "ports": [{"hostPort": 443}]}]}, 3),
    ],
)
def test_node_selectors_affinity_and_host_ports_limit_where_replicas_run(spec: Any, fit: int) -> None:
    assert places(spec, FAST, SLOW, OTHER) == fit


@pytest.mark.parametrize(
    ("tolerations", "fit"),
    [
        ([], 4),
        ([{"operator": "Exists"}], 8),
        ([{"key": "team", "operator": "Exists", "effect": "NoSchedule"}], 8),
        ([{"key": "team", "value": "ml"}], 8),
        ([{"key": "team", "value": "web"}], 4),
        ([{"key": "team", "operator": "Exists", "effect": "NoExecute"}], 4),
    ],
)
def test_a_reserved_node_takes_only_who_tolerates_its_taint(tolerations: Any, fit: int) -> None:
    assert places({"tolerations": tolerations}, node("n1"), node("n2", taint())) == fit


def test_a_node_in_trouble_takes_nobody_and_a_preference_keeps_nobody_away() -> None:
    sick = node("n1", taint("node.kubernetes.io/disk-pressure"))
    liked_less = node("n2", taint(effect="PreferNoSchedule"))
    seen, _ = inventory({"tolerations": [{"operator": "Exists"}]}, sick, liked_less)
    assert [one.name for one in seen.nodes] == ["n2"]


def pod(where: str, created: str = "2026-03-01T12:00:00Z", **spec: Any) -> dict[str, Any]:
    owner = {"kind": "ReplicaSet", "name": "web-7", "controller": True}
    labels = {"pod-template-hash": "7"}
    metadata = {
        "namespace": "shop",
        "ownerReferences": [owner],
        "labels": labels,
        "creationTimestamp": created,
    }
    return {"metadata": metadata, "spec": {"nodeName": where, "containers": [ONE_CORE], **spec}, "status": {}}


def test_a_domain_that_has_a_replica_takes_no_second() -> None:
    assert places(apart(HOSTNAME), FAST, SLOW, OTHER, pods=[pod("a1")]) == 2
    assert places(apart(ZONE), FAST, SLOW, OTHER, pods=[pod("a1")]) == 1


def test_a_new_replica_will_be_like_the_newest_pod() -> None:
    """The cluster adds to the template: a service mesh adds its sidecar, an autoscaler sets other requests."""
    proxied = pod("a1", "2026-03-01T12:05:00Z", containers=[ONE_CORE, ONE_CORE])
    _, state = inventory({}, FAST, pods=[proxied, pod("a1")])
    assert state.requests.cpu_m == 2000


def test_a_new_replica_gets_the_rules_that_admission_gave_to_the_newest_pod() -> None:
    reserved = node("g1", taint(), disk="ssd")
    tolerant = pod("g1", tolerations=[{"key": "team", "operator": "Exists"}])
    assert places({}, SLOW, reserved) == 4
    assert places({}, SLOW, reserved, pods=[tolerant]) == 8
    assert places({}, FAST, SLOW, pods=[pod("a1", nodeSelector={"disk": "ssd"})]) == 4
    assert places({}, FAST, SLOW, OTHER, pods=[pod("a1", **required(("disk", "Exists", [])))]) == 8
    assert places({}, FAST, SLOW, OTHER, pods=[pod("a1", **apart(HOSTNAME))]) == 2


def test_rules_that_are_not_counted_and_those_of_admission_are_noted() -> None:
    together = {"affinity": {"podAffinity": apart(ZONE)["affinity"]["podAntiAffinity"]}}
    specs = ({}, apart(ZONE), together, apart(ZONE, matchLabels={"app": "db"}))
    assert [inventory(one, FAST)[1].uncounted for one in specs] == [
        "",
        "",
        "podAffinity",
        "podAntiAffinity to other pods",
    ]
    pods = (pod("a1"), pod("a1", nodeSelector={"disk": "ssd"}))
    assert [inventory({}, FAST, pods=[one])[1].admission_adds_rules for one in pods] == [False, True]


def test_anti_affinity_holds_with_the_labels_that_the_api_server_adds_to_it() -> None:
    """`matchLabelKeys` puts the pod's own template hash into the selector."""
    own = apart(HOSTNAME, matchLabels={"app": "web", "pod-template-hash": "7"})
    assert places(apart(HOSTNAME), FAST, SLOW, OTHER, pods=[pod("a1", **own)]) == 2


def test_a_template_that_is_newer_than_the_pod_keeps_its_word() -> None:
    old = pod("a1", nodeSelector={"disk": "ssd"})
    assert places({"nodeSelector": {"disk": "nvme"}}, FAST, SLOW, pods=[old]) == 0


def test_a_quota_counts_the_priority_class_that_admission_gave() -> None:
    scope = {"matchExpressions": [{"scopeName": "PriorityClass", "operator": "In", "values": ["usual"]}]}
    quotas = [quota({"pods": "1"}, scopeSelector=scope)]
    assert places({}, FAST, quotas=quotas, pods=[pod("a1", priorityClassName="usual")]) == 1


def quota(hard: Any, used: Any = None, namespace: str = "shop", **spec: Any) -> dict[str, Any]:
    status = {"hard": hard, "used": used or {}}
    return {"metadata": {"name": "team", "namespace": namespace}, "spec": spec, "status": status}


LIMITED = {"resources": {"requests": {"cpu": "1"}, "limits": {"cpu": "2", "memory": "1Gi"}}}


@pytest.mark.parametrize(
    ("quotas", "fit"),
    [
        ([quota({"pods": "4"}, {"pods": "1"})], 3),
        ([quota({"count/pods": "4"}, {"count/pods": "9"})], 0),
        ([quota({"cpu": "5"}, {"cpu": "2500m"})], 2),
        ([quota({"requests.memory": "3Gi", "services": "0"})], 3),
        ([quota({"limits.cpu": "7"})], 3),
        ([quota({"pods": "9"}), quota({"limits.memory": "1536Mi"})], 1),
        ([quota({"requests.nvidia.com/gpu": "0"})], 12),
        ([quota({"pods": "0"}, namespace="another")], 12),
        ([quota({"pods": "0"}, scopes=["BestEffort"])], 12),
        ([quota({"pods": "2"}, scopes=["NotBestEffort", "NotTerminating"])], 2),
        ([quota({"pods": "0"}, scopes=["Terminating"])], 12),
    ],
)
def test_quotas_count_what_a_pod_is_charged(quotas: Any, fit: int) -> None:
    assert places({"containers": [LIMITED]}, FAST, SLOW, OTHER, quotas=quotas) == fit


@pytest.mark.parametrize(("named", "fit"), [("high", 2), ("low", 12), (None, 12)])
def test_a_quota_can_count_one_priority_class(named: str | None, fit: int) -> None:
    chosen = {"scopeName": "PriorityClass", "operator": "In", "values": ["high"]}
    found = quota({"pods": "2"}, scopeSelector={"matchExpressions": [chosen]})
    assert places({"priorityClassName": named}, FAST, SLOW, OTHER, quotas=[found]) == fit


def test_a_quota_refuses_containers_that_do_not_say_what_they_need() -> None:
    found = [quota({"limits.cpu": "100"})]
    assert places({}, FAST, quotas=found) == 0
    given = {"type": "Container", "default": {"cpu": "50"}, "defaultRequest": {"cpu": "2"}}
    ranges = [{"metadata": {"name": "usual", "namespace": "shop"}, "spec": {"limits": [given]}}]
    assert places({}, FAST, quotas=found, ranges=ranges) == 2
    assert places({"containers": [{}]}, FAST, ranges=ranges) == 2


def test_workloads_of_a_namespace_share_its_quota() -> None:
    seen, state = inventory({}, FAST, SLOW, OTHER, quotas=[quota({"pods": "4"})])
    free = FreeCapacity({seen.cluster: seen})
    rules, other = state.scheduling, inventory({}, FAST, quotas=[quota({"cpu": "2"})])[1].scheduling
    before = free.savepoint()
    free.take(seen.cluster, state.requests, 2, rules)
    assert free.places(seen.cluster, state.requests, rules) == 2
    assert free.places(seen.cluster, state.requests, other) == 1
    free.rollback(before)
    assert free.places(seen.cluster, state.requests, rules) == 4


def spread(key: str, **more: Any) -> dict[str, Any]:
    rule = {
        "topologyKey": key,
        "maxSkew": 1,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "web"}},
    }
    return {"topologySpreadConstraints": [rule | more]}


@pytest.mark.parametrize(
    ("spec", "fit"),
    [
        (spread(ZONE), 5 + 4),
        (spread(ZONE, maxSkew=3), 7 + 4),
        (spread(ZONE, minDomains=3), 1 + 1),
        (spread(ZONE, whenUnsatisfiable="ScheduleAnyway"), 12),
        (spread(ZONE, labelSelector={"matchLabels": {"app": "another"}}), 12),
        (spread(HOSTNAME), 12),
        (spread("disk"), 8),
        (spread("rack"), 0),
        ({"nodeSelector": {"disk": "ssd"}, **spread(ZONE)}, 4),
    ],
)
def test_a_topology_spread_is_held_back_by_its_smallest_domain(spec: Any, fit: int) -> None:
    assert places(spec, FAST, SLOW, OTHER) == fit


@pytest.mark.parametrize(("policy", "fit"), [(None, 1), ("Honor", 8)])
def test_the_zone_of_a_tainted_node_counts_unless_the_spread_honours_taints(
    policy: str | None, fit: int
) -> None:
    assert places(spread(ZONE, nodeTaintsPolicy=policy), FAST, SLOW, node("b1", taint())) == fit
