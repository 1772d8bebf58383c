"""Helm charts, rendered by the real helm."""

import json
import subprocess
from pathlib import Path

import pytest

from failover.model.objects import Hook
from failover.policy import load
from failover.rendering import load_rendered
from tests.policy.facts import mentions
from tests.policy.manifests.web import WEB, job, objects, thing, told, warned, write
from tests.rendering.folders import CHART, PAGES, chart_at

pytestmark = pytest.mark.usefixtures("renderers")
SECRET = "apiVersion: v1\nkind: Secret\nmetadata:\n  name: {name}\nstringData:\n  password: {value}\n"


def test_a_chart_becomes_objects_with_its_values_definitions_and_hooks(tmp_path: Path) -> None:
    budget = thing("PodDisruptionBudget", "front", "policy/v1").replace("}}", "} }")
    chart_at(
        tmp_path,
        '  values: [first.yaml, "web/prod/a,b.yaml"]\n  jobs: once\n',
        setup=job(
            "setup", annotations={"helm.sh/hook": "pre-install,pre-upgrade", "helm.sh/hook-weight": "3"}
        ),
        smoke='kind: Pod\napiVersion: v1\nmetadata:\n  name: t-{{ randAlpha 5 }}\n  annotations: {"helm.sh/hook": test}\n',
        budget='{{ if and (.Capabilities.APIVersions.Has "policy/v1/PodDisruptionBudget") '
        f'(semverCompare ">=1.30" .Capabilities.KubeVersion.Version) }}}}\n{budget}{{{{ end }}}}\n',
    )
    write(tmp_path, "web/first.yaml", "greeting: first\n")
    write(tmp_path, "web/prod/a,b.yaml", "greeting: last\n")
    definitions = (
        thing("CustomResourceDefinition", f"{name}.example.com", "apiextensions.k8s.io/v1") for name in "ab"
    )
    write(tmp_path, "web/crds/all.yaml", "".join(definitions))
    found = objects(tmp_path, load_rendered(tmp_path))
    assert {name: one.place.removeprefix(f"{tmp_path}/") for name, one in found.items()} == {
        "Namespace/shop": "web.yaml:8",
        "CustomResourceDefinition/a.example.com": "web/crds/all.yaml",
        "CustomResourceDefinition/b.example.com": "web/crds/all.yaml",
        "ConfigMap/shop/web-pages": "web/templates/pages.yaml",
        "Job/shop/setup": "web/templates/setup.yaml",
        "PodDisruptionBudget/shop/front": "web/templates/budget.yaml",
    }
    assert json.loads(found["ConfigMap/shop/web-pages"].body)["data"] == {
        "greeting": "last",
        "namespace": "shop",
    }
    assert found["Job/shop/setup"].traits.hook == Hook(before=True, weight=3)


def test_each_object_that_differs_between_renderings_is_named(tmp_path: Path) -> None:
    chart_at(
        tmp_path,
        day=SECRET.format(name="day", value='{{ now | date "Jan 2" }}'),
        name=SECRET.format(name="n-{{ randAlpha 9 | lower }}", value="x"),
        random=SECRET.format(name="random", value="swordfish{{ randAlpha 9 }}"),
        second=SECRET.format(name="second", value="{{ now | unixEpoch | quote }}"),
    )
    day, name, random, second = told(tmp_path, load_rendered(tmp_path))
    assert random.startswith(
        "web/templates/random.yaml: Secret/random: differs each time that the chart is rendered (stringData.password)"
    )
    assert mentions(random, "`values` ... fixed value")
    assert "swordfish" not in random
    assert "Secret/day" in day
    assert "Secret/second" in second
    assert "(its name)" in name


def test_a_mistake_in_the_output_names_its_template_and_object(tmp_path: Path) -> None:
    chart_at(tmp_path, port=SECRET.format(name="port", value=8080))
    (problem,) = told(tmp_path, load_rendered(tmp_path))
    assert problem.startswith("web/templates/port.yaml: Secret/port: stringData.password: is a number")
    assert "quotes" in problem
    assert "8080" not in problem


@pytest.mark.parametrize(
    ("file", "text", "sentence"),
    [
        ("Chart.yaml", CHART + "dependencies: [{name: db, version: 1.0.0}]\n", "dependencies db, ... `helm dependency build "),
        ("templates/a.yaml", '{{ required "host is required" .Values.host }}', "store/templates/a.yaml:1:3): host is required"),
        ("templates/a.yaml", '{{ fail (printf "%s is too weak" .Values.db.password) }}', "… is too weak"),
        ("templates/a.yaml", '{{ fail (printf "%s is no licence" .Values.seed) }}', "… is no licence"),
        ("templates/a.yaml", "{{ .Values.db.password }}", "store/templates/a.yaml"),
        ("values.schema.json", '{"properties": {"db": {"properties": {"password": {"pattern": "^x"}}}}}', "/db/password"),
    ],
    ids=["dependency", "required", "fail", "fail with any key", "no object", "schema"],
)  # fmt: skip
def test_a_failure_of_helm_is_told_without_secrets(
    tmp_path: Path, file: str, text: str, sentence: str
) -> None:
    chart_at(tmp_path, "  values: [prod.yaml]\n")
    write(tmp_path, "web/prod.yaml", "db: {password: swordfish}\nseed: swordfight\n")
    write(tmp_path, f"web/{file}", text)
    (problem,) = told(tmp_path, load_rendered(tmp_path))
    assert problem.startswith("web/Chart.yaml: ")
    assert mentions(problem, sentence)
    assert "swordf" not in problem


@pytest.mark.parametrize(
    ("name", "sentence"),
    [
        ("valeus.yaml", "there is no file 'valeus.yaml' in web; did you mean 'values.yaml'?"),
        ("../prod.yaml", "'../prod.yaml' lies outside {folder}: move it into web"),
        ("templates", "there is no file 'templates' in web"),
    ],
)
def test_values_name_files_in_the_policy_folder(tmp_path: Path, name: str, sentence: str) -> None:
    write(tmp_path, "prod.yaml", "greeting: x\n")
    folder = tmp_path / "policies"
    folder.mkdir()
    chart_at(folder, f"  values: [{name}]\n")
    (problem,) = told(folder, load_rendered(folder))
    assert problem.startswith(f"web.yaml:9:12: spec.values[0]: {sentence.format(folder=folder)}")


@pytest.mark.parametrize("name", ["prod.yaml", "environments/prod.yaml"])
def test_a_values_file_may_lie_beside_the_chart(tmp_path: Path, name: str) -> None:
    chart_at(tmp_path, f"  values: [{name}]\n")
    for greeting in ("moin", "servus"):
        write(tmp_path, name, f"greeting: {greeting}\n")
        result = load_rendered(tmp_path)
        assert not told(tmp_path, result)
        assert any(greeting in item.body for item in result.manifests["web"].objects)
        assert tmp_path / name in result.manifest_folders
        assert not result.left_out


def test_a_packed_dependency_is_rendered_and_a_schema_that_it_refers_to_is_not_fetched(
    tmp_path: Path,
) -> None:
    chart_at(tmp_path)
    write(tmp_path, ".db/Chart.yaml", CHART.replace("store", "db"))
    write(tmp_path, ".db/templates/db.yaml", PAGES.replace("-pages", "-db"))
    write(tmp_path, ".db/values.schema.json", json.dumps({"$ref": (tmp_path / "none.json").as_uri()}))
    subprocess.run(
        ["helm", "package", tmp_path / ".db", "-d", tmp_path / "web/charts"], check=True, capture_output=True
    )
    result = load_rendered(tmp_path)
    assert "ConfigMap/shop/web-db" in objects(tmp_path, result)
    assert "web/charts/db-1.0.0.tgz: warning: has a schema that refers to another" in warned(tmp_path, result)


def test_the_last_good_manifests_stay_when_a_chart_breaks_or_is_not_rendered(tmp_path: Path) -> None:
    before = load_rendered(chart_at(tmp_path)).manifests
    write(tmp_path, "web/templates/_helpers.tpl", "{{ end }}")
    broken = load_rendered(tmp_path, manifests_before=before)
    assert (broken.manifests, list(broken.manifest_problems)) == (before, [WEB])
    unrendered = load(tmp_path, manifests_before=before)
    assert (unrendered.manifests, unrendered.manifest_problems, unrendered.unrendered) == (before, {}, (WEB,))
