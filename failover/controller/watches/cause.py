"""Describes one reason for an alert that the controller raises about itself or its surroundings."""

from dataclasses import dataclass

from failover.status.kind import Severity
from failover.status.table import kind_of


@dataclass(frozen=True, slots=True, kw_only=True)
class Cause:
    """One reason why something cannot be seen. `remedy`: what a person can do, in a sentence; `commands`: to type.

    `reason`: the same for everything that one and the same trouble makes unseen, such as an identity service that fails; "" where
    nothing else can have it. `explains`: alerts of the health detector, as (code, subject), that only repeat this cause.
    `at_once`: the status shows it before it has lasted long enough to be told, since its figures are incomplete meanwhile.
    `page`: set it only where paging depends on the case; otherwise the table of conditions decides.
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
