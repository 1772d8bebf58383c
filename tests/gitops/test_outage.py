"""A loss, a release and new Deployments during the outage, and the failback, while a real tool heals drift.

Git sets every count, and holds nothing for failover's sake. The witnesses are BIND, the API servers and HTTP clients.
"""

import time
from pathlib import Path

import pytest
import yaml

from failover.cli import exit_codes
from failover.controller.automation.early_return import BRIEF
from tests.servers.gitops.argo_cd import ArgoCD
from tests.servers.gitops.flux import Flux

from .fleet import ZONE, DeliveredFleet, delivered_fleet
from .manifests import Item, autoscaler, deployment, item

pytestmark = pytest.mark.usefixtures("bind_tier")

Counts = dict[str, int]
"""Replicas by NAMESPACE/NAME. `min` and `max` are the limits of the autoscaler of search/web."""
SERVING = {"shop": ["east", "west"], "search": ["east", "west"], "ledger": ["east"]}
"""Active/active, autoscaled, and active/standby."""
ACTIVE = {"shop/web": 2, "search/web": 2, "min": 2, "max": 3}
FIRST = {"east": ACTIVE | {"ledger/web": 3}, "west": ACTIVE | {"ledger/web": 0}}
SECOND = {
    "east": FIRST["east"] | {"shop/api": 2, "ledger/api": 2},
    "west": FIRST["west"] | {"shop/api": 2, "ledger/api": 0, "shop/web": 3},
}
"""The release adds two Deployments, and changes a count that is held."""
MOVED = {"shop/web": 4, "search/web": 4, "min": 4, "max": 4, "ledger/web": 3}


def routing(name: str) -> list[Item]:
    path = {
        "path": "/",
        "pathType": "Prefix",
        "backend": {"service": {"name": "web", "port": {"number": 80}}},
    }
    return [
        item("v1", "Service", "web", selector={"app": "web"}, ports=[{"port": 80}]),
        item(
            "networking.k8s.io/v1",
            "Ingress",
            "web",
            rules=[{"host": f"{name}.{ZONE}", "http": {"paths": [path]}}],
        ),
    ]


def commit(fleet: DeliveredFleet, release: int, wanted: dict[str, Counts]) -> None:
    files = {f"{cluster}/{name}/routing": routing(name) for cluster in wanted for name in SERVING}
    for cluster, own in wanted.items():
        files[f"{cluster}/search/limits"] = [
            autoscaler("web", minReplicas=own["min"], maxReplicas=own["max"])
        ]
        for path in own.keys() - {"min", "max"}:
            files[f"{cluster}/{path}"] = [deployment(path.partition("/")[2], release, replicas=own[path])]
    fleet.git.commit({f"{path}.yaml": yaml.safe_dump_all(items) for path, items in files.items()})


def counts(fleet: DeliveredFleet, cluster: str) -> Counts:
    api = fleet.planes[cluster].admin
    limits = api.get("/apis/autoscaling/v2/namespaces/search/horizontalpodautoscalers/web")["spec"]
    return {"min": limits["minReplicas"], "max": limits["maxReplicas"]} | {
        "{namespace}/{name}".format(**one["metadata"]): one["spec"]["replicas"]
        for one in api.get("/apis/apps/v1/deployments")["items"]
    }


def scaled_down(fleet: DeliveredFleet, cluster: str) -> list[str]:
    """Kubernetes' events also show a revert that was repaired at once."""
    events = fleet.planes[cluster].admin.get("/api/v1/events?fieldSelector=reason=ScalingReplicaSet")["items"]
    assert events
    return [one["message"] for one in events if "Scaled down" in one["message"]]


def wait_until_served(fleet: DeliveredFleet, release: int, only: str = "") -> None:
    expected = {
        name: dict.fromkeys([only] if only else usual, f"release {release}")
        for name, usual in SERVING.items()
    }
    fleet.wait_for(lambda: {name: fleet.clients(name) for name in SERVING}, expected)


def reconcile(fleet: DeliveredFleet, cluster: str) -> None:
    for name in SERVING:
        fleet.tools[cluster].reconcile(name)


def deliver(fleet: DeliveredFleet, settings: dict[str, Item]) -> None:
    commit(fleet, 1, FIRST)
    for name, clusters in SERVING.items():
        for tool in fleet.tools.values():
            tool.plane.admin.create("/api/v1/namespaces", {"metadata": {"name": name}})
            tool.deliver(name, settings.get(name))
        fleet.publish(name, clusters)
    for cluster in fleet.planes:
        reconcile(fleet, cluster)
    wait_until_served(fleet, 1)


def adopt(fleet: DeliveredFleet) -> None:
    fleet.failover("init", "east", "west")
    fleet.add_zone_and_vantages()
    for name in SERVING:
        fleet.edit(name, mode="auto", survives="region", failbackSteps=[100])


def start_protection(fleet: DeliveredFleet) -> None:
    assert "revert" not in fleet.failover("validate", "--live")
    fleet.start_controller()
    assert "unproven" in fleet.failover("survivability")


def lose_east(fleet: DeliveredFleet) -> None:
    fleet.lose("east")
    wait_until_served(fleet, 1, only="west")
    fleet.wait_for(lambda: counts(fleet, "west"), MOVED)
    reconcile(fleet, "west")
    assert (counts(fleet, "west"), scaled_down(fleet, "west")) == (MOVED, [])


def release_during_the_outage(fleet: DeliveredFleet) -> None:
    commit(fleet, 2, SECOND)
    reconcile(fleet, "west")
    assert counts(fleet, "west").items() >= MOVED.items()
    fleet.wait_for(lambda: counts(fleet, "west")["ledger/api"], 1)
    reconcile(fleet, "west")
    wait_until_served(fleet, 2, only="west")
    assert counts(fleet, "west").items() >= (MOVED | {"ledger/api": 1}).items()


def recover_with_the_old_release(fleet: DeliveredFleet) -> None:
    fleet.tools["east"].stop()
    fleet.recover("east")
    fleet.wait_for(lambda: "other-release" in fleet.conditions(), True)
    fleet.wait_for(
        lambda: "--override version" in fleet.failover("failback", "r-east", "--dry-run", expect=None), True
    )
    fleet.failover("failback", "r-east", "--yes", expect=exit_codes.REFUSED)
    wait_until_served(fleet, 2, only="west")
    fleet.tools["east"].start_again()


def fail_back(fleet: DeliveredFleet) -> None:
    reconcile(fleet, "east")
    fleet.wait_for(lambda: "other-release" in fleet.conditions(), False)
    fleet.wait_for(
        lambda: "3 of 3 applications move" in fleet.failover("failback", "r-east", "--dry-run", expect=None),
        True,
    )
    fleet.failover("failback", "r-east", "--yes")
    wait_until_served(fleet, 2)


def end_as_git_says(fleet: DeliveredFleet) -> None:
    fleet.wait_for(lambda: {cluster: counts(fleet, cluster) for cluster in SECOND}, SECOND)
    fleet.wait_for(lambda: all(tool.in_sync(name) for tool in fleet.tools.values() for name in SERVING), True)
    fleet.wait_for(lambda: "replicas-held" in fleet.conditions(), False)
    fleet.wait_for(lambda: fleet.failover("status", expect=None).startswith("OK: all 2 clusters"), True)


def lose_east_again(fleet: DeliveredFleet) -> None:
    """The second release's counts have become the baselines."""
    fleet.lose("east")
    wait_until_served(fleet, 2, only="west")
    fleet.wait_for(lambda: counts(fleet, "west"), MOVED | {"shop/web": 5, "shop/api": 4, "ledger/api": 2})


def play(fleet: DeliveredFleet, **settings: Item) -> None:
    """`settings`: those of the tool, by application."""
    deliver(fleet, settings)
    adopt(fleet)
    start_protection(fleet)
    lose_east(fleet)
    fleet.wait_for(lambda: "replicas-held" in fleet.conditions(), True)
    moved_at = time.monotonic()
    release_during_the_outage(fleet)
    # After a brief outage, automation would fail back by itself, and race the command.
    fleet.wait_for(lambda: time.monotonic() - moved_at > BRIEF.total_seconds(), True)
    recover_with_the_old_release(fleet)
    fail_back(fleet)
    end_as_git_says(fleet)
    lose_east_again(fleet)


@pytest.mark.usefixtures("flux_tier")
def test_an_outage_beside_flux(tmp_path: Path) -> None:
    with delivered_fleet(tmp_path, Flux) as fleet:
        play(fleet)


@pytest.mark.usefixtures("argo_cd_tier")
def test_an_outage_beside_argo_cd(tmp_path: Path) -> None:
    with delivered_fleet(tmp_path, ArgoCD) as fleet:
        play(fleet, ledger={"syncPolicy": {"syncOptions": ["ServerSideApply=true"]}})
