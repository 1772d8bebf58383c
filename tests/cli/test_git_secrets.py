"""Keys and tokens stay out of Git."""

import subprocess
from pathlib import Path

import pytest

from failover.cli import exit_codes, render
from failover.cli.actions.validate import make_token, validate
from failover.cli.directories import Place
from failover.cli.git_secrets import KEY_FILES, ignore_patterns, ignore_secrets_of
from failover.cli.own_fleet import OwnFleet, claim_state
from failover.cli.users import add_user
from failover.model.user import Role
from failover.policy import load

POLICY = """\
apiVersion: failover/v1alpha1
kind: Fleet
metadata: {name: shop}
spec:
  vantages: [{name: control, controller: true}]
---
apiVersion: failover/v1alpha1
kind: Cluster
metadata: {name: east}
spec: {provider: own, region: one, datacenter: one, access: {kubeconfig: east.conf}}
---
apiVersion: failover/v1alpha1
kind: Cluster
metadata: {name: west}
spec: {provider: own, region: two, datacenter: two, access: {kubeconfig: west.conf}}
"""


def git(folder: Path, *words: str) -> list[str]:
    return subprocess.check_output(["git", "-C", folder, *words], text=True).splitlines()


@pytest.fixture
def place(tmp_path: Path) -> Place:
    (policies := tmp_path / "policies").mkdir()
    (policies / "fleet.yaml").write_text(POLICY)
    (policies / "east.conf").write_text("users: [{name: a, user: {token: secret}}]\n")
    (policies / "west.conf").write_text("users: [{name: a, user: {exec: {args: [get-token]}}}]\n")
    return Place(state=tmp_path / "state", policies=policies)


def test_git_picks_up_no_secret_that_a_command_wrote_or_delivered(place: Place, tmp_path: Path) -> None:
    (tmp_path / ".gitignore").write_bytes(b"mine\r\n# no line end")
    ignore_patterns(place.policies, KEY_FILES)
    claim_state(place.state, OwnFleet("shop", place.policies))
    (place.state / "kubeconfigs").mkdir()
    for file in (
        place.policies / "tsig.key",
        place.state / "kubeconfigs/east.yaml",
        place.state / "failover.db",
    ):
        file.touch()
    make_token(tmp_path / "odd [name]")
    out, role = tmp_path / "ci.yaml", Role.VIEWER
    add_user(
        place,
        "ci",
        role=role,
        controllers=["https://a.test"],
        ca_file=None,
        applications=[],
        expires="",
        rotate=False,
        out=out,
    )
    for _ in range(2):
        ignore_secrets_of(load(place.policies).policy, place.policies)
    git(tmp_path, "init", "--quiet")
    git(tmp_path, "add", ".")
    added = [name for name in git(tmp_path, "ls-files") if not name.endswith(".gitignore")]
    assert added == ["policies/fleet.yaml", "policies/user-ci.yaml", "policies/west.conf"]
    assert (tmp_path / ".gitignore").read_bytes().startswith(b"mine\r\n# no line end\r\n/odd")
    assert (place.policies / ".gitignore").read_text().count("east.conf") == 1


def test_validate_fails_while_git_tracks_a_secret(
    place: Place, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    def code() -> int:
        return validate(place, live=False, output=render.Format.TABLE)

    git(tmp_path, "init", "--quiet")
    assert code() == exit_codes.DONE
    git(tmp_path, "add", ".")
    assert code() == exit_codes.ERROR
    assert "east.conf: Git tracks this secret file" in " ".join(capsys.readouterr().out.split())
    assert load(place.policies).policy.fleet.name == "shop", "a controller still starts"
    (tmp_path / ".gitattributes").write_text("east.conf filter=git-crypt\n")
    assert code() == exit_codes.DONE
    (tmp_path / ".gitattributes").unlink()
    git(tmp_path, "rm", "--quiet", "--cached", "policies/east.conf")
    assert code() == exit_codes.DONE
