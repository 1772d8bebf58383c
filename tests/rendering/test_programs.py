"""Renderers that are missing, hang or print without end; and how often a program runs."""

import os
from pathlib import Path

import pytest

from failover.policy import load
from failover.rendering import load_rendered
from tests.policy.manifests.web import CONFIG, WEB, objects, told, write
from tests.rendering.folders import chart_at, overlay_at, stand_in
from tests.servers.process import wait_until

PRINTS = f"cat <<END\n{CONFIG}END"


def has_ended(pid: str) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].startswith("Z")
    except OSError:
        return True


def test_without_a_renderer_no_program_starts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    runs = stand_in(chart_at(tmp_path), monkeypatch, "helm", PRINTS)
    result = load(tmp_path)
    assert (result.manifests, result.manifest_problems, result.unrendered) == ({}, {}, (WEB,))
    assert not runs.read_text()


def test_a_program_runs_once_for_each_content(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    runs = stand_in(overlay_at(tmp_path), monkeypatch, "kustomize", PRINTS)
    load_rendered(tmp_path)
    os.utime(tmp_path / "shared/base/all.yaml")
    monkeypatch.chdir(tmp_path)
    load_rendered(Path())
    assert len(runs.read_text().split()) == 1
    write(tmp_path, "shared/base/.env", "A=1\n")
    load_rendered(tmp_path)
    assert len(runs.read_text().split()) == 2


def test_output_of_files_that_changed_meanwhile_is_not_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stand_in(overlay_at(tmp_path), monkeypatch, "kustomize", f"echo x > new.txt\n{PRINTS}")
    (problem,) = told(tmp_path, load_rendered(tmp_path))
    assert problem.startswith("web/kustomization.yaml: ")
    assert "changed while" in problem
    assert objects(tmp_path, load_rendered(tmp_path))


def test_a_missing_program_is_named_and_found_once_it_is_there(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    chart_at(tmp_path)
    with monkeypatch.context() as nothing:
        nothing.setenv("PATH", "")
        (problem,) = told(tmp_path, load_rendered(tmp_path))
    assert problem.startswith("web/Chart.yaml: is a Helm chart, and there is no `helm` on the PATH: install")
    stand_in(tmp_path, monkeypatch, "helm", PRINTS)
    assert objects(tmp_path, load_rendered(tmp_path))


@pytest.mark.parametrize(
    ("script", "timeout", "sentence"),
    [
        (
            'sleep 600 & echo $! >> "$0.runs"; wait',
            "2",
            "`helm template` did not finish within 2 s",
        ),
        ("exec sleep 600 >&- 2>&-", "0.5", "within 0.5 s"),
        ("exec yes", "600", "`helm template` printed more than 32 MiB"),
        ("exec yes >&2", "600", "printed more than 32 MiB"),
        (r"printf '\377'", "600", "invalid UTF-8"),
        ("kill -9 $$", "600", "signal 9"),
        ("true", "soon", "set FAILOVER_RENDER_TIMEOUT to a number of seconds"),
    ],
    ids=["hangs", "hangs without pipes", "prints", "complains", "no text", "dies", "no timeout"],
)
def test_a_program_that_misbehaves_is_ended_with_its_children(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, script: str, timeout: str, sentence: str
) -> None:
    runs = stand_in(chart_at(tmp_path), monkeypatch, "helm", script)
    monkeypatch.setenv("FAILOVER_RENDER_TIMEOUT", timeout)
    (problem,) = told(tmp_path, load_rendered(tmp_path))
    assert problem.startswith("web/Chart.yaml: ")
    assert sentence in problem
    pids = runs.read_text().split()
    wait_until(lambda: all(map(has_ended, pids)), what="ended programs", timeout_s=30, processes=())
    assert told(tmp_path, load_rendered(tmp_path)) == [problem]
    assert runs.read_text().split() == pids


def test_a_link_out_of_the_policy_folder_is_not_followed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = tmp_path / "policies"
    folder.mkdir()
    runs = stand_in(chart_at(folder), monkeypatch, "helm", PRINTS)
    write(tmp_path, "private.txt", "x")
    (folder / "web/file.txt").symlink_to(tmp_path / "private.txt")
    assert told(folder, load_rendered(folder))[0].startswith("web/file.txt: is a symlink that points outside")
    assert not runs.read_text()


def test_a_helm_that_cannot_skip_a_schema_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    refusal = "echo 'Error: unknown flag: --skip-schema-validation' >&2; exit 1"
    stand_in(chart_at(tmp_path), monkeypatch, "helm", refusal)
    assert "Helm 3.16 or newer" in told(tmp_path, load_rendered(tmp_path))[0]
