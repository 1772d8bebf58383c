"""Runs benchmarks one after the other. All of them take hours, so each result is shown and saved at once."""

import json
import os
import platform
import sys
import time
import traceback
from asyncio import CancelledError
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

import pytest

from failover.cli import render
from tests.benchmarks.figures import Figure

CRASHES = (Exception, SystemExit, CancelledError, pytest.fail.Exception, pytest.skip.Exception)
"""Benchmarks share code with the tests. Ctrl-C is no crash: it ends the whole run."""


def run_all(benchmarks: Mapping[str, Callable[[], list[Figure]]], file: Path | None) -> int:
    """Returns 1 if a figure is missed or a benchmark crashes. `file` gets the results as JSON."""
    figures, durations_s, crashed = list[Figure](), dict[str, float](), list[str]()
    render.print_message(machine := _machine())

    def save() -> None:
        if file is not None:
            rows = [figure.plain() for figure in figures]
            found = {"machine": machine, "figures": rows, "durations_s": durations_s, "crashed": crashed}
            file.write_text(json.dumps(found, indent=1) + "\n")

    for name, measure in benchmarks.items():
        render.print_message(f"measuring {name} …")
        began = time.monotonic()
        try:
            _show(measured := measure())
            figures += measured
        except CRASHES:
            traceback.print_exc()
            crashed.append(name)
        durations_s[name] = round(time.monotonic() - began, 1)
        render.print_message(f"{name} {'CRASHED after' if name in crashed else 'took'} {durations_s[name]} s")
        save()
    if len(benchmarks) > 1:
        render.print_message("all figures:")
        _show(figures)
    if crashed:
        render.print_message(f"crashed: {', '.join(crashed)}")
    return 0 if not crashed and all(figure.ok for figure in figures) else 1


def _show(figures: Sequence[Figure]) -> None:
    headings = ["BENCHMARK", "FIGURE", "MEDIAN", "MIN .. MAX", "LIMIT", ""]
    render.table(headings, [figure.row() for figure in figures], wide=True)
    sys.stdout.flush()


def _machine() -> str:
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return f"{os.cpu_count()} cores, {memory:.0f} GiB, Python {platform.python_version()}, {platform.system()} {platform.machine()}"
