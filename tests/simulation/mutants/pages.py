"""Mutants of pages and their outbox: each function returns the patches of one mutant."""

from collections.abc import Iterator
from dataclasses import replace

from failover.controller.notifications.stored_outbox import StoredOutbox
from failover.model.notifier import MessageEvent
from failover.paging import incident_pages
from failover.paging.outbox import PageDelivery, Thread
from failover.status import incident_ends, incidents, of_automation, of_fleet
from failover.status.condition import Condition, Severity
from failover.status.document import Status

from .health_and_execution import Patch


def outbox_in_memory() -> list[Patch]:
    return [(StoredOutbox, "keep", lambda self, follow: None), (StoredOutbox, "is_store_unavailable", True)]


def resolves_what_was_not_sent() -> list[Patch]:
    def owes(thread: Thread, delivery: PageDelivery) -> MessageEvent | None:
        if thread.ended is None:
            return None if delivery.fired else MessageEvent.FIRING
        return None if delivery.resolved else MessageEvent.RESOLVED

    return [(Thread, "owes", owes)]


def pages_for_notices() -> list[Patch]:
    real = of_automation.notice_conditions

    def of_notices(status: Status) -> Iterator[Condition]:
        return (replace(one, severity=Severity.PAGE) for one in real(status))

    return [(of_automation, "notice_conditions", of_notices)]


def pages_for_what_serves() -> list[Patch]:
    """One silent vantage is enough to doubt every region."""

    def of_unjudged(status: Status) -> Iterator[Condition]:
        if any(one["state"] == "silent" for one in status["vantages"]):
            for region in {one["region"] for one in status["clusters"]}:
                yield Condition(
                    code="not-judged", subject=region, severity=Severity.PAGE, sentence="Nobody sees it."
                )

    return [(of_fleet, "no_verdict_conditions", of_unjudged)]


def pages_for_consequences() -> list[Patch]:
    return [
        (
            incident_pages,
            "_paging_conditions",
            lambda cause: [one for one in cause.conditions if one.severity is Severity.PAGE],
        ),
        (incident_pages, "_is_decision", lambda code: code == "moving"),
        (incident_pages, "DECISION_CODES", {"moving"}),
    ]


def outlasts_the_failback() -> list[Patch]:
    """An incident stays open for an hour after its region is back."""
    return [
        (incident_pages, "_has_failed_back", lambda status, page, hurts: False),
        (incidents, "has_failed_back", lambda row, status: False),
        *((incident_ends, name, 3600.0) for name in ("CALM_MIN_S", "CALM_MAX_S")),
    ]
