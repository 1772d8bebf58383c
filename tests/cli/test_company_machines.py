"""The client behind a proxy, and in a pipeline that has environment variables and no client file."""

import asyncio
import json
import os
import re
import sys
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest

from failover.cli import exit_codes as exits
from failover.cli.client import remote
from failover.cli.client.client_file import ClientContext
from failover.cli.client.proxy import proxy_for
from failover.cli.directories import place_of
from failover.cli.exit_codes import Stop
from failover.cli.main import run_command
from failover.rendering import releases
from failover.rendering.commands import environment_of
from tests.kube.kubectl.recorder import World, world
from tests.probes.servers import HOST, Authority, closed_port, raw

URL, TOKEN = "https://api.ocp.example.com:7443", "the-token"
"""Only the tests' proxy gets this name, and it leads every name to the tests' server."""
CONTEXT = ClientContext(name="production", controllers=(URL,), token=TOKEN)


@pytest.fixture(autouse=True)
def plain_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(remote, "FIRST_CONTACT_S", 0.0)


@pytest.fixture
async def servers() -> AsyncIterator[World]:
    async with world() as found:
        yield found


def export(monkeypatch: pytest.MonkeyPatch, **changes: str | None) -> None:
    variables = {
        "CONTROLLERS": f"https://{HOST}:{closed_port()}",
        "CA": Authority().pem,
        "TOKEN": TOKEN,
        **changes,
    }
    for name, value in variables.items():
        if value is not None:
            monkeypatch.setenv(f"FAILOVER_{name}", value)


async def failure_of(context: ClientContext) -> str:
    with pytest.raises(Stop) as stop:
        await asyncio.to_thread(lambda: remote.Remote(context).hello)
    return stop.value.sentence


@pytest.mark.parametrize("variable", ["HTTPS_PROXY", "https_proxy"])
async def test_status_goes_through_the_proxy_with_the_token_of_the_environment(
    servers: World, monkeypatch: pytest.MonkeyPatch, variable: str
) -> None:
    monkeypatch.setenv(variable, f"http://carol:p%40ss@{HOST}:{servers.http_proxy}")
    export(monkeypatch, CONTROLLERS=URL, CA=servers.ca.cert_pem.bytes().decode(), TOKEN=f"{TOKEN}\n")
    monkeypatch.setattr(sys, "argv", ["failover", "status"])
    await asyncio.to_thread(run_command, "failover")
    ((seen, *_),) = servers.seen.values()
    assert seen.way == "http api.ocp.example.com:7443 as carol:p@ss"
    assert seen.identity == (("authorization", f"Bearer {TOKEN}"),)


async def test_a_certificate_is_verified_behind_the_proxy(
    servers: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HTTPS_PROXY", f"{HOST}:{servers.http_proxy}")
    told = await failure_of(replace(CONTEXT, ca=Authority().pem))
    assert f"through the proxy {HOST}:{servers.http_proxy}: its certificate is not trusted" in told
    assert not servers.seen


@pytest.mark.parametrize(
    ("answer", "words"),
    [
        (b"HTTP/1.1 407 hunter2", "needs a valid user and password"),
        (b"HTTP/1.1 403 Forbidden", "does not allow CONNECT"),
        (b"HTTP/1.1 502 Bad Gateway", "cannot reach the controller"),
        (b"hunter2", "gave no HTTP answer"),
    ],
)
async def test_a_refusal_names_the_proxy_without_its_credentials(
    monkeypatch: pytest.MonkeyPatch, answer: bytes, words: str
) -> None:
    requests = []

    async def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        requests.append((await reader.readuntil(b"\r\n\r\n")).decode())
        writer.write(answer + b"\r\n\r\n")
        writer.close()

    async with raw(refuse) as port:
        monkeypatch.setenv("HTTPS_PROXY", f"http://carol:hunter2@{HOST}:{port}")
        told = await failure_of(replace(CONTEXT, controllers=("https://[2001:db8::5]",)))
    assert f"the proxy {HOST}:{port} {words}" in told
    assert "carol" not in told
    assert "hunter2" not in told
    assert requests[0].startswith("CONNECT [2001:db8::5]:443 HTTP/1.1\r\n")
    assert TOKEN not in requests[0]


async def test_a_dead_proxy_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    address = f"{HOST}:{closed_port()}"
    monkeypatch.setenv("HTTPS_PROXY", f"carol:hunter2@{address}")
    assert re.search(
        rf"proxy {re.escape(address)} .*HTTPS_PROXY.* cannot be reached", await failure_of(CONTEXT)
    )


@pytest.mark.parametrize(
    "value", ["http://carol:12/3@proxy", "http://carol:x", "socks5://carol@proxy", "http://[carol"]
)
def test_a_malformed_proxy_is_not_quoted(monkeypatch: pytest.MonkeyPatch, value: str) -> None:
    monkeypatch.setenv("HTTPS_PROXY", value)
    with pytest.raises(Stop) as stop:
        proxy_for(URL)
    assert "HTTPS_PROXY must have the form" in stop.value.sentence
    assert "carol" not in stop.value.sentence


def test_no_proxy_and_loopback_bypass_the_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HTTPS_PROXY", "proxy:3128")
    monkeypatch.setenv("no_proxy", "192.0.2.0/24, .example.com:7443")
    assert not any(map(proxy_for, (URL, "https://192.0.2.7:1", "https://localhost:1", "https://[::1]:1")))
    assert proxy_for(URL.replace("7443", "443"))


def test_the_environment_gives_a_whole_context(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    (file := tmp_path / "ca.pem").write_text("pem")
    monkeypatch.setenv("FAILOVER_CA_FILE", str(file))
    assert place_of(None).remote is None, "a vantage's machine has this variable"
    export(
        monkeypatch,
        CONTROLLERS="https://a:1, https://b:1\nhttps://c:1",
        CA=None,
        FLEET="shop",
        STATE=str(tmp_path),
    )
    found = place_of(None).remote
    assert found is not None
    assert found.controllers == ("https://a:1", "https://b:1", "https://c:1")
    assert (found.ca, found.token, found.fleet) == ("pem", TOKEN, "shop")
    assert place_of(tmp_path).remote is None, "--state always means this machine"

    (config := tmp_path / "config").touch(mode=0o600)
    config.write_text(
        json.dumps({"contexts": [{"name": "production", "controllers": [URL], "token": TOKEN}]})
    )
    export(monkeypatch, CONFIG=str(config), CONTEXT="production")
    assert place_of(None).remote == CONTEXT


@pytest.mark.parametrize("command", ["status", "pause"])
@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"CONTROLLERS": "", "CA": "", "TOKEN": ""}, "$FAILOVER_TOKEN is empty"),
        ({"CONTROLLERS": None}, "$FAILOVER_CONTROLLERS is not set"),
        ({"TOKEN": None}, "$FAILOVER_TOKEN is not set"),
        ({"FLEET": ""}, "$FAILOVER_FLEET is empty"),
        ({"CA": None}, "exactly one of"),
        ({"CA_FILE": "ca.pem"}, "exactly one of"),
        ({"CA": None, "CA_FILE": TOKEN}, "cannot be read"),
        ({"CA": None, "CA_FILE": os.devnull}, "is empty"),
        ({"CONTROLLERS": TOKEN}, "must list addresses"),
        ({"CONTROLLERS": ","}, "must list addresses"),
        ({"TOKEN": f"Bearer {TOKEN}"}, "without spaces"),
        ({"CONFIG": "config"}, "are both set"),
    ],
)
def test_an_incomplete_environment_is_an_error(
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    tmp_path: Path,
    command: str,
    changes: dict[str, str | None],
    words: str,
) -> None:
    export(monkeypatch, STATE=str(tmp_path), **changes)
    monkeypatch.setattr(sys, "argv", ["failover", command])
    assert run_command("failover") == exits.USAGE
    told = " ".join(capsys.readouterr().err.split())
    assert words in told
    assert TOKEN not in told
    assert not list(tmp_path.iterdir())


def test_no_renderer_sees_the_token(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    export(monkeypatch)
    assert TOKEN not in environment_of("UTC").values()
    (helm := tmp_path / "helm").write_text('#!/bin/sh\necho "token: $FAILOVER_TOKEN"\n')
    helm.chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert releases.render_chart({}).strip() == "token:"
