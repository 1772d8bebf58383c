"""`validate` warns of misspelt kinds and fields, by the generated models of the `kubernetes` package."""

import subprocess
import sys
from pathlib import Path

import pytest

from failover.kube.built_in_kinds import GeneratedModels
from failover.policy import load
from failover.policy.manifests.kinds import KINDS
from tests.cli.running import ROOT

APPLICATION = """apiVersion: failover/v1alpha1
kind: Application
metadata: {name: site}
spec: {onShortage: partial, namespace: site, manifests: site/, placement: [{domain: fleet}]}
"""
DEPLOYMENT = """apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  labels: {any.key/is: fine}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
        - name: main
          image: web:1
          resources:
            limits: {example.com/gpu: 1}
"""


def policies(folder: Path, manifest: str) -> Path:
    (folder / "site").mkdir()
    (folder / "site" / "all.yaml").write_text(manifest)
    (folder / "site.yaml").write_text(APPLICATION)
    for file in (ROOT / "policies").glob("*.yaml"):
        (folder / file.name).write_text(file.read_text())
    return folder


def warnings(folder: Path, manifest: str) -> list[str]:
    found = load(policies(folder, manifest), kinds=GeneratedModels())
    assert not found.manifest_problems
    return [str(one).partition("all.yaml:")[2] for one in found.warnings if one.file.endswith("all.yaml")]


@pytest.mark.parametrize(
    ("right", "wrong", "place", "hint"),
    [
        ("kind: Deployment", "kind: Deploymnet", "2:7: kind:", "did you mean 'Deployment'?"),
        ("kind: Deployment", "kind: configmap", "2:7: kind:", "did you mean 'ConfigMap' of v1?"),
        ("apps/v1", "app/v1", "1:13: apiVersion:", "did you mean 'apps/v1'?"),
        ("apps/v1", "apps/v1beta2", "1:13: apiVersion:", "did you mean 'apps/v1'?"),
        ("  labels: {any", "  lables: {any", "5:3: metadata.lables:", "did you mean 'labels'?"),
        ("image:", "Image:", "13:11: spec.template.spec.containers[0].Image:", "did you mean 'image'?"),
        ("limits:", "limit:", "15:13: spec.template.spec.containers[0].resources.limit:", "'limits'?"),
        ("  limits:", "limits:", "15:11: spec.template.spec.containers[0].limits:", "under 'resources'?"),
        (
            "image: web:1",
            "volumes: []",
            "13:11: spec.template.spec.containers[0].volumes:",
            "one level up in the YAML?",
        ),
    ],
)
def test_a_mistake_is_named_with_its_place_and_a_suggestion(
    tmp_path: Path, right: str, wrong: str, place: str, hint: str
) -> None:
    (found,) = warnings(tmp_path, DEPLOYMENT.replace(right, wrong))
    assert found.startswith(f"{place} warning: ")
    assert found.endswith(hint)


def test_free_keys_custom_resources_and_fields_with_odd_names_are_no_mistakes(tmp_path: Path) -> None:
    others = (
        "{apiVersion: serving.knative.dev/v1, kind: Service, metadata: {name: a}, spec: {traffic: []}}",
        "{apiVersion: networking.gke.io/v1, kind: NetworkPolicy, metadata: {name: a}, spec: {own: 1}}",
        "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: a}, spec: {ingress: [{from: []}]}}",
        "{apiVersion: autoscaling/v1, kind: HorizontalPodAutoscaler, metadata: {name: a}, spec: {maxReplicas: 2}}",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {imgae: x}}",
    )
    assert warnings(tmp_path, "\n---\n".join((DEPLOYMENT, *others))) == []


def test_the_models_have_every_kind_that_the_policy_knows() -> None:
    models = GeneratedModels()
    assert [name for name, kind in KINDS.items() if name not in models.kinds(kind.api_version)] == []


def test_a_command_that_reads_manifests_and_opens_clusters_does_not_import_the_models(tmp_path: Path) -> None:
    code = (
        "import pathlib, sys, failover.cli.without_controller, failover.kube.cluster, failover.rendering;"
        "failover.rendering.load_rendered(pathlib.Path(sys.argv[1])); sys.exit('kubernetes' in sys.modules)"
    )
    subprocess.run([sys.executable, "-c", code, policies(tmp_path, DEPLOYMENT)], check=True)


@pytest.mark.parametrize(
    ("image", "remedy"),
    [
        ("web:2.0180612e+13", "put the tag in quotes"),
        ("Shop/Web:1", "lower case"),
        ("ada:secret@host/web", "REGISTRY"),
    ],
)
def test_an_invalid_image_name_gets_a_warning_that_does_not_quote_it(
    tmp_path: Path, image: str, remedy: str
) -> None:
    (warning,) = warnings(tmp_path, DEPLOYMENT.replace("web:1", image))
    assert "container main" in warning
    assert remedy in warning
    assert image not in warning
