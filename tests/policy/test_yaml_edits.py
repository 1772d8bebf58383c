"""An edit of a user's YAML changes the lines of that value, and nothing else."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.policy.yaml_edits import CannotEdit, edited, policy_documents, set_fields

ROOT = Path(__file__).parents[2]
HAND_WRITTEN = """\
%YAML 1.1
--- # the first
other: &unused { kept:   "as it is" }
...
---
# the head
spec:
    no: no   # YAML 1.1 would read False
    zone:\t010
    since: 2030-01-31
    empty:
    list: [
      a,  # the first
      b,
    ]
    text: >
      folded

      # no comment
    items:
    -   name: 'one'
        port: 80   # open
        # below the port

    -   name: two
    # the end
"""


def with_spec(text: str, **fields: Any) -> str:
    return edited("file", text, lambda data: data.get("spec", {}).update(fields))


@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(
    ("fields", "old", "new"),
    [
        ({"no": "yes"}, "no: no   #", "no: 'yes'   #"),
        ({"empty": 1}, "empty:", "empty: 1"),
        ({"new": {"a": ["1e3"]}}, "name: two\n", "name: two\n    new: {a: ['1e3']}\n"),
        (
            {"items": [{"name": "uno", "port": 81}, {"name": "two"}]},
            "'one'\n        port: 80",
            "'uno'\n        port: 81",
        ),
        (
            {"items": [{"name": "one", "port": 80}, {"name": "two", "port": 1}, {"name": "three"}]},
            "name: two\n",
            "name: two\n        port: 1\n    -   name: three\n",
        ),
        (
            {"items": [{"name": "first"}, {"name": "one", "port": 80}, {"name": "two"}]},
            "items:\n",
            "items:\n    -   name: first\n",
        ),
        ({"items": [{"name": "two"}]}, "    -   name: 'one'\n        port: 80   # open", "        # open"),
    ],
)
def test_only_the_changed_lines_differ(fields: dict[str, Any], old: str, new: str, line_end: str) -> None:
    assert with_spec(HAND_WRITTEN.replace("\n", line_end), **fields) == HAND_WRITTEN.replace(
        old, new
    ).replace("\n", line_end)


def test_a_list_of_several_lines_keeps_its_comments() -> None:
    after = with_spec(HAND_WRITTEN, list=["a", "b", "c"])
    assert after.count("# the first") == 2
    assert policy_documents(after)[1]["spec"]["list"] == ["a", "b", "c"]


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("spec:\n  a: 1  # mine", "spec:\n  a: 1  # mine\n  b: 2"),
        ("  spec:\n     a: 1\n", "  spec:\n     a: 1\n     b: 2\n"),
        ("spec: {a: 1}  # mine\n", "spec: {a: 1, b: 2}  # mine\n"),
        ("spec: &unused {a: 1}\n", "spec: &unused {a: 1, b: 2}\n"),
        ("x: 1\n--- {spec: {a: 1}}\n", "x: 1\n---\n{spec: {a: 1, b: 2}}\n"),
        ("spec:\n\xa0\xa0a: 1\n", "spec:\n\xa0\xa0a: 1\n  b: 2\n"),
        (json.dumps({"spec": {"a": 1}}, indent=4), json.dumps({"spec": {"a": 1, "b": 2}}, indent=4)),
    ],
)
def test_a_field_is_added_in_the_file_s_style(before: str, after: str) -> None:
    assert with_spec(before, b=2) == after


@pytest.mark.parametrize(
    "value", ["no", "y", "010", "1e3", "12:30", "2030-01-31", "", "a: b", "a\n#b\n", None, 1.5]
)
def test_a_new_value_means_the_same_in_both_versions_of_yaml(value: Any) -> None:
    after = with_spec("spec:\n  a: 1\n", a=value, b=[value])
    assert policy_documents(after) == [yaml.safe_load(after)] == [{"spec": {"a": value, "b": [value]}}]


def test_aliases_stay_and_a_shared_value_is_not_changed() -> None:
    text = "base: &base {token: secret}\nshared: *base\nmerged:\n  <<: *base\n  port: 1\n"
    after = edited("file", text, lambda data: data["merged"].update(port=2), read=yaml.safe_load)
    assert after == text.replace("port: 1", "port: 2")
    for key, cause in (("shared", "an alias shares"), ("merged", "merge key")):
        with pytest.raises(CannotEdit, match=f"file was left as it is.*{cause}") as refusal:
            edited("file", text, lambda data, key=key: data[key].pop("token"), read=yaml.safe_load)  # type: ignore[misc]
        assert "secret" not in str(refusal.value)


@pytest.mark.parametrize("file", sorted(ROOT.glob("policies/*.yaml")), ids=lambda file: file.name)
def test_the_example_policies_gain_one_line(file: Path) -> None:
    texts = {"file": (before := file.read_text())}
    last = policy_documents(before)[-1]
    set_fields(texts, last["kind"], last["metadata"]["name"], {"added": True})
    assert texts["file"].replace("  added: true\n", "", 1) == before != texts["file"]


def test_ruamel_is_loaded_only_for_an_edit() -> None:
    code = "import sys, failover.policy.yaml_edits; sys.exit('ruamel.yaml' in sys.modules)"
    subprocess.run([sys.executable, "-c", code], check=True, cwd=ROOT)
