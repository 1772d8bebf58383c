"""Kustomize folders, rendered by the real kustomize and kubectl. Their references are checked before a program starts."""

from pathlib import Path

import pytest

from failover.policy import find_ignored_files
from failover.rendering import load_rendered
from tests.policy.manifests.web import objects, service, told, workload, write
from tests.rendering.folders import overlay_at, stand_in

NAMES = ["Namespace/shop", "Service/shop/prod-front", "Deployment/shop/prod-front"]


def test_an_overlay_follows_its_base_elsewhere_in_the_policy_folder(renderers: None, tmp_path: Path) -> None:
    patch = (
        "patches:\n- target: {kind: Service}\n  patch: '- {op: add, path: /metadata/labels, value: {a: b}}'\n"
    )
    assert list(objects(tmp_path, load_rendered(overlay_at(tmp_path, patch)))) == NAMES
    write(tmp_path, "shared/base/all.yaml", workload("front", replicas=5) + service("front"))
    assert objects(tmp_path, load_rendered(tmp_path))[NAMES[2]].replicas == 5


def test_kubectl_renders_where_there_is_no_kustomize(
    kubectl: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    overlay_at(tmp_path)
    (tmp_path / ".bin").mkdir()
    (tmp_path / ".bin/kubectl").symlink_to(kubectl)
    monkeypatch.setenv("PATH", str(tmp_path / ".bin"))
    assert list(objects(tmp_path, load_rendered(tmp_path))) == NAMES


def test_bases_and_charts_are_no_policies(renderers: None, tmp_path: Path) -> None:
    overlay_at(tmp_path)
    fleet = (tmp_path / "fleet.yaml").read_text()
    write(tmp_path, "fleet.yaml", fleet.replace("\nspec:\n", "\nspec:\n  folders: [shared]\n", 1))
    write(tmp_path, "shared/base/patches/one.yaml", "- {op: remove, path: /spec}\n")
    write(tmp_path, "shared/chart/Chart.yaml", "name: unused\n")
    write(tmp_path, "shared/chart/templates/one.yaml", "{{ if")
    result = load_rendered(tmp_path)
    assert list(objects(tmp_path, result)) == NAMES
    assert not [*result.left_out, *find_ignored_files(tmp_path, result.files, result.manifest_folders)]


NETWORK = "is a remote reference"


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("resources: ['https://ada:swordfish@git.example/a.yaml']", f"1:13: resources[0]: {NETWORK}"),
        ("Bases: ['git@git.example:team/repo']", NETWORK),
        ("components: ['git.example/team/repo//base?ref=v1']", NETWORK),
        ("patches: [{path: 'http://git.example/p.yaml'}]", f"patches[0].path: {NETWORK}"),
        ("openapi: {path: 'http://git.example/api.json'}", NETWORK),
        ("configMapGenerator: [{name: a, files: ['key=http://git.example/a']}]", NETWORK),
        ("transformers: ['{apiVersion: builtin, kind: PatchTransformer, path: \"http://git.example/p\"}']", NETWORK),
        ("generators: [plugin.yaml]", "configures a plugin"),
        ("helmCharts: [{name: db}]", "helmCharts: inflates a Helm chart"),
        ("resources: [../../../outside]", "'../../../outside' is outside {folder}: copy it"),
        ("resources: [../link]", "'../link' is outside {folder}: copy it"),
        ("resources: [gone.yaml]", "there is no 'gone.yaml' in shared/base"),
        ("resources: [..]", "'..' has no kustomization.yaml"),
        ("resources: [", "is not YAML"),
    ],
)  # fmt: skip
def test_a_reference_of_a_base_is_refused_before_anything_runs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str, sentence: str
) -> None:
    folder = tmp_path / "policies"
    folder.mkdir()
    overlay_at(folder)
    write(tmp_path, "outside/kustomization.yaml", "resources: []\n")
    (folder / "shared/link").symlink_to(tmp_path / "outside")
    write(folder, "shared/base/plugin.yaml", "apiVersion: example.com/v1\nkind: Decrypt\n")
    write(folder, "shared/base/kustomization.yaml", text)
    runs = stand_in(tmp_path, monkeypatch, "kustomize", "exit 1")
    (problem,) = told(folder, load_rendered(folder))
    assert problem.startswith("shared/base/")
    assert sentence.format(folder=folder) in problem
    assert "swordfish" not in problem
    assert not runs.read_text()


@pytest.mark.parametrize(
    ("more", "base"),
    [
        ("secretGenerator: [{name: a, literals: [swordfish]}]\n", ""),
        ("secretGenerator: [{name: a, literals: [a=swordfish, a=swordfish2]}]\n", ""),
        ("", "---\napiVersion: v1\nkind: Secret\nstringData: {a: swordfish}\n"),
        ("", "---\napiVersion: v1\nmetadata: {name: a}\nstringData: {a: swordfish}\n"),
        ("patches: [{patch: '{kind: Secret, stringData: {a: swordfish}}'}]\n", ""),
        ("components: [.]\n", ""),
    ],
    ids=["literal", "key twice", "no name", "no kind", "patch", "cycle"],
)
def test_a_failure_of_kustomize_is_told_without_secrets(
    renderers: None, tmp_path: Path, more: str, base: str
) -> None:
    overlay_at(tmp_path, more)
    write(tmp_path, "shared/base/all.yaml", workload("front") + base)
    (problem,) = told(tmp_path, load_rendered(tmp_path))
    assert problem.startswith("web/kustomization.yaml: ")
    assert "`kustomize build` fails with exit code 1" in problem
    assert "swordf" not in problem
