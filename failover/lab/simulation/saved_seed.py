"""Saves a seed and its fault schedule as JSON (a `story`), and replays it. A saved seed stays the same when new faults are added."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from failover.model.codec import DecodeError, from_plain, to_plain

from .faults import FAULTS
from .fleet import SHAPES
from .player import Result, ScheduledFault, play

BYTES_MAX = 1 << 20


class StoryError(ValueError):
    """The file is not a valid saved seed. The message gives the reason."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Story:
    """A saved seed.

    `about`: the defect that it once showed. `shape`: name of the fleet. All other random choices follow from `seed`.
    """

    seed: int
    shape: str
    schedule: tuple[ScheduledFault, ...]
    about: str = ""

    def play(self, *, tell: bool = False) -> Result:
        """Replay the seed. The log is the same as long as controller and simulation are unchanged."""
        return play(self.seed, self.schedule, shape=SHAPES[self.shape], tell=tell)


def story_of(result: Result, schedule: Sequence[ScheduledFault], about: str = "") -> Story:
    """Build a saved seed from a result and the schedule to keep."""
    return Story(seed=result.seed, shape=result.shape, schedule=tuple(schedule), about=about)


def write_story(path: Path, story: Story) -> None:
    """Write a saved seed as JSON. Raises OSError."""
    path.write_text(json.dumps(to_plain(story), indent=1) + "\n", encoding="utf-8")


def read_story(path: Path) -> Story:
    """Read and check a saved seed. Raises StoryError if the content is wrong, OSError if the file cannot be read."""
    with path.open("rb") as file:
        content = file.read(BYTES_MAX + 1)
    if len(content) > BYTES_MAX:
        raise StoryError(f"larger than {BYTES_MAX} bytes")
    try:
        story: Story = from_plain(Story, json.loads(content))
    except DecodeError as error:
        raise StoryError(f"not a valid saved seed: {error}") from None
    except (ValueError, RecursionError) as error:
        raise StoryError(f"not JSON: {error}") from None
    if story.shape not in SHAPES:
        raise StoryError(f"`shape` must be one of {', '.join(SHAPES)}")
    for number, item in enumerate(story.schedule, 1):
        if item.fault not in FAULTS:
            raise StoryError(
                f"fault {number} of `schedule` is unknown: {item.fault}; `--list-faults` shows the valid names"
            )
        if not (0 <= item.at < float("inf") and 0 <= item.seconds < float("inf")):
            raise StoryError(
                f"fault {number} of `schedule`: `at` and `seconds` must be finite numbers of seconds, 0 or more"
            )
    return story
