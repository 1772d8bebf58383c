"""`failover dashboard` as a process: who may read it, and what it makes of bad input."""

import json
import shutil
import sqlite3
import ssl
import subprocess
import sys
from base64 import b64encode
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path
from typing import Any

import pytest

from failover.cli import exit_codes as exits
from failover.dashboard.pages import runbook_page
from failover.dashboard.source import StoreSource
from failover.lab.certificates import write_certificates
from failover.status.table import TABLE, UNLISTED
from failover.store.schema import FILE_NAME
from tests.dashboard.fleets import status_of, store_status

DASHBOARD = (sys.executable, "-m", "failover", "dashboard")


@contextmanager
def serving(state: Path, *options: str) -> Iterator[int]:
    command = [*DASHBOARD, "--state", str(state), "--listen", "127.0.0.1:0", *options]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
        try:
            yield int(process.stderr.readline().rpartition(":")[2].strip("/\n"))
        finally:
            process.terminate()
        assert (process.wait(), process.stderr.read()) == (exits.DONE, "")


def ask(
    port: int, path: str = "/", method: str = "GET", *, tls: Any = None, **headers: str
) -> tuple[int, Any, str]:
    connection = HTTPSConnection("127.0.0.1", port, context=tls) if tls else HTTPConnection("127.0.0.1", port)
    with closing(connection):
        connection.request(
            method, path, headers={name.replace("_", "-"): value for name, value in headers.items()}
        )
        answer = connection.getresponse()
        return answer.status, answer.headers, answer.read().decode()


def test_it_only_reads_and_answers_only_for_loopback_names(tmp_path: Path) -> None:
    store_status(tmp_path, status_of(3))
    with serving(tmp_path) as port:
        status, headers, _ = ask(port)
        assert (status, headers["Content-Security-Policy"].split(";")[0]) == (200, "default-src 'none'")
        _, headers, _ = ask(port, "/runbooks/failback.md", "HEAD")
        assert ask(port, "/runbooks/failback.md", If_None_Match=headers["ETag"])[0] == 304
        assert [ask(port, method=one)[0] for one in ("POST", "PUT", "DELETE", "OPTIONS")] == [405] * 4
        assert ask(port, "/traffic/shop")[0] == 200
        hosts = ("localhost:1", "[::1]", "site.test", "localhost.site.test", "site.test@localhost", "")
        assert [ask(port, Host=one)[0] for one in hosts] == [200, 200, 403, 403, 403, 403]
        for path in (
            "/static/..%2Fserver.py",
            "/runbooks/..%2FREADME.md",
            "/runs/%3Cb%3E",
            "/traffic/%3Cb%3E",
            "/nothing/here",
        ):
            status, _, text = ask(port, path)
            assert (status, "<b>." in text) == (404, False), path


def test_any_other_address_needs_tls_and_a_password(tmp_path: Path) -> None:
    refused = subprocess.run(
        [*DASHBOARD, "--listen", "0.0.0.0:0"], capture_output=True, text=True, check=False
    )
    assert (refused.returncode, "needs --tls-cert, --tls-key and --password-file" in refused.stderr) == (
        exits.USAGE,
        True,
    )
    files, password = write_certificates(tmp_path, ["127.0.0.1"], []), tmp_path / "password"
    password.touch(mode=0o600)
    password.write_text("nächtliche Ruhe\r\n")
    tls = ssl.create_default_context(cafile=files.authority)
    with serving(
        tmp_path,
        "--tls-cert",
        str(files.certificate),
        "--tls-key",
        str(files.key),
        "--password-file",
        str(password),
    ) as port:
        logins = ("", "x:wrong", "anybody:nächtliche Ruhe")
        found = [
            ask(port, tls=tls, Host="page.test", Authorization=f"Basic {b64encode(one.encode()).decode()}")[0]
            for one in logins
        ]
        assert found == [401, 401, 200]


def test_markup_in_names_stays_text(tmp_path: Path) -> None:
    markup = "<img src=x onerror=alert(1)>'\\\"\\u202e"
    text = json.dumps(status_of(3))
    for name in ("north-1", "shop", "elsewhere", "evacu-"):
        text = text.replace(name, name + markup)
    store_status(tmp_path, json.loads(text))
    html = StoreSource(tmp_path).overview().html
    assert "Clients of shop&lt;img" in html
    assert "&lt;img" in html
    assert "<img" not in html
    assert "\u202e" not in html


def test_a_failing_application_comes_first_with_its_clusters_and_its_reason_as_text(tmp_path: Path) -> None:
    status = status_of(3)
    (shop,) = status["applications"]
    status["applications"].insert(
        0, shop | {"name": "blog", "service": "unverified", "service_reason": "HTTP 401"}
    )
    shop |= {"service": "failing", "service_reason": "its certificate is for <img src=x>"}
    for place, state in zip(shop["clusters"], ("failing", "serving", None), strict=True):
        place["service"] = state
    store_status(tmp_path, status)
    html = StoreSource(tmp_path).overview().html
    first, second = (one.partition("</td>")[0] for one in html.split('<td class="service">')[1:])
    assert "</svg> failing</div>" in first
    assert html.index('id="map-shop"') < html.index('title="north-1 failing"') < html.index('id="map-blog"')
    assert "its certificate is for &lt;img src=x&gt;" in first
    assert "</svg> unverified</div>" in second
    assert "HTTP 401" in second


def test_healthy_regions_of_a_large_fleet_fold_into_a_line_each(tmp_path: Path) -> None:
    store_status(tmp_path, status_of(1000))
    html = StoreSource(tmp_path).overview().html
    assert (html.count('<tr class="lost"'), html.count('<tr id="region-'), "20 clusters" in html) == (
        1,
        52,
        True,
    )


@pytest.mark.parametrize(
    "change",
    [{"schema": 2}, {"clusters": [{"name": "x"}]}, {"vantages": [{}]}, {"outlook": {"regions": [1]}}],
)
def test_a_status_of_another_version_gets_a_sentence(tmp_path: Path, change: dict[str, Any]) -> None:
    store_status(tmp_path, status_of(3) | change)
    assert "written by another version" in StoreSource(tmp_path).overview().html


def test_the_last_status_stays_in_grey_while_the_store_is_locked_or_gone(tmp_path: Path) -> None:
    store_status(tmp_path / "state", status_of(3))
    source = StoreSource(tmp_path / "state")
    assert "failover approve" in source.overview().html
    with closing(sqlite3.connect(tmp_path / "state" / FILE_NAME)) as other:
        other.execute("PRAGMA locking_mode = EXCLUSIVE")
        other.execute("BEGIN EXCLUSIVE")
        locked = source.overview().html
    shutil.rmtree(tmp_path / "state")
    for html, words in ((locked, "database is locked"), (source.overview().html, "does not exist")):
        assert [
            one in html for one in (words, '<body class="is-stale">', "north is DOWN", "failover approve")
        ] == [True, True, True, False]


def test_each_condition_has_its_runbook_on_the_page() -> None:
    for kind in (UNLISTED, *TABLE.values()):
        page = runbook_page(f"{kind.runbook}.md")
        assert (page.status, 'href="../docs' in page.html) == (200, False), kind
