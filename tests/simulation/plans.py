"""Shows that a refactoring changes no decision: records every plan of many seeds, and compares a later run with the record.

    python -m tests.simulation.plans record build/plans     # before the change
    python -m tests.simulation.plans compare build/plans    # after it

Each seed, and each saved seed of the corpus, gets one compressed file. Its first line is the digest of the seed's log. Each further line is
a plan as canonical JSON, whether or not it became a run. `compare` writes what differs beside the record, as `NAME.new.gz`.
"""

import argparse
import gzip
import sys
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any
from unittest import mock

from failover.lab.simulation.player import play
from failover.lab.simulation.saved_seed import read_saved_seed
from failover.model.codec import canonical_json
from failover.model.plan import Plan

CORPUS = Path(__file__).parent / "corpus"
SEEDS = (*range(1, 451), *range(9_000_001, 9_000_041), *range(8_000_001, 8_000_011))
"""450 ordinary seeds, 40 with a database and 10 with drills."""


def played(name: str) -> list[str]:
    """The digest and the distinct plans of `seed-N` or of a file in the corpus."""
    plans: dict[str, None] = {}
    construct = Plan.__init__

    def record_plan(plan: Plan, **fields: Any) -> None:
        construct(plan, **fields)
        plans[canonical_json(plan)] = None

    with mock.patch.object(Plan, "__init__", record_plan):
        if name.startswith("seed-"):
            result = play(int(name.removeprefix("seed-")))
        else:
            result = read_saved_seed(CORPUS / f"{name}.json").play()
    return [result.digest, *plans]


def _write(path: Path, lines: list[str]) -> None:
    path.write_bytes(gzip.compress("\n".join(lines).encode(), compresslevel=3))


def record(folder: Path, name: str) -> str:
    """Record one seed, unless the folder has it: an interrupted run goes on where it stopped."""
    if not (folder / f"{name}.gz").exists():
        _write(folder / f"{name}.gz", played(name))
    return "recorded"


def compare(folder: Path, name: str) -> str:
    """`same`, or what differs from the record."""
    before = gzip.decompress((folder / f"{name}.gz").read_bytes()).decode().split("\n")
    after = played(name)
    if before == after:
        return "same"
    _write(folder / f"{name}.new.gz", after)
    return "DIFFERS in its log" if before[1:] == after[1:] else "DIFFERS in its plans"


def main() -> int:
    """Returns 1 if a seed differs."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("action", choices=("record", "compare"))
    parser.add_argument("folder", type=Path)
    parser.add_argument(
        "names", nargs="*", help="such as seed-17 or 12-owed; the corpus and 500 seeds by default"
    )
    options = parser.parse_args()
    names = options.names or [
        *sorted(path.stem for path in CORPUS.glob("*.json")),
        *(f"seed-{seed}" for seed in SEEDS),
    ]
    options.folder.mkdir(parents=True, exist_ok=True)
    action = partial(record if options.action == "record" else compare, options.folder)
    differing = 0
    with ProcessPoolExecutor() as pool:
        for name, outcome in zip(names, pool.map(action, names), strict=True):
            print(name, outcome, flush=True)
            differing += outcome.startswith("DIFFERS")
    return 1 if differing else 0


if __name__ == "__main__":
    sys.exit(main())
