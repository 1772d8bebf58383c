"""A file that was pasted from a wiki is read as it looks, or the message names the character."""

import json
from pathlib import Path

import pytest

from failover.model.errors import PolicyError
from failover.policy.confinement import load_bundle
from failover.policy.teams.repository import find_application, read_push
from failover.policy.teams.review import team_named
from tests.policy.manifests.web import CONFIG, NGINX, objects, told, warned, web_at
from tests.teams.repositories import RENDERER, platform, review, sent

TEAM = "apiVersion: failover/v1alpha1\nkind: Application\nmetadata:\n  name: alpha\nspec:\n  manifests: k8s\n"
PASTED = [
    (": ", ":\u00a0"),
    (":", "\u00a0:"),
    ("\n  ", "\n\u00a0\u00a0"),
    ("\n", "\u00a0\n"),
    ("\nspec", "\n\u200bspec"),
]


@pytest.mark.parametrize(("plain", "pasted"), PASTED)
def test_a_teams_file_is_read_as_it_looks(tmp_path: Path, plain: str, pasted: str) -> None:
    bundle = platform(tmp_path)
    before = sent(bundle, tmp_path)
    (tmp_path / "team/failover.yaml").write_text(TEAM.replace(plain, pasted))
    own, team = find_application(tmp_path / "team"), team_named(load_bundle(bundle), "alpha")
    push, (warning,) = read_push(own, team, RENDERER.render)
    assert f"U+{ord(max(pasted)):04X}" in warning
    assert push.objects == before.objects
    assert review(bundle, push).result.manifests["alpha"].objects


@pytest.mark.parametrize(
    ("plain", "pasted", "words"),
    [
        ("failover/v1alpha1", "\u201cfailover/v1alpha1\u201d", "typographic quote"),
        ("name: alpha", "name: al\u2013pha", "column 11 of this line has a dash"),
        ("manifests", "m\u0430nifests", "Cyrillic"),
        ("manifests", "mani\u00adfests", "U+00AD"),
        ("kind:", "kind\uff1a", "full-width"),
    ],
)
def test_an_error_names_the_character(tmp_path: Path, plain: str, pasted: str, words: str) -> None:
    (tmp_path / "failover.yaml").write_text(TEAM.replace(plain, pasted))
    with pytest.raises(PolicyError) as caught:
        find_application(tmp_path)
    assert words in str(caught.value.problems)


def test_the_keys_of_a_manifest_are_read_as_they_look_and_its_data_stays(tmp_path: Path) -> None:
    data = "data\u00a0:\n  page: |\n    Prix\u00a0:\n\n    \u200f5\n  far\u200b: 10\u00a0km"
    web_at(tmp_path, nginx=NGINX, pages=CONFIG.replace("data: {greeting: hello}", data))
    body = json.loads(objects(tmp_path)["ConfigMap/shop/pages"].body)
    assert body["data"] == {"page": "Prix\u00a0:\n\n\u200f5\n", "far": "10\u00a0km"}
    assert "U+00A0" in warned(tmp_path)


def test_a_value_of_a_manifest_keeps_a_stray_character_with_a_warning(tmp_path: Path) -> None:
    web_at(tmp_path, nginx=NGINX, pages=CONFIG.replace("hello", "hello\u200b"))
    assert json.loads(objects(tmp_path)["ConfigMap/shop/pages"].body)["data"] == {"greeting": "hello\u200b"}
    assert "U+200B" in warned(tmp_path)
    assert "hello" not in warned(tmp_path)


def test_an_error_in_a_manifest_names_the_character(tmp_path: Path) -> None:
    web_at(tmp_path, nginx=NGINX.replace("replicas: 9", "replicas: 9\u00a0"))
    assert "U+00A0" in told(tmp_path)[0]


@pytest.mark.parametrize(
    ("field", "words"),
    [
        ("bodyContains: \u201cok\u201d", "typographic quote"),
        ("bodyContains: \u201eit\u2019s ok\u201c", "typographic quote"),
        ("bodyContains: \u2018ok'", "typographic quote"),
        ("path: /healthz\u00a0", "U+00A0"),
        ("paths: [/, /health\u200bz]", "U+200B"),
        ("bodyContains: '\u201cok\u201d'", ""),
        ("bodyContains: \u201cShop\u201d isn't 10\u00a0km away", ""),
    ],
)
def test_a_misleading_value_of_a_policy_gets_a_warning(tmp_path: Path, field: str, words: str) -> None:
    found = warned(web_at(tmp_path, f"  probe:\n    kind: https\n    {field}\n"))
    assert ("not what it looks like" in found) == bool(words)
    assert words in found


@pytest.mark.parametrize(
    "pasted", ["image: \u201cnginx:1.29\u201d", "args: [\u2013verbose]", "\u201cimage\u201d: nginx"]
)
def test_misleading_text_in_a_manifest_is_accepted_with_a_warning(tmp_path: Path, pasted: str) -> None:
    more = "" if pasted.startswith("image") else "\n          image: nginx"
    web_at(tmp_path, nginx=NGINX.replace("image: nginx:1.29", pasted + more))
    assert objects(tmp_path)
    assert "not what it looks like" in warned(tmp_path)
