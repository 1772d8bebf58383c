"""Defines an alert: a page, warning or note whose messages share one key. It is open from being sent until it is resolved."""

from failover.model.text import one_line
from failover.model.values import replace, value_type
from failover.status.condition import Condition, Severity

INCIDENT = "incident"
"""The code of the page about a lost or flapping region. For a lost provider, its `regions` go on with the other ones."""
DECISION_CODES = frozenset({"approval", "run-halted", "step-asks", "step-failed"})
"""A run waits for a person. These page at once, and need no wait before they are resolved."""
EVENT_CODES = frozenset({"drill-began", "drill-ended"})
"""Notifications of events. Their alert stays open while the status lists the drill, so that no leader sends them again."""
RESOLVE_AFTER_S = 20.0
"""How long a condition must be gone before its alert is resolved. If the condition returns sooner, the same alert continues."""
RESOLVE_AFTER_MAX_S = 300.0
CLEARING_NOTE = "The problem is not observed at the moment. This alert resolves unless the problem returns."
CHANGED_NOTE = "The fault has changed since this page began, but the incident is not over."
UNCHECKED_NOTE = "This describes the start of the alert. It resolves unless the problem is found again."
MORE = "(more)"
"""Ends the key of a page that stands for many with the same code."""
SPREAD = "/spread"
"""Ends the key of a second page about a fault that has reached another region."""
SENTENCE_MAX, TITLE_MAX = 1500, 140


@value_type
class PagingAlert:
    """One alert, whose messages share one key. `regions`: where the fault lies."""

    key: str
    code: str
    severity: str
    title: str
    subject: str = ""
    since: str | None = None
    details: tuple[str, ...] = ()
    commands: tuple[str, ...] = ()
    applications: tuple[str, ...] = ()
    regions: tuple[str, ...] = ()
    runbook: str = ""
    begins_after_s: float | None = 0.0
    """How long the alert must last before it is sent. None: do not send it now, but keep it open if it was sent."""
    ends_after_s: float = RESOLVE_AFTER_S
    after_failback: str = ""
    """For an incident: the ID of the last failback to its region before the incident began."""
    incident: str = ""
    """The ID of a page's incident. Empty, like `cause`, if the page comes from an older release or a cluster's copy."""
    cause: str = ""
    left_to_automation: bool = False
    """The page has asked for no decision."""
    outdated: bool = False
    """The text describes an earlier moment."""


def as_outdated(alert: PagingAlert, *notes: str) -> PagingAlert:
    """Return an open alert whose condition is gone, for a late or repeated message."""
    return replace(alert, details=notes, commands=("failover status",), outdated=True)


def alert_key(code: str, subject: str, severity: Severity) -> str:
    """Build an alert's key. A pager notifies once per key, so a warning has a different key from the page that it may become."""
    return "/".join(filter(None, (code, subject, "" if severity is Severity.PAGE else severity.value)))


def alert_for_condition(condition: Condition, applications: tuple[str, ...] = ()) -> PagingAlert:
    """Build the alert for one condition."""
    sentence = one_line(condition.sentence, SENTENCE_MAX)
    title = one_line(condition.summary or sentence.split(". ")[0].rstrip(".:"), TITLE_MAX)
    return PagingAlert(
        key=alert_key(condition.code, condition.subject, condition.severity),
        code=condition.code,
        subject=condition.subject,
        severity=condition.severity.value,
        title=title,
        since=condition.since,
        details=() if sentence.rstrip(".") == title else (sentence,),
        commands=condition.commands[:5] or ("failover status",),
        applications=applications,
        runbook=condition.runbook,
        ends_after_s=0.0 if condition.code in DECISION_CODES else RESOLVE_AFTER_S,
    )
