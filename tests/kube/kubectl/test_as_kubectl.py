"""For each kubeconfig we send what the real kubectl sends, or refuse it and name the field."""

import asyncio
import base64
import json
import textwrap
from collections.abc import Iterator
from pathlib import Path
from string import Template

import pytest
import trustme
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    PrivateFormat,
    load_pem_private_key,
)

from failover.controller.clock import SystemClock
from failover.kube.connection.kubeconfig import read_config
from failover.kube.connection.transport import Connection
from failover.model.errors import LocalFault
from failover.model.policy import ClusterAccess
from tests.kube.kubectl.cases import CASES, Case
from tests.kube.kubectl.recorder import World, world

AT_ONCE = 4
TOLD = r"""#!/bin/sh
case "$KUBERNETES_EXEC_INFO" in *v1beta1*) version=v1beta1;; *) version=v1;; esac
told=$(printf '{"args": "%s", "role": "%s", "info": %s}' "$*" "$AWS_ROLE_ARN" "$KUBERNETES_EXEC_INFO" | base64 | tr -d '\n')
printf '{"apiVersion": "client.authentication.k8s.io/%s", "kind": "ExecCredential", "status": {"token": "told.%s"}}' $version "$told"
"""
TELLING = ("aws", "gke-gcloud-auth-plugin", "kubelogin", "oci", "doctl", "tsh", "pinniped")


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """Where kubeconfigs, the files that they name, and plugins lie."""
    (tmp_path / "bin").mkdir()
    scripts = {
        **dict.fromkeys(TELLING, TOLD),
        "certify": '#!/bin/sh\ncat "$(dirname "$0")/credential.json"\n',
        "fails": "#!/bin/sh\necho Unable to locate credentials >&2\nexit 255\n",
        "forbidden": "#!/bin/sh\nexit 1\n",
    }
    for name, text in scripts.items():
        (tmp_path / "bin" / name).write_text(text)
        (tmp_path / "bin" / name).chmod(0o700)
    return tmp_path


def places(made: World, folder: Path) -> dict[str, str]:
    """What stands in the kubeconfigs instead of `$…`; writes the files that they name."""
    ec, rsa = (
        made.ca.issue_cert("ops@example.com", organization_name=kind.name, key_type=kind)
        for kind in (trustme.KeyType.ECDSA, trustme.KeyType.RSA)
    )
    ca, certificate, key = (
        made.ca.cert_pem.bytes(),
        ec.cert_chain_pems[0].bytes(),
        ec.private_key_pem.bytes(),
    )
    locked = load_pem_private_key(key, None).private_bytes(
        Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(b"secret")
    )
    broken = b"-----BEGIN CERTIFICATE-----\nTm8gY2VydGlmaWNhdGU=\n-----END CERTIFICATE-----\n"
    files = {
        "ca.crt": ca,
        "me.crt": certificate,
        "me.key": key,
        "token": b"from-file\n",
        "bundle.pem": "# Főtanúsítvány\n".encode("iso-8859-2") + broken + ca,
        "leaf.pem": made.own_pem,
    }
    for name, data in files.items():
        (folder / name).write_bytes(data)
    status = {"clientCertificateData": certificate.decode(), "clientKeyData": key.decode()}
    answer = {
        "apiVersion": "client.authentication.k8s.io/v1beta1",
        "kind": "ExecCredential",
        "status": status,
    }
    (folder / "bin" / "credential.json").write_text(json.dumps(answer))
    inline = {
        "ca": ca,
        "certificate": certificate,
        "key": key,
        "chain": certificate + ca,
        "rsa_certificate": rsa.cert_chain_pems[0].bytes(),
        "rsa_key": rsa.private_key_pem.bytes(),
        "locked_key": locked,
    }
    return {
        **{name: base64.b64encode(data).decode() for name, data in inline.items()},
        "ca_wrapped": "\n      ".join(textwrap.wrap(base64.b64encode(ca).decode(), 64)),
        "folder": str(folder),
        "server": f"https://127.0.0.1:{made.port}",
        "port": str(made.port),
        "http_proxy": f"http://127.0.0.1:{made.http_proxy}",
        "http_port": str(made.http_proxy),
        "https_proxy": f"https://127.0.0.1:{made.https_proxy}",
        "socks_proxy": f"socks5://127.0.0.1:{made.socks_proxy}",
        "socks_port": str(made.socks_proxy),
    }


def write(case: Case, folder: Path, values: dict[str, str]) -> str:
    """The file, or the list of files as in KUBECONFIG."""
    path = folder / f"{case.name}.yaml"
    path.write_bytes(case.save(Template(case.text()).substitute(values)))
    if not case.more:
        return str(path)
    (folder / "more.yaml").write_text(case.more)
    return f"{path}:{folder / 'none.yaml'}:{folder / 'more.yaml'}"


async def ask_as_kubectl(kubectl: str, case: Case, names: str, environment: dict[str, str]) -> str:
    """Let kubectl ask for its server's version; "" or the last thing that it said.

    `--raw` goes to the root of the server, whatever `server` says, so that a path needs the other command.
    """
    process = await asyncio.create_subprocess_exec(
        kubectl,
        *(("version",) if case.under else ("get", "--raw", f"/version?case=kubectl:{case.name}")),
        env=environment | {"KUBECONFIG": names},
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )
    _, errors = await process.communicate()
    return errors.decode().strip().rpartition("\n")[2] if process.returncode else ""


async def ask_ourselves(case: Case, names: str, allowed: tuple[str, ...]) -> str:
    """Ask as the controller does; "" or our refusal."""
    try:
        connection = Connection(
            read_config("c", ClusterAccess(kubeconfig=names, exec_allowed=allowed)), SystemClock()
        )
        try:
            await connection.request("GET", f"/version?case=ours:{case.name}")
        finally:
            await connection.close()
    except LocalFault as error:
        return str(error)
    return ""


async def test_we_send_what_kubectl_sends(
    kubectl: str, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    environment = {"PATH": f"{folder / 'bin'}:/usr/bin:/bin", "HOME": str(folder), "AWS_ROLE_ARN": "ours"}
    allowed = (*map(str, (folder / "bin").iterdir()), str(folder / "bin" / "none"))
    turns = asyncio.Semaphore(AT_ONCE)
    async with world() as made:
        values = places(made, folder)
        environment["HTTPS_PROXY"] = values["http_proxy"].removeprefix("http://")
        for name, value in environment.items():
            monkeypatch.setenv(name, value)

        async def differences(case: Case) -> list[str]:
            names = write(case, folder, values)
            async with turns:
                theirs = await ask_as_kubectl(kubectl, case, names, environment)
                ours = await ask_ourselves(case, names, allowed)
            return list(compare(case, made, theirs, ours))

        found = await asyncio.gather(*map(differences, CASES))
    if wrong := "\n".join(line for lines in found for line in lines):
        pytest.fail(wrong, pytrace=False)


def compare(case: Case, made: World, theirs: str, ours: str) -> Iterator[str]:
    """What is wrong, in lines."""
    if (case.refused not in ours) or bool(case.refused) != bool(ours):
        yield f"{case.name}: our refusal is {ours!r}"
    if bool(theirs) != (bool(case.refused) != case.differs):
        yield f"{case.name}: kubectl says {theirs!r}"
    sent = [
        set(made.seen.get(key, ()))
        for key in (f"{case.under}/version" if case.under else f"kubectl:{case.name}", f"ours:{case.name}")
    ]
    if not theirs and not ours and sent[0] != sent[1]:
        yield f"{case.name}: kubectl sends {sent[0]}, we send {sent[1]}"
