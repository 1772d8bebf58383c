"""Reads from the sentences of controllers up to version 0.3.0 what later ones send as fields. These phrases never change."""

from collections.abc import Mapping
from typing import Any

from failover.status.database_rows import DatabaseRow, MemberRow


def is_about_placement(problem: Mapping[str, Any]) -> bool:
    """Whether a row of `validate --live` is about a cluster's verdict or free capacity, rather than access to it."""
    if "about_placement" in problem:
        return bool(problem["about_placement"])
    return "cannot receive replicas: " in problem["sentence"] or "can be no target: " in problem["sentence"]


def needs_clone_by_hand(database: DatabaseRow, member: MemberRow) -> bool:
    if "by_hand" in member:
        return member["by_hand"]
    findings = (one for one in database["findings"] if one["member"] == member["cluster"])
    return any("--print-commands" in line for one in findings for line in one["commands"])
