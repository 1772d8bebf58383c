"""Defines the types under the key `drills` of the status document: drill schedules, results, and recovery objectives.

A drill rehearses the loss of a failure domain, such as a region; to "play" a drill is to run it. The keys `promises` and
`promised_s` refer to the objectives for recovery time (`rto`) and lost writes (`rpo`).
"""

from typing import NotRequired, TypedDict


class PlayedDrill(TypedDict):
    """Describes one start of a drill, even a refused or missed one. While it runs, `outcome` is None and `sentence` gives its
    progress.
    """

    id: str
    name: str
    domain: str
    how: str
    actor: str
    applications: list[str]
    began_at: str
    ended_at: str | None
    outcome: str | None
    result: NotRequired[str]
    """The outcome for people, such as `passed for 1 of 2 applications`."""
    sentence: str
    to_finish: NotRequired[list[str]]
    """The commands that finish the moves whose steps a drill has left undone. No failback is safe before."""
    to_sync: NotRequired[list[str]]
    """The applications that need `failover sync` to undo the drain of a drill that could not fail back and no longer awaits
    failback.
    """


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
    `estimated`: the time comes from the record of an incident, whose id is in `of`.
    """

    source: str
    of: str
    at: str
    seconds: float | None
    predicted_s: float
    at_most: bool
    kept: bool | None
    estimated: NotRequired[bool]


class ObjectiveRow(TypedDict):
    """Compares an objective (`promised_s`) with the latest measurements from a drill and from an incident.

    `kind` is `rto` for an application, or `rpo` for a database.
    """

    kind: str
    name: str
    promised_s: float | None
    measured: list[Measurement]


class Incident(TypedDict):
    """A measured outage. `broken` has a sentence for each missed objective. For an estimate, `run` is an incident's id."""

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
    remedy: NotRequired[str]
    """How to lower the TTL, if that would meet a missed objective. The sentence ends with it."""


class Drills(TypedDict):
    """Holds the state of all drills and recovery objectives.

    `holds_away` is the domain that the running drill keeps drained, unless another run has also moved traffic from it.
    `stranded` lists the drills that ended without failing back, and `recent` those that ended recently. `incident` is the
    latest measured incident. `too_short` lists the `rto` objectives that are shorter than a failover takes.
    """

    schedule: list[DrillRow]
    under_way: PlayedDrill | None
    holds_away: str
    stranded: list[PlayedDrill]
    recent: list[PlayedDrill]
    promises: list[ObjectiveRow]
    incident: Incident | None
    too_short: list[Allowance]
