"""Plays disasters on all cores, and judges each by its limits."""

import os
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass

from failover.lab.simulation.scenario_file import load_script
from failover.lab.simulation.scenario_player import simulate_scenario

from .figures import Harm, measure_harm
from .rows import BY_STORY, FACTOR, PLAIN, Row


@dataclass(frozen=True, slots=True, kw_only=True)
class Played:
    """A disaster and its harm. `wrong`: expectations that were not met, and invariants that broke."""

    row: Row
    harm: Harm
    wrong: tuple[str, ...]
    log: tuple[str, ...]

    def limit_s(self, plain_s: float) -> float:
        return self.row.within_s if self.row.within_s is not None else FACTOR * plain_s

    def is_met(self, plain_s: float) -> bool:
        """True if clients were served in time, and everything went as the story expects."""
        served = self.harm.served_after_s
        return served is not None and served <= self.limit_s(plain_s) and not self.wrong


def play(row: Row) -> Played:
    """Play one disaster in virtual time."""
    result = simulate_scenario(load_script(str(row.path)))
    wrong = [f"at {second:g} s: {sentence}" for second, sentence in result.unmet]
    wrong += [str(item) for item in result.violations]
    return Played(
        row=row,
        harm=measure_harm(result.seconds, row.since),
        wrong=tuple(wrong),
        log=tuple(result.lines),
    )


def play_all(rows: Sequence[Row], processes: int | None = None) -> Iterator[Played]:
    """Play them side by side; the results come in the order of the rows."""
    workers = min(len(rows), processes or os.cpu_count() or 1)
    if workers <= 1:
        yield from map(play, rows)
        return
    with ProcessPoolExecutor(max_workers=workers) as pool:
        yield from pool.map(play, rows)


def plain_loss_s(played: Iterable[Played]) -> float:
    """The time of a plain loss: as it was just played, or else played now."""
    found = next((item for item in played if item.row.story == PLAIN), None) or play(BY_STORY[PLAIN])
    if found.harm.served_after_s is None:
        raise RuntimeError("after a plain loss clients were never served again")
    return found.harm.served_after_s
