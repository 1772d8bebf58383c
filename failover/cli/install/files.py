"""Delivers the kubeconfigs and key files that the policy refers to, as one Secret in each controller's cluster (`Site`).
A vantage's cluster gets another Secret, with only the files that probes send.

The Secret also remembers the digests of replaced versions. So if a colleague has rotated a DNS key, your `failover install`
does not bring the old key back, unless you pass `--older-file`.
"""

import base64
import hashlib
import json
import re
import time
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.cli.install.site import CORE, Site
from failover.kube.connection.files import ConfigEntry, load
from failover.model.policy import Policy
from failover.model.text import join_abbreviated
from failover.policy.confinement import named_files, probe_secret_files
from failover.policy.path_lists import split_path_list

FOLDER = Path("/etc/failover/files")
PROBE_SECRETS = Path("/etc/failover/probes")
SECRETS = {"controller": "files", "vantage": "probes"}
BYTES_MAX = 1 << 20
REPLACED, REPLACED_KEPT = ".replaced", 1000
"""The Secret's key `REPLACED` lists the replaced file versions, one digest and name per line, at most `REPLACED_KEPT`."""
INLINED = ("certificate-authority", "client-certificate", "client-key")


def policy_file_names(policy: Policy) -> set[str]:
    return {Path(one).name for one in named_files(policy) if one}


def gather(policy: Policy, controllers: Sequence[Site]) -> dict[str, bytes]:
    """Read the policy's files, keyed by base name. A file missing here comes from a controller. Raises Stop, LocalFault."""
    if inside := [one.name for one in policy.fleet.clusters if one.access.in_cluster]:
        raise Stop(
            exit_codes.USAGE,
            f"cluster {inside[0]} has `inCluster: true`, which cannot work because the installed "
            "pods have no service account with permissions. Remove the cluster's `access` from the "
            "policy, then run `failover join` for that cluster",
        )
    held = {name: data for site in controllers for name, data in site.secret("files").items()}
    kubeconfigs = {file for one in policy.fleet.clusters for file in split_path_list(one.access.kubeconfig)}
    found, origins = dict[str, bytes](), dict[str, Path]()
    for file in dict.fromkeys(filter(None, named_files(policy))):
        path, name = Path(file), Path(file).name
        if (other := origins.setdefault(name, path)).resolve() != path.resolve():
            raise Stop(
                exit_codes.USAGE,
                f"the policy refers to {other} and {path}, which have the same file name, and the "
                "controllers find a file by its name alone: rename one",
            )
        if not re.fullmatch(r"[\w-][\w.-]*", name, re.ASCII):
            raise Stop(
                exit_codes.USAGE,
                f"the policy refers to {path}, but a Secret allows only letters, digits, "
                "`-`, `_` and `.` in a file name, so rename it",
            )
        try:
            data = path.read_bytes()
            found[name] = flatten_kubeconfig(path) if file in kubeconfigs else data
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
            "the files that the policy refers to total more than 1 MiB, the size limit of a Secret",
        )
    return found


def keep_newer(files: dict[str, bytes], controllers: Sequence[Site], insisted: Collection[str]) -> list[str]:
    """Replace outdated local versions in `files` with the controllers' newer versions. Returns a notice for each.

    `insisted`: the exceptions named by --older-file. Raises Stop if the policy has no such file.
    """
    if unknown := sorted(set(insisted) - files.keys()):
        raise Stop(
            exit_codes.USAGE,
            f"--older-file: the policy names no file {unknown[0]}, only {join_abbreviated(sorted(files))}",
        )
    held = [site.secret("files") for site in controllers]
    replaced = {line for one in held for line in one.get(REPLACED, b"").decode().splitlines()}
    sentences = []
    for name in sorted(
        name for name in files if _digest_line(name, files[name]) in replaced and name not in insisted
    ):
        newer = (one[name] for one in held if name in one and _digest_line(name, one[name]) not in replaced)
        if (data := next(newer, None)) is not None:
            files[name] = data
            sentences.append(
                f"This machine has an outdated version of {name}, so the controllers keep their newer version. "
                f"To send this machine's version anyway, add `--older-file {name}`."
            )
    return sentences


def _digest_line(name: str, data: bytes) -> str:
    """Return a file's digest and name. The digest ignores line endings and surrounding spaces."""
    return f"{hashlib.sha256(b' '.join(data.split())).hexdigest()} {name}"


def flatten_kubeconfig(path: Path) -> bytes:
    """A kubeconfig without references to other files, and without a person's OIDC tokens. Raises OSError."""

    def inlined(entry: ConfigEntry) -> dict[str, object]:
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


def files_for(site: Site, policy: Policy, files: Mapping[str, bytes]) -> dict[str, bytes]:
    """A controller needs all files. A vantage gets only the secrets of probes, and never a kubeconfig or DNS key."""
    probed = probe_file_names(policy) if site.vantage else ()
    return {name: data for name, data in files.items() if site.controller or name in probed}


def probe_file_names(policy: Policy) -> set[str]:
    return {Path(one).name for one in probe_secret_files(policy)}


def undelivered_files(site: Site, files: Mapping[str, bytes]) -> list[str]:
    held = site.secret(SECRETS["controller" if site.controller else "vantage"]) if files else {}
    return sorted(name for name, data in files.items() if held.get(name) != data)


def deliver_all(
    sites: Sequence[Site], policy: Policy, files: Mapping[str, bytes], *, only: bool = False
) -> None:
    for site in sites:
        deliver(
            site,
            files_for(site, policy, files),
            only=only,
            part="controller" if site.controller else "vantage",
        )


def deliver(site: Site, files: Mapping[str, bytes], *, only: bool = False, part: str = "controller") -> None:
    """Write the files to the Secret, and annotate the pods so that the kubelet refreshes it at once. `only`: remove other files."""
    held = site.secret(SECRETS[part])
    wanted = dict(files) if only else held | dict(files)
    before = held.get(REPLACED, b"").decode().splitlines()
    before += (_digest_line(name, data) for name, data in held.items() if name != REPLACED)
    present = {_digest_line(name, data) for name, data in wanted.items()}
    replaced = [line for line in dict.fromkeys(before) if line not in present][-REPLACED_KEPT:]
    if replaced or REPLACED in wanted:
        wanted[REPLACED] = "\n".join(replaced).encode()
    if wanted != held:
        site.write_secret(SECRETS[part], wanted)
        for pod in site.pods(part):
            site.send(
                "PATCH",
                f"{CORE}/pods/{pod['metadata']['name']}",
                {"metadata": {"annotations": {"failover/files": str(time.time())}}},
            )
