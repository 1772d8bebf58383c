"""A list may repeat a key where Kubernetes allows it. `validate` names the place of the other repeats."""

from pathlib import Path

import pytest

from tests.policy.facts import mentions
from tests.policy.manifests.web import objects, told, warned, web_at

POD = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: front, namespace: shop}
spec:
  selector: {matchLabels: {app: front}}
  template:
    metadata: {labels: {app: front}}
    spec:
      containers:
        - name: main
          image: app:1
          %s:
            - %s
            - %s
"""


def test_a_variable_that_is_set_twice_is_warned_of_and_the_last_counts(tmp_path: Path) -> None:
    web_at(tmp_path, all=POD % ("env", "{name: MODE, value: test}", "{name: MODE, value: live}"))
    assert (
        "web/all.yaml:13:15: spec.template.spec.containers[0].env[0]: warning: 'MODE' is listed twice"
        in warned(tmp_path)
    )
    assert '"env":[{"name":"MODE","value":"live"}]' in objects(tmp_path)["Deployment/shop/front"].body


@pytest.mark.parametrize(
    ("entries", "kept"),
    [
        (("env", "{name: A, value: a}", "{name: A, value: $(A)b}"), '"value":"a"},{"name":"A"'),
        (
            ("ports", "{name: a, containerPort: 80}", "{name: b, containerPort: 80}"),
            '"a"},{"containerPort":80,"name":"b"',
        ),
    ],
)
def test_an_entry_that_cannot_be_left_out_stays(entries: tuple[str, ...], kept: str, tmp_path: Path) -> None:
    assert told(web_at(tmp_path, all=POD % entries)) == []
    assert kept in objects(tmp_path)["Deployment/shop/front"].body


def test_a_repeat_that_every_server_refuses_is_named_with_its_place(tmp_path: Path) -> None:
    (problem,) = told(
        web_at(tmp_path, all=POD % ("volumeMounts", "{name: a, mountPath: /a}", "{name: b, mountPath: /a}"))
    )
    assert problem.startswith("web/all.yaml:13:15: ")
    assert mentions(problem, "'/a' ... Kubernetes refuses ... another path")


def test_a_text_that_only_looks_like_a_template_can_be_escaped(tmp_path: Path) -> None:
    assert told(web_at(tmp_path, all=POD % ("args", "a", r'"\x7b{ .Values.a }}"'))) == []
    assert "{{ .Values.a }}" in objects(tmp_path)["Deployment/shop/front"].body


def test_one_port_may_have_two_protocols(tmp_path: Path) -> None:
    web_at(tmp_path, all=POD % ("ports", "{containerPort: 53}", "{containerPort: 53, protocol: UDP}"))
    assert (told(tmp_path), "twice" in warned(tmp_path)) == ([], False)
