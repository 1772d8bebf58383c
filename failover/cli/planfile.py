"""Writes and reads the plan files of `plan --out` and `apply`. A file has a digest, so that an edited one is refused."""

import hashlib
import json
import shlex
from pathlib import Path
from typing import Any

from failover.cli import exit_codes, render
from failover.cli.exit_codes import Stop

PARTS = ("plan", "hash", "blast_radius")


def write_plan(answer: dict[str, Any], path: Path) -> None:
    """Save a plan for `failover apply`. Raises Stop where the file cannot be written."""
    parts = {key: answer[key] for key in PARTS}
    # The loads have a digest of their own, so that a release which does not know them can read the file.
    loads = answer.get("loads", {})
    saved = {"digest": _digest(parts), **parts, "loads": loads, "loads_digest": _digest(loads)}
    text = json.dumps(saved, indent=1, sort_keys=True, ensure_ascii=False)
    try:
        path.write_text(text + "\n", encoding="utf-8")
    except OSError as error:
        raise Stop(exit_codes.ERROR, f"{path} cannot be written: {error.strerror}") from None
    render.print_message(f"wrote {path}; carry it out with `failover apply {shlex.quote(str(path))}`")


def read_plan(path: Path) -> dict[str, Any]:
    """The plan, hash, blast radius and loads in a plan file. Raises Stop for another file, and for an edited one."""
    try:
        found = json.loads(path.read_text(encoding="utf-8"))
    except OSError as error:
        raise Stop(exit_codes.USAGE, f"{path} cannot be read: {error.strerror}") from None
    except (ValueError, RecursionError) as error:
        raise Stop(exit_codes.USAGE, f"{path} is not a plan: {error}") from None
    if not isinstance(found, dict) or not {"digest", *PARTS} <= set(found):
        raise Stop(
            exit_codes.USAGE, f"{path} is not a plan file written by this version of `failover plan --out`"
        )
    parts = {key: found[key] for key in PARTS}
    loads = found.get("loads", {})
    are_loads_edited = bool(loads) and found.get("loads_digest") != _digest(loads)
    if (
        are_loads_edited
        or found["digest"] != _digest(parts)
        or found["hash"] != _hash_of(found["plan"], path)
    ):
        raise Stop(
            exit_codes.REFUSED,
            f"{path} was changed after it was written: its content does not match its hash. "
            "Make a new one with `failover plan … --out`.",
        )
    return {**parts, "loads": loads or {}}


def _hash_of(plan: Any, path: Path) -> str:
    """Recompute the hash of the plan in the file."""
    from failover.model.codec import DecodeError, from_plain
    from failover.model.plan import Plan

    try:
        decoded: Plan = from_plain(Plan, plan)
    except DecodeError as error:
        raise Stop(exit_codes.USAGE, f"{path} is not a plan that this version can read: {error}") from None
    return decoded.hash


def _digest(parts: dict[str, Any]) -> str:
    text = json.dumps(parts, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
    return hashlib.sha256(text.encode()).hexdigest()
