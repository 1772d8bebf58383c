"""Computes the generation of a policy: a hash of all its values, by which plans and probe lists identify the policy.

Also describes which applications and clusters a newer policy has removed.
"""

import hashlib
import re
from collections.abc import Iterator
from typing import Any

from failover.model.codec import canonical_json, one_level
from failover.model.policy import PlacementRule, Policy, Workload

_PLACEHOLDER = re.compile(r'(?<="placement":)"\\u0000([0-9]+)"')


def generation_of(policy: Policy) -> str:
    """Returns a prefix of `digest(policy)`. Each placement is encoded only once, because thousands of workloads may share it."""
    made = hashlib.sha256()
    for part in _json_chunks(policy):
        made.update(part)
    return made.hexdigest()[:16]


def _json_chunks(policy: Policy) -> Iterator[bytes]:
    """Yields the canonical JSON of a policy in pieces, reusing the encoded text of placements that workloads share."""
    numbers: dict[int, int] = {}
    placements: list[tuple[PlacementRule, ...]] = []

    def level(value: Any) -> Any:
        """Converts one object to plain data for JSON, replacing a workload's placement with a numbered placeholder."""
        plain = one_level(value)
        if isinstance(value, Workload):
            number = numbers.setdefault(id(value.placement), len(placements))
            if number == len(placements):
                placements.append(value.placement)
            plain["placement"] = f"\0{number}"
        return plain

    pieces = _PLACEHOLDER.split(canonical_json(policy, level))
    encoded = [canonical_json(placement).encode() for placement in placements]
    for at, piece in enumerate(pieces):
        yield encoded[int(piece)] if at % 2 else piece.encode()


def describe_removals(before: Policy, after: Policy) -> str:
    """Returns a message suffix that lists the applications and clusters missing from `after`, or "" if none are."""
    applications = {item.name for item in after.applications}
    clusters = {item.name for item in after.fleet.clusters}
    gone = [f"application {item.name}" for item in before.applications if item.name not in applications]
    gone += [f"cluster {item.name}" for item in before.fleet.clusters if item.name not in clusters]
    return f"; removed from the policy: {', '.join(gone)}" if gone else ""
