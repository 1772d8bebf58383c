"""Types for the key `drills` of the status document: drill schedules, results, and measured `rto` and `rpo` objectives."""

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
    """For a drill that could not fail back and no longer awaits failback: the applications that still have its drain's changes."""


class DrillRow(TypedDict):
    """A Drill in the policy. `next`: None if started only by hand. `unplayed`: how many of its latest starts were refused or
    missed.
    """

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
    """A measured time. `source`: `drill` or `incident`. `of`: the id of that drill or run. `seconds`: None if unknown.

    `predicted_s`: the predicted detection time, which a drill does not exercise. `kept`: whether the current objective is met.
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
    """A measured outage. `broken` has a sentence for each missed objective."""

    run: str
    domain: str
    began_at: str
    broken: list[str]


class Allowance(TypedDict):
    """Compares an `rto` with the time needed for detection, pod startup and the DNS TTL. `pods_s` is None if never measured."""

    application: str
    rto_s: float
    detection_s: float
    pods_s: float | None
    ttl_s: int
    needed_s: float
    holds: bool
    sentence: str


class Drills(TypedDict):
    """The state of all drills. `holds_away`: the running drill's domain, unless another run has also moved traffic from it.

    `stranded`: drills that ended without failing back. `recent`: drills that ended recently. `incident`: the latest measured
    incident.
    """

    schedule: list[DrillRow]
    under_way: PlayedDrill | None
    holds_away: str
    stranded: list[PlayedDrill]
    recent: list[PlayedDrill]
    promises: list[ObjectiveRow]
    incident: Incident | None
    too_short: list[Allowance]
