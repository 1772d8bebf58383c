"""Defines the types in the status document that describe failover's own controllers and their state store.

An epoch is the number of a leader. A fence is a marker in a cluster or DNS zone that rejects writes from earlier epochs. A
status written by an earlier `failover` version lacks the keys that are `NotRequired`.
"""

from typing import NotRequired, TypedDict


class Copy(TypedDict):
    """The local copy of a store on etcd. `at`: when it was last known to be current, in seconds since the epoch."""

    at: NotRequired[float]
    trouble: str
    quorum: bool
    left_behind: NotRequired[bool]
    """Another controller has run `store detach`."""


class Leader(TypedDict):
    """Describes the leading controller (`holder`). `trouble` says why it cannot write the journal, and `disk` reports a full disk."""

    holder: str
    epoch: int | None
    trouble: str
    disk: NotRequired[str]
    journal_head: NotRequired[int]
    copy: NotRequired[Copy]
    pod: NotRequired[str]


class LackRow(TypedDict):
    """Describes something that a controller cannot use, such as a DNS zone. See `UnusableTarget` in `model/fitness.py`.

    `plain` means that the problem is visible without a permission test, as with a failed read.
    """

    kind: str
    name: str
    sentence: str
    plain: bool
    pages: NotRequired[bool]
    applications: NotRequired[list[str]]


class ControllerRow(TypedDict):
    """A controller. `state`: `acts` (leader), `stands by`, `silent`, or why it cannot lead.

    `checked`: the controller has finished all its checks, so `lacks` is complete.
    """

    holder: str
    vantage: str
    state: str
    checked: NotRequired[bool]
    lacks: NotRequired[list[LackRow]]


class Fences(TypedDict):
    """After `store detach`: the clusters and DNS zones whose fence does not have the new epoch yet."""

    raising: list[str]
    unreached: list[str]


class EtcdMemberRow(TypedDict):
    """An etcd member. See `StoreMember` for the fields."""

    address: str
    name: str
    leads: bool
    voters: int
    used_bytes: int
    in_use_bytes: NotRequired[int]
    quota_bytes: int
    trouble: str
    error: NotRequired[str]


class Volume(TypedDict):
    """The file system of a controller's state directory."""

    controller: str
    used_bytes: int
    size_bytes: int


class BackupRow(TypedDict):
    """One controller's scheduled backups. See `BackupState` for the fields."""

    controller: str
    schedule: str
    due_at: str | None
    succeeded_at: str | None
    failed_at: str | None
    error: str
    restore: str
    fetched_at: NotRequired[str | None]
