"""`failover simulate` as a person meets it: what it says of a seed, of a story in a file, and of what it does not know."""

import json
import re
from pathlib import Path

import pytest

from tests.cli.running import failover

MILD = ("--faults", "vantage-dead", "--faults", "region-killed")


def test_a_seed_tells_its_faults_and_that_it_holds_and_the_same_each_time(tmp_path: Path) -> None:
    done = failover("simulate", "--seed", "3", *MILD, state=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "region-killed" in done.stdout
    assert done.stdout.strip().endswith("no violation")
    first, again = (
        failover("simulate", "--seed", "3", *MILD, "-o", "json", state=tmp_path) for _ in range(2)
    )
    assert first.stdout == again.stdout
    found = json.loads(first.stdout)
    assert found["violations"] == []
    assert found["digest"][:12] in done.stdout


def test_a_story_that_is_kept_is_played_again_to_the_same_log(tmp_path: Path) -> None:
    kept = tmp_path / "story.json"
    drawn = failover(
        "simulate", "--seed", "3", *MILD, "--shrink", "--save", str(kept), "-o", "json", state=tmp_path
    )
    assert re.search(r"seed 3 passed.*--shrink", drawn.stderr)
    again = tmp_path / "again.json"
    told = failover(
        "simulate", "--story", str(kept), "--shrink", "--save", str(again), "-o", "json", state=tmp_path
    )
    assert told.returncode == 0, told.stderr
    assert re.search(r"seed 3 passed.*--shrink", told.stderr)
    assert again.read_text() == kept.read_text()
    assert json.loads(told.stdout)["digest"] == json.loads(drawn.stdout)["digest"]


def test_a_sweep_says_what_it_met_and_never_met(tmp_path: Path) -> None:
    done = failover("simulate", "--seeds", "1..2", *MILD, "--processes", "1", state=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "2 of 2 seeds, 0 failed" in done.stderr
    assert "never covered: " in done.stdout
    assert "data at risk 0, clients harmed or people misled 0, lesser 0" in done.stdout
    assert done.stdout.strip().endswith("0 failed")


def test_a_sweep_of_full_fleets_with_one_fault_counts_what_each_seed_alone_does(tmp_path: Path) -> None:
    options = ("--fault-count", "1", "-o", "json")
    swept = json.loads(
        failover("simulate", "--seeds", "101..200", "--full-fleets", "1", *options, state=tmp_path).stdout
    )
    (counted,) = swept["requests"]["seeds"]
    assert (swept["requests"]["full"]["fleets"], swept["requests"]["with_room"]["fleets"]) == (1, 0)
    alone = json.loads(failover("simulate", "--seed", str(counted["seed"]), *options, state=tmp_path).stdout)
    assert len(alone["schedule"]) == 1
    assert alone["requests"]["failed_untouched"] > 0
    assert alone["requests"]["applications"] == counted["applications"]


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        (["--seed", "3", "--faults", "region-kiled"], "did you mean 'region-killed'?"),
        (["--seed", "3", "--faults", "zzz"], "`failover simulate --list-faults` shows all"),
        (["--seed", "3", "--faults", "state-lost"], "state-lost can be used only in a scenario"),
        (["--seeds", "5..3"], "between 1 and 1000000 seeds"),
        (["--seeds", "few"], "--seeds takes A..B, not 'few'"),
        (["--seeds", "1..2", "--save", "x.json"], "--save cannot be used with --seeds"),
        (["--shrink", "--log"], "--log, --shrink cannot be used with --seeds"),
        (["--seed", "0", "--seeds", "1..2"], "--seeds cannot be used with --seed"),
        (
            ["--scenario", "dyn-2016", "--hours", "1", "--marks"],
            "--marks, --hours cannot be used with --scenario",
        ),
        (["--seeds", "1..2", "--unfixed", "nowhere.txt"], "--unfixed nowhere.txt: No such file or directory"),
        (["--seeds", "1..2", "--strict"], "--strict checks the list of --unfixed"),
        (["--seeds", "1..2", "--full-fleets", "3"], "the seeds 1..2 have only"),
        (["--seed", "3", "--full-fleets", "1"], "--full-fleets cannot be used with --seed"),
        (["--fault-count", "1", *MILD], "--fault-count cannot be used with --faults"),
        (["--story", "nowhere.json"], "--story nowhere.json: No such file or directory"),
        (["--scenario", "dyn-2O16"], "dyn-2016"),
    ],
)
def test_what_it_does_not_know_is_a_usage_error_with_a_sentence(
    tmp_path: Path, arguments: list[str], sentence: str
) -> None:
    done = failover("simulate", *arguments, state=tmp_path)
    assert done.returncode == 64
    assert sentence in done.stderr
    assert done.stdout == ""
