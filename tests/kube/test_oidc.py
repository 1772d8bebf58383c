"""A person's `auth-provider: oidc` works as for kubectl, and stays out of the controller."""

import asyncio
import base64
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import trustme
import yaml

from failover.cli.directories import own_kubeconfig
from failover.cli.install.files import flatten_kubeconfig
from failover.controller.clock import SystemClock
from failover.kube.connection import oidc
from failover.kube.connection.credentials import Credentials
from failover.kube.connection.kubeconfig import read_config
from failover.kube.joining.owner import owners_config
from failover.model.errors import LocalFault
from failover.model.policy import ClusterAccess
from tests.cli.running import failover
from tests.kube.issuer import CLIENT, DISCOVERY, Issuer, issuing
from tests.servers.kubernetes.controlplane import START_TIMEOUT_S, ControlPlane, running
from tests.servers.process import wait_until

CA_DATA = "idp-certificate-authority-data"
EXPIRED = -60


@pytest.fixture
def issuer() -> Iterator[Issuer]:
    with issuing() as made:
        yield made


def write(folder: Path, login: dict[str, str], cluster: Any = None, **user: Any) -> Path:
    """A kubeconfig with the context `east`. Empty fields of the login are left out."""
    provider = {"name": "oidc", "config": {key: value for key, value in login.items() if value}}
    document = {
        "clusters": [{"name": "east", "cluster": cluster or {"server": "https://127.0.0.1:1"}}],
        "users": [{"name": "ada", "user": {"auth-provider": provider, **user}}],
        "contexts": [{"name": "east", "context": {"cluster": "east", "user": "ada"}}],
        "current-context": "east",
    }
    file = folder / "config"
    file.touch(mode=0o600)
    file.write_text(f"# mine\n{yaml.safe_dump(document)}")
    return file


def saved(file: Path) -> dict[str, str]:
    return dict(yaml.safe_load(file.read_text())["users"][0]["user"]["auth-provider"]["config"])


async def sent(kubeconfig: Path | str) -> str:
    """The token that a request would carry."""
    identity = await Credentials(owners_config(str(kubeconfig), "east"), SystemClock()).identity()
    return dict(identity.headers)["Authorization"].removeprefix("Bearer ")


async def failure(file: Path) -> str:
    """The sentence of a refresh that fails. It holds no secret, and the file stays."""
    before, login = file.read_bytes(), saved(file)
    with pytest.raises(LocalFault) as caught:
        await sent(file)
    assert file.read_bytes() == before
    assert not [key for key in ("id-token", "refresh-token") if login.get(key, "\0") in str(caught.value)]
    return str(caught.value)


async def test_a_valid_token_is_used_as_it_is(issuer: Issuer, tmp_path: Path) -> None:
    login = issuer.login(240)
    assert await sent(write(tmp_path, login)) == login["id-token"]
    assert await sent(write(tmp_path, issuer.login(EXPIRED), token="fixed")) == "fixed"
    assert issuer.asked == []


@pytest.mark.parametrize("rotates", [True, False])
async def test_new_tokens_go_into_the_file_of_the_user_and_nothing_else_changes(
    issuer: Issuer, tmp_path: Path, rotates: bool
) -> None:
    issuer.rotates, login = rotates, issuer.login(EXPIRED)
    file, first, link = write(tmp_path, login), tmp_path / "first", tmp_path / "link"
    first.write_text("current-context: east\n")
    link.symlink_to(file)
    before = file.read_text()
    token = await sent(f"{first}:{link}")
    assert token != login["id-token"]
    assert file.read_text() == before.replace(login["id-token"], token).replace(
        login["refresh-token"], issuer.refresh_token
    )
    assert (first.read_text(), file.stat().st_mode & 0o777) == ("current-context: east\n", 0o600)


async def test_a_new_refresh_token_is_saved_even_without_an_id_token(issuer: Issuer, tmp_path: Path) -> None:
    issuer.answers["/token"] = (200, {"access_token": "x", "refresh_token": "rotated"})
    file = write(tmp_path, issuer.login(EXPIRED))
    with pytest.raises(LocalFault, match="no id_token"):
        await sent(file)
    assert saved(file)["refresh-token"] == "rotated"


@pytest.mark.parametrize("listed", [":config", "config:", "first::config", "empty:missing:first:config:"])
async def test_empty_entries_of_the_variable_count_for_nothing(
    issuer: Issuer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, listed: str
) -> None:
    file = write(tmp_path, issuer.login(240))
    (tmp_path / "first").write_text("current-context: east\n")
    (tmp_path / "empty").touch()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", listed)
    assert await sent(own_kubeconfig("")) == saved(file)["id-token"]


@pytest.mark.parametrize("secret_in", ["header", "form"])
async def test_a_login_without_an_id_token_gets_one(issuer: Issuer, tmp_path: Path, secret_in: str) -> None:
    issuer.secret_in = secret_in
    login = issuer.login(EXPIRED) | {"id-token": "", "client-secret": "hush"}
    file = write(tmp_path, login)
    token = await sent(file)
    assert saved(file) == login | {"id-token": token, "refresh-token": issuer.refresh_token}


async def test_clusters_that_share_a_user_refresh_once(issuer: Issuer, tmp_path: Path) -> None:
    file = write(tmp_path, issuer.login(EXPIRED))
    assert len(set(await asyncio.gather(*(sent(file) for _ in range(4))))) == 1
    assert issuer.asked.count("/token") == 1


def test_a_long_command_refreshes_with_the_token_that_helm_has_left(issuer: Issuer, tmp_path: Path) -> None:
    user = owners_config(str(write(tmp_path, issuer.login(60))), "east").oidc
    assert user is not None
    first = oidc.oidc_credential(user, 0.0)
    issuer.refresh_token = "rotated-by-helm"
    file = write(tmp_path, issuer.login(60))
    assert oidc.oidc_credential(user, first.ends + 600).token == saved(file)["id-token"]
    assert saved(file)["refresh-token"] == issuer.refresh_token != "rotated-by-helm"


@pytest.mark.parametrize("named_by", ["path", "relative path", "SSL_CERT_FILE", "SSL_CERT_DIR"])
async def test_the_issuers_ca_may_be_a_file_or_the_systems(
    issuer: Issuer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, named_by: str
) -> None:
    ca = tmp_path / "0123abcd.0"
    issuer.ca.cert_pem.write_to_path(ca)
    if named_by.startswith("SSL"):
        monkeypatch.setenv(named_by, str(ca if named_by == "SSL_CERT_FILE" else tmp_path))
    named = {"path": str(ca), "relative path": ca.name}.get(named_by, "")
    file = write(tmp_path, issuer.login(EXPIRED) | {CA_DATA: "", "idp-certificate-authority": named})
    assert await sent(file) == saved(file)["id-token"]


@pytest.mark.parametrize("has_ca", [True, False])
async def test_an_untrusted_issuer_gets_no_request(issuer: Issuer, tmp_path: Path, has_ca: bool) -> None:
    other = base64.b64encode(trustme.CA().cert_pem.bytes()).decode() if has_ca else ""
    sentence = await failure(write(tmp_path, issuer.login(EXPIRED) | {CA_DATA: other}))
    assert "certificate is not trusted" in sentence
    assert issuer.asked == []


async def test_an_untrusted_token_endpoint_gets_no_request(issuer: Issuer, tmp_path: Path) -> None:
    with issuing() as other:
        issuer.answers[DISCOVERY] = (200, {"token_endpoint": f"{other.url}/token"})
        assert "certificate is not trusted" in await failure(write(tmp_path, issuer.login(EXPIRED)))
        assert other.asked == []


@pytest.mark.parametrize(
    ("login", "answers", "cause"),
    [
        ({"refresh-token": "an-old-one"}, {}, "(invalid_grant: … is spent); log in again"),
        ({"refresh-token": ""}, {}, "no refresh-token"),
        ({"id-token": "opaque"}, {}, "is not a JSON Web Token"),
        ({"idp-issuer-url": "http://127.0.0.1:1"}, {}, "not an https address"),
        ({"idp-issuer-url": "https://127.0.0.1:1"}, {}, "cannot be reached: Connection refused"),
        ({CA_DATA: "", "idp-certificate-authority": "none.pem"}, {}, "none.pem: No such file"),
        ({}, {DISCOVERY: (404, {})}, "issuer answers 404"),
        ({}, {DISCOVERY: (200, {})}, "has no token_endpoint"),
        ({}, {DISCOVERY: (200, {"token_endpoint": "http://127.0.0.1:1"})}, "not an https address"),
        ({}, {"/token": (400, {"error": "invalid_request"})}, "(invalid_request)"),
        ({}, {"/token": (200, {"access_token": "x"})}, "with no id_token"),
        ({}, {"/token": (503, "<html>")}, "answers 503"),
        ({"client-secret": "old"}, {"/token": (401, {"error": "invalid_client"})}, "check client-id"),
    ],
)
async def test_a_failure_names_its_cause(
    issuer: Issuer, tmp_path: Path, login: dict[str, str], answers: dict[str, Any], cause: str
) -> None:
    issuer.answers = answers
    assert cause in await failure(write(tmp_path, issuer.login(EXPIRED) | login))


async def test_a_silent_issuer_is_given_up(
    issuer: Issuer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(oidc, "TIMEOUT_S", 0.1)
    issuer.awake.clear()
    assert "no answer within" in await failure(write(tmp_path, issuer.login(EXPIRED)))


def test_unverified_tls_stays_refused(issuer: Issuer, tmp_path: Path) -> None:
    cluster = {"server": "https://127.0.0.1:1", "insecure-skip-tls-verify": True}
    with pytest.raises(LocalFault, match="insecure-skip-tls-verify is not allowed"):
        owners_config(str(write(tmp_path, issuer.login(60), cluster)), "east")


def test_a_controller_refuses_the_login_and_never_gets_its_tokens(issuer: Issuer, tmp_path: Path) -> None:
    file = write(tmp_path, issuer.login(60))
    with pytest.raises(LocalFault, match=r"auth-provider 'oidc' .*`failover join CONTEXT`"):
        read_config("east", ClusterAccess(kubeconfig=str(file)))
    assert json.loads(flatten_kubeconfig(file))["users"][0]["user"] == {"auth-provider": {"name": "oidc"}}


@pytest.mark.usefixtures("kubernetes_tier")
def test_kubectl_goes_on_after_a_real_cluster_has_joined(
    issuer: Issuer, kubectl: str, tmp_path: Path
) -> None:
    issuer.ca.cert_pem.write_to_path(ca := tmp_path / "issuer.pem")
    flags = [f"--oidc-issuer-url={issuer.url}", f"--oidc-client-id={CLIENT}", f"--oidc-ca-file={ca}"]
    plane = ControlPlane("east", tmp_path / "east", api_server_flags=[*flags, "--oidc-groups-claim=groups"])
    with running([plane]):
        wait_until(
            lambda: plane.client(issuer.id_token(60)).request("GET", "/api")[0] == 200,
            what="an API server that has read the issuer's keys",
            timeout_s=START_TIMEOUT_S,
            processes=plane.processes,
        )
        cluster = json.loads(plane.kubeconfig().read_text())["clusters"][0]["cluster"]
        file, state, policies = (
            write(tmp_path, issuer.login(EXPIRED), cluster),
            tmp_path / "s",
            tmp_path / "p",
        )
        done = failover(
            "init", "east", "--region", "east", "--kubeconfig", str(file), state=state, policies=policies
        )
        assert done.returncode == 0, done.stderr
        login = saved(file)
        written = "".join(one.read_text() for top in (state, policies) for one in top.rglob("*.yaml"))
        assert "token:" in written
        for key in ("id-token", "refresh-token"):
            assert login[key] not in written + done.stdout + done.stderr

        file.write_text(file.read_text().replace(login["id-token"], issuer.id_token(EXPIRED)))
        command = [kubectl, "--kubeconfig", str(file), "auth", "whoami"]
        said = subprocess.run(
            command, capture_output=True, text=True, env={"HOME": str(tmp_path)}, check=False
        )
        assert f"{issuer.url}#ada" in said.stdout, said.stderr
        assert issuer.asked.count("/token") == 2
        assert asyncio.run(sent(file)) == saved(file)["id-token"]


@pytest.mark.parametrize("exempt", ["localhost", "127.0.0.1"])
async def test_the_proxy_is_skipped_only_for_an_exempt_issuer(
    issuer: Issuer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, exempt: str
) -> None:
    tunnels = []

    async def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        tunnels.append(await reader.readuntil(b"\r\n\r\n"))
        writer.write(b"HTTP/1.1 403 Forbidden\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(refuse, "127.0.0.1", 0) as proxy:
        monkeypatch.setenv("https_proxy", f"http://127.0.0.1:{proxy.sockets[0].getsockname()[1]}")
        monkeypatch.setenv("no_proxy", exempt)
        file = write(tmp_path, issuer.login(EXPIRED))
        if exempt == "localhost":
            assert "403" in await failure(file)
            assert (len(tunnels), issuer.asked) == (1, [])
        else:
            assert await sent(file) == saved(file)["id-token"]
            assert not tunnels
