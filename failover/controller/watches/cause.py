"""Describes one reason for an alert about `failover` itself, such as a cluster that it cannot read or a silent vantage."""

from failover.model.values import value_type
from failover.status.kind import Severity
from failover.status.table import kind_of


@value_type
class Cause:
    """One cause of a monitoring gap: something that keeps the controller from seeing or handling an outage.

    `remedy` says what a person can do, and `commands` what to run. `reason` groups causes with one root, such as a failing
    identity service, and is "" for a cause that stands alone. `explains` lists the health alerts, as (code, subject), that only
    repeat this cause.

    With `at_once`, the status shows the cause without the usual delay, since its figures are incomplete meanwhile. `page` is
    set only if paging depends on the case; otherwise the severity of the `code` decides.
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
