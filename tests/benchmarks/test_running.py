"""No benchmark loses or distorts the figures of another."""

import json
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.benchmarks.figures import Figure
from tests.benchmarks.peak_memory import cost_of, peak_mib
from tests.benchmarks.running import run_all


def takes(seconds: float) -> Callable[[], list[Figure]]:
    return lambda: [Figure(benchmark="b", what="time", unit="s", limit=2, values=(seconds,))]


def raises(error: BaseException) -> Callable[[], list[Figure]]:
    def measure() -> list[Figure]:
        raise error

    return measure


@pytest.mark.parametrize("error", [KeyError("no lab"), SystemExit("no lab"), pytest.fail.Exception("no lab")])
def test_the_run_goes_on_after_a_crash_and_names_it(
    error: BaseException, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "figures.json"
    assert run_all({"first": takes(1), "broken": raises(error), "last": takes(2)}, file) == 1
    saved, said = json.loads(file.read_text()), capsys.readouterr().err
    assert ([one["median"] for one in saved["figures"]], saved["crashed"]) == ([1, 2], ["broken"])
    assert "no lab" in said
    assert said.endswith("crashed: broken\n")


def test_an_interrupted_run_has_shown_and_saved_its_figures(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "figures.json"
    with pytest.raises(KeyboardInterrupt):
        run_all({"first": takes(1), "second": raises(KeyboardInterrupt())}, file)
    shown = capsys.readouterr()
    assert "1.00 s" in shown.out
    assert "first took " in shown.err
    assert [one["median"] for one in json.loads(file.read_text())["figures"]] == [1]


def test_a_missed_figure_fails_the_run() -> None:
    assert [run_all({"one": takes(seconds)}, None) for seconds in (2, 3)] == [0, 1]


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_the_memory_of_a_command_excludes_that_of_its_caller() -> None:
    ballast = b"x" * (100 << 20)
    _, mib = cost_of(sys.executable, "-c", "b'x' * (40 << 20)")
    assert 40 < mib < len(ballast) >> 20 < peak_mib()
