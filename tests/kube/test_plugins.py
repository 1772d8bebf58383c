"""Credential plugins and token files: what they give, what they see, and how each failure is told."""

import asyncio
import json
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import trustme

from failover.controller.clock import SystemClock
from failover.kube.connection import plugins
from failover.kube.connection.config import ClusterConfig, ExecPlugin
from failover.kube.connection.credentials import Credentials
from failover.kube.connection.plugins import last_stderr_line, run_plugin
from failover.model.errors import LocalFault
from failover.model.time import Now

SECRET = "abcdef.0123456789abcdef"


async def authorization(made: Credentials) -> str:
    return dict((await made.identity()).headers)["Authorization"]


def script(folder: Path, text: str) -> ExecPlugin:
    path = folder / "plugin"
    path.write_text(f"#!{sys.executable}\n{text}\n")
    path.chmod(0o700)
    return ExecPlugin(command=str(path))


def credential(token: str, until: str = "2999-01-01T00:00:00Z") -> str:
    return f'print(\'{{"status": {{"token": "{token}", "expirationTimestamp": "{until}"}}}}\')'


async def test_a_plugin_gives_a_token_that_is_asked_for_once(tmp_path: Path) -> None:
    counted = tmp_path / "count"
    plugin = script(tmp_path, f"open({str(counted)!r}, 'a').write('x')\n" + credential("abc"))
    made = Credentials(ClusterConfig(name="c", server="https://x", plugin=plugin), SystemClock())
    for _ in range(3):
        assert await authorization(made) == "Bearer abc"
    assert counted.read_text() == "x"


class HandClock(SystemClock):
    """A clock that is moved by hand."""

    def __init__(self) -> None:
        self.at = Now(mono=0.0, wall=datetime(2026, 1, 1, tzinfo=UTC))

    def now(self) -> Now:
        return self.at

    def go(self, seconds: float) -> None:
        self.at = Now(mono=self.at.mono + seconds, wall=self.at.wall + timedelta(seconds=seconds))


async def test_a_plugin_is_asked_again_a_minute_before_its_token_ends(tmp_path: Path) -> None:
    clock, counted = HandClock(), tmp_path / "count"
    text = f"open({str(counted)!r}, 'a').write('x')\n" + credential("abc", "2026-01-01T01:00:00Z")
    made = Credentials(ClusterConfig(name="c", server="https://x", plugin=script(tmp_path, text)), clock)
    for passes, asked in ((0, "x"), (58 * 60, "x"), (61, "xx")):
        clock.go(passes)
        await made.identity()
        assert counted.read_text() == asked


async def test_a_token_file_that_is_rotated_is_read_again_after_half_a_minute(tmp_path: Path) -> None:
    clock, file = HandClock(), tmp_path / "token"
    made = Credentials(ClusterConfig(name="c", server="https://x", token_file=str(file)), clock)
    for passes, written, given in ((0, "old", "old"), (29, "new", "old"), (2, "new", "new")):
        clock.go(passes)
        file.write_text(written)
        assert await authorization(made) == f"Bearer {given}"


async def test_no_request_goes_without_a_token_while_another_one_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text("revoked")
    made = Credentials(ClusterConfig(name="c", server="https://x", token_file=str(file)), HandClock())
    waiting = asyncio.create_task(authorization(made))
    while not waiting.done():
        made.forget()
        await asyncio.sleep(0)
    assert waiting.result() == "Bearer revoked"


async def test_a_plugin_sees_the_environment_without_what_is_our_own(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AWS_ROLE_ARN", "arn:aws:iam::1:role/failover")
    monkeypatch.setenv("FAILOVER_STATE", "/var/lib/failover")
    monkeypatch.setenv("FAILOVER_TOKEN", "the-token")
    text = "import os\nassert 'AWS_ROLE_ARN' in os.environ and 'FAILOVER_' not in str(list(os.environ))\n"
    assert (await run_plugin(script(tmp_path, text + credential("abc")), "c", SystemClock())).token == "abc"


@pytest.mark.parametrize(
    ("said", "shown"),
    [
        (b"one\ntwo\n\n", "two"),
        (b"\x1b[31mexpired\x1b[0m\ttoken\r\n", "expired token"),
        (b"key wJalrXUtnFEMIK7MDENGbPxRfiCYEXAMPLEKEY1 of ops", "key wJal… of ops"),
        (b"password=hunter2hunter2", "password=hunt…"),
        (b"/var/lib/failover/.aws/credentials: no profile shop-production-europe", None),
        (b"arn:aws:iam::123456789012:role/ops may not sts:AssumeRole", None),
        (b"\xff\xfe", "\ufffd\ufffd"),
        (b"", ""),
    ],
)
def test_the_last_words_of_a_plugin_are_plain_text_without_secrets(said: bytes, shown: str | None) -> None:
    assert last_stderr_line(said.decode(errors="replace")) == (said.decode() if shown is None else shown)


async def test_a_plugin_that_gives_a_certificate(tmp_path: Path) -> None:
    made = trustme.CA().issue_cert("ops@example.com")
    status = {
        "clientCertificateData": made.cert_chain_pems[0].bytes().decode(),
        "clientKeyData": made.private_key_pem.bytes().decode(),
    }
    given = await run_plugin(
        script(tmp_path, f"print({json.dumps(json.dumps({'status': status}))})"), "c", SystemClock()
    )
    assert given.certificate_pem.startswith("-----BEGIN CERTIFICATE")
    assert given.ends < float("inf")


async def test_a_credential_serves_to_its_end_while_its_plugin_fails(tmp_path: Path) -> None:
    clock, plugin = HandClock(), script(tmp_path, credential("abc", "2026-01-01T01:00:00Z"))
    made = Credentials(ClusterConfig(name="c", server="https://x", plugin=plugin), clock)
    assert await authorization(made) == "Bearer abc"
    script(tmp_path, "import sys\nsys.exit('no network')")
    clock.go(3590)
    assert await authorization(made) == "Bearer abc"
    clock.go(20)
    with pytest.raises(LocalFault, match="no network"):
        await made.identity()


async def test_a_caller_that_gives_up_does_not_stop_a_slow_plugin(tmp_path: Path) -> None:
    plugin = script(tmp_path, "import time\ntime.sleep(0.3)\n" + credential("abc"))
    made = Credentials(ClusterConfig(name="c", server="https://x", plugin=plugin), SystemClock())
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(made.identity(), 0.05)
    assert await authorization(made) == "Bearer abc"


async def test_a_plugin_that_failed_rests_for_a_while(tmp_path: Path) -> None:
    clock, counted = HandClock(), tmp_path / "count"
    plugin = script(tmp_path, f"open({str(counted)!r}, 'a').write('x')\nraise SystemExit(1)")
    made = Credentials(ClusterConfig(name="c", server="https://x", plugin=plugin), clock)
    for passes, asked in ((0, "x"), (5, "x"), (6, "xx")):
        clock.go(passes)
        with pytest.raises(LocalFault):
            await made.identity()
        assert counted.read_text() == asked


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("raise SystemExit(3)", "failed with exit code 3"),
        ("import sys\nsys.exit('Unable to locate credentials')", "exit code 1: Unable to locate credentials"),
        ("import sys\nsys.stderr.write('x' * 500_000 + '\\nwhy')\nsys.exit(1)", "exit code 1: why"),
        ("print('hello')", "printed no ExecCredential"),
        ("print('{}')", "printed no ExecCredential"),
        ("""print('{"status": {"token": 7}}')""", "printed no ExecCredential"),
        ("""print('{"status": {"token": "a\\\\nb"}}')""", "printed no ExecCredential"),
        ("print('x' * 200_000)\nimport time\ntime.sleep(60)", "more than 64 KiB"),
        (credential("abc", "2020-01-01T00:00:00Z"), "expired at 2020"),
    ],
    ids=[
        "fails",
        "says why",
        "talks",
        "prose",
        "no status",
        "a number",
        "a line break",
        "endless",
        "expired",
    ],
)
async def test_a_plugin_that_fails_is_our_fault(tmp_path: Path, text: str, words: str) -> None:
    with pytest.raises(LocalFault, match=words):
        await run_plugin(script(tmp_path, text), "c", SystemClock())


async def test_a_plugin_that_hangs_is_ended_with_whatever_it_started(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(plugins, "TIMEOUT_S", 0.5)
    alive = tmp_path / "alive"
    child = f"import time\ntime.sleep(2)\nopen({str(alive)!r}, 'w')"
    (tmp_path / "child.py").write_text(child)
    parent = f"import subprocess, sys\nsubprocess.run([sys.executable, {str(tmp_path / 'child.py')!r}])"
    with pytest.raises(LocalFault, match="took more than"):
        await run_plugin(script(tmp_path, parent), "c", SystemClock())
    await asyncio.sleep(2.5)
    assert not alive.exists()


async def test_a_plugin_that_is_not_there(tmp_path: Path) -> None:
    with pytest.raises(LocalFault, match="cannot be started"):
        await run_plugin(ExecPlugin(command=str(tmp_path / "none")), "c", SystemClock())


async def test_a_token_file_that_vanished_is_our_fault(tmp_path: Path) -> None:
    made = Credentials(
        ClusterConfig(name="c", server="https://x", token_file=str(tmp_path / "gone")), SystemClock()
    )
    with pytest.raises(LocalFault, match="token file cannot be read"):
        await made.identity()


async def test_a_token_file_that_holds_no_token_is_named_and_not_quoted(tmp_path: Path) -> None:
    (tmp_path / "token").write_text(f"{SECRET}\t{SECRET}")
    config = ClusterConfig(name="c", server="https://x", token_file=str(tmp_path / "token"))
    with pytest.raises(LocalFault, match=r"the token file .*/token holds no token") as refused:
        await Credentials(config, SystemClock()).identity()
    assert SECRET not in str(refused.value)
