"""A command changes only its own values in a user's file, or leaves the file alone."""

import codecs
import errno
import os
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from failover.cli.client.client_file import read_context
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.install.access import ClientFile
from failover.cli.install.printing import print_values
from failover.cli.login import _save_session, logout
from failover.cli.membership.departure import UnjoinOptions, unjoin
from failover.cli.membership.files import document_text, write_atomically
from failover.cli.users import add_user
from failover.kube.connection.files import load as load_kubeconfig
from failover.kube.connection.files import update_auth_provider
from failover.model.api import SESSION_PREFIX
from failover.model.errors import LocalFault
from failover.policy import load

URL = "https://127.0.0.1:7443"
SESSION = f"  token: {SESSION_PREFIX}x\n"
CLIENT = f"""\
# mine
currentContext: "shop"
contexts:
- name: emergency   # keep it
  controllers: &all ["{URL}"]
  token: static
- name: shop
  controllers: *all
{SESSION}# the end
"""
CLUSTER = (
    "apiVersion: failover/v1alpha1\nkind: Cluster\nmetadata: {name: east}\nspec:\n  region: 'one'  # why\n"
)
FLEET = """\
apiVersion: failover/v1alpha1
kind: Fleet
metadata: {name: shop}
spec:
  vantages: [{name: control, controller: true}]
---
apiVersion: failover/v1alpha1
kind: Cluster
metadata: {name: west}
spec: {provider: own, region: two, datacenter: two, access: {kubeconfig: west.yaml}}
"""


@pytest.fixture
def client(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The client file, to which `$FAILOVER_CONFIG` leads through a symbolic link."""
    (file := tmp_path / "dotfiles.yaml").touch(mode=0o600)
    (tmp_path / "config.yaml").symlink_to(file)
    monkeypatch.setenv("FAILOVER_CONFIG", str(tmp_path / "config.yaml"))
    return file


@pytest.mark.parametrize(
    ("mark", "encoding", "line_end"),
    [(b"", "utf-8", "\n"), (codecs.BOM_UTF8, "utf-8", "\r\n"), (codecs.BOM_UTF16_LE, "utf-16-le", "\r\n")],
)
def test_logout_removes_one_line(client: Path, mark: bytes, encoding: str, line_end: str) -> None:
    client.write_bytes(mark + CLIENT.replace("\n", line_end).encode(encoding))
    client.chmod(0o400)
    logout()
    assert client.read_bytes() == mark + CLIENT.replace(SESSION, "").replace("\n", line_end).encode(encoding)
    assert (client.stat().st_mode & 0o777, client.with_name("config.yaml").is_symlink()) == (0o400, True)


def test_login_and_install_add_their_contexts(client: Path) -> None:
    client.write_text(CLIENT)
    _save_session(client, {"name": "emergency", "fleet": "shop", "controllers": [URL], "token": "new"})
    installed = ClientFile("staging").write([URL], "one\ntwo\n")
    added = (
        f"- name: emergency-login\n  fleet: shop\n  controllers: ['{URL}']\n  token: new\n"
        f"- name: staging\n  fleet: staging\n  token: {installed.token}\n  controllers: ['{URL}']\n"
        "  ca: |\n    one\n    two\n"
    )
    assert client.read_text() == CLIENT.replace(SESSION, SESSION + added).replace('"shop"', '"staging"')


@pytest.mark.parametrize("before", ["", "# only a comment", "---\n", "{}\n", "contexts:\n"])
def test_a_first_context_is_added_to_an_empty_file(client: Path, before: str) -> None:
    client.write_text(before)
    assert ClientFile("shop").write([URL], "") == read_context([client], "")
    assert ("# only a comment" in client.read_text()) == ("#" in before)


@pytest.mark.parametrize(("between", "cause"), [("", "repeats a key"), ("---\n", "has a second document")])
def test_two_client_files_in_one_are_read_with_a_warning_and_never_written(
    client: Path, capsys: pytest.CaptureFixture[str], between: str, cause: str
) -> None:
    client.write_text(before := CLIENT + between + CLIENT.replace("all", "same"))
    assert read_context([client], "").name == "shop"
    assert cause in " ".join(capsys.readouterr().err.split())
    with pytest.raises(
        LocalFault, match=rf"nothing was changed: .*config.yaml:1\d: .*{cause}.*FAILOVER_CONFIG"
    ):
        logout()
    assert client.read_text() == before


def test_a_full_disk_leaves_the_file_and_no_draft(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(descriptor: int) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    (file := tmp_path / "fleet.yaml").write_text("before")
    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(OSError, match=r"No space left on device: .*/fleet.yaml"):
        write_atomically(file, "after")
    assert {path: path.read_text() for path in tmp_path.iterdir()} == {file: "before"}


def test_join_changes_only_the_cluster_s_fields() -> None:
    before = f"{FLEET}---\n{CLUSTER.replace('east}', 'east, labels: {a: b}}')}# the end\n"
    document = yaml.safe_load(CLUSTER) | {"spec": {"region": "no", "endpoint": {"ipv4": ["192.0.2.1"]}}}
    assert document_text(before, document, None) == before.replace(
        "'one'  # why\n", "'no'  # why\n  endpoint: {ipv4: [192.0.2.1]}\n"
    )
    assert document_text(FLEET, document, None).startswith(f"{FLEET}---\n")


def test_unjoin_deletes_no_other_document(tmp_path: Path) -> None:
    (file := tmp_path / "cluster-west.yaml").write_text(FLEET)
    with pytest.raises(Stop) as refusal:
        unjoin(Place(state=tmp_path / "state", policies=tmp_path), "west", UnjoinOptions())
    assert "holds more than the Cluster west" in refusal.value.sentence
    assert file.read_text() == FLEET


def test_a_user_s_second_token_changes_one_line(tmp_path: Path) -> None:
    digest = "ab" * 32
    user = f"apiVersion: failover/v1alpha1\nkind: User\nmetadata: {{name: ci}}\nspec:\n  tokenSHA256: {digest}  # ours\n"
    (file := tmp_path / "fleet.yaml").write_text(before := f"{FLEET}---\n{user}  role: viewer\n")
    place, out = Place(state=tmp_path, policies=tmp_path), tmp_path / "ci.config"
    add_user(
        place,
        "ci",
        role=None,
        controllers=[URL],
        ca_file=None,
        applications=[],
        expires="",
        rotate=True,
        out=out,
    )
    old, new = load(tmp_path).policy.users[0].token_sha256
    assert file.read_text() == before.replace(digest, f"[{old}, {new}]")


def test_a_refreshed_token_changes_only_its_user(tmp_path: Path) -> None:
    entry = "- name: {}\n  user:\n    auth-provider:\n      name: oidc\n      config:\n        refresh-token: old\n"
    text = f"# mine\nusers:\n{entry.format('other')}{entry.format('me')}---\nkept: true\n"
    (file := tmp_path / "kubeconfig").write_text(text)
    update_auth_provider(
        load_kubeconfig([str(file)]).entry("user", "me"), {"refresh-token": "a", "id-token": "b"}
    )
    assert file.read_text() == text.replace("old\n---", "a\n        id-token: b\n---")


def test_install_print_leaves_a_values_file_that_it_did_not_write(tmp_path):
    own = tmp_path / "west" / "values.yaml"
    own.parent.mkdir()
    own.write_text("replicas: 3  # ours\n")
    layout = SimpleNamespace(sites=[SimpleNamespace(name="east"), SimpleNamespace(name="west")])
    with pytest.raises(Stop, match="was not written by --print"):
        print_values(layout, tmp_path)
    assert own.read_text() == "replicas: 3  # ours\n"
    assert not (tmp_path / "east").exists()
