"""KEDA's real operator and `idleReplicaCount: 0`, under the permissions and the fence of `failover rbac`. In order.

A trigger is active only where the test runs a pod `load`, so no new replica ever gets load. kubectl and BIND are the witnesses.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from failover.lab.topology import ZONE
from tests.real.fleet import RealFleet, real_fleet
from tests.real.test_keda import KEDA, deployment
from tests.real.test_rollouts_and_cron_jobs import NORTH, SOUTH, fail_back, items, thing, write
from tests.servers.keda.operator import running_keda
from tests.servers.kubernetes.controlplane import AUTOSCALER


def write_policies(policies: Path) -> None:
    scaler = thing(
        KEDA,
        "ScaledObject",
        "web",
        scaleTargetRef={"name": "web"},
        idleReplicaCount=0,
        minReplicaCount=3,
        pollingInterval=1,
        cooldownPeriod=1,
        triggers=[{"type": "kubernetes-workload", "metadata": {"podSelector": "app=load", "value": "1"}}],
    )
    # Without failover's pause, only KEDA keeps the standby at 0, as if another tool had delivered the object.
    scaler["metadata"]["annotations"] = {"autoscaling.keda.sh/paused": "false"}
    write(
        policies,
        "web",
        [deployment("web"), scaler],
        placement=[{"cluster": NORTH}, {"cluster": SOUTH, "group": 1}],
        dns=[{"name": f"web.{ZONE}", "zone": "lab-test", "ttl": "2s"}],
    )


@pytest.fixture(scope="module")
def fleet(keda_tier: None, bind_tier: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealFleet]:
    with (
        real_fleet(
            tmp_path_factory.mktemp("idling"),
            controllers=[AUTOSCALER],
            write_more=write_policies,
            applications=[["shop", 1, 3]],
            timing={"stable": "5s"},
        ) as made,
        running_keda(list(made.planes.values())),
    ):
        yield made


def replicas(fleet: RealFleet, cluster: str) -> int:
    (web,) = (one for one in items(fleet, cluster, "web", "deployments") if one["metadata"]["name"] == "web")
    return int(web["spec"]["replicas"])


def scaled_object(fleet: RealFleet, cluster: str) -> dict[str, Any]:
    return items(fleet, cluster, "web", "scaledobjects")[0]


def is_published_alone(fleet: RealFleet, cluster: str) -> bool:
    address = next(one.address for one in fleet.lab.clusters if one.name == cluster)
    return list(fleet.bind.primary.values(f"web.{ZONE}", "A")) == [address]


def assert_keeps_its_replicas(fleet: RealFleet, cluster: str) -> None:
    """Watches KEDA poll five times, which outlasts the cooldown."""
    polls = set[str]()

    def has_polled() -> bool:
        assert replicas(fleet, cluster) == 3
        polls.add(scaled_object(fleet, cluster)["status"].get("lastActiveTime", ""))
        return len(polls) > 5

    fleet.wait(has_polled, f"polls of KEDA in {cluster}")


def assert_idles(fleet: RealFleet, cluster: str) -> None:
    """The ScaledObject is as its owner wrote it, and KEDA finds it inactive."""

    def is_idle() -> bool:
        item = scaled_object(fleet, cluster)
        conditions = {one["type"]: one["status"] for one in item.get("status", {}).get("conditions", ())}
        is_forced = any("activation" in key for key in item["metadata"]["annotations"])
        return not is_forced and conditions.get("Active") == "False" and not replicas(fleet, cluster)

    fleet.wait(is_idle, f"idle workload in {cluster}")
    spec = scaled_object(fleet, cluster)["spec"]
    assert (spec["idleReplicaCount"], spec["minReplicaCount"]) == (0, 3)


def set_load(fleet: RealFleet, cluster: str, pods: int) -> None:
    words = ("scale", "deployment/load", f"--replicas={pods}", "--namespace=web")
    fleet.kubectl(cluster, *words).check_returncode()


def test_the_standby_idles_while_the_first_cluster_has_load(fleet: RealFleet) -> None:
    fleet.failover("deploy", "web", "--yes")
    fleet.planes[NORTH].create_deployment("load", 1, namespace="web")
    assert_idles(fleet, SOUTH)
    fleet.wait(lambda: replicas(fleet, NORTH) == 3, f"replicas in {NORTH}")
    assert is_published_alone(fleet, NORTH)


@pytest.mark.parametrize("move", ["loss", "drain"])
def test_the_standby_takes_over_and_idles_again_after_the_failback(fleet: RealFleet, move: str) -> None:
    """The first cluster idles without its clients, so the failback has to start it too."""
    set_load(fleet, NORTH, 1)
    fleet.wait(lambda: replicas(fleet, NORTH) == 3, f"replicas in {NORTH}")
    fleet.until(
        lambda status: any(one["name"] == "web" and one["ready"] == 3 for one in status["applications"]), 120
    )
    assert_keeps_its_replicas(fleet, NORTH)
    if move == "drain":
        fleet.failover("drain", "north", "--application", "web", "--yes")
    else:
        fleet.lose(NORTH, silent=True)
    try:
        fleet.wait(lambda: is_published_alone(fleet, SOUTH), f"address of {SOUTH}")
        assert_keeps_its_replicas(fleet, SOUTH)
    finally:
        if move == "loss":
            fleet.find(NORTH)
    set_load(fleet, NORTH, 0)
    assert_idles(fleet, NORTH)
    fail_back(fleet, "north")
    assert is_published_alone(fleet, NORTH)
    assert_idles(fleet, SOUTH)
    assert_idles(fleet, NORTH)
    fleet.failover("diff", "web")
