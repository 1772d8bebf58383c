"""Chooses the random faults, and their times, for a simulation that has a database.

First come one to three "losses": faults that call for moving the writer (the database's primary), such as killing its region.
The other faults start near those moments, so that they disturb the move.
"""

from collections.abc import Iterator, Sequence
from random import Random

from failover.lab.simulation.faults import FAULTS
from failover.lab.simulation.faults.databases import LOSS, TROUBLE
from failover.lab.simulation.faults.registry import faults_of

GENERAL_FAULTS = (
    "region-killed", "region-isolated", "region-back-too-early", "region-flapping", "region-slow", "cluster-killed",
    "control-plane-down", "control-plane-403", "api-slow", "application-broken", "names-refuse-updates", "names-silent",
    "controller-killed", "controller-killed-and-away", "controller-frozen-and-succeeded", "controller-frozen-before-it-sends",
    "one-controller-cut-off", "two-controllers", "clock-forward", "clock-back", "disk-io-error", "disk-fsync-error", "pods-slow",
    "pause", "abort", "approve", "drain-by-hand", "evacuate-by-hand", "evacuate-with-overrides", "failback-without-patience",
)  # fmt: skip
"""The general faults that can disturb a database switchover or failover."""
UNREACHABLE_WRITER_FAULTS = ("writers-region-killed", "writers-region-cut-off")
"""These losses are chosen twice as often as the others, because few of them end in the promotion of a standby."""
LASTING_SHARE, PAGED_SHARE = 0.35, 0.4


def database_faults(
    dice: Random, rotation: int, only: Sequence[str]
) -> Iterator[tuple[str, float, float, bool]]:
    """Yield (fault name, start, duration, whether the fault is lasting), with times in seconds.

    `dice` is the random generator. `rotation` selects one database fault that is always included, so that each gets its turn.
    `only`, if not empty, names the faults to use instead; losses are still added if it names none.
    """
    own = faults_of(TROUBLE)
    losses = [name for name in only if FAULTS[name].area == LOSS] or [
        *faults_of(LOSS),
        *UNREACHABLE_WRITER_FAULTS,
    ]
    starts = [dice.uniform(35.0, 60.0), *(dice.uniform(70.0, 160.0) for _ in range(dice.randint(0, 2)))]
    for at in starts:
        name = dice.choice(losses)
        lasts = at == starts[0] and FAULTS[name].lasting and dice.random() < LASTING_SHARE
        yield name, at, dice.uniform(60.0 if at == starts[0] else 20.0, FAULTS[name].longest_s), lasts
    kinds = [name for name in only if name not in losses]
    if not only:
        kinds = [
            own[rotation % len(own)],
            *dice.sample(own, dice.randint(1, 6)),
            *dice.sample(GENERAL_FAULTS, dice.randint(0, 3)),
        ]
        kinds += ["person-answers-pages"] * (dice.random() < PAGED_SHARE)
    for name in kinds:
        longest_s, waits = FAULTS[name].longest_s, "in-a-move" in name or name == "move-aborted"
        at = dice.choice(starts) + (-5.0 if waits else dice.uniform(-10.0, dice.choice((5.0, 90.0))))
        yield name, at, dice.uniform(longest_s / 3 if waits else 3.0, longest_s), False
