"""Runs credential plugins (`aws`, `gke-gcloud-auth-plugin`, `kubelogin`, `tsh`) as kubectl does, with limits.

A plugin inherits the controller's environment, except for `FAILOVER_*`. It runs without a shell or terminal, has a deadline,
and may print 64 KiB.
"""

import asyncio
import json
import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from threading import Event
from typing import Any
from weakref import WeakKeyDictionary

from failover import programs
from failover.kube.connection.certificates import client_pair
from failover.kube.connection.config import NEVER, ExecPlugin
from failover.model.errors import LocalFault
from failover.model.ports import Clock
from failover.model.text import one_line
from failover.secret_files import bearer_token
from failover.supervision import start_thread

TIMEOUT_S = 15.0
CONCURRENT_PLUGINS_MAX = 4
"""Maximum concurrent plugins. Each takes about a second of CPU, so fifty at controller start would all miss the deadline."""
OUTPUT_MAX = 64 * 1024
ERRORS_MAX = 16 * 1024
MESSAGE_CHARS_MAX = 300
RENEW_AHEAD_S = 60.0
FAILOVER_ENV_PREFIX = "FAILOVER_"

_SECRET = re.compile(r"[A-Za-z0-9+/_=-]{20,}")
_NAMED_SECRET = re.compile(
    r"(?i)((?:password|passwd|secret|token|authorization)\"?\s*[:=]\s*\"?)([^\s\"]{7,})"
)
_turns: WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Semaphore] = WeakKeyDictionary()


@dataclass(frozen=True, slots=True, kw_only=True)
class Credential:
    """A token, a client certificate, or both. `ends`: Unix time at which it expires. `renew_at`: when to ask for the next."""

    token: str = field(default="", repr=False)
    certificate_pem: str = field(default="", repr=False)
    key_pem: str = field(default="", repr=False)
    ends: float = NEVER
    renew_at: float = NEVER


async def run_plugin(plugin: ExecPlugin, target: str, clock: Clock) -> Credential:
    """Ask a plugin for a credential. Raises LocalFault with the last thing that the plugin said."""
    turn = _turns.setdefault(asyncio.get_running_loop(), asyncio.Semaphore(CONCURRENT_PLUGINS_MAX))
    try:
        async with turn:
            output = await _run(plugin)
        return _parse_credential(output, plugin, clock.now().wall.timestamp())
    except LocalFault as error:
        raise LocalFault(f"the credential plugin {plugin.command} {error}", target=target) from None


def environment_for(plugin: ExecPlugin, inherited: Mapping[str, str]) -> dict[str, str]:
    """The variables that a plugin sees."""
    spec: dict[str, Any] = {"interactive": False}
    if plugin.cluster_info:
        spec["cluster"] = json.loads(plugin.cluster_info)
    info = {"apiVersion": plugin.api_version, "kind": "ExecCredential", "spec": spec}
    passed_on = {name: value for name, value in inherited.items() if not name.startswith(FAILOVER_ENV_PREFIX)}
    return passed_on | dict(plugin.environment) | {"KUBERNETES_EXEC_INFO": json.dumps(info)}


async def _run(plugin: ExecPlugin) -> bytes:
    command, environment, stop = (
        (plugin.command, *plugin.arguments),
        environment_for(plugin, os.environ),
        Event(),
    )
    run = partial(programs.run, timeout_s=TIMEOUT_S, stop=stop, output_max=OUTPUT_MAX, confined=False)
    running = asyncio.wrap_future(start_thread(lambda: run(command, None, environment)))
    try:
        ran = await asyncio.shield(running)
    except (OSError, ValueError) as error:
        hint = f": {plain_line(plugin.install_hint)}" if plugin.install_hint else ""
        raise LocalFault(f"cannot be started: {getattr(error, 'strerror', None) or error}{hint}") from None
    finally:
        stop.set()
        await asyncio.gather(running, return_exceptions=True)
    if ran.ending is programs.ExitCause.TOO_MUCH:
        raise LocalFault(f"printed more than {OUTPUT_MAX >> 10} KiB")
    if ran.ending is not programs.ExitCause.EXITED:
        raise LocalFault(f"took more than {TIMEOUT_S:.0f} s")
    if ran.code:
        said = last_stderr_line(ran.complaint[-ERRORS_MAX:])
        raise LocalFault(f"failed with exit code {ran.code}{f': {said}' if said else ''}")
    return ran.output


# -- what it said ------------------------------------------------------------------------------------------------------


def last_stderr_line(errors: str) -> str:
    """The last line of a plugin's stderr, as plain text, secrets shortened."""
    lines = [line for line in errors.splitlines() if line.strip()]
    return mask_secrets(plain_line(lines[-1])) if lines else ""


def plain_line(text: str) -> str:
    """One line without control characters, at most 300 characters."""
    text = re.sub(r"\x1b\[[0-9;?]*[ -/]*[@-~]", "", text)
    return one_line(text, MESSAGE_CHARS_MAX)


def mask_secrets(text: str) -> str:
    """Text in which each possible secret is cut after four characters."""

    def cut(match: re.Match[str]) -> str:
        word = match.group()
        mixed = all(re.search(kind, word) for kind in ("[a-z]", "[A-Z]", "[0-9]"))
        return f"{word[:4]}…" if mixed or re.fullmatch(r"[0-9a-f]{32,}", word) else word

    return _SECRET.sub(cut, _NAMED_SECRET.sub(lambda match: f"{match[1]}{match[2][:4]}…", text))


def _parse_credential(output: bytes, plugin: ExecPlugin, now: float) -> Credential:
    try:
        answer: Any = json.loads(output)
        status = answer["status"]
        token, certificate, key = (
            status.get(one) or "" for one in ("token", "clientCertificateData", "clientKeyData")
        )
        expires = status.get("expirationTimestamp")
        ends = datetime.fromisoformat(expires).timestamp() if expires else NEVER
        if not all(isinstance(one, str) for one in (token, certificate, key)):
            raise ValueError("the plugin's token or certificate is not a string")
        token = bearer_token(token, "status.token") if token else ""
    except (LocalFault, ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise LocalFault(f"printed no ExecCredential: {plain_line(str(error))}") from None
    version = answer.get("apiVersion", plugin.api_version)
    if version != plugin.api_version:
        raise LocalFault(
            f"returned apiVersion {plain_line(str(version))}, but the kubeconfig asks for {plugin.api_version}"
        )
    if bool(certificate) != bool(key) or not (token or certificate):
        raise LocalFault("printed no ExecCredential: neither a token nor a certificate with its key")
    if certificate:
        certificate, key, valid = client_pair(certificate.encode(), key.encode())
        ends = min(ends, valid.ends)
    if ends < now:
        at = datetime.fromtimestamp(ends, UTC)
        raise LocalFault(f"returned a credential that expired at {at:%Y-%m-%d %H:%M} UTC")
    renew_at = max(ends - RENEW_AHEAD_S, (now + ends) / 2)
    return Credential(token=token, certificate_pem=certificate, key_pem=key, ends=ends, renew_at=renew_at)
