"""Commands without a controller tell the truth, and can be watched, on a real control plane. kubectl is the witness."""

from collections.abc import Iterator

import pytest

from failover.cli import exit_codes as exits
from tests.federation.newcomer import Newcomer, deployment, thing
from tests.servers.kubernetes.controlplane import ADMIN, ControlPlane, running


@pytest.fixture(scope="module")
def owner(
    kubernetes_tier: None, kubectl: str, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Newcomer]:
    del kubernetes_tier, kubectl
    folder = tmp_path_factory.mktemp("results")
    with running([ControlPlane("east", folder / "east", kube_api_qps=500)]) as (plane,):
        newcomer = Newcomer(plane.kubeconfig(ADMIN), folder)
        newcomer.types("failover init east --region east")
        yield newcomer


def test_a_version_that_reaches_no_cluster_is_no_success(owner: Newcomer) -> None:
    space = thing("v1", "Namespace", "store")
    owner.writes("store", space, deployment("store/web"))
    told = owner.types("failover diff store", ends=exits.REFUSED)
    assert "Deployment/store/web" in told
    assert "failover deploy store --grant" in told
    owner.types("failover deploy store --grant --yes")
    assert "FailoverScaled" in owner.types("kubectl describe -n store deployment web")

    owner.types("kubectl set image -n store deployment/web main=app:hotfix")
    owner.writes("store", space, deployment("store/web", image="app:2"))
    last = owner.types("failover deploy store --yes", ends=exits.REFUSED).splitlines()[-1]
    assert "Deployment/store/web" in last
    assert last.endswith("`failover deploy store --override conflict`")
    owner.types("failover diff store", ends=exits.CHANGES_PENDING)
    assert "app:hotfix" in owner.types("kubectl get -n store deployment web -o wide")


def test_a_command_at_work_can_be_watched_and_a_killed_one_names_its_continuation(owner: Newcomer) -> None:
    slow = deployment("slow/web")
    slow["spec"]["template"]["spec"]["schedulingGates"] = [{"name": "example.com/wait"}]
    owner.writes("slow", thing("v1", "Namespace", "slow"), slow)
    first = owner.types("failover deploy slow --grant --yes >first.log 2>&1 & echo $!").strip()
    try:
        owner.types("until kubectl get pods -n slow -o name | grep -q web; do sleep 0.5; done")
        assert "Deployment/slow/web" in owner.types("failover get slow")
        second = owner.types("failover deploy slow --yes", ends=exits.REFUSED)
        assert second.startswith(f"another command (process {first})")
    finally:
        owner.types(f"kill -9 {first}")
    again = owner.types("failover deploy slow --yes", ends=exits.REFUSED)
    command = again.splitlines()[-1].split("`")[1]
    assert command.startswith("failover resume-run ")
    owner.types(
        'kubectl get pods -n slow -o name | xargs kubectl patch -n slow --type merge -p \'{"spec": {"schedulingGates": null}}\''
    )
    assert owner.types(command).endswith(": done\n")
