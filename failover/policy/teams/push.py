"""Defines a team push: the Application file and Kubernetes objects that a team sends with `failover app deploy`.

The controller stores the push, and merges it into the policy of the fleet's administrators (the "platform").
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from failover.policy.marked import Path_


@dataclass(frozen=True, slots=True, kw_only=True)
class PushedObject:
    """One rendered Kubernetes object."""

    file: str
    body: str
    """The object as JSON. In the controller's store, a Secret has a `digest` instead of its values."""
    lines: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    """Line and column by dotted path, for error messages. Empty in the store, and for the output of Helm or Kustomize."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TeamPush:
    """The team's Application file and its objects."""

    application: str
    file: str
    text: str
    namespace: str
    """The default namespace for objects without one. A chart was rendered for this namespace."""
    objects: tuple[PushedObject, ...]
    fields: tuple[str, ...] = ()
    """The fields of `text` that the controller has accepted as the team's. The others only repeated the platform's values."""


def walk(data: Any) -> Iterator[tuple[Path_, Any]]:
    """Yields every value inside JSON data with its path, beginning with the data itself."""
    waiting: list[tuple[Path_, Any]] = [((), data)]
    while waiting:
        path, value = waiting.pop()
        yield path, value
        if isinstance(value, dict):
            waiting += (((*path, key), part) for key, part in value.items())
        elif isinstance(value, list):
            waiting += (((*path, number), part) for number, part in enumerate(value))
