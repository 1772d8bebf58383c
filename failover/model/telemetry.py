"""Events that the controller sends to metrics and logs."""

from datetime import datetime

from failover.model.values import value_type

BEGAN, ENDED = "condition.began", "condition.ended"
FIGURES = "fleet.figures"
"""Carries the values of gauges. It is neither logged nor counted."""
EVENT_NAMES = (
    *(
        BEGAN,
        ENDED,
        "blind",
        "blind.over",
        "change.fenced",
        "clock.jump",
        "cluster.stranger",
        "defect",
        "doubt",
        "event.lost",
    ),
    *(
        "dns.resolver",
        "dns.server",
        "dns.silent",
        "dns.stranded",
        "guard.refused",
        "holds.changed",
        "holds.failed",
        "journal.reserve",
        "journal.trouble",
    ),
    *(
        "journal.well",
        "leader",
        "leader.lost",
        "store.attached",
        "store.detached",
        "store.member-error",
        "manifests.refused",
        "policy.loaded",
        "policy.refused",
        "run.closed",
    ),
    *(
        "run.gives-way",
        "run.halted",
        "run.opened",
        "run.widened",
        "schedule.finished",
        "schedule.refused",
        "standby",
    ),
    *(
        "survivability",
        "target.closed",
        "target.trouble",
        "verdict.changed",
        "window.applied",
        "window.failed",
        "window.waits",
    ),
    *("workload.taken-back", "zone.drift", "zone.quota", "notify.sent", "notify.failed", "request.refused"),
    *("incidents.unreadable", "user.emergency", "user.signed-in"),
    *("baselines.recovered", "baselines.trouble", "pages.recovered", "pages.trouble", "drill.waits"),
)
"""The events whose counters exist from the start, because Prometheus's `increase()` misses the first event of a series that begins
at 1.
"""


@value_type
class TelemetryEvent:
    """One event. `name`: dotted, stable (`verdict.changed`, `run.closed`, `guard.refused`, `alert`).

    `fields`: short facts, never a secret. `page`: a condition that wakes the person on call has begun.
    """

    name: str
    at: datetime
    sentence: str
    fields: tuple[tuple[str, str], ...] = ()
    page: bool = False
    counts_as: str = ""
    """The name under which a page is counted, if it is not the event's own."""
