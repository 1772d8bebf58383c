"""Defines the status rows of incidents. An incident joins the causes that concern the same applications or regions."""

from typing import NotRequired, TypedDict

INCIDENT_PREFIX = "inc-"
"""Tells an incident's id from a run's."""


class IncidentCauseRow(TypedDict):
    """A cause that an incident has or had. `key` is that of the `IncidentCause`; `until` is None while the cause lasts."""

    key: str
    summary: str
    since: str
    until: str | None
    minor: NotRequired[bool]
    """It has neither paged nor hurt clients. A later fault with the same key gets its own row."""
    errors_in: NotRequired[list[str]]
    """The clusters in which it has made requests fail, without being the loss of their region."""
    down: NotRequired[bool]
    """The summary tells of clusters that were wholly DOWN."""


class HurtApplicationRow(TypedDict):
    """The first and the last failure of one application's clients. `until` is None while they fail."""

    application: str
    since: str
    until: str | None
    rto_s: NotRequired[float]
    """Its recovery time objective while they failed. Present, like `longest_s`, only if it had one."""
    longest_s: NotRequired[float]
    """The longest time for which they failed without a break."""


class IncidentRow(TypedDict):
    """One incident. Its `id` never changes, but its times shift when the wall clock jumps."""

    id: str
    began_at: str
    """The first failed request, or the start of the first cause."""
    failed_from: str | None
    """The first failed request; None if no client was hurt."""
    failed_until: str | None
    """When clients last failed; None while they fail, or if none was hurt."""
    ended_at: str | None
    hurts: bool
    """Clients fail now."""
    moved: bool
    """Clients fail now, but only those whose resolvers have cached an old answer."""
    lasting: bool
    """Clients that were not moved fail now, and have failed for long enough to page."""
    quiet_since: str | None
    """Since when clients are served and no cause remains."""
    calm_s: float
    """How long it must stay quiet to end."""
    relapses: int
    """How often the trouble has come back. Each relapse lengthens the wait for the end."""
    causes: list[IncidentCauseRow]
    applications: list[str]
    clients: list[HurtApplicationRow]
    """The first hundred applications whose clients were hurt."""
    regions: list[str]
    """The regions whose clients were hurt."""
    runs: list[str]
