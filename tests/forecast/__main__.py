"""Compares the forecast of one loss with what that loss does, in one fleet for each seed."""

import argparse
import sys
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context

from failover.cli import render
from tests.forecast.trials import play_trial

FORESEEN_MIN = 0.9
"""Of the losses that automation handles, this share must be forecast as automatic."""


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.forecast", description=__doc__)
    parser.add_argument("seeds", metavar="A..B")
    parser.add_argument("--jobs", type=int, default=2, help="processes (default: %(default)s)")
    arguments = parser.parse_args()
    first, _, last = arguments.seeds.partition("..")
    with ProcessPoolExecutor(
        arguments.jobs, get_context("fork")
    ) as pool:  # other workers cannot import __main__
        trials = list(pool.map(play_trial, range(int(first), int(last or first) + 1)))
    broken = [trial for trial in trials if trial.broken_promises]
    useless = [trial for trial in trials if trial.useless_commands]
    handled = [trial for trial in trials if trial.was_handled]
    unforeseen = [trial for trial in handled if not trial.was_promised]
    for title, some in (("BROKEN", broken), ("COMMANDS DID NOT HELP", useless), ("too cautious", unforeseen)):
        for trial in some:
            render.line(f"{title}: {trial}")
    answers = Counter(answer for trial in trials for answer in trial.forecast.values())
    render.line(f"{len(trials)} fleets; answers: {dict(answers)}")
    render.line(f"automatic, but a person was needed or clients kept failing: {len(broken)}")
    render.line(f"handled by automation: {len(handled)}, and forecast so: {len(handled) - len(unforeseen)}")
    render.line(
        f"served although replicas stayed missing: {sum(one.was_served for one in trials) - len(handled)}"
    )
    render.line(f"commands typed: {sum(bool(trial.helped) for trial in trials)}, in vain: {len(useless)}")
    return int(bool(broken) or len(unforeseen) > (1 - FORESEEN_MIN) * len(handled))


if __name__ == "__main__":
    sys.exit(main())
