"""Keycloak on loopback, from its makers' archive on Maven Central, with one realm and one person."""

import hashlib
import html
import json
import os
import re
import secrets
import shutil
import signal
import subprocess
import tarfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from urllib.parse import urljoin

import requests

from failover.lab.free_ports import free_ports

from .kubernetes.build import cache_folder

VERSION, SHA256 = "26.4.7", "aca60ab72ae4d67adc6b8fe7fca5e08d16a6bb5e4a4f2ebb54050e3f5503fd2b"
ARTIFACT = f"org.keycloak:keycloak-quarkus-dist:{VERSION}:tar.gz"
START_S = 600


def archive() -> Path:
    return cache_folder().parents[1] / "keycloak" / f"keycloak-quarkus-dist-{VERSION}.tar.gz"


def problem() -> str | None:
    if shutil.which("java") and archive().is_file():
        return None
    return "Keycloak needs `apt-get install maven`, which brings Java; `make test-long` then fetches it once into a cache."


def install() -> None:
    """Raises OSError or subprocess.SubprocessError."""
    if archive().is_file():
        return
    folder = archive().parent / "new"
    copy = ["dependency:copy", f"-Dartifact={ARTIFACT}", f"-DoutputDirectory={folder}"]
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["mvn", "--quiet", "--batch-mode", *copy], cwd=folder, check=True)
    if hashlib.sha256((folder / archive().name).read_bytes()).hexdigest() != SHA256:
        raise OSError(f"{ARTIFACT} does not have the pinned digest")
    (folder / archive().name).rename(archive())


class Keycloak:
    """The realm is set up as in docs/guides/sign-on.md. `tester` is in the group `/on-call`."""

    def __init__(self, folder: Path) -> None:
        (port,), self._password = free_ports(1), secrets.token_urlsafe()
        self.url, home = f"http://127.0.0.1:{port}/realms/company", folder / f"keycloak-{VERSION}"
        self._browser = requests.Session()
        self._browser.trust_env = False
        with tarfile.open(archive()) as packed:
            packed.extractall(folder)
        (home / "data/import").mkdir(parents=True)
        (home / "data/import/company.json").write_text(json.dumps(self._realm()))
        options = ("--http-host=127.0.0.1", f"--http-port={port}", "--cache=local", "--import-realm")
        with (folder / "keycloak.log").open("w") as log:
            self._process = subprocess.Popen(
                [home / "bin/kc.sh", "start-dev", *options], stdout=log, stderr=log, start_new_session=True
            )

    def _realm(self) -> dict[str, object]:
        groups = {
            "name": "groups",
            "protocol": "openid-connect",
            "protocolMapper": "oidc-group-membership-mapper",
            "config": {"claim.name": "groups", "id.token.claim": "true", "full.path": "true"},
        }
        attributes = {"oauth2.device.authorization.grant.enabled": "true"}
        client = {
            "clientId": "failover",
            "publicClient": True,
            "attributes": attributes,
            "protocolMappers": [groups],
        }
        person = {
            "username": "tester",
            "email": "tester@example.test",
            "firstName": "A",
            "lastName": "B",
            "enabled": True,
            "groups": ["/on-call"],
            "credentials": [{"type": "password", "value": self._password}],
        }
        return {
            "realm": "company",
            "enabled": True,
            "groups": [{"name": "on-call"}],
            "clients": [client],
            "users": [person],
        }

    def wait_until_ready(self) -> None:
        deadline = time.monotonic() + START_S
        while True:
            with suppress(requests.RequestException):
                if self._browser.get(f"{self.url}/.well-known/openid-configuration", timeout=30).ok:
                    return
            assert self._process.poll() is None, "Keycloak has ended; see keycloak.log"
            assert time.monotonic() < deadline, "Keycloak has not started; see keycloak.log"
            time.sleep(0.5)

    def confirm(self, link: str) -> None:
        """Does in the browser what `failover login` asks for."""
        page = self._visit(
            self._form_target(self._visit(link)), {"username": "tester", "password": self._password}
        )
        self._visit(
            self._form_target(page),
            {"accept": "Yes", "code": re.search(r'name="code" value="([^"]+)"', page)[1]},
        )

    def _form_target(self, page: str) -> str:
        return urljoin(self.url, html.unescape(re.search(r'<form[^>]*action="([^"]+)"', page)[1]))

    def _visit(self, url: str, form: dict[str, str] | None = None) -> str:
        """Follows redirects by hand, because Keycloak marks its cookies as secure."""
        while True:
            for cookie in self._browser.cookies:
                cookie.secure = False
            page = self._browser.request("POST" if form else "GET", url, data=form, allow_redirects=False)
            if not page.is_redirect:
                return page.text
            url, form = urljoin(url, page.headers["Location"]), None

    def kill(self) -> None:
        if self._process.poll() is None:
            os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()


@contextmanager
def running_keycloak(folder: Path) -> Iterator[Keycloak]:
    keycloak = Keycloak(folder)
    try:
        keycloak.wait_until_ready()
        yield keycloak
    finally:
        keycloak.kill()
