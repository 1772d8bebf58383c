"""A database in the status document."""

from typing import TypedDict


class MemberRow(TypedDict):
    """A database member. `role`: `writer`, `copy` (standby), `fenced`, `stopped` or `unknown`. `deposed`: a former writer.

    `safe_until`: the recovery point; the member has every write acknowledged before it. `estimated`: that time is the
    provider's estimate. `lag_s`: as of the writer's last answer.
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


class FindingRow(TypedDict):
    code: str
    member: str
    summary: str
    sentence: str
    commands: list[str]
    pages: bool


class DatabaseRow(TypedDict):
    """A database. `writer`: the current or last primary. `writes`: whether it answers as primary; null if it cannot be queried.

    `moving`: a run is changing the members' roles. `returns_to`: the member that becomes the writer at failback.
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
