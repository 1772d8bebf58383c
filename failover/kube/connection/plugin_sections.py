"""Reads the `exec` section of a kubeconfig: which credential plugin runs, and what it is told."""

import base64
import json
import os
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from failover.kube.connection.config import ExecPlugin
from failover.kube.connection.files import ConfigEntry, resolve_relative_to, text_in
from failover.model.errors import LocalFault

VERSIONS = ("client.authentication.k8s.io/v1", "client.authentication.k8s.io/v1beta1")
EXTENSION = "client.authentication.k8s.io/exec"
"""The extension of a cluster whose content goes to the plugin."""


def plugin_of(
    user: ConfigEntry, cluster: ConfigEntry, server: str, authority: bytes, allowed: Sequence[str]
) -> ExecPlugin | None:
    """The plugin of a user, None without one. Raises LocalFault for one that may not run or makes no sense."""
    section = user.fields.get("exec")
    if section is None:
        return None
    place = f"{user}: exec"
    if not isinstance(section, dict):
        raise LocalFault(f"{place} is not valid")
    version = text_in(section, "apiVersion", place)
    if version not in VERSIONS:
        raise LocalFault(f"{place}: the apiVersion {version!r} is not supported; use {VERSIONS[0]}")
    _check_mode(section, version, place)
    try:
        environment = tuple((_text(item["name"]), _text(item["value"])) for item in section.get("env") or [])
        arguments = tuple(_text(item) for item in section.get("args") or [])
    except KeyError, TypeError:
        raise LocalFault(
            f"{place}: args must be a list of strings, and each env entry must have a name and a value that are strings"
        ) from None
    informed = section.get("provideClusterInfo") is True
    return ExecPlugin(
        command=_allowed_command(text_in(section, "command", place), user, allowed),
        arguments=arguments,
        environment=environment,
        api_version=version,
        install_hint=text_in(section, "installHint", place),
        cluster_info=json.dumps(_cluster_info(cluster, server, authority)) if informed else "",
    )


def _text(item: Any) -> str:
    if not isinstance(item, str):
        raise TypeError
    return item


def _check_mode(section: Mapping[str, Any], version: str, place: str) -> None:
    mode = text_in(section, "interactiveMode", place)
    if mode == "Always":
        raise LocalFault(
            f"{place}: interactiveMode Always needs a person at a terminal; use a non-interactive credential plugin"
        )
    if mode not in ("Never", "IfAvailable") and (mode or version == VERSIONS[0]):
        raise LocalFault(
            f"{place}: interactiveMode must be Never or IfAvailable{f', not {mode!r}' if mode else ''}"
        )


def _allowed_command(command: str, user: ConfigEntry, allowed: Sequence[str]) -> str:
    """Returns the plugin's absolute path. A bare name is looked up among the paths that the policy allows, not in PATH. Raises
    LocalFault if the plugin is not allowed.
    """
    if "/" in command:
        path = os.path.normpath(resolve_relative_to(user.file, command))
        found = path if path in map(os.path.normpath, allowed) else ""
    else:
        found = next((one for one in allowed if command and Path(one).name == command), "")
    if not found:
        here = (path if "/" in command else shutil.which(command)) if command else ""
        here = here if here != command else ""
        raise LocalFault(
            f"the kubeconfig {user.file} wants to run the credential plugin {command!r}{f' ({here})' if here else ''}; "
            "to allow the plugin, add its absolute path to the cluster's access.execAllowed"
        )
    return found


def _cluster_info(cluster: ConfigEntry, server: str, authority: bytes) -> dict[str, Any]:
    """The data that `provideClusterInfo` passes to a plugin: the cluster's entry, and its extension for plugins."""
    named = {
        "server": server,
        "tls-server-name": cluster.text("tls-server-name"),
        "certificate-authority-data": base64.b64encode(authority).decode(),
        "proxy-url": cluster.text("proxy-url"),
        "disable-compression": cluster.flag("disable-compression"),
    }
    extensions = cluster.fields.get("extensions") or []
    if not isinstance(extensions, list) or not all(isinstance(one, dict) for one in extensions):
        raise LocalFault(f"{cluster}: extensions must be a list of entries with `name` and `extension`")
    config = next((one.get("extension") for one in extensions if one.get("name") == EXTENSION), None)
    return {key: value for key, value in named.items() if value} | {"config": config}
