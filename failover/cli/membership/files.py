"""Reads and writes the two files that `failover join` creates for a cluster, and saves any file that a command edits.

The Cluster document goes into the policy folder. The kubeconfig, with which the controller accesses the cluster, goes into the
state directory.
"""

import os
import stat
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml

from failover.cli.directories import Place
from failover.kube.capacity.growth import Growth, as_quantities
from failover.kube.joining.owner import EXTENSIONS
from failover.model.errors import PolicyError
from failover.model.reasons import Problem
from failover.policy.files import Unreadable, read_policy
from failover.policy.text import encode_like, with_plain_spaces
from failover.policy.yaml_edits import edited, is_document, policy_documents
from failover.policy.yaml_reader import read_text
from failover.policy.yaml_writer import block_yaml, flow_yaml

HEADER = "# Written by `failover join`. Change what you like; every field: docs/reference/policy/cluster.md\n"
ASSUMED = "assumedFree"


def kubeconfig_folder(place: Place) -> Path:
    """Return the folder with the controller's kubeconfig for each cluster."""
    return place.state.resolve() / "kubeconfigs"


def read_join_notes(kubeconfig: Path) -> dict[str, str]:
    """Read what `join` recorded in a cluster's kubeconfig: its `uid`, and the user's `context`. Empty if the file is unreadable."""
    with suppress(OSError, yaml.YAMLError, KeyError, TypeError, ValueError, IndexError):
        return dict(yaml.safe_load(kubeconfig.read_bytes())[EXTENSIONS][0]["extension"])
    return {}


def read_text_of(file: Path) -> str:
    """The text of a policy file; "" if there is none. Raises PolicyError."""
    try:
        return read_policy(file) if file.exists() else ""
    except Unreadable as error:
        problem = Problem(file=str(file), line=error.line, column=error.column, sentence=str(error))
        raise PolicyError([problem]) from None


def read_cluster_spec(file: Path, name: str) -> dict[str, Any]:
    """The `spec` of a cluster's document, without validating it; empty if the file has none. Raises PolicyError."""
    documents, problems = read_text(str(file), with_plain_spaces(read_text_of(file)))
    if problems:
        raise PolicyError(problems)
    for document in documents:
        if is_document(document.data, "Cluster", name):
            return dict(document.data.get("spec") or {})
    return {}


def document_text(before: str, document: Mapping[str, Any], growth: Growth | None, file: str = "") -> str:
    """The text of a cluster's file, `before`, with the `spec` of this Cluster document. Raises CannotEdit.

    `growth` is the capacity that the cluster's autoscaler can add. It is written as `assumedFree`, unless the file mentions that
    field already, and is commented out if it is not certain.
    """
    name, line_end = document["metadata"]["name"], "\r\n" if "\r\n" in before else "\n"

    def with_spec(text: str, spec: Mapping[str, Any]) -> str:
        def change(data: dict[str, Any]) -> None:
            if is_document(data, "Cluster", name):
                data["spec"] = spec

        return edited(file, text, change)

    def followed_by(text: str, more: str) -> str:
        return text + (more if text.endswith(("\n", "\r")) else f"\n{more}").replace("\n", line_end)

    if any(is_document(data, "Cluster", name) for data in policy_documents(before)):
        text = with_spec(before, document["spec"])
    elif before:
        text = followed_by(before, f"---\n{block_yaml(document)}")
    else:
        text = HEADER + block_yaml(document)
    if growth is None or ASSUMED in text or not all(map(growth.free.get, ("cpu", "memory", "pods"))):
        return text
    amounts = as_quantities(growth.free)
    remark = (
        "The capacity below is a guess: set it to what new nodes can reliably add."
        if growth.guess
        else "This much capacity was available when the cluster joined."
    )
    lines = f"  # {growth.why}. {remark}\n  {'' if growth.certain else '# '}{ASSUMED}: {flow_yaml(amounts)}\n"
    plain = with_spec(text, {**document["spec"], ASSUMED: amounts}) if growth.certain else text
    with_remark = followed_by(text, lines)
    # The remark goes at the end of the file, which need not be the end of this `spec`.
    fits = policy_documents(with_remark) == policy_documents(plain) and not text.lstrip().startswith("{")
    return with_remark if fits else plain


def restore(file: Path, before: bytes | None) -> None:
    """Put a file back as it was; None: there was none."""
    if before is None:
        file.unlink(missing_ok=True)
    elif file.read_bytes() != before:
        _replace(file, before, 0o644)


def write_texts(texts: Mapping[str, str]) -> None:
    for file, text in texts.items():
        write_atomically(Path(file), text)


def write_atomically(file: Path, text: str, mode: int = 0o644) -> None:
    """Write a file, or leave it as it was. An existing file keeps its encoding, mode, owner and symbolic links."""
    _replace(file, encode_like(text, file.read_bytes() if file.exists() else b""), mode)


def write_private(file: Path, text: str) -> None:
    """Like `write_atomically`, for a file with credentials: a new one, or one that everybody may read, gets mode 0600."""
    file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    if file.exists() and file.stat().st_mode & stat.S_IRWXO:
        file.chmod(0o600)
    write_atomically(file, text, 0o600)


def _replace(file: Path, data: bytes, mode: int) -> None:
    """`mode` is for a new file. Raises OSError with the name of `file`."""
    target = file.resolve()
    draft = target.with_name(f".{target.name}.new")
    try:
        draft.unlink(missing_ok=True)
        with os.fdopen(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as stream:
            if target.exists():
                old = target.stat()
                with suppress(PermissionError):  # only root may give a file away
                    os.fchown(stream.fileno(), old.st_uid, old.st_gid)
                os.fchmod(stream.fileno(), stat.S_IMODE(old.st_mode))
            stream.write(data)
            stream.flush()
            os.fsync(stream.fileno())
        draft.replace(target)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(file)) from None
    finally:
        with suppress(OSError):
            draft.unlink()
