"""Defines the types of the `databases` entries in the status document, which `failover status -o json` prints.

A "member" is the part of a database at one cluster, and the "writer" is the member that is the primary.
"""

from typing import NotRequired, TypedDict


class MemberRow(TypedDict):
    """Describes one database member. `role` is `writer`, `copy` (standby), `fenced`, `stopped` or `unknown`.

    `deposed` marks a former writer, and `follows` a member that is seen to replicate. `safe_until` is the recovery point: the
    member has every write acknowledged before it. `estimated` says that this time is the provider's estimate. `lag_s` is the
    replication lag as of the writer's last answer.
    """

    cluster: str
    role: str
    deposed: bool
    follows: bool
    safe_until: str | None
    estimated: bool
    lag_s: float | None
    position: int | None
    detail: str
    by_hand: NotRequired[bool]
    """A former writer that a person has to clone again."""


class FindingRow(TypedDict):
    code: str
    member: str
    summary: str
    sentence: str
    commands: list[str]
    pages: bool


class DatabaseRow(TypedDict):
    """Describes one database. `writer` is the cluster of its current or last primary.

    `writes` says whether that member answers as primary, and is null if it cannot be queried. `moving` says that a run is
    changing the members' roles. `returns_to` is the member that becomes the writer at failback. `beside` lists the applications
    that must run in the writer's region.
    """

    name: str
    driver: str
    promote: str
    max_lag_s: float
    applications: list[str]
    beside: list[str]
    writer: str | None
    writes: bool | None
    moving: bool
    returns_to: str | None
    members: list[MemberRow]
    findings: list[FindingRow]
    zone: NotRequired[str]
    """The DNS zone of the writer's name, or ""."""
    writes_stopped_at: NotRequired[str | None]
    """When a writer last took writes. Null while one does, or if this leader has never seen one."""
