"""Remembers on this machine where `failover install` has installed a fleet, so that the user need not repeat contexts and images."""

import json
import shlex
from pathlib import Path

import msgspec

from failover.cli.membership.files import write_private

RESTORE_NOTE = "unfinished-restore"


class Record(msgspec.Struct):
    """The kubeconfig contexts and container images of a fleet's installation.

    `controllers`: the contexts that run a controller. `contexts`: all contexts that may have a Helm release. `has_store`: the
    state store exists, because a controller has been the leader. `own_images`: the image of each cluster that does not use
    `image`. `kubeconfig`: the files that had these contexts; "" if unknown.
    """

    controllers: list[str]
    contexts: list[str]
    image: str
    has_store: bool
    own_images: dict[str, str] = {}
    kubeconfig: str = ""


def uninstall_command(context: str) -> str:
    return shlex.join(("failover", "uninstall", context, "--with-data"))


def installation_folder(state: Path, fleet: str) -> Path:
    """Return the local directory for a fleet's installation record and CA."""
    return state / "installations" / fleet


def unfinished_restore(state: Path, fleet: str) -> str:
    """Describes a restore that this machine began and has not finished, or returns ""."""
    try:
        return (installation_folder(state, fleet) / RESTORE_NOTE).read_text(errors="replace")
    except OSError:
        return ""


def read_record(state: Path, fleet: str) -> Record | None:
    try:
        return msgspec.json.decode(
            (installation_folder(state, fleet) / "record.json").read_bytes(), type=Record
        )
    except OSError, msgspec.DecodeError:
        return None


def write_record(state: Path, fleet: str, record: Record | None) -> None:
    file = installation_folder(state, fleet) / "record.json"
    if record is None:
        file.unlink(missing_ok=True)
        file.with_name(RESTORE_NOTE).unlink(missing_ok=True)
    else:
        state.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_private(file, json.dumps(msgspec.to_builtins(record)))


def forget_context(state: Path, fleet: str, context: str) -> bool:
    """Removes a context from the record, unless it has a controller. Returns whether the record had it."""
    record = read_record(state, fleet)
    if record is None or context not in record.contexts:
        return False
    if context not in record.controllers:
        record.contexts.remove(context)
        write_record(state, fleet, record)
    return True
