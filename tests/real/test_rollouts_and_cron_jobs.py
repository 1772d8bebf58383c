"""The real controllers of Argo Rollouts, CronJobs and budgets under the rights of `failover rbac`. kubectl is the witness. In order."""

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.cli import exit_codes as exits
from failover.lab.topology import ZONE
from tests.real.fleet import RealFleet, real_fleet
from tests.servers.argo_rollouts.controller import ArgoRollouts, running_rollouts
from tests.servers.kubernetes.controlplane import CRONJOBS

NORTH, SOUTH, WEST = CLUSTERS = ("north-1", "south-1", "west-1")
Argo = Mapping[str, ArgoRollouts]


def pod(name: str, image: str, **more: Any) -> dict[str, Any]:
    """Argo spells the CPU and the empty list another way."""
    container = {"name": "main", "image": image, "args": [], "resources": {"requests": {"cpu": "0.1"}}}
    return {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container], **more}}


def thing(version: str, kind: str, name: str, **spec: Any) -> dict[str, Any]:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def write(policies: Path, name: str, objects: list[dict[str, Any]], **spec: Any) -> None:
    (policies / name).mkdir(exist_ok=True)
    (policies / name / "objects.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
    usual = {"mode": "auto", "onShortage": "partial", "manifests": f"{name}/", "namespace": name}
    placed = {"placement": [{"cluster": one} for one in CLUSTERS]}
    (policies / f"{name}.yaml").write_text(
        yaml.safe_dump(thing("failover/v1alpha1", "Application", name, **usual | placed | spec))
    )


def write_web(policies: Path, image: str) -> None:
    selector = {"matchLabels": {"app": "web"}}
    canary = {"stableService": "web", "canaryService": "trial", "steps": [{"setWeight": 50}, {"pause": {}}]}
    objects = [
        thing(
            "argoproj.io/v1alpha1",
            "Rollout",
            "web",
            replicas=6,
            selector=selector,
            template=pod("web", image),
            strategy={"canary": canary},
        ),
        *(
            thing("v1", "Service", name, selector={"app": "web"}, ports=[{"port": 80}])
            for name in ("web", "trial")
        ),
        thing("policy/v1", "PodDisruptionBudget", "web", minAvailable=4, selector=selector),
    ]
    write(policies, "web", objects, dns=[{"name": f"web.{ZONE}", "zone": "lab-test", "ttl": "2s"}])


def write_policies(policies: Path) -> None:
    write_web(policies, "app:1")
    job = {"spec": {"template": pod("invoices", "app:1", restartPolicy="Never")}}
    objects = [
        thing(
            "apps/v1",
            "Deployment",
            "api",
            replicas=3,
            selector={"matchLabels": {"app": "api"}},
            template=pod("api", "app:1"),
        ),
        thing(
            "batch/v1",
            "CronJob",
            "invoices",
            schedule="* * * * *",
            concurrencyPolicy="Forbid",
            successfulJobsHistoryLimit=99,
            jobTemplate=job,
        ),
    ]
    write(policies, "billing", objects, jobs="once", mode="recommend")


@pytest.fixture(scope="module")
def world(
    argo_rollouts_tier: None, bind_tier: None, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[tuple[RealFleet, Argo]]:
    folder, timing = tmp_path_factory.mktemp("kinds"), {"stable": "5s"}
    with (
        real_fleet(
            folder,
            controllers=[CRONJOBS],
            write_more=write_policies,
            applications=[["shop", 1, 3]],
            timing=timing,
        ) as fleet,
        running_rollouts(list(fleet.planes.values())) as argo,
    ):
        yield fleet, argo


def items(fleet: RealFleet, cluster: str, namespace: str, kind: str) -> list[dict[str, Any]]:
    done = fleet.kubectl(cluster, "get", kind, f"--namespace={namespace}", "--output=json")
    assert done.returncode == 0, done.stderr
    return list(json.loads(done.stdout)["items"])


def replicas(fleet: RealFleet, *clusters: str) -> list[int]:
    return [
        sum(one["spec"]["replicas"] for one in items(fleet, name, "web", "rollouts")) for name in clusters
    ]


def images(fleet: RealFleet, cluster: str) -> set[str]:
    pods = (one for one in items(fleet, cluster, "web", "pods") if "deletionTimestamp" not in one["metadata"])
    return {one["spec"]["containers"][0]["image"] for one in pods}


def fail_back(fleet: RealFleet, *words: str) -> None:
    fleet.wait(
        lambda: "refused" not in fleet.failover("failback", *words, "--dry-run", expect=None),
        "plan of the failback",
    )
    fleet.failover("failback", *words, "--yes")


def test_no_scheduled_time_runs_twice_through_a_drain_and_its_failback(world: tuple[RealFleet, Argo]) -> None:
    fleet, _ = world

    def jobs(cluster: str) -> list[str]:
        return [one["metadata"]["name"] for one in items(fleet, cluster, "billing", "jobs")]

    def due() -> list[str]:
        return [
            name for name in CLUSTERS if not items(fleet, name, "billing", "cronjobs")[0]["spec"]["suspend"]
        ]

    fleet.failover("deploy", "billing", "--yes")
    assert due() == [NORTH]
    fleet.wait(lambda: jobs(NORTH), "first Job")
    assert "suspended in north-1 first" in " ".join(
        fleet.failover("drain", "north", "--application", "billing", "--yes").split()
    )
    assert due() == [SOUTH]
    fleet.failover("diff", "billing")
    fleet.wait(lambda: jobs(SOUTH), "Job in the south")
    before = jobs(NORTH)
    fail_back(fleet, "north")
    assert due() == [NORTH]
    fleet.wait(lambda: jobs(NORTH) != before, "next Job in the north")
    minutes = sorted(int(name.rpartition("-")[2]) for cluster in CLUSTERS for name in jobs(cluster))
    assert minutes == list(range(minutes[0], minutes[-1] + 1))


def test_a_rollout_is_divided_and_its_budget_lets_a_node_be_drained(world: tuple[RealFleet, Argo]) -> None:
    fleet, _ = world
    assert "becomes maxUnavailable 33%" in " ".join(fleet.failover("deploy", "web", "--yes").split())
    assert replicas(fleet, *CLUSTERS) == [2, 2, 2]
    fleet.failover("diff", "web")
    fleet.wait(
        lambda: items(fleet, WEST, "web", "pdb")[0]["status"]["disruptionsAllowed"] == 1, "allowed disruption"
    )


def test_a_canary_goes_through_a_loss_and_a_failback(world: tuple[RealFleet, Argo]) -> None:
    """The west has lost the Rollout. A new one would skip its steps, so it gets the promoted version."""
    fleet, argo = world
    write_web(fleet.policies, "app:2")
    fleet.failover("deploy", "web", "--all-at-once", "--yes")
    for name in CLUSTERS:
        argo[name].wait_phase("web", "Paused", namespace="web")
    fleet.failover("diff", "web")
    fleet.kubectl(WEST, "delete", "rollout/web", "--namespace=web", "--cascade=foreground").check_returncode()
    fleet.until(lambda status: any("west-1 lacks" in one["sentence"] for one in status["differences"]), 120)
    fleet.lose(NORTH, silent=True)
    try:
        fleet.wait(lambda: sum(replicas(fleet, SOUTH, WEST)) == 6, "replacement of the lost replicas")
        fleet.wait(
            lambda: (images(fleet, SOUTH), images(fleet, WEST)) == ({"app:1", "app:2"}, {"app:1"}), "pods"
        )
        north = next(one.address for one in fleet.lab.clusters if one.name == NORTH)
        fleet.wait(
            lambda: north not in fleet.bind.primary.values(f"web.{ZONE}", "A"), "name without the north"
        )
    finally:
        fleet.find(NORTH)
    fail_back(fleet, "north")
    assert replicas(fleet, *CLUSTERS) == [2, 2, 2]
    for name in (NORTH, SOUTH):
        status = argo[name].wait_phase("web", "Paused", namespace="web")["status"]
        assert (status["currentStepIndex"], images(fleet, name)) == (1, {"app:1", "app:2"})


def test_an_aborted_canary_is_told_and_still_takes_replicas(world: tuple[RealFleet, Argo]) -> None:
    fleet, argo = world
    argo[SOUTH].abort("web", namespace="web")
    argo[SOUTH].wait_phase("web", "Degraded", namespace="web")
    fleet.wait(lambda: "failed" in fleet.failover("get", "web", expect=None), "word of the abort")
    fleet.failover("drain", "north", "--application", "web", "--yes", expect=exits.DONE)
    assert (replicas(fleet, *CLUSTERS), images(fleet, SOUTH)) == ([0, 3, 3], {"app:1"})


def test_the_drained_cluster_gets_a_version_only_after_its_promotion(world: tuple[RealFleet, Argo]) -> None:
    fleet, argo = world

    def image_in_the_north() -> str:
        (rollout,) = items(fleet, NORTH, "web", "rollouts")
        return str(rollout["spec"]["template"]["spec"]["containers"][0]["image"])

    write_web(fleet.policies, "app:3")
    assert f"updates {NORTH} after" in " ".join(
        fleet.failover("deploy", "web", "--all-at-once", "--yes").split()
    )
    for name in (SOUTH, WEST):
        argo[name].wait_phase("web", "Paused", namespace="web")
        assert image_in_the_north() == "app:2"
        argo[name].promote("web", namespace="web", full=True)
        argo[name].wait_phase("web", "Healthy", namespace="web")
    fleet.wait(lambda: image_in_the_north() == "app:3", "promoted version in the north")
    assert replicas(fleet, *CLUSTERS) == [0, 3, 3]
