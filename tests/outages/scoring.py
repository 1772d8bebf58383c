"""Judges a play: its failed requests against the yardsticks, its DNS changes, its overloads and its pages."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby

from tests.support.page_rules import DELIVERY_S, UNPAGED_MAX_S, PagerEvent, broken_page_rules

from .playing import Result
from .shape import Shape
from .yardsticks import ideal_operator, name_server, untouched_fleet

AIM = 0.8
NOISE = 10.0
"""Differences of fewer requests do not count."""
BEHIND_FACTOR, CHANGES_MAX = 1.2, 4
OVERLOADED, MUST_PAGE = 0.01, 0.05
"""Shares of a cluster's requests that fail for lack of capacity. docs/guides/checks.md promises a page above the second."""
LINGERS_S = 300
VERDICTS = ("WORSE", "SHORT", "PAGES", "BEHIND", "FLAPS", "UNPAGED", "LINGERS")
"""The gravest comes first."""
IN_DEFAULT_FLEET = ("WORSE", "SHORT", "PAGES")
IN_OWN_FLEET = ("WORSE", "BEHIND", "FLAPS", "UNPAGED", "LINGERS")


@dataclass(frozen=True, slots=True, kw_only=True)
class Overload:
    """The overloads of one play. Times are seconds since the outage began."""

    longest_s: int
    """The longest time without a break in which some cluster failed more than MUST_PAGE for lack of capacity."""
    paged: bool | None
    """Whether a page was open in every overload that outlasted the time to page. None: none did, or pages mean nothing."""
    until: int
    """The end of the last overload, or of the play."""
    ended: bool
    after_faults_s: float | None
    """`until`, counted from the end of the last fault. None: a fault outlasts the play."""

    @property
    def lingers(self) -> bool:
        return self.after_faults_s is not None and self.after_faults_s > LINGERS_S

    def __str__(self) -> str:
        paged = {True: "paged", False: "no page", None: "no page is judged"}[self.paged]
        when = "while a fault goes on"
        if self.after_faults_s is not None:
            side = "after" if self.after_faults_s >= 0 else "before"
            when = f"{abs(self.after_faults_s):.0f} s {side} the last fault's end"
        end = "ended" if self.ended else "not ended"
        return f"overload: longest {self.longest_s} s, {paged}, {end} at {self.until} s, {when}"


def judge_overload(
    shares: Sequence[float], pager: Sequence[PagerEvent] | None, *, faults_end: float
) -> Overload | None:
    """`shares`: as `Result.overloads`. `pager` is None if pages mean nothing. Returns None if nothing was overloaded."""
    overloaded = [second for second, share in enumerate(shares) if share >= OVERLOADED]
    if not overloaded:
        return None
    longest_s, paged = 0, list[bool]()
    for severe, group in groupby(range(len(shares)), key=lambda second: shares[second] > MUST_PAGE):
        seconds = list(group) if severe else []
        longest_s = max(longest_s, len(seconds))
        overdue = seconds[int(UNPAGED_MAX_S + DELIVERY_S) :]
        if overdue and pager is not None:
            paged.append(any(_page_is_open(pager, second) for second in overdue))
    until = overloaded[-1] + 1
    return Overload(
        longest_s=longest_s,
        paged=all(paged) if paged else None,
        until=until,
        ended=until < len(shares),
        after_faults_s=until - faults_end if faults_end <= len(shares) else None,
    )


def _page_is_open(pager: Sequence[PagerEvent], second: float) -> bool:
    latest = {event.key: event.event for event in pager if event.at <= second}
    return "firing" in latest.values()


@dataclass(frozen=True, slots=True, kw_only=True)
class Score:
    """Failed requests with the controller, without it, with the name server, and with the ideal operator."""

    lost: float
    nothing: float
    server: float
    ideal: float
    saved: float = 0.0
    harmed: float = 0.0
    """Requests that fail only without the controller, and only with it. Each second and application counts by itself."""
    changes: int = 0
    server_changes: float = 0.0
    overload: Overload | None = None
    broken_page_rules: tuple[str, ...] = ()
    own_fleet: bool = False

    @property
    def avoided(self) -> float | None:
        """The share of the avoidable failed requests that were avoided; None if hardly any are avoidable."""
        avoidable = self.nothing - self.ideal
        return (self.nothing - self.lost) / avoidable if avoidable > NOISE else None

    @property
    def verdicts(self) -> list[str]:
        """Every verdict that holds, whether or not it counts for this kind of shape."""
        holds = {
            "WORSE": self.lost > self.nothing + NOISE,
            "SHORT": self.avoided is not None and self.avoided < AIM,
            "PAGES": bool(self.broken_page_rules),
            "BEHIND": self.lost > max(BEHIND_FACTOR * self.server, self.server + NOISE),
            "FLAPS": self.changes > CHANGES_MAX,
            "UNPAGED": self.overload is not None and self.overload.paged is False,
            "LINGERS": self.overload is not None and self.overload.lingers,
        }
        return [verdict for verdict in VERDICTS if holds[verdict]]

    @property
    def verdict(self) -> str:
        """The gravest verdict that counts, or "ok"."""
        counting = IN_OWN_FLEET if self.own_fleet else IN_DEFAULT_FLEET
        return next((verdict for verdict in self.verdicts if verdict in counting), "ok")


def score_of(shape: Shape, result: Result, *, pages_count: bool = True) -> Score:
    untouched, (server, server_changes) = untouched_fleet(shape), name_server(shape)
    nothing = untouched.lost
    broken = broken_page_rules(result.pager, causes=shape.causes, hurt=result.hurt, failing=result.failing)
    return Score(
        lost=result.lost,
        nothing=nothing,
        server=server,
        ideal=min(nothing, ideal_operator(shape)),
        saved=(
            untouched.failed - result.failed
        ).total(),  # a Counter's difference keeps only what is positive
        harmed=(result.failed - untouched.failed).total(),
        changes=result.changes,
        server_changes=server_changes,
        overload=judge_overload(
            result.overloads, result.pager if pages_count else None, faults_end=shape.faults_end
        ),
        broken_page_rules=tuple(broken) if pages_count else (),
        own_fleet=shape.own_fleet,
    )
