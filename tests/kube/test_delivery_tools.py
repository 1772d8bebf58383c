"""Workloads whose replicas Argo CD, Flux or Helm would put back, on a real API server and with the real helm.

Argo CD and Flux are played by requests with their field managers and marks.
"""

import json
import os
import re
import subprocess
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.controller.diagnostics.ignore_rules import ignore_rule
from failover.controller.diagnostics.live_check import workload_warnings
from failover.kube.cluster import MERGE, KubeCluster
from failover.kube.workloads.objects import autoscaler_path, object_path
from failover.model.delivery import Tool
from failover.model.policy import WorkloadRef
from failover.model.replica_owner import Owner, SeenNumber, owner_of
from tests.kube.places import open_with
from tests.servers.kubernetes.controlplane import ControlPlane
from tests.support.policies import policy

ARGO = {"argocd.argoproj.io/tracking-id": "store:apps/Deployment:any/web"}
KUSTOMIZATION = {"kustomize.toolkit.fluxcd.io/name": "store"}
HELM_RELEASE = {"helm.toolkit.fluxcd.io/name": "store", "meta.helm.sh/release-name": "another"}


def deployment(replicas: int | None, marks: dict[str, str] | None = None) -> dict[str, Any]:
    pod = {
        "metadata": {"labels": {"app": "web"}},
        "spec": {"containers": [{"name": "main", "image": "app:1"}]},
    }
    spec = {"selector": {"matchLabels": {"app": "web"}}, "template": pod}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "annotations": marks or {}},
        "spec": spec if replicas is None else {**spec, "replicas": replicas},
    }


def autoscaler(limits: str) -> str:
    head = "apiVersion: autoscaling/v2\nkind: HorizontalPodAutoscaler\nmetadata: {name: web}\n"
    return f"{head}spec:\n  scaleTargetRef: {{apiVersion: apps/v1, kind: Deployment, name: web}}\n{limits}\n"


@dataclass
class Team:
    """A namespace of its own, with the workload `ref`."""

    plane: ControlPlane
    cluster: KubeCluster
    ref: WorkloadRef
    folder: Path

    def run(self, *command: str, given: str = "") -> subprocess.CompletedProcess[str]:
        settings = {"KUBECONFIG": str(self.folder / "admin.yaml"), "HOME": str(self.folder)}
        words = [*command, "--namespace", self.ref.namespace]
        return subprocess.run(
            words, env=os.environ | settings, input=given, text=True, capture_output=True, check=False
        )

    def apply(self, manager: str, item: Any, *, by_server: bool = True) -> None:
        options = ("--server-side", "--force-conflicts") if by_server else ()
        command = (str(self.plane.programs["kubectl"]), "apply", "--validate=false", "-f", "-", *options)
        done = self.run(*command, f"--field-manager={manager}", given=json.dumps(item))
        assert done.returncode == 0, done.stderr

    def helm(self, *templates: str, by_server: bool = True) -> subprocess.CompletedProcess[str]:
        chart = self.folder / "chart"
        (chart / "templates").mkdir(parents=True, exist_ok=True)
        (chart / "Chart.yaml").write_text("{apiVersion: v2, name: store, version: 1.0.0}")
        (chart / "templates" / "all.yaml").write_text("\n---\n".join(templates))
        return self.run(
            "helm", "upgrade", "--install", "store", str(chart), f"--server-side={str(by_server).lower()}"
        )

    def write(self, path: str, manager: str = "failover-e999", **spec: int) -> None:
        said = self.plane.admin.request(
            "PATCH", f"{path}?fieldManager={manager}", {"spec": spec}, content_type=MERGE
        )
        assert said[0] == 200, said

    def scale(self, replicas: int, manager: str = "failover-e999") -> None:
        self.write(f"{object_path(self.ref)}/scale", manager, replicas=replicas)

    @property
    def replicas(self) -> int:
        return int(self.plane.admin.get(object_path(self.ref))["spec"]["replicas"])

    async def warning(self) -> str:
        """The one warning, "" without any. Its lines to add must be YAML."""
        seen = await self.cluster.inventory([self.ref])
        assert seen.workloads[0].exists
        warnings = workload_warnings(policy(), seen, serves_holds=False)
        assert all(yaml.safe_load(one.snippet)["spec"] for one in warnings if one.snippet)
        (found,) = [" ".join([one.sentence, *one.snippet.split()]) for one in warnings] or [""]
        return found


@pytest.fixture
async def team(contract_plane: ControlPlane, tmp_path: Path) -> AsyncIterator[Team]:
    made = contract_plane.admin.create("/api/v1/namespaces", {"metadata": {"generateName": "team-"}})
    ref = WorkloadRef(object_kind="Deployment", namespace=made["metadata"]["name"], name="web")
    cluster = open_with(contract_plane.kubeconfig("admin", path=tmp_path / "admin.yaml"))
    yield Team(contract_plane, cluster, ref, tmp_path)
    await cluster.close()
    contract_plane.admin.delete(autoscaler_path(ref.namespace))
    contract_plane.admin.delete(object_path(ref))


@pytest.mark.parametrize(
    ("manager", "marks", "remedy"),
    [
        (
            "argocd-controller",
            ARGO,
            "Application store.*ignoreDifferences: .*RespectIgnoreDifferences=true",
        ),
        ("kustomize-controller", KUSTOMIZATION, "Kustomization store.*ignore: "),
        ("helm-controller", HELM_RELEASE, "HelmRelease store.*postRenderers: "),
        (
            "terraform-provider-helm",
            {"meta.helm.sh/release-name": "store"},
            "release store.*out of each chart",
        ),
    ],
)
async def test_a_tool_is_named_only_while_its_manifest_may_name_the_replicas(
    team: Team, manager: str, marks: dict[str, str], remedy: str
) -> None:
    team.apply(manager, deployment(None, marks))
    assert not await team.warning()
    team.scale(3, "kubectl")
    assert not await team.warning()
    team.apply(manager, deployment(1, marks))
    assert re.search(f"revert the replicas of {team.ref} .{remedy}", await team.warning())
    assert "if the manifest" not in await team.warning()
    team.scale(2)
    assert re.search(
        f"(?=.*{remedy}).*if the manifest sets `replicas` .*failover was the last", await team.warning()
    )
    team.apply(manager, deployment(1, marks | {"failover/replicas-ignored": "true"}))
    assert not await team.warning()


async def test_a_client_side_apply_of_argo_cd_tells_its_manifest_whoever_scaled_last(team: Team) -> None:
    team.apply("argocd-controller", deployment(None, ARGO), by_server=False)
    assert not await team.warning()
    team.scale(3)
    assert not await team.warning()
    team.apply("argocd-controller", deployment(2, ARGO), by_server=False)
    team.scale(3)
    assert re.search(r"at its next sync\. .*ignoreDifferences", await team.warning())


async def test_what_no_tool_writes_any_more_gets_no_warning(team: Team) -> None:
    team.apply("kubectl", deployment(2))
    assert not await team.warning()
    team.apply("kustomize-controller", deployment(2, {"kustomize.toolkit.fluxcd.io/ssa": "IfNotPresent"}))
    assert not await team.warning()


@pytest.mark.usefixtures("renderers")
@pytest.mark.parametrize("by_server", [True, False], ids=["server-side", "three-way merge"])
async def test_helm_does_what_the_warning_says_and_the_remedy_ends_it(team: Team, by_server: bool) -> None:
    named, left_out = (yaml.safe_dump(deployment(number)) for number in (2, None))
    assert team.helm(named, by_server=by_server).returncode == 0
    assert "Helm would revert the replicas" in await team.warning()
    team.scale(5)
    assert "Helm would revert the replicas" in await team.warning()
    again = team.helm(named, by_server=by_server)
    assert ("conflict" in again.stderr, team.replicas) == ((True, 5) if by_server else (False, 2))
    assert team.helm(left_out, by_server=by_server).returncode == 0
    team.scale(4)
    assert (team.helm(left_out, by_server=by_server).returncode, team.replicas) == (0, 4)


@pytest.mark.usefixtures("renderers")
async def test_the_minimum_of_an_autoscaler_is_named_and_the_lines_of_the_manual_keep_it(team: Team) -> None:
    workload, path = yaml.safe_dump(deployment(None)), f"{autoscaler_path(team.ref.namespace)}/web"
    manual = (Path(__file__).parents[2] / "docs/guides/gitops.md").read_text()
    kept = autoscaler(manual.partition("```text\n")[2].partition("```")[0])
    assert team.helm(workload, kept).returncode == 0
    assert re.search("minReplicas of horizontalpodautoscaler/.*/web .*`lookup`", await team.warning())
    team.write(path, minReplicas=12, maxReplicas=12)
    assert team.helm(workload, kept).returncode == 0
    assert team.plane.admin.get(path)["spec"]["minReplicas"] == 12


@pytest.mark.usefixtures("renderers")
@pytest.mark.parametrize("replicas", [3, None])
def test_the_patch_for_a_helm_release_fits_every_workload(tmp_path: Path, replicas: int | None) -> None:
    (renderer,) = yaml.safe_load(ignore_rule(Tool.FLUX_HELM))["spec"]["postRenderers"]
    (tmp_path / "web.yaml").write_text(json.dumps(deployment(replicas)))
    (tmp_path / "kustomization.yaml").write_text(
        json.dumps({"resources": ["web.yaml"], **renderer["kustomize"]})
    )
    built = subprocess.check_output(["kustomize", "build", str(tmp_path)], text=True)
    assert yaml.safe_load(built)["spec"] == deployment(None)["spec"]


@pytest.mark.parametrize(
    ("manager", "marks", "owner"),
    [
        ("fleetagent", {"meta.helm.sh/release-name": "store"}, Owner.REVERTED),
        ("our-argo", ARGO, Owner.REVERTED),
        ("a-script", {}, Owner.PERSON),
        ("kubectl", ARGO, Owner.PERSON),
        ("velero-server", ARGO, Owner.AMBIGUOUS),
    ],
)
async def test_a_tool_under_another_name_reverts_a_count_and_chooses_none(
    team: Team, manager: str, marks: dict[str, str], owner: Owner
) -> None:
    team.apply(manager, deployment(2, marks))
    team.scale(4)
    team.apply(manager, deployment(2, marks))
    (state,) = await team.cluster.read_workloads([team.ref])
    assert owner_of(SeenNumber.replicas_of(state), 4, baseline=2) is owner
