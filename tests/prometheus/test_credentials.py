"""Tenant headers, client certificates, Amazon's signature and Google's token, from the policy to a server on loopback."""

import hashlib
import hmac
import json
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest
import trustme
from aiohttp import test_utils, web
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from failover.cli.install.files import gather
from failover.controller.clock import SystemClock
from failover.model.errors import LocalFault, PolicyError, TargetError
from failover.model.traffic import CloudIdentity, Prometheus
from failover.policy import load
from failover.prometheus.client import PrometheusClient
from tests.policy.test_metrics import SHARED, write_policy
from tests.prometheus.test_client import answer

QUERY = 'sum(rate(requests{code=~"5..|499", path="/a b+c~*"}[1m]))'


def secret(folder: Path, name: str, text: str) -> str:
    (folder / name).write_text(text)
    (folder / name).chmod(0o600)
    return name


@asynccontextmanager
async def server(handle: Any, tls: ssl.SSLContext | None = None) -> AsyncIterator[str]:
    running = test_utils.RawTestServer(handle)
    await running.start_server(ssl=tls)
    try:
        yield f"{'https' if tls else 'http'}://127.0.0.1:{running.port}"
    finally:
        await running.close()


async def ask(folder: Path, times: int = 1, **fields: Any) -> None:
    source = load(write_policy(folder, SHARED | fields)).policy.fleet.clusters[0].prometheus
    client = PrometheusClient(SystemClock())
    try:
        for _ in range(times):
            assert await client.query(source, QUERY)
    finally:
        await client.close()


async def test_headers_are_sent_and_a_secret_one_reaches_no_error(tmp_path: Path) -> None:
    async def handle(request: web.BaseRequest) -> web.Response:
        if request.headers["X-Scope-OrgID"] == "shop":
            return web.Response(text=answer())
        return web.json_response(
            {"error": f"{request.headers['X-Scope-OrgID']} with {request.headers['X-Key']}"}, status=400
        )

    key = {"name": "X-Key", "valueFile": secret(tmp_path, "key", "s3cret\r\n")}
    async with server(handle) as url:
        await ask(tmp_path, url=url, headers=[{"name": "X-Scope-OrgID", "value": "shop"}, key])
        with pytest.raises(TargetError, match=r"other with …$"):
            await ask(tmp_path, url=url, headers=[{"name": "X-Scope-OrgID", "value": "other"}, key])


async def test_a_client_certificate(tmp_path: Path) -> None:
    async def handle(request: web.BaseRequest) -> web.Response:
        return web.Response(text=answer())

    authority, tls = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(tls)
    authority.configure_trust(tls)
    tls.verify_mode = ssl.CERT_REQUIRED
    ca = secret(tmp_path, "ca.pem", authority.cert_pem.bytes().decode())
    own = secret(
        tmp_path, "own.pem", authority.issue_cert("failover").private_key_and_cert_chain_pem.bytes().decode()
    )
    async with server(handle, tls) as url:
        await ask(tmp_path, url=url, caFile=ca, clientCertFile=own)
        with pytest.raises(TargetError, match="clientCertFile"):
            await ask(tmp_path, url=url, caFile=ca)


def amazons_signature(request: web.BaseRequest, key: str) -> str:
    """By Amazon's description, from the request as it arrived."""
    parts = dict(
        part.strip().split("=") for part in request.headers["Authorization"].partition(" ")[2].split(",")
    )
    scope, names = parts["Credential"].partition("/")[2], parts["SignedHeaders"]
    query = "&".join(f"{name}={quote(value, safe='-_.~')}" for name, value in sorted(request.query.items()))
    headers = "".join(f"{name}:{request.headers[name]}\n" for name in names.split(";"))
    canonical = "\n".join(("GET", request.path, query, headers, names, hashlib.sha256().hexdigest()))
    text = f"AWS4-HMAC-SHA256\n{request.headers['X-Amz-Date']}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"
    signed = f"AWS4{key}".encode()
    for word in (*scope.split("/"), text):
        signed = hmac.digest(signed, word.encode(), "sha256")
    return signed.hex()


async def test_amazons_signature_covers_the_request_as_it_arrives(tmp_path: Path) -> None:
    async def handle(request: web.BaseRequest) -> web.Response:
        header = request.headers["Authorization"]
        is_valid = header.endswith(amazons_signature(request, "right")) and "/eu-west-1/aps/" in header
        return web.Response(
            text=answer(), status=200 if is_valid and request.query["query"] == QUERY else 403
        )

    keys = "".join(
        f"[{name}]\naws_access_key_id = AKID\naws_secret_access_key = {name}\n" for name in ("right", "wrong")
    )
    sigv4 = {"region": "eu-west-1", "credentialsFile": secret(tmp_path, "aws", keys)}
    async with server(handle) as url:
        await ask(tmp_path, url=f"{url}/workspaces/ws-1", sigv4=sigv4 | {"profile": "right"})
        for profile, word in (("wrong", "403"), ("absent", "ProfileNotFound")):
            with pytest.raises(LocalFault, match=word):
                await ask(tmp_path, url=url, sigv4=sigv4 | {"profile": profile})


async def test_googles_token_is_fetched_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    received = []

    async def handle(request: web.BaseRequest) -> web.Response:
        received.append(request.headers.get("Authorization") or request.path)
        if request.path == "/token":
            return web.json_response({"access_token": "granted", "expires_in": 3600})
        return web.Response(text=answer())

    monkeypatch.setattr("failover.prometheus.client.FILES_KEPT_S", 0)
    key = rsa.generate_private_key(65537, 2048).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    async with server(handle) as url:
        account = {
            "type": "service_account",
            "client_email": "a@example.test",
            "private_key": key.decode(),
            "token_uri": f"{url}/token",
        }
        await ask(
            tmp_path,
            2,
            url=url,
            googleIam={"credentialsFile": secret(tmp_path, "google", json.dumps(account))},
        )
        for text in ("[]", "{}", "no JSON"):
            with pytest.raises(LocalFault, match="service account"):
                await ask(tmp_path, url=url, googleIam={"credentialsFile": secret(tmp_path, "google", text)})
    assert received == ["/token", "Bearer granted", "Bearer granted"]


async def test_the_controllers_own_google_token_goes_only_to_google(tmp_path: Path) -> None:
    url = "https://monitoring.googleapis.com.example.test"
    with pytest.raises(PolicyError, match="only Google"):
        load(write_policy(tmp_path, SHARED | {"url": url, "googleIam": {}}))
    with pytest.raises(LocalFault, match="only to"):
        await PrometheusClient(SystemClock()).query(
            Prometheus(url=url, identity=CloudIdentity(provider="google")), "up"
        )


def test_install_delivers_the_files_of_a_clusters_own_prometheus(tmp_path: Path) -> None:
    own = {
        "url": "https://east.example.test",
        "headers": [{"name": "X-Key", "valueFile": "key"}],
        "clientCertFile": "own.pem",
        "sigv4": {"region": "eu-west-1", "credentialsFile": "aws"},
    }
    write_policy(tmp_path, SHARED, own)
    for name in ("key", "own.pem", "aws", "kubeconfig"):
        secret(tmp_path / "clusters", name, "kind: Config")
    assert gather(load(tmp_path).policy, []).keys() == {"key", "own.pem", "aws", "kubeconfig"}


@pytest.mark.parametrize(
    ("fields", "word"),
    [
        ({"tokenFile": "token", "sigv4": {"region": "eu-west-1"}}, "both set the header"),
        ({"headers": [{"name": "Authorization", "value": "Bearer x"}]}, "valueFile"),
        ({"headers": [{"name": "Host", "value": "x"}]}, "sets itself"),
        ({"clientKeyFile": "key"}, "clientCertFile"),
        ({"url": "http://plain.example.test", "clientCertFile": "own.pem"}, "https://"),
    ],
)
def test_mistakes_are_refused(tmp_path: Path, fields: dict, word: str) -> None:
    with pytest.raises(PolicyError, match=word):
        load(write_policy(tmp_path, SHARED | fields))
