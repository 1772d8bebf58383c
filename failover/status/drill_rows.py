"""The key `drills` of the status document."""

from typing import NotRequired, TypedDict


class PlayedDrill(TypedDict):
    """One drill that was begun, refused or missed. `outcome`: None while it is under way; `sentence` then says what it does."""

    id: str
    name: str
    domain: str
    how: str
    actor: str
    applications: list[str]
    began_at: str
    ended_at: str | None
    outcome: str | None
    sentence: str
    to_sync: NotRequired[list[str]]
    """Of a stranded drill whose move is closed: the applications in which changes of its drain still stand."""


class DrillRow(TypedDict):
    """A Drill of the policy. `next`: None if only people start it. `unplayed`: how many of the last were refused or missed."""

    name: str
    how: str
    suspended: bool
    next: str | None
    next_domain: str
    last: PlayedDrill | None
    last_played: PlayedDrill | None
    last_success_at: str | None
    unplayed: int


class Measurement(TypedDict):
    """`source`: `drill` or `incident`. `of`: the id of that drill or run. `seconds`: None if unknown.

    `predicted_s`: of detection, which a drill does not play. `kept`: by the present promise.
    """

    source: str
    of: str
    at: str
    seconds: float | None
    predicted_s: float
    at_most: bool
    kept: bool | None


class ObjectiveRow(TypedDict):
    """`kind`: `rto` of an application, or `rpo` of a database. `measured`: the latest of each source."""

    kind: str
    name: str
    promised_s: float | None
    measured: list[Measurement]


class Incident(TypedDict):
    """`broken`: a sentence for each promise that it broke."""

    run: str
    domain: str
    began_at: str
    broken: list[str]


class Allowance(TypedDict):
    """The time that detection, start of pods and TTL need, beside an `rto`. `pods_s`: None if it was never measured."""

    application: str
    rto_s: float
    detection_s: float
    pods_s: float | None
    ttl_s: int
    needed_s: float
    holds: bool
    sentence: str


class Drills(TypedDict):
    """`holds_away`: the domain of the drill under way, unless another run has moved away from it too.

    `stranded`: they have ended, and not failed back. `recent`: they have ended lately. `incident`: the latest that was measured.
    """

    schedule: list[DrillRow]
    under_way: PlayedDrill | None
    holds_away: str
    stranded: list[PlayedDrill]
    recent: list[PlayedDrill]
    promises: list[ObjectiveRow]
    incident: Incident | None
    too_short: list[Allowance]
