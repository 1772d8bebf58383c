"""YAML means the same to failover as to the real kubectl."""

import json
import random
import subprocess
from pathlib import Path
from typing import Any

import pytest

from failover.policy.manifests.kubectl_yaml import read_documents
from tests.policy.facts import assert_each_mentions, mentions
from tests.policy.manifests.web import CONFIG, told, warned, web_at

HEAD = "apiVersion: example.com/v1\nkind: Thing\nmetadata: {name: one}\n"
SCALARS = """y Y yes yEs n N NO on Off oN true tRUE ~ null nULL 1_000 1__0 _1 1_ 08 09.5 010 0o17 0O17 0x1F 0X1f -0x1 0b11 0b-1 -0b1 +1 -0
00 0_8 1e3 1E+3 1e-3 1.0 1. .5 -.5 .5_0 ._5 1_0.5 1e999 1e18 1e21 12e03 1:30 2001-02-03 2001-02-03T04:05:06Z 1.2.3 = + 0x 0o8 1,000
9223372036854775807 9223372036854775808 -9223372036854775809 18446744073709551616 0xFFFFFFFFFFFFFFFF 0777777777777777777777777
123456789012345678901234567890123456789012345678901234567890 .infinity ١٢ 1e1_0""".split()  # noqa: SIM905
DOCUMENTS = {
    "aliases": "a: &x {b: [1, &y two]}\nc: *x\nd: [*y, *x]\n*y : 3\n",
    "an anchor again": "a: &x 1\nb: *x\nc: &x 2\nd: *x\n",
    "merges": "a: &a {k: 1, l: 1}\nb: &b {k: 2, m: 2}\nc: {<<: [*a, *b], l: 3}\nd: {k: 0, <<: *a}\ne: {'<<': 1}\n",
    "a key twice": "a: {b: 1}\na: {c: 2}\n",
    "keys": "a: {on: 1, n: 2, 0x10: 3, 1.50: 4, 010: 5, '010': 6, 2001-02-03: 7}\n",
    "tags": "a: [!!str 1, !!str yes, !!int '1', !!float 1, !!bool 'on', !!null '', !!binary aGk=, !!timestamp 2001-02-03]\nb: !!map {}\n",
    "binary in lines": "a: !!binary |\n  aGVs\n  bG8=\n",
    "no last line break": "a: |\n  text",
    "line ends of Windows": "a: |\r\n  one\r\n  two\r\n",
}


def by_us(text: str) -> list[Any]:
    documents, problems, _ = read_documents("one.yaml", text)
    assert problems == []
    return [marked.data for marked in documents]


def by_kubectl(kubectl: str, text: str) -> Any:
    """One object, read without any code of ours."""
    command = [kubectl, "patch", "--local", "--type=merge", "--patch={}", "--output=json", "--filename=-"]
    return json.loads(subprocess.run(command, input=text.encode(), capture_output=True, check=True).stdout)


def comparable(value: Any) -> Any:
    """JSON does not tell 1e19 from 10000000000000000000, and Python does not tell 1 from true."""
    return (
        float(value)
        if type(value) is int and abs(value) >= 2**63
        else (type(value), value)
        if type(value) is not float
        else value
    )


def test_scalars(kubectl: str) -> None:
    chance = random.Random(1)
    made = ("".join(chance.choices("0011789_.+-exob", k=chance.randint(1, 6))) for _ in range(5000))
    texts = [*SCALARS, *(text for text in made if text != "-")]
    text = HEAD + "spec:\n" + "".join(f"- {one}\n" for one in texts)
    pairs = zip(texts, by_us(text)[0]["spec"], by_kubectl(kubectl, text)["spec"], strict=True)
    assert [(one, ours, its) for one, ours, its in pairs if comparable(ours) != comparable(its)] == []


@pytest.mark.parametrize("text", DOCUMENTS.values(), ids=DOCUMENTS)
def test_documents(kubectl: str, text: str) -> None:
    assert by_us(HEAD + text) == [by_kubectl(kubectl, HEAD + text)]


@pytest.mark.parametrize(
    "value", [".inf", ".NaN", "!!int one", "!!binary '?'", "{~: 1}", "*none", "&a [*a]", "{<<: 1}"]
)
def test_what_kubectl_refuses_is_refused(kubectl: str, value: str) -> None:
    with pytest.raises(subprocess.CalledProcessError):
        by_kubectl(kubectl, f"{HEAD}a: {value}\n")
    (problem,) = read_documents("one.yaml", f"{HEAD}a: {value}\n")[1]
    assert problem.line == 4


@pytest.mark.parametrize("between", ["\n", "", " \n  "])
def test_json_objects_in_a_row_and_escaped_characters(between: str) -> None:
    items = [{"a": "😀 \\ud83d/"}, {"b": [1]}]
    assert by_us(between.join(json.dumps(one, indent=1) for one in items)) == items


def test_a_key_twice_is_warned_of(tmp_path: Path) -> None:
    web_at(tmp_path, pages=CONFIG + "data: {greeting: bye}\n")
    assert_each_mentions(
        warned(tmp_path).splitlines(), "web/pages.yaml:5:1: warning: ... 'data' ... twice ... last value"
    )


@pytest.mark.parametrize("line", ["k{n}: &a{n} [{many}]", "k{n}: &a{n} {{k: [{many}], <<: {{l: *a{last}}}}}"])
def test_aliases_expand_within_a_limit(tmp_path: Path, line: str) -> None:
    lines = (line.format(n=n, last=n - 1, many=", ".join([f"*a{n - 1}"] * 9)) for n in range(1, 30))
    (problem,) = told(web_at(tmp_path, pages=CONFIG + "k0: &a0 x\n" + "\n".join(lines)))
    assert mentions(problem, "aliases ... size limit")


def test_aliases_nest_within_a_limit(tmp_path: Path) -> None:
    lines = (f"k{n}: &a{n} {'[' * 50}*a{n - 1}{']' * 50}" for n in range(1, 30))
    (problem,) = told(web_at(tmp_path, pages=CONFIG + "k0: &a0 x\n" + "\n".join(lines)))
    assert "is nested more than 100 levels deep" in problem
