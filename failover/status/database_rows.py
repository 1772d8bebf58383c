"""A database in the status document."""

from typing import TypedDict


class MemberRow(TypedDict):
    """`role`: `writer`, `copy`, `fenced`, `stopped` or `unknown`. `safe_until`: it has every write that was acknowledged before.

    `estimated`: that time is the provider's estimate. `lag_s`: as of the writer's last answer. `deposed`: it is an old writer.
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
    """`writer`: the member that has the role or had it last. `writes`: it answers as the writer; null where nothing can be asked.

    `moving`: a run is changing its roles. `returns_to`: the member to which a failback brings the writer.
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
