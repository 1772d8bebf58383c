"""Shows that a refactoring changes no decision: records the plans, status and pages of many seeds, and compares them later.

    python -m tests.simulation.plans record build/plans     # before the change
    python -m tests.simulation.plans compare build/plans    # after it

Each seed, and each saved seed of the corpus, gets one compressed file. Its first line is the digest of the seed's log. Each
further line begins with its kind:

* `plan`: a plan as canonical JSON, whether or not it became a run.
* `status`: the time and the digest of a status that a controller has built.
* `condition`: a finding of that status, with its sentence and commands.
* `page`: a message to a notifier's receiver.

`compare` writes what differs beside the record, as `NAME.new.gz`.
"""

import argparse
import gzip
import sys
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any
from unittest import mock

from failover.controller.status.condition_watch import ConditionWatch
from failover.lab.fakes.receivers import Receivers
from failover.lab.simulation.fleet import DATABASE_SEEDS, DRILL_SEEDS, HOT_SEEDS, STEP_SEEDS, VOLUME_SEEDS
from failover.lab.simulation.player import Result, play
from failover.lab.simulation.saved_seed import read_saved_seed
from failover.model.codec import canonical_json, digest
from failover.model.notifier import Message, Notifier
from failover.model.plan import Plan
from failover.status.document import Status

CORPUS = Path(__file__).parent / "corpus"
SEEDS = (
    *range(1, 451),
    *DATABASE_SEEDS[:40],
    *DRILL_SEEDS[:10],
    *STEP_SEEDS[:30],
    *VOLUME_SEEDS[:30],
    *HOT_SEEDS[:40],
)


def played(name: str) -> list[str]:
    """The lines of `seed-N` or of a file in the corpus."""
    if name.startswith("seed-"):
        return lines_of(partial(play, int(name.removeprefix("seed-"))))
    return lines_of(read_saved_seed(CORPUS / f"{name}.json").play)


def lines_of(play_once: Callable[[], Result]) -> list[str]:
    """The digest of the log, and then each distinct line."""
    lines: dict[str, None] = {}
    construct, build_status, take = Plan.__init__, ConditionWatch.fresh_status, Receivers.take

    def record_plan(plan: Plan, **fields: Any) -> None:
        construct(plan, **fields)
        lines[f"plan {canonical_json(plan)}"] = None

    def record_status(watch: ConditionWatch) -> Status:
        status = build_status(watch)
        lines[f"status {status['at']} {digest(status)}"] = None
        for condition in watch.conditions.values():
            lines[f"condition {canonical_json(condition.row())}"] = None
        return status

    def record_page(receivers: Receivers, notifier: Notifier, message: Message) -> None:
        lines[f"page {notifier.name} {canonical_json(message)}"] = None
        take(receivers, notifier, message)

    with (
        mock.patch.object(Plan, "__init__", record_plan),
        mock.patch.object(ConditionWatch, "fresh_status", record_status),
        mock.patch.object(Receivers, "take", record_page),
    ):
        result = play_once()
    return [result.digest, *lines]


def differing_kinds(before: list[str], after: list[str]) -> set[str]:
    return {line.split(" ", 1)[0] for line in set(before[1:]) ^ set(after[1:])}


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
    return f"DIFFERS in {', '.join(sorted(differing_kinds(before, after))) or 'its log'}"


def main() -> int:
    """Returns 1 if a seed differs."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("action", choices=("record", "compare"))
    parser.add_argument("folder", type=Path)
    parser.add_argument(
        "names", nargs="*", help="such as seed-17 or 12-owed; the corpus and 600 seeds by default"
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
