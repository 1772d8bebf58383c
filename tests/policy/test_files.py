"""Policy folders as people, editors and Kubernetes leave them: the same policy, or a sentence that names the cause."""

import json
import time
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from failover.model.codec import digest
from failover.model.errors import PolicyError
from failover.policy import find_ignored_files, load
from tests.benchmarks.policies import write_policies
from tests.policy.facts import assert_each_mentions, mentions
from tests.policy.test_broken_input import copy_of_the_example, edit, told

KUBECONFIG = "apiVersion: v1\nclusters: &x []\ncontexts: *x\nkind: Config\nusers: !!seq []\n"
SHOP = """\
apiVersion: failover/v1alpha1
kind: Application
metadata: {name: fourth}
spec:
  onShortage: partial
  workloads: [{namespace: fourth, name: web, placement: [{cluster: west}]}]
"""


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    made = tmp_path / "policies"
    made.mkdir()
    copy_of_the_example(made)
    return made


def rewritten(change: Callable[[str], bytes]) -> Callable[[Path], None]:
    def write(folder: Path) -> None:
        for path in folder.glob("*.yaml"):
            path.write_bytes(change(path.read_text()))

    return write


def mounted(folder: Path) -> None:
    """As Kubernetes mounts a ConfigMap."""
    data = folder / "..2026_01_01"
    data.mkdir()
    for path in list(folder.glob("*.yaml")):
        path.rename(data / path.name)
        path.symlink_to(f"..data/{path.name}")
    (folder / "..data").symlink_to(data.name)


def beside(name: str, content: str | bytes) -> Callable[[Path], None]:
    def write(folder: Path) -> None:
        path = folder / name
        path.parent.mkdir(exist_ok=True, parents=True)
        path.write_bytes(content if isinstance(content, bytes) else content.encode())

    return write


@pytest.mark.parametrize(
    "change",
    [
        rewritten(lambda text: text.encode("utf-8-sig")),
        rewritten(lambda text: text.encode("utf-16")),
        rewritten(lambda text: b"\xfe\xff" + text.encode("utf-16-be")),
        rewritten(lambda text: text.encode("utf-16-le")),
        rewritten(lambda text: text.encode("utf-32")),
        rewritten(lambda text: text.replace("\n", "\r\n").encode()),
        rewritten(lambda text: text.replace("\n", "\r").encode()),
        mounted,
        beside("kubeconfig.yaml", KUBECONFIG),
        beside("kubeconfig.yaml", KUBECONFIG + "#" * (1 << 20)),
        beside("kustomization.yaml", "apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\n"),
        beside("argo.yaml", "apiVersion: argoproj.io/v1alpha1\nkind: Application\nmetadata: {name: shop}\n"),
        beside("service-account.json", '{"type": "service_account"'),
        beside("._fleet.yaml", b"\0\5\x16\7\0\2\0\0Mac OS X"),
        beside(".#fleet.yaml", "me@host.1:2"),
        beside("fleet.yaml~", "old"),
        beside("fleet.json", "apiVersion: failover/v1alpha1\nkind: Fleet\n"),
        beside("charts/shop.yaml", "{{ .Values.x }}"),
        beside("old/fleet.yaml", "apiVersion: failover/v1alpha1\nkind: Fleet\n"),
    ],
)
def test_a_folder_means_the_same_however_it_was_saved(folder: Path, change: Callable[[Path], None]) -> None:
    before = load(folder).policy
    change(folder)
    assert load(folder).policy == before


@pytest.mark.parametrize("name", ["shop.YAML", "shop.yml", "shop.json"])
def test_every_usual_name_is_read(folder: Path, name: str) -> None:
    text = json.dumps(yaml.safe_load(SHOP), indent="\t") if name.endswith("json") else SHOP
    (folder / name).write_text(text)
    assert "fourth" in [one.name for one in load(folder).policy.applications]


def test_what_is_not_read_is_told(folder: Path) -> None:
    beside("kubeconfig.yaml", KUBECONFIG)(folder)
    beside("shop.json", json.dumps(yaml.safe_load(SHOP.replace("fourth", "shop"))))(folder)
    beside("shop.yaml.txt", SHOP)(folder)
    beside("apps/shop.yaml", SHOP)(folder)
    beside("dns.yaml~", "")(folder)
    result = load(folder)
    assert [str(item) for item in result.left_out] == [f"{folder}/kubeconfig.yaml: a kubeconfig"]
    assert_each_mentions(
        [str(item) for item in result.warnings],
        f"{folder}/shop.json:1:1: warning: is skipped: {folder}/applications.yaml ... Application",
    )
    others = {
        item.file.removeprefix(f"{folder}/"): item.policy for item in find_ignored_files(folder, result.files)
    }
    assert others == {"dns.yaml~": False, "shop.yaml.txt": True, "apps/shop.yaml": True}


def test_folders_that_the_fleet_names_are_read_with_all_below(folder: Path) -> None:
    beside("apps/shop.yaml", SHOP)(folder)
    beside("apps/more/shop.json", json.dumps(yaml.safe_load(SHOP.replace("fourth", "fifth"))))(folder)
    beside("old/shop.yaml", SHOP)(folder)
    edit("fleet.yaml", "  profile: balanced", "  folders: [apps]\n  profile: balanced")(folder)
    result = load(folder)
    assert {"fourth", "fifth"} <= {one.name for one in result.policy.applications}
    assert [item.file for item in find_ignored_files(folder, result.files)] == [f"{folder}/old/shop.yaml"]
    edit("fleet.yaml", "folders: [apps]", "folders: [apps, app, ..]")(folder)
    assert [problem for problem in told(folder) if "there is no folder" in problem] == [
        f"fleet.yaml:10:19: spec.folders[1]: there is no folder 'app' in {folder}",
        f"fleet.yaml:10:24: spec.folders[2]: there is no folder '..' in {folder}",
    ]


def test_spaces_that_are_none_are_read_as_spaces(folder: Path) -> None:
    before = load(folder).policy
    edit("guards.yaml", "perDay: 2", "perDay:\u00a02")(folder)
    edit("fleet.yaml", "{kind: https, path", "{kind:\u00a0https,\u2003path")(folder)
    result = load(folder)
    assert result.policy == before
    two, one = (str(item).removeprefix(f"{folder}/") for item in result.warnings)
    assert mentions(two, "fleet.yaml:32:32: warning: ... U+00A0 ... 1 more")
    assert mentions(one, "guards.yaml:11:10: warning: ... U+00A0")
    assert "more" not in one


MISTAKES = [
    ("schedules.yaml", '"*/10 * * * *"', "*/10 * * * *", ':32:9: is not YAML: ... needs quotes: "*/10 * * * *"'),
    ("guards.yaml", "  perDay", "\tperDay", ":11:1: is not YAML: ... a tab ... spaces"),
    ("guards.yaml", "  perDay", "    perDay", ":11:5: is not YAML: the indentation of this line does not fit the block that begins in line 9"),
    ("guards.yaml", "perDay:", "perDay", ":11:3: is not YAML: there is no colon after this key"),
    ("guards.yaml", "name: guards", "name: guards: ours", "second colon ... needs quotes"),
    ("guards.yaml", "name: guards", "name: 'guards", ":7:9: is not YAML: the quote that begins here is not closed"),
    ("guards.yaml", "name: guards", 'name: "C:\\guards"', r"a \ in double quotes begins an escape; write \\, or use single quotes"),
    ("guards.yaml", "  perDay: 2", "<<<<<<< HEAD\n  perDay: 2\n=======\n", ":11:1: is not YAML: ... merge conflict"),
    ("guards.yaml", "perDay: 2", "perDay: {{ .perDay }}", "{{ … }} template ... render"),
    ("fleet.yaml", "{kind: https, path", "{kind:https, path", "'kind:https' lacks a space after the colon"),
    ("fleet.yaml", "ipv4: [198.51.100.11]", "ipv6: [::1]", "begins or ends with a colon ... quotes"),
]  # fmt: skip


@pytest.mark.parametrize(("name", "old", "new", "sentence"), MISTAKES)
def test_a_mistake_is_named(folder: Path, name: str, old: str, new: str, sentence: str) -> None:
    edit(name, old, new)(folder)
    problems = [problem for problem in told(folder) if problem.startswith(name)]
    assert any(mentions(problem, sentence) for problem in problems), problems


def test_kubeconfigs_and_keys_that_are_missing_are_told(folder: Path) -> None:
    kubeconfig, key = (
        str(item).replace(f"{folder}/", "") for item in load(folder, look_for_files=True).missing
    )
    assert (
        "access.kubeconfig: warning: kubeconfig.yaml cannot be read (No such file or directory)" in kubeconfig
    )
    assert "API server of west and 4 more" in kubeconfig
    assert "spec.tsigKeyFile: warning: the TSIG key tsig.key cannot be read: No such file" in key
    (folder / "kubeconfig.yaml").write_text(KUBECONFIG)
    (folder / "tsig.key").write_text("")
    (folder / "tsig.key").chmod(0o600)
    assert load(folder, look_for_files=True).missing == ()


SLIPS = [
    ("applications.yaml", "memory: 512Mi", "memory: 512m", "512m ... 0.512 bytes ... 512Mi"),
    ("applications.yaml", "cpu: 500m", "cpu: 500M", "requests.cpu: is 500,000,000 cores ... 500m"),
    ("fleet.yaml", "headroom: 5 ", "headroom: 0.05 ", "spec.headroom: ... 0.05 % ... write 5 for 5 %"),
    ("dns.yaml", "adopt: true", "adopt: yes", "spec.adopt: input should be a valid boolean, not 'yes'; write true"),
    ("applications.yaml", "tier: 9", 'tier: "9"', "spec.tier: input should be a valid integer, not '9'; write 9"),
    ("fleet.yaml", 'gdpr: "yes"', "gdpr: true", "labels.gdpr: input should be a valid string, not true; write \"true\""),
    *(("fleet.yaml", 'gdpr: "yes"', f"gdpr: {typed}", f'valid string, not {typed}; write "{typed}"') for typed in ("1.10", "1e3", "+7", "1.", "TRUE", "-0")),
    ("applications.yaml", "tier: 9", "tier: 010", "not '010'; write 10"),
    ("fleet.yaml", "ipv4: [198.51.100.11]", "ipv4: 1.10", "not 1.10; write [1.10]"),
    ("fleet.yaml", "ipv4: [198.51.100.11]", 'ipv4: "1e3"', "not '1e3'; write ['1e3']"),
    ("fleet.yaml", "ipv4: [198.51.100.11]", 'ipv4: "*.a"', "write ['*.a']"),
    ("fleet.yaml", "ipv4: [198.51.100.11]", "ipv4: 198.51.100.11", "input should be a valid list, not '198.51.100.11'; write [198.51.100.11]"),
    ("fleet.yaml", "name: east", "name: US_East", "name: 'US_East' ... lower-case letters ... at most 63"),
]  # fmt: skip


@pytest.mark.parametrize(("name", "old", "new", "sentence"), SLIPS)
def test_a_slip_is_refused_with_what_was_meant(
    folder: Path, name: str, old: str, new: str, sentence: str
) -> None:
    edit(name, old, new)(folder)
    assert any(mentions(problem, sentence) for problem in told(folder)), told(folder)


@pytest.mark.parametrize(
    ("name", "old", "new", "sentence"),
    [
        ("applications.yaml", "memory: 512Mi", "memory: 512", "memory: warning: ... 512 bytes ... 512Mi"),
        ("applications.yaml", "cpu: 500m", "cpu: 500", "cpu: warning: is 500 cores ... 500m is 0.5 cores"),
        ("fleet.yaml", "headroom: 5 ", "headroom: 0.5 ", "headroom: warning: ... 0.5 %"),
    ],
)  # fmt: skip
def test_what_may_be_meant_is_a_warning(folder: Path, name: str, old: str, new: str, sentence: str) -> None:
    edit(name, old, new)(folder)
    assert [item for item in load(folder).warnings if mentions(str(item), sentence)]


def test_bad_input_is_refused_as_fast_as_good_is_read(folder: Path) -> None:
    keys = "".join(f"  k{number}: 1\n" for number in range(80_000))
    fleet = (folder / "fleet.yaml").read_text()
    (folder / "fleet.yaml").write_text(fleet.replace("  profile: balanced", keys + "  profile: balanced", 1))
    edit("guards.yaml", "spec:", "#" * (1 << 20) + "\nspec:")(folder)
    began = time.process_time()
    problems = told(folder)
    assert time.process_time() - began < 3
    assert any("has 79,900 more problems" in problem for problem in problems)
    assert any(
        mentions(problem, "guards.yaml: is larger than 1 MiB ... split ... ---") for problem in problems
    )


def test_a_folder_of_50_mb_is_refused_unread(folder: Path) -> None:
    for number in range(50):
        (folder / f"{number}.yaml").write_text("#" * (1 << 20))
    began = time.process_time()
    with pytest.raises(PolicyError, match=r"50 MiB of policies.* 32 MiB"):
        load(folder)
    assert time.process_time() - began < 1


def test_the_generation_is_the_digest_of_the_policy(tmp_path: Path) -> None:
    from dataclasses import replace

    write_policies(tmp_path, 100, 30)
    policy = load(tmp_path).policy
    assert policy.generation == digest(replace(policy, generation=""))[:16]
