"""Reading kubeconfigs: unsafe settings are refused, and each error is one sentence."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.kube.connection.config import ClusterConfig
from failover.kube.connection.kubeconfig import read_config
from failover.model.errors import LocalFault
from failover.model.policy import ClusterAccess

PLUGIN = "/opt/bin/get-token"


def write(folder: Path, cluster: Any = None, user: Any = None, **top: Any) -> Path:
    config = {
        "clusters": [{"name": "c", "cluster": cluster or {"server": "https://192.0.2.1:6443"}}],
        "users": [{"name": "u", "user": user or {"token": "t"}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "current-context": "c",
    }
    path = folder / "kubeconfig.yaml"
    path.write_text(yaml.safe_dump(config | top))
    return path


def read(path: Path, *allowed: str, context: str = "") -> ClusterConfig:
    return read_config("c", ClusterAccess(kubeconfig=str(path), context=context, exec_allowed=allowed))


def test_a_file_that_is_missing_is_named(tmp_path: Path) -> None:
    with pytest.raises(LocalFault, match=r"nowhere\.yaml cannot be read"):
        read(tmp_path / "nowhere.yaml")


@pytest.mark.parametrize(
    "text",
    ["", "[1, 2]", "a: [", "\x00", "just words", "[" * 3000],
    ids=["empty", "list", "broken", "nul", "text", "deep"],
)
def test_a_file_that_is_no_kubeconfig(tmp_path: Path, text: str) -> None:
    path = tmp_path / "kubeconfig.yaml"
    path.write_text(text)
    with pytest.raises(LocalFault, match=r"kubeconfig"):
        read(path)


def test_a_dead_context_names_those_that_there_are(tmp_path: Path) -> None:
    with pytest.raises(LocalFault, match=r"no context 'prod' \(available: c\)"):
        read(write(tmp_path), context="prod")


def test_a_context_that_leads_nowhere(tmp_path: Path) -> None:
    contexts = [{"name": "c", "context": {"cluster": "gone", "user": "u"}}]
    with pytest.raises(LocalFault, match="no cluster 'gone'"):
        read(write(tmp_path, contexts=contexts))


@pytest.mark.parametrize("server", ["http://192.0.2.1", "192.0.2.1:6443", "https://", "https://a:b:c", "", 7])
def test_only_https(tmp_path: Path, server: Any) -> None:
    with pytest.raises(LocalFault, match=r"is not (an https address|a string)"):
        read(write(tmp_path, {"server": server}))


def test_tls_verification_cannot_be_switched_off(tmp_path: Path) -> None:
    with pytest.raises(LocalFault, match="insecure-skip-tls-verify is not allowed"):
        read(write(tmp_path, {"server": "https://192.0.2.1", "insecure-skip-tls-verify": True}))


@pytest.mark.parametrize(
    ("section", "words"),
    [
        ({"certificate-authority-data": "not base64!"}, "certificate-authority-data cannot be read"),
        ({"certificate-authority": "missing.crt"}, "certificate-authority cannot be read"),
    ],
)
def test_a_certificate_authority_that_cannot_be_read(
    tmp_path: Path, section: dict[str, str], words: str
) -> None:
    with pytest.raises(LocalFault, match=words):
        read(write(tmp_path, {"server": "https://192.0.2.1", **section}))


def test_a_client_certificate_that_is_none(tmp_path: Path) -> None:
    (tmp_path / "me.crt").write_text("-----BEGIN NOTHING-----")
    with pytest.raises(LocalFault, match=r"client-certificate cannot be used: .* not a PEM certificate"):
        read(write(tmp_path, user={"client-certificate": "me.crt", "client-key": "me.crt"}))


def test_files_lie_beside_the_kubeconfig_and_secrets_stay_out_of_repr(tmp_path: Path) -> None:
    found = read(write(tmp_path, user={"tokenFile": "token", "token": "very-secret"}))
    assert found.token_file == str(tmp_path / "token")
    assert "very-secret" not in repr(found)


SECRET = "abcdef.0123456789abcdef"


@pytest.mark.parametrize(
    "user",
    [
        "token: '{}",
        "token: *{}",
        "token: !{} x",
        'token: "{}\\n{}"',
        "token: {} {}",
        "password: [{}",
    ],
)
def test_no_message_quotes_a_secret(tmp_path: Path, user: str) -> None:
    path = write(tmp_path, user={"HERE": None})
    path.write_text(path.read_text().replace("HERE: null", user.replace("{}", SECRET)))
    with pytest.raises(LocalFault, match=r"kubeconfig\.yaml") as refused:
        read(path)
    assert SECRET not in str(refused.value)


# -- exec plugins ------------------------------------------------------------------------------------------------------

V1 = "client.authentication.k8s.io/v1"
NEVER = {"apiVersion": V1, "interactiveMode": "Never"}


@pytest.mark.parametrize("command", ["other-token", "/opt/bin/other", "../get-token", ""])
def test_only_plugins_that_the_policy_names_by_absolute_path_may_run(tmp_path: Path, command: str) -> None:
    user = {"exec": {"command": command} | NEVER}
    with pytest.raises(LocalFault, match=r"add its absolute path to the cluster's access\.execAllowed"):
        read(write(tmp_path, user=user), PLUGIN)


@pytest.mark.parametrize(
    "section",
    [{"env": [1]}, {"env": [{"name": "A"}]}, {"args": 7}, {"apiVersion": "v1alpha1"}, {"apiVersion": None}],
)
def test_a_plugin_section_that_makes_no_sense(tmp_path: Path, section: dict[str, Any]) -> None:
    user = {"exec": {"command": PLUGIN} | NEVER | section}
    with pytest.raises(LocalFault):
        read(write(tmp_path, user=user), PLUGIN)
