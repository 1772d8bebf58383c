"""Describes one reason for an alert that the controller raises about itself or its surroundings."""

from dataclasses import dataclass

from failover.status.kind import Severity
from failover.status.table import kind_of


@dataclass(frozen=True, slots=True, kw_only=True)
class Cause:
    """One cause of a monitoring gap. `remedy`: a sentence on what a person can do. `commands`: the commands to run.

    `reason`: equal for all causes with one root, such as a failing identity service; "" if it cannot be shared. `explains`: the
    health detector's alerts, as (code, subject), that only repeat this cause.

    `at_once`: show the cause in the status without the usual delay, since the status figures are incomplete meanwhile. `page`:
    set only if paging depends on the case; otherwise the table of conditions decides.
    """

    code: str
    subject: str
    sentence: str
    remedy: str = ""
    commands: tuple[str, ...] = ()
    page: bool | None = None
    reason: str = ""
    explains: tuple[tuple[str, str], ...] = ()
    at_once: bool = False

    @property
    def key(self) -> tuple[str, str]:
        return (self.code, self.subject)

    @property
    def pages(self) -> bool:
        return kind_of(self.code).severity is Severity.PAGE if self.page is None else self.page
