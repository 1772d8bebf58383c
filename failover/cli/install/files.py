"""Brings the kubeconfigs and keys that the policy names to the controllers, as one Secret."""

import base64
import json
import re
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.cli.install.site import CORE, Site
from failover.kube.connection.files import Entry, load
from failover.model.policy import Policy
from failover.policy.confinement import named_files
from failover.policy.path_lists import files_of

FOLDER = Path("/etc/failover/files")
BYTES_MAX = 1 << 20
INLINED = ("certificate-authority", "client-certificate", "client-key")


def names_in(policy: Policy) -> set[str]:
    return {Path(one).name for one in named_files(policy) if one}


def gather(policy: Policy, controllers: Sequence[Site]) -> dict[str, bytes]:
    """By their bare names. A file that this machine lacks is taken from a controller. Raises Stop, LocalFault."""
    if inside := [one.name for one in policy.fleet.clusters if one.access.in_cluster]:
        raise Stop(
            exit_codes.USAGE,
            f"{inside[0]} has `inCluster: true`, and the pods have no account with rights: remove its `access`, and `failover join` it",
        )
    held = {name: data for site in controllers for name, data in site.secret("files").items()}
    kubeconfigs = {file for one in policy.fleet.clusters for file in files_of(one.access.kubeconfig)}
    found, origins = dict[str, bytes](), dict[str, Path]()
    for file in dict.fromkeys(filter(None, named_files(policy))):
        path, name = Path(file), Path(file).name
        if (other := origins.setdefault(name, path)).resolve() != path.resolve():
            raise Stop(
                exit_codes.USAGE,
                f"the policy names {other} and {path}, and the controllers find a file by its name alone: rename one",
            )
        if not re.fullmatch(r"[\w-][\w.-]*", name, re.ASCII):
            raise Stop(
                exit_codes.USAGE,
                f"the policy names {path}: a Secret takes only letters, digits, `-`, `_` and `.` in a name, so rename it",
            )
        try:
            data = path.read_bytes()
            found[name] = _self_contained(path) if file in kubeconfigs else data
        except OSError as error:
            if not isinstance(error, FileNotFoundError) or name not in held:
                raise Stop(
                    exit_codes.ERROR,
                    f"the controllers need {error.filename}, which cannot be read: {error.strerror}",
                ) from None
            found[name] = held[name]
    if sum(map(len, (held | found).values())) > BYTES_MAX:
        raise Stop(
            exit_codes.USAGE,
            "the files that the policy names have more than 1 MiB together, which no Secret holds",
        )
    return found


def _self_contained(path: Path) -> bytes:
    """A kubeconfig without references to other files, and without a person's OIDC tokens. Raises OSError."""

    def inlined(entry: Entry) -> dict[str, object]:
        fields = dict(entry.fields)
        for key in INLINED:
            if (file := entry.path(key)) is not None:
                fields[f"{key}-data"] = base64.b64encode(file.read_bytes()).decode()
                del fields[key]
        if (file := entry.path("tokenFile")) is not None:
            fields["token"] = file.read_text(encoding="utf-8").strip()
            del fields["tokenFile"]
        if isinstance(provider := fields.get("auth-provider"), dict):
            fields["auth-provider"] = {"name": provider.get("name")}
        return {"name": entry.name, entry.kind: fields}

    config = load([str(path)])
    sections = {
        f"{kind}s": [inlined(one) for one in config.entries.values() if one.kind == kind]
        for kind in ("cluster", "user", "context")
    }
    return json.dumps(
        {"apiVersion": "v1", "kind": "Config", "current-context": config.current_context, **sections}
    ).encode()


def lacking(site: Site, files: Mapping[str, bytes]) -> list[str]:
    held = site.secret("files") if site.controller else files
    return sorted(name for name, data in files.items() if held.get(name) != data)


def deliver(site: Site, files: Mapping[str, bytes], *, only: bool = False) -> None:
    """`only`: other files go. A changed annotation makes the kubelet bring a Secret's new content at once."""
    held = site.secret("files")
    if (wanted := dict(files) if only else held | dict(files)) != held:
        site.write_secret("files", wanted)
        for pod in site.pods("controller"):
            site.send(
                "PATCH",
                f"{CORE}/pods/{pod['metadata']['name']}",
                {"metadata": {"annotations": {"failover/files": str(time.time())}}},
            )
