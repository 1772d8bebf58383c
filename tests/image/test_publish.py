"""The release workflow's publish.sh, against a real registry on loopback that requires TLS and a login.

Each image holds only the file `/platform`. skopeo and helm pull what the script has pushed.
"""

import json
import os
import shutil
import socket
import subprocess
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from failover.lab.free_ports import free_ports
from tests.servers.process import Process, wait_until

ROOT = Path(__file__).parents[2]
VERSION = yaml.safe_load((ROOT / "deploy/helm/Chart.yaml").read_text())["version"]
USER, PASSWORD = "releaser", "only-for-tests"
PASSWORD_BCRYPT = "$2b$04$T10c6TMP6wIJlPQPjtwaaeIIuueAM6PAGzJx5ZvpKdtFh6guhfNr."
BOTH = ("linux/amd64", "linux/arm64")

pytestmark = pytest.mark.usefixtures("registry_tier", "renderers")


def run(*command: str | Path, typed: str = "") -> str:
    return subprocess.run(command, input=typed, stdout=subprocess.PIPE, text=True, check=True).stdout


@dataclass(frozen=True, slots=True, kw_only=True)
class Registry:
    host: str
    folder: Path

    @property
    def image(self) -> str:
        return f"{self.host}/acme/failover:{VERSION}"

    @property
    def chart(self) -> str:
        return f"oci://{self.host}/acme/failover/charts/failover"

    def repositories(self) -> list[str]:
        """The repositories to which anything was sent, even a part of a blob."""
        stored = self.folder / "storage/docker/registry/v2/repositories"
        return sorted({str(path.parent.relative_to(stored)) for path in stored.rglob("_*")})

    def log_in(self) -> None:
        run("skopeo", "login", "--username", USER, "--password-stdin", self.host, typed=PASSWORD)


def is_listening(port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


@pytest.fixture
def registry(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Registry]:
    """An empty registry. Programs that the test starts trust its certificate, but are not logged in."""
    [port] = free_ports(1)
    host, certificate, key = f"127.0.0.1:{port}", tmp_path / "certificate.pem", tmp_path / "key.pem"
    run(
        *("openssl", "req", "-x509", "-noenc", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"),
        *("-subj", "/CN=registry", "-addext", "subjectAltName=IP:127.0.0.1"),
        *("-keyout", key, "-out", certificate),
    )
    (tmp_path / "htpasswd").write_text(f"{USER}:{PASSWORD_BCRYPT}\n")
    settings = {
        "version": 0.1,
        "storage": {"filesystem": {"rootdirectory": str(tmp_path / "storage")}},
        "http": {"addr": host, "tls": {"certificate": str(certificate), "key": str(key)}},
        "auth": {"htpasswd": {"realm": "tests", "path": "htpasswd"}},
    }
    (tmp_path / "registry.yaml").write_text(json.dumps(settings))
    # The server would take skopeo's variable as an override of its own `auth` section.
    monkeypatch.delenv("REGISTRY_AUTH_FILE", raising=False)
    server = Process("registry", ["docker-registry", "serve", "registry.yaml"], folder=tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
    monkeypatch.setenv("HOME", str(tmp_path))
    for variable in ("REGISTRY_AUTH_FILE", "HELM_REGISTRY_CONFIG"):
        monkeypatch.setenv(variable, str(tmp_path / "auth.json"))
    server.start()
    try:
        wait_until(lambda: is_listening(port), what="open port", timeout_s=60, processes=[server])
        yield Registry(host=host, folder=tmp_path)
    finally:
        server.kill()


def build_archives(folder: Path, *platforms: str) -> list[Path]:
    """Writes an archive for each platform, with the commands of build.sh and the workflow."""
    archives = []
    for number, platform in enumerate(platforms):
        work = folder / f"image-{number}"
        work.mkdir(parents=True)
        (work / "platform").write_text(platform)
        run("tar", "-C", work, "-cf", work / "rootfs.tar", "platform")
        image = f"{work}/layout:{VERSION}"
        system, architecture = platform.split("/")
        run("umoci", "init", "--layout", work / "layout")
        run("umoci", "new", "--image", image)
        run("umoci", "raw", "add-layer", "--image", image, work / "rootfs.tar")
        run("umoci", "config", "--image", image, "--os", system, "--architecture", architecture)
        run("umoci", "gc", "--layout", work / "layout")
        archives.append(work / "image.oci.tar")
        run("tar", "-C", work / "layout", "-cf", archives[-1], ".")
    return archives


def publish(
    registry: Registry, archives: list[Path], *, password: str = PASSWORD, chart: Path = ROOT / "deploy/helm"
) -> subprocess.CompletedProcess[str]:
    run("helm", "package", chart, "--destination", registry.folder)
    packaged = registry.folder / f"failover-{VERSION}.tgz"
    return subprocess.run(
        [ROOT / "deploy/image/publish.sh", f"{registry.host}/Acme/Failover", packaged, *archives],
        env=os.environ | {"REGISTRY_USER": USER, "REGISTRY_PASSWORD": password},
        capture_output=True,
        text=True,
        check=False,
    )


def pulled_platform(registry: Registry, architecture: str) -> str:
    """The content of `/platform` in the image that a node of this architecture gets."""
    folder = registry.folder / f"pulled-{architecture}"
    run("skopeo", "--override-arch", architecture, "copy", f"docker://{registry.image}", f"dir:{folder}")
    [layer] = json.loads((folder / "manifest.json").read_text())["layers"]
    with tarfile.open(folder / layer["digest"].removeprefix("sha256:")) as files:
        content = files.extractfile("platform")
        assert content is not None
        return content.read().decode()


def replace_push(patch: pytest.MonkeyPatch, folder: Path, program: str, *, exit_code: int) -> None:
    """Makes the program exit instead of pushing. All its other commands still run."""
    pattern = {"skopeo": r"copy*\ oci:*\ docker://*", "helm": "push*"}[program]
    wrapper = folder / "bin" / program
    wrapper.parent.mkdir()
    wrapper.write_text(
        f'#!/bin/sh\ncase "$*" in {pattern}) exit {exit_code};; esac\nexec "{shutil.which(program)}" "$@"\n'
    )
    wrapper.chmod(0o755)
    patch.setenv("PATH", str(wrapper.parent), prepend=os.pathsep)


def test_one_tag_serves_both_architectures_and_the_chart_names_it(registry: Registry, tmp_path: Path) -> None:
    outcome = publish(registry, build_archives(tmp_path, "linux/arm64", "linux/amd64"))

    assert outcome.returncode == 0, outcome.stderr
    assert outcome.stdout == f"image={registry.image}\nchart={registry.chart}:{VERSION}\n"
    assert PASSWORD not in outcome.stderr
    assert not (tmp_path / "auth.json").exists()
    assert registry.repositories() == ["acme/failover", "acme/failover/charts/failover"]

    registry.log_in()
    tags = json.loads(run("skopeo", "list-tags", f"docker://{registry.host}/acme/failover"))
    assert tags["Tags"] == [VERSION]
    index = json.loads(run("skopeo", "inspect", "--raw", f"docker://{registry.image}"))
    assert index["mediaType"] == "application/vnd.oci.image.index.v1+json"
    assert [manifest["platform"] for manifest in index["manifests"]] == [
        {"os": "linux", "architecture": "amd64"},
        {"os": "linux", "architecture": "arm64"},
    ]
    assert pulled_platform(registry, "amd64") == "linux/amd64"
    assert pulled_platform(registry, "arm64") == "linux/arm64"

    run("helm", "pull", registry.chart, "--version", VERSION, "--untar", "--untardir", tmp_path / "chart")
    pulled = tmp_path / "chart/failover"
    defaults = yaml.safe_load((ROOT / "deploy/helm/values.yaml").read_text())
    assert yaml.safe_load(run("helm", "show", "values", pulled)) == defaults | {"image": registry.image}
    assert f'image: "{registry.image}"' in run("helm", "template", "failover", pulled, "--namespace=failover")


@pytest.mark.parametrize(
    ("platforms", "reason"),
    [
        (["linux/amd64"], "The image for linux/arm64 is missing."),
        (["linux/arm64"], "The image for linux/amd64 is missing."),
        (["linux/amd64", "linux/amd64"], "is a second image for linux/amd64."),
        ([*BOTH, "linux/arm64"], "is a second image for linux/arm64."),
        (["linux/amd64", "freebsd/arm64"], "is for freebsd/arm64, which is not released."),
    ],
)
def test_wrong_platforms_are_refused_before_any_push(
    registry: Registry, tmp_path: Path, platforms: list[str], reason: str
) -> None:
    outcome = publish(registry, build_archives(tmp_path, *platforms))
    assert (outcome.returncode, outcome.stdout, registry.repositories()) == (1, "", [])
    assert reason in outcome.stderr


def test_a_truncated_archive_is_refused_before_any_push(registry: Registry, tmp_path: Path) -> None:
    archives = build_archives(tmp_path, *BOTH)
    os.truncate(archives[1], 2048)
    outcome = publish(registry, archives)
    assert (outcome.returncode, outcome.stdout, registry.repositories()) == (1, "", [])
    assert f"{archives[1]} is not a readable OCI archive." in outcome.stderr


def test_a_wrong_password_fails_the_run(registry: Registry, tmp_path: Path) -> None:
    outcome = publish(registry, build_archives(tmp_path, *BOTH), password="mistyped")
    assert (outcome.returncode, outcome.stdout, registry.repositories()) == (1, "", [])
    assert "invalid username/password" in outcome.stderr


def test_a_second_run_completes_a_failed_run_and_keeps_the_digest(registry: Registry, tmp_path: Path) -> None:
    archives = build_archives(tmp_path, *BOTH)
    with pytest.MonkeyPatch.context() as patch:
        replace_push(patch, tmp_path, "helm", exit_code=1)
        failed = publish(registry, archives)
    assert (failed.returncode, failed.stdout, registry.repositories()) == (1, "", ["acme/failover"])
    registry.log_in()
    index = run("skopeo", "inspect", "--raw", f"docker://{registry.image}")

    repeated = publish(registry, archives)

    assert repeated.returncode == 0, repeated.stderr
    assert run("skopeo", "inspect", "--raw", f"docker://{registry.image}") == index
    assert registry.image in run("helm", "show", "values", registry.chart, "--version", VERSION)


@pytest.mark.parametrize(("program", "artifact"), [("skopeo", "image"), ("helm", "chart")])
def test_reading_back_notices_a_push_that_left_the_old_content(
    registry: Registry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, program: str, artifact: str
) -> None:
    older_chart = shutil.copytree(ROOT / "deploy/helm", tmp_path / "older/chart")
    (older_chart / "README.md").write_text("An older build.\n")
    assert publish(registry, build_archives(tmp_path / "older", *BOTH), chart=older_chart).returncode == 0
    replace_push(monkeypatch, tmp_path, program, exit_code=0)

    outcome = publish(registry, build_archives(tmp_path, *BOTH))

    assert (outcome.returncode, outcome.stdout) == (1, "")
    assert f"The registry returns another {artifact}" in outcome.stderr
