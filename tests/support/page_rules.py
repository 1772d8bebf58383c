"""What the pages of one fault must satisfy, in virtual time and on real nodes. All times are seconds on one clock."""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

UNPAGED_MAX_S = 60.0
DELIVERY_S = 5.0
"""One evaluation of the conditions, and the way to the receiver."""
STILL_HURT_S = 30.0
"""Clients that fail this soon after a resolution were not served yet."""


class PagerEvent(NamedTuple):
    at: float
    event: str
    key: str


def broken_page_rules(
    events: Sequence[PagerEvent],
    *,
    causes: int,
    hurt: Sequence[float],
    failing: Iterable[tuple[float, float]],
) -> Iterator[str]:
    """`hurt`: when clients failed. `failing`: start and end of each time in which the application failed and nobody was moved."""
    if len(pages := [one.key for one in events if one.event == "firing"]) > causes:
        yield f"more pages than causes ({causes}): {', '.join(pages)}"
    for one in events:
        if one.event == "resolved" and any(0 <= at - one.at <= STILL_HURT_S for at in hurt):
            yield f"{one.key} was resolved at {one.at:.0f} s, while clients failed"
    for began, ended in failing:
        due = began + UNPAGED_MAX_S + DELIVERY_S
        if ended > due and "firing" not in {one.key: one.event for one in events if one.at <= due}.values():
            yield f"the application failed from {began:.0f} s to {ended:.0f} s, and no page was open after a minute"
