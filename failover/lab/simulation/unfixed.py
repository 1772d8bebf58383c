"""Reads a list of known, unfixed simulation findings, so that they can be told apart from new ones.

Each line names a simulation, the safety rule (`invariant`) that it violates, and the cause: `17 I43 no page for ...`. A
simulation is named by its random seed or by its saved seed. Commas separate several names or invariants.
See `tests/simulation/corpus/unfixed.txt`.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from itertools import product
from pathlib import Path

from .findings import Harm, Violation


class UnfixedError(ValueError):
    """The list cannot be understood. The message names the line."""


@dataclass(frozen=True, slots=True)
class UnfixedFindings:
    """The parsed list. `known` holds pairs of a seed (or the name of a saved seed) and the ID of an invariant that it violates.

    `stories`: the saved seeds beside the list. Some have a number as their name.
    """

    known: frozenset[tuple[str, str]] = frozenset()
    stories: frozenset[str] = frozenset()

    def listed(self, played: int | str) -> set[str]:
        """The invariants that are listed for a seed, or for the saved seed of this name."""
        if isinstance(played, int) and str(played) in self.stories:
            return set()
        return {invariant for name, invariant in self.known if name == str(played)}

    def gone(self, played: int | str, violations: Iterable[Violation]) -> list[str]:
        """The listed invariants that the simulation did not violate."""
        return sorted(self.listed(played) - {one.invariant for one in violations})

    def new(self, played: int | str, violations: Iterable[Violation]) -> list[Violation]:
        """Return the violations of the simulation `played` that are not listed. Those that put data at risk are returned even if
        listed.
        """
        return [
            one
            for one in violations
            if one.harm is Harm.DATA or (str(played), one.invariant) not in self.known
        ]


def read_unfixed(path: Path) -> UnfixedFindings:
    """Parse the list. Raises UnfixedError if a line is malformed, OSError if the file cannot be read."""
    known = set[tuple[str, str]]()
    for number, line in enumerate(path.read_text(encoding="utf-8-sig", errors="replace").splitlines(), 1):
        words = line.partition("#")[0].split()
        if len(words) in (1, 2):
            raise UnfixedError(
                f"line {number} must contain a seed number, the ID of the violated "
                "invariant, and the cause, such as `17 I43 no page for ...`"
            )
        known.update(product(words[0].split(","), words[1].split(",")) if words else ())
    return UnfixedFindings(frozenset(known), frozenset(one.stem for one in path.parent.glob("*.json")))
