"""Confirms outages: automation may act only after a quorum of vantages has seen an outage for the policy's `confirm` time. The
"confirm clock" measures that time.

A vantage votes "down" after `fall` failed probes in a row. Normally the clock starts with those votes: 3 s + 2 s in profile
`fast`. With many vantages (five, quorum 3, all reporting), it starts earlier, when every vantage outside the cluster's region
has failed once.

Any successful outside probe resets the clock. If a vantage that still reaches the cluster (a "dissenter") is cordoned or
abstains, the clock starts now and is never backdated.
"""

from msgspec import Struct

from failover.health.quorum import Tally
from failover.model.timing import Timing
from failover.model.verdict import VerdictKind


class Confirmation(Struct, frozen=True):
    """How far an outage is confirmed. `confirming_s`: how long the clock has run, None while it is stopped. `needed_s`: how long
    it must run. `data_confirmed`: the data plane alone is confirmed.
    """

    confirmed: bool
    data_confirmed: bool
    confirming_s: float | None
    needed_s: float
    dissent_possible: bool


def advance_confirm_clock(
    clock: float | None, tally: Tally, judged_mono: float, now_mono: float
) -> float | None:
    """When the clock started (monotonic seconds), or None while it is stopped. `judged_mono`: the previous judgement."""
    if tally.confirm_floor is None:
        return None
    floor = min(tally.confirm_floor, now_mono)
    return max(floor, judged_mono) if clock is None else max(floor, clock)


def confirmation(
    kind: VerdictKind,
    *,
    data_clock: float | None,
    control_clock: float | None,
    voting_outside: int,
    quorum: int,
    timing: Timing,
    now_mono: float,
) -> Confirmation:
    """Works out how far an outage is confirmed. DOWN needs the clocks of both the data plane (the cluster's endpoint) and the
    control plane (its API server); every other outage needs only the first.

    With exactly a quorum of outside votes no vantage is left that could contradict, so the policy's longer
    `confirm_without_dissent_s` (30 s) applies.
    """
    dissent_possible = voting_outside >= quorum + 1
    needed = timing.confirm_s
    if not dissent_possible:
        needed = max(needed, timing.confirm_without_dissent_s)
    if not kind.no_longer_serves:
        return Confirmation(
            confirmed=False,
            data_confirmed=False,
            confirming_s=None,
            needed_s=needed,
            dissent_possible=dissent_possible,
        )
    data = _elapsed_s((data_clock,), now_mono)
    confirming = _elapsed_s((data_clock, control_clock), now_mono) if kind is VerdictKind.DOWN else data
    return Confirmation(
        confirmed=confirming is not None and confirming >= needed,
        data_confirmed=data is not None and data >= needed,
        confirming_s=confirming,
        needed_s=needed,
        dissent_possible=dissent_possible,
    )


def _elapsed_s(clocks: tuple[float | None, ...], now_mono: float) -> float | None:
    """For how long all of these clocks have run; None while one of them is stopped."""
    began = [clock for clock in clocks if clock is not None]
    if len(began) < len(clocks):
        return None
    return max(0.0, now_mono - max(began))
