"""An administrator with a token, a kubeconfig and nothing else grants permissions and joins clusters. Real API servers are the witnesses."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path

import yaml

from failover.authority import new_authority, pem_of
from failover.cli import exit_codes as exits
from failover.cli.install.access import write_admin
from failover.cli.membership.files import write_private
from failover.web.tokens import new_token
from tests.federation.newcomer import Newcomer, deployment, thing
from tests.federation.test_rights import REVOKED, may
from tests.probes.servers import HOST, closed_port
from tests.servers.kubernetes.controlplane import ADMIN, ControlPlane, running, write_kubeconfig
from tests.teams import repositories

NO_ANSWER = "kept, because no controller answered"


@contextmanager
def controller_of(founder: Newcomer, folder: Path) -> Iterator[str]:
    """Runs a controller that follows pushes. Yields `failover` with the variables that lead to it."""
    token, address, day = new_token(), f"{HOST}:{closed_port()}", timedelta(days=1)
    authority = new_authority("test", day)
    for name, data in {
        **authority.issue("controller", [HOST], day),
        "ca.pem": pem_of([authority.certificate]),
    }.items():
        write_private(folder / name, data.decode())
    write_admin(founder.policies, "carol", token)
    options = (
        f"--state {folder}/store --policies store: --seed-policies {founder.policies} --secrets {founder.state} "
        f"--listen {address} --tls-cert {folder}/tls.crt --tls-key {folder}/tls.key"
    )
    failover = f"FAILOVER_CONTROLLERS=https://{address} FAILOVER_CA_FILE={folder}/ca.pem FAILOVER_TOKEN={token} failover"
    with subprocess.Popen([sys.executable, "-m", "failover", "run", *options.split()]) as process:
        try:
            founder.types(f"for _ in $(seq 25); do {failover} status && exit; sleep 1; done; exit 1")
            yield failover
        finally:
            process.kill()


def test_grant_and_join_work_on_another_machine(kubernetes_tier: None, kubectl: str, tmp_path: Path) -> None:
    del kubernetes_tier, kubectl
    (laptop := tmp_path / "laptop").mkdir()
    with running(
        [ControlPlane(name, tmp_path / name, kube_api_qps=500) for name in ("east", "west")]
    ) as planes:
        founder = Newcomer(planes[0].kubeconfig(ADMIN), tmp_path)
        founder.types(
            "failover init east --region east && kubectl create namespace blog && kubectl create namespace news"
        )
        founder.writes("store", thing("v1", "Namespace", "store"), deployment("store/worker"))
        founder.writes("blog", thing("v1", "Secret", "blog/key", stringData={"a": "b"}))
        founder.writes("news", thing("v1", "ConfigMap", "news/pages"))
        carol = Newcomer(write_kubeconfig(laptop / "kubeconfig", planes, user=ADMIN), laptop)
        carol.types(
            "kubectl config rename-context east production && kubectl --context west create namespace blog"
        )

        with controller_of(founder, tmp_path / "controller") as failover:
            elsewhere = f"{failover} deploy store --grant --yes --kubeconfig {planes[1].kubeconfig(ADMIN)}"
            assert "found no context" in carol.types(elsewhere, ends=exits.ERROR)
            carol.types(f"{failover} deploy store --grant --yes")
            assert planes[0].ready_replicas("worker", namespace="store") == 1

            carol.types(f"{failover} policy get policies && rm policies/news.yaml")
            assert "--name east" in carol.types(f"{failover} join production --region east", ends=exits.ERROR)
            told = carol.types(f"{failover} join production --name east")
            assert REVOKED not in told
            assert NO_ANSWER not in told
            assert may(founder, "create secrets -n blog"), "its manifests are only in the controller"
            assert may(founder, "create configmaps -n news"), "the folder lacks the whole application"

            carol.types(f"{failover} join west --region west")
            assert may(carol, "create secrets -n blog --context west")

        for command in (failover, "failover"):  # the controller is down, or this machine does not know it
            assert NO_ANSWER in carol.types(f"{command} join production --name east")
            for words in (
                "create configmaps -n news",
                "create deployments -n store",
                "create namespaces/store",
            ):
                assert may(founder, words)

        assert len({(one.policies / "cluster-east.yaml").read_text() for one in (founder, carol)}) == 1
        assert [file.name for file in (carol.state / "kubeconfigs").iterdir()] == ["west.yaml"]
        held = yaml.safe_load((founder.state / "kubeconfigs" / "east.yaml").read_text())
        assert planes[0].client(held["users"][0]["user"]["token"]).request("GET", "/api/v1/nodes")[0] == 200


def test_a_team_deploys_once_an_administrator_has_granted_its_kinds(
    kubernetes_tier: None, kubectl: str, tmp_path: Path
) -> None:
    del kubernetes_tier, kubectl
    team = f"FAILOVER_CONFIG={tmp_path}/alpha-ci.config failover app"
    witness = "kubectl get -n alpha deployment/web -o jsonpath='{..image} {.status.readyReplicas}'"

    def write_release(image: str) -> None:
        workload = repositories.deployment(repositories.pod({"image": image}))
        secret = repositories.an_object("Secret", stringData={"password": image})
        repositories.write_repository(tmp_path / "alpha", "alpha", workload, secret)

    with running([ControlPlane("east", tmp_path / "east", kube_api_qps=500)]) as (plane,):
        founder = Newcomer(plane.kubeconfig(ADMIN), tmp_path)
        founder.types("failover init east --region east")
        spec = {
            "onShortage": "partial",
            "placement": [{"domain": "fleet"}],
            "team": {"namespaces": ["alpha"]},
        }
        repositories.write(founder.policies / "alpha.yaml", repositories.application("alpha", **spec))
        with controller_of(founder, tmp_path / "controller") as admin:
            founder.types(
                f"{admin} user add alpha-ci --role admin --application alpha && {admin} policy push --yes"
            )
            write_release("web:1")
            assert "--grant" in founder.types(f"{team} deploy alpha --yes", ends=exits.REFUSED)
            founder.types(f"{admin} deploy alpha --grant --yes")
            assert founder.types(witness).split() == ["web:1", "3"]
            assert not may(founder, "create deployments -n default")

            write_release("web:2")
            founder.types(f"{team} deploy alpha --yes")
            assert founder.types(witness).split() == ["web:2", "3"]
            founder.types(f"{team} rollback alpha --yes")
            assert founder.types(witness).split() == ["web:1", "3"]
