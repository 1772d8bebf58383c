"""Saves a random simulation as JSON, so that a defect which it found can be replayed.

The file (a `story`) holds the random seed, the kind of fleet, and the timed list of faults (`schedule`). The seed alone would
draw different faults once new kinds of fault are added to the simulator.
"""

import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from failover.model.codec import DecodeError, from_plain, later, to_plain

from .behaviour import PLAIN_BEHAVIOUR, Behaviour
from .fault_schedule import ScheduledFault
from .faults import FAULTS
from .fleet import SHAPES, Shape
from .player import Result, play

BYTES_MAX = 1 << 20


class SavedSeedError(ValueError):
    """The file is not a valid saved seed. The message gives the reason."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SavedSeed:
    """A saved seed.

    `about`: the defect that it once showed. `shape`: name of the fleet. All other random choices follow from `seed`.
    """

    seed: int
    shape: str
    schedule: tuple[ScheduledFault, ...]
    about: str = ""
    behaviour: Behaviour = later(PLAIN_BEHAVIOUR)

    @property
    def fleet(self) -> Shape:
        return replace(SHAPES[self.shape], behaviour=self.behaviour)

    def play(self, *, tell: bool = False) -> Result:
        """Replay the seed; with `tell`, the result includes the log. The log is the same as long as controller and simulation are
        unchanged.
        """
        return play(self.seed, self.schedule, shape=self.fleet, tell=tell)


def saved_seed_of(result: Result, schedule: Sequence[ScheduledFault], about: str = "") -> SavedSeed:
    """Build a saved seed from a result and the schedule to keep."""
    return SavedSeed(
        seed=result.seed,
        shape=result.shape,
        schedule=tuple(schedule),
        about=about,
        behaviour=result.behaviour,
    )


def write_saved_seed(path: Path, story: SavedSeed) -> None:
    """Write a saved seed as JSON. Raises OSError."""
    path.write_text(json.dumps(to_plain(story), indent=1) + "\n", encoding="utf-8")


def read_saved_seed(path: Path) -> SavedSeed:
    """Read and check a saved seed. Raises SavedSeedError if the content is wrong, OSError if the file cannot be read."""
    with path.open("rb") as file:
        content = file.read(BYTES_MAX + 1)
    if len(content) > BYTES_MAX:
        raise SavedSeedError(f"larger than {BYTES_MAX} bytes")
    try:
        story: SavedSeed = from_plain(SavedSeed, json.loads(content))
    except DecodeError as error:
        raise SavedSeedError(f"not a valid saved seed: {error}") from None
    except (ValueError, RecursionError) as error:
        raise SavedSeedError(f"not JSON: {error}") from None
    if story.shape not in SHAPES:
        raise SavedSeedError(f"`shape` must be one of {', '.join(SHAPES)}")
    if not story.behaviour.is_possible:
        raise SavedSeedError(
            "the numbers of `behaviour` must be finite and above 0, its `stated_utilisation` at most 1, "
            "and its `probe_path` must begin with /"
        )
    for number, item in enumerate(story.schedule, 1):
        if item.fault not in FAULTS:
            raise SavedSeedError(
                f"fault {number} of `schedule` is unknown: {item.fault}; `--list-faults` shows the valid names"
            )
        if not (0 <= item.at < float("inf") and 0 <= item.seconds < float("inf")):
            raise SavedSeedError(
                f"fault {number} of `schedule`: `at` and `seconds` must be finite numbers of seconds, 0 or more"
            )
    return story
