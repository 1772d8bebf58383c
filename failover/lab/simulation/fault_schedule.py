"""Draws the schedule of a random simulation: which faults occur, when, and for how long.

The same `seed` always gives the same schedule. A `phase` is one round of faults, recovery and failback. A lasting fault stays
active through the failback. `dice` is a random generator, or the text that seeds one.
"""

import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from .databases.schedule import database_faults
from .faults import FAULTS
from .faults.registry import drawn_faults, faults_of
from .faults.team_steps import step_faults
from .faults.volumes import volume_faults
from .fleet import DEPLOYS_EVERY, PLAIN_SEEDS, shape_of

FAULT_PHASE_S = 170.0
"""Duration of the faults. Then all of them end, except lasting ones."""
LOSSES = ("region-killed", "region-silent", "cluster-killed", "cluster-silent", "datacenter-killed", "region-isolated",
    "data-plane-refused", "data-plane-500", "drain-of-the-writer")  # fmt: skip
"""Every seed has one of these losses besides its own faults, since loss, recovery and failback matter most."""
KINDS_MAX = 8
FAULTS_MAX = 14
MANIFEST_FAULTS_MAX = 4
EDITS_MAX = 3
MEMBER_FAULTS_MAX = 4
PUSHES_AND_RESTART = ("policy-edited", "policy-edited", "controller-killed")
REQUEST_FAULT_COUNTS = (0, 0, 1, 2)
ROTATION_COUNT = 5
LASTING_LOSS_SHARE = 0.35
ANY_LASTS_SHARE = 0.3
"""The fraction of seeds in which one more fault of any kind lasts. No effect on a crash, which is instant."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ScheduledFault:
    """One fault of a schedule: it starts at `at`, in seconds since the phase began, and ends after `seconds` unless it
    `lasts`.

    `number` identifies it while a schedule is shrunk. Its random numbers depend only on `number`, `fault` and `dice`
    (seed and phase), so they stay the same when other faults are removed.
    """

    number: int
    fault: str
    at: float
    seconds: float
    lasts: bool = False
    dice: str = ""


def schedule_of(
    seed: int, *, only: Sequence[str] = (), fault_phase_s: float = FAULT_PHASE_S, phase: int = 0
) -> tuple[ScheduledFault, ...]:
    """Draw the faults of one phase.

    Each seed uses a random subset of all faults (swarm testing). One fault is chosen in rotation, so that every fault
    occurs in some seed. `phase`: long simulations have several, each with its own faults.
    """
    dice = random.Random(f"schedule/{seed}" + (f"/{phase}" if phase else ""))  # noqa: S311 - reproducible, not secret
    if (shape := shape_of(seed)).database or shape.steps or shape.volumes:
        own_faults = step_faults if shape.steps else volume_faults if shape.volumes else database_faults
        drawn = (
            ScheduledFault(
                number=number, fault=name, at=at, seconds=seconds, lasts=lasts, dice=f"{seed}/{phase}"
            )
            for number, (name, at, seconds, lasts) in enumerate(own_faults(dice, seed + phase, only))
        )
        return _finalize_schedule(list(drawn), seed, phase, one_may_last=not only)
    names = drawn_faults()
    rotation = [] if only else [names[(seed + phase) % len(names)]] * ROTATION_COUNT
    kinds = sorted(only) if only else dice.sample(names, dice.randint(1, KINDS_MAX))
    found: list[ScheduledFault] = [] if only else [_schedule_loss(dice)]
    lasting = any(item.lasts for item in found)
    for number in range(len(rotation) + dice.randint(2, FAULTS_MAX - ROTATION_COUNT)):
        kind = FAULTS[rotation[number] if number < len(rotation) else dice.choice(kinds)]
        at = dice.uniform(25.0, 25.0 + fault_phase_s * 0.85)
        lasts = kind.lasting and not lasting and dice.random() < 0.25
        lasting = lasting or lasts
        found.append(
            ScheduledFault(
                number=number,
                fault=kind.name,
                at=at,
                seconds=dice.uniform(min(3.0, kind.longest_s), kind.longest_s),
                lasts=lasts,
            )
        )
    if not only:
        found += _faults_of_areas(seed, phase, fault_phase_s)
    found = [replace(item, dice=f"{seed}/{phase}") for item in found]
    return _finalize_schedule(found, seed, phase, one_may_last=not only)


def thinned(seed: int, count: int) -> tuple[ScheduledFault, ...]:
    """The seed's loss, and `count` - 1 of its other faults, each of another kind. Fewer if the seed has too few kinds."""
    schedule = schedule_of(seed)
    shape = shape_of(seed)
    loss_number = 0 if shape.database or shape.steps or shape.volumes else FAULTS_MAX
    dice = random.Random(f"thin/{seed}")  # noqa: S311 - reproducible, not secret
    shuffled = dice.sample(schedule, len(schedule))
    by_kind = {planned.fault: planned for planned in shuffled if planned.number != loss_number}
    others = dice.sample(list(by_kind.values()), min(len(by_kind), count - 1))
    return tuple(planned for planned in schedule if planned.number == loss_number or planned in others)


def _finalize_schedule(
    drawn: list[ScheduledFault], seed: int, phase: int, *, one_may_last: bool
) -> tuple[ScheduledFault, ...]:
    """Sort the faults by their start. In some seeds, let one of any kind last to the end."""
    dice = random.Random(f"lasting/{seed}/{phase}")  # noqa: S311 - reproducible, not secret
    ending = [item for item in drawn if not item.lasts]
    if one_may_last and ending and seed > PLAIN_SEEDS and dice.random() < ANY_LASTS_SHARE:
        chosen = dice.choice(ending)
        drawn = [replace(item, lasts=True) if item is chosen else item for item in drawn]
    return tuple(sorted(drawn, key=lambda item: item.at))


def _faults_of_areas(seed: int, phase: int, fault_phase_s: float) -> Iterator[ScheduledFault]:
    """Draw the additional faults that concern manifests, edits, routing records (`members`), policy pushes and requests.

    Each of these areas has its own random generator, so that all other faults stay the same.
    """
    shape, first = shape_of(seed), FAULTS_MAX + 1

    def dice_of(area: str) -> random.Random:
        return random.Random(f"{area}/{seed}/{phase}")  # noqa: S311 - reproducible, not secret

    def drawn(dice: random.Random, number: int, name: str, share: float = 0.85) -> ScheduledFault:
        """Schedule the named fault at a random time within the first `share` of the fault phase."""
        at = dice.uniform(25.0, 25.0 + fault_phase_s * share)
        return ScheduledFault(
            number=number, fault=name, at=at, seconds=dice.uniform(3.0, FAULTS[name].longest_s)
        )

    if shape.deploys:
        dice, names = dice_of("manifests"), faults_of("manifests")
        rotation = names[(seed // DEPLOYS_EVERY + phase) % len(names)]
        kinds = [rotation, *(dice.choice(names) for _ in range(dice.randint(1, MANIFEST_FAULTS_MAX - 1)))]
        yield from (drawn(dice, number, name) for number, name in enumerate(kinds, first))
    dice, first = dice_of("edits"), first + MANIFEST_FAULTS_MAX
    for number in range(dice.choice((0, 0, 0, 1, 2, EDITS_MAX))):
        yield drawn(dice, first + number, dice.choice(faults_of("edits")))
    dice, first = dice_of("members"), first + EDITS_MAX
    for number in range(dice.randint(0, MEMBER_FAULTS_MAX) if shape.steered else 0):
        yield drawn(dice, first + number, dice.choice(faults_of("members")), dice.choice((0.2, 0.85)))
    dice, first = dice_of("pushes"), first + MEMBER_FAULTS_MAX
    if shape.scheduled:
        yield from (drawn(dice, number, name) for number, name in enumerate(PUSHES_AND_RESTART, first))
    dice, first = dice_of("requests"), first + len(PUSHES_AND_RESTART)
    for number in range(dice.choice(REQUEST_FAULT_COUNTS) if seed > PLAIN_SEEDS else 0):
        yield drawn(dice, first + number, dice.choice(faults_of("requests")), dice.choice((0.2, 0.85)))


def _schedule_loss(dice: random.Random) -> ScheduledFault:
    """Draw the loss that every seed has. Some losses last, so that replicas must stay elsewhere."""
    kind = FAULTS[dice.choice(LOSSES)]
    return ScheduledFault(
        number=FAULTS_MAX,
        fault=kind.name,
        at=dice.uniform(28.0, 80.0),
        seconds=dice.uniform(45.0, 100.0),
        lasts=kind.lasting and dice.random() < LASTING_LOSS_SHARE,
    )
