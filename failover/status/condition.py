"""Defines a condition: one finding that `failover status` reports, such as "region us-east-1 is down".

Its `code` names the kind of finding, and its `subject` the thing concerned. Each code has a row in `table.TABLE`, with the
runbook and the defaults, such as the severity.
"""

from typing import Any, Final, Self

from failover.model.values import value_type
from failover.status.kind import ConditionKind, Rank, Severity, Shown
from failover.status.table import TABLE, UNLISTED, kind_of

__all__ = ["DEFAULT", "Condition", "Rank", "Severity", "Shown"]

DEFAULT: Final = None
"""Tells `Condition.of` to use the value in the table: `severity=WARN if moving else DEFAULT`."""


@value_type
class Condition:
    """One finding, explained in `sentence`, with the `commands` to run next.

    `shown` says where `failover status` lists it. `rank` is its priority for the headline, which uses the short `summary`.
    `since` is None if the start is unknown. For an outage or a move, `doing` says what is being done about it.
    """

    code: str
    subject: str = ""
    severity: Severity
    sentence: str
    since: str | None = None
    commands: tuple[str, ...] = ()
    shown: Shown = Shown.TASK
    rank: Rank = Rank.NONE
    summary: str = ""
    doing: str = ""
    own_runbook: str = ""
    """Replaces the runbook of its code."""
    brief: str = ""
    """Replaces a long `sentence` in a page, which is read on a phone."""
    fault: str = ""
    """For a loss: its `summary` without what has been done about it."""

    @classmethod
    def of(
        cls,
        code: str,
        subject: str = "",
        *,
        sentence: str | None = None,
        since: str | None = None,
        commands: tuple[str, ...] = (),
        doing: str = "",
        own_runbook: str = "",
        brief: str = "",
        severity: Severity | None = DEFAULT,
        rank: Rank | None = DEFAULT,
        shown: Shown | None = DEFAULT,
        summary: str | None = DEFAULT,
        fallback: ConditionKind = UNLISTED,
        **values: object,
    ) -> Self:
        """Builds a condition from the row of its code, or from `fallback` if only a newer controller knows the code.

        `subject` and `values` fill the row's summary, which is also the sentence unless one is given.
        Pass `severity`, `rank`, `shown` or `summary` only where it depends on the case.
        """
        kind = TABLE.get(code, fallback)
        if summary is None:
            summary = kind.summary.format(subject=subject, **values)
        return cls(
            code=code,
            subject=subject,
            severity=kind.severity if severity is None else severity,
            sentence=summary if sentence is None else sentence,
            since=since,
            commands=commands,
            shown=kind.shown if shown is None else shown,
            rank=kind.rank if rank is None else rank,
            summary=summary,
            doing=doing,
            own_runbook=own_runbook,
            brief=brief,
        )

    @property
    def key(self) -> tuple[str, str]:
        return (self.code, self.subject)

    @property
    def kind(self) -> ConditionKind:
        return kind_of(self.code)

    @property
    def runbook(self) -> str:
        return self.own_runbook or self.kind.runbook

    def row(self) -> dict[str, Any]:
        """Returns the condition in its JSON form."""
        return {
            "code": self.code,
            "subject": self.subject,
            "severity": self.severity.value,
            "since": self.since,
            "sentence": self.sentence,
            "commands": list(self.commands),
            "runbook": f"runbooks/{self.runbook}.md",
        }
