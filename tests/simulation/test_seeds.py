"""Stories are played as they were kept, and what once failed never fails again.

`make simulate` plays the seeds, and `replay.py` some of them once more.
"""

from collections import Counter
from dataclasses import replace
from pathlib import Path
from random import Random

import pytest

from failover.execution.guards.rules import RULES
from failover.lab.simulation import coverage
from failover.lab.simulation.behaviour import PLAIN_BEHAVIOUR
from failover.lab.simulation.fault_schedule import LOSSES, schedule_of, thinned
from failover.lab.simulation.faults import FAULTS
from failover.lab.simulation.faults.registry import drawn_faults, faults_of
from failover.lab.simulation.fleet import SHAPES, TRAITS, WEIGHTED, build_policy, shape_of
from failover.lab.simulation.judge.cost import Intolerable
from failover.lab.simulation.oracles import ORACLES
from failover.lab.simulation.player import MIN_DURATION_S, play
from failover.lab.simulation.saved_seed import (
    SavedSeedError,
    read_saved_seed,
    saved_seed_of,
    write_saved_seed,
)
from failover.lab.simulation.shrinking import shrink
from failover.lab.simulation.sweep import Sweep
from failover.lab.simulation.unfixed import read_unfixed
from failover.model.verdict import VerdictKind
from tests.simulation.over_a_minute import OVER_A_MINUTE, expect_over_a_minute
from tests.simulation.worlds import gaps_of

CORPUS = sorted((Path(__file__).parent / "corpus").glob("*.json"))
"""Stories that once showed a defect (of the controller or of an oracle); each says which."""
UNFIXED = read_unfixed(Path(__file__).parent / "corpus" / "unfixed.txt")


@pytest.mark.parametrize("path", CORPUS, ids=[path.stem for path in CORPUS])
def test_what_once_failed_holds(path: Path, request: pytest.FixtureRequest) -> None:
    story = read_saved_seed(path)
    assert story.about, "what did it show?"
    result = story.play()
    assert [str(item) for item in UNFIXED.new(path.stem, result.violations)] == []
    assert UNFIXED.gone(path.stem, result.violations) == [], "remove these from unfixed.txt"
    if path.stem in OVER_A_MINUTE:
        assert set(result.intolerable) <= {Intolerable.AVOIDABLE}, result.cost
        expect_over_a_minute(request, path.stem)
    if UNFIXED.listed(path.stem) or path.stem in OVER_A_MINUTE:
        assert result.intolerable == [], result.cost


def test_a_story_is_played_as_it_was_kept(tmp_path: Path) -> None:
    """Whatever kinds of faults are added: fleet and faults are the file's."""
    for seed, shape in ((3, SHAPES["whole"]), (105, SHAPES["small"]), (105, shape_of(105))):
        played = play(seed, shape=shape)
        write_saved_seed(tmp_path / "story.json", saved_seed_of(played, played.schedule))
        assert read_saved_seed(tmp_path / "story.json").play().digest == played.digest


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("[", "not JSON"),
        ("[" * 100_000, "not JSON"),
        ("[]", "not a valid saved seed"),
        ('{"seed": 1, "shape": "round", "schedule": [], "about": ""}', "`shape` .* whole"),
        ('{"seed": true, "shape": "whole", "schedule": [], "about": ""}', "not a valid saved seed"),
        ('{"seed": 1, "shape": "whole", "schedule": [{"number": 1, "fault": "bad-weather", "at": 1, "seconds": 1, "lasts": false}], "about": ""}', "fault 1 of `schedule` .*bad-weather"),
        ('{"seed": 1, "shape": "whole", "schedule": [{"number": 1, "fault": "pause", "at": NaN, "seconds": 1, "lasts": false}], "about": ""}', "`at` and `seconds`"),
        ('{"seed": 1, "shape": "whole", "schedule": [], "behaviour": {"headroom": 0}}', "`behaviour` must be"),
        ('{"seed": 1, "shape": "whole", "schedule": [], "behaviour": {"stated_utilisation": 1.1}}', "at most 1"),
        (" " * (2 << 20), "larger than"),
    ],
)  # fmt: skip
def test_a_file_that_is_no_story_is_refused_with_the_reason(text: str, sentence: str, tmp_path: Path) -> None:
    (tmp_path / "story.json").write_text(text)
    with pytest.raises(SavedSeedError, match=sentence):
        read_saved_seed(tmp_path / "story.json")


def test_seeds_play_fleets_of_every_size() -> None:
    met = [shape_of(seed) for seed in range(1, 401)]
    drawn = {replace(shape_of(seed), behaviour=PLAIN_BEHAVIOUR) for seed in range(1, 40001)}
    assert drawn <= set(SHAPES.values())
    plain = {
        one
        for one in SHAPES.values()
        if not (one.trait or one.database or one.drilled or one.steps or one.volumes)
    }
    assert {replace(one, name="", notifies=False) for one in plain} <= {
        replace(one, name="", notifies=False) for one in drawn
    }
    assert {one.trait for one in drawn} == {"", *TRAITS}
    sizes = Counter(shape.clusters + shape.vantage_regions for shape in met)
    assert all(count == pytest.approx(100, abs=40) for count in sizes.values())
    assert sum(shape.installed for shape in met) == pytest.approx(100, abs=25)
    assert sum(shape.share < 1 for shape in met) == pytest.approx(120, abs=40)
    assert sum(shape.steered for shape in met) == pytest.approx(100, abs=30)
    assert sum(shape.scheduled for shape in met) == pytest.approx(80, abs=25)
    assert sum(shape.short for shape in met) == pytest.approx(90, abs=30)


def test_seeds_vary_headroom_and_the_start_of_pods() -> None:
    drawn = [shape_of(seed).behaviour for seed in range(101, 2001)]
    headrooms, starts = sorted(one.headroom for one in drawn), sorted(one.start_s for one in drawn)
    assert (headrooms[0], headrooms[-1], starts[0], starts[-1]) == pytest.approx((1.1, 2, 1, 120), rel=0.02)
    assert all(one.probes_feel_load for one in drawn)
    assert len({(one.probe_path, one.objective_ms) for one in drawn}) == 4


def test_fleets_with_uneven_weights_get_little_headroom_too() -> None:
    shapes = [shape_of(seed) for seed in range(101, 1001)]
    assert min(shape.behaviour.headroom for shape in shapes if shape.trait == WEIGHTED) < 1.2
    assert min(shape.behaviour.headroom for shape in shapes if shape.scheduled) < 1.2


def test_a_third_of_the_policies_state_their_load_up_to_a_quarter_wrong() -> None:
    stated_by_true = []
    for shape in map(shape_of, range(101, 1001)):
        shop, ledger = build_policy(Random(1), shape).applications
        assert shop.load == ledger.load
        if shop.load.utilisation is not None:
            assert shop.load.utilisation <= 1
            stated_by_true.append(shop.load.utilisation * shape.behaviour.headroom)
    assert len(stated_by_true) == pytest.approx(300, abs=40)
    assert (min(stated_by_true), max(stated_by_true)) == pytest.approx((0.75, 1.25), abs=0.02)


@pytest.mark.parametrize("count", [1, 2, 3])
def test_a_thinned_seed_keeps_its_loss(count: int) -> None:
    for seed in (*range(101, 121), *range(9_000_001, 9_000_011)):
        kept = thinned(seed, count)
        assert len(kept) == count
        assert set(kept) <= set(schedule_of(seed))
        assert any(planned.fault in (*LOSSES, *faults_of("database loss")) for planned in kept)


def test_every_unfixed_story_exists_and_can_be_read() -> None:
    stories = {path.stem: read_saved_seed(path) for path in CORPUS}
    assert {name for name, _ in UNFIXED.known if not name.isdigit()} <= stories.keys()
    assert stories["101-back-and-not-judged"].fleet.behaviour == PLAIN_BEHAVIOUR != shape_of(101).behaviour


def test_most_fleets_have_notifiers_and_any_fault_may_last_to_the_end() -> None:
    for first in (1001, 9_000_001):
        assert 600 < sum(shape_of(seed).notifies for seed in range(first, first + 1000)) < 800
    lasting = {one.fault for seed in range(101, 9001) for one in schedule_of(seed) if one.lasts}
    assert lasting >= {*drawn_faults(), *faults_of("edits"), *faults_of("requests")}


def test_a_world_that_lasts_longer_goes_through_one_chapter_of_faults_after_the_other() -> None:
    """Seed 1 once started a single writer at home beside one that ran elsewhere, in its fourth chapter."""
    long = play(1, least_s=1500.0, tell=True)
    assert long.violations == []
    assert long.simulated_s >= 1500
    short = play(1, tell=True)
    first = [line for line in short.lines if float(line[:10]) < MIN_DURATION_S]
    assert long.lines[: len(first)] == first, "its first chapter is the short story"
    assert sum(long.faults.values()) > 2 * sum(short.faults.values())
    assert play(1, least_s=1500.0).digest == long.digest


def test_what_a_thousand_seeds_met_too_seldom_is_said() -> None:
    found = Sweep(seeds=1000, faults=Counter(dict.fromkeys(FAULTS, 50)))
    found.verdicts.update({kind.value: 20 for kind in VerdictKind})
    found.steps.update({f"{run}/{step}": 20 for run, steps in coverage.STEPS.items() for step in steps})
    found.refusals.update({code: 20 for code in RULES if code not in coverage.RARE})
    found.refusals.update(dict.fromkeys(coverage.RARE, 1))
    found.checks.update({oracle.label(): 20 for oracle in ORACLES})
    found.checks.update(dict.fromkeys(coverage.MIN_COMPARISONS_PER_SEED, 2000))
    found.runs.update(coverage.RUNS)
    assert found.below_the_mark() == []
    found.faults["region-killed"] = 49
    del found.refusals["frozen"]
    del found.refusals["held-down"]
    found.checks["I13 NeverEmpty"] = 0
    found.runs["steering"] = 119
    assert gaps_of(found) == [
        "fault region-killed: 49 of 50",
        "refusal frozen: 0 of 20",
        "refusal held-down: 0 of 1",
        "oracle I13 NeverEmpty: 0 of 20",
        "run steering: 119 of 120",
    ]


def test_of_fewer_than_a_thousand_seeds_only_comparisons_are_asked() -> None:
    assert Sweep(seeds=199).below_the_mark() == []
    found = Sweep(seeds=300, checks=Counter(dict.fromkeys(coverage.MIN_COMPARISONS_PER_SEED, 600)))
    assert found.below_the_mark() == []
    found.checks["I44 RestingDivision"] = 17
    assert gaps_of(found) == ["oracle I44 RestingDivision: 17 of 600"]


def test_rules_that_are_excused_from_being_met_exist() -> None:
    assert set(coverage.ENFORCED_EARLIER) | set(coverage.RARE) | set(coverage.DATABASE_ONLY_RULES) <= set(
        RULES
    )


def test_there_are_at_least_sixty_kinds_of_faults() -> None:
    assert len(FAULTS) >= 60


def test_a_simulation_that_is_stopped_has_the_same_log_until_then() -> None:
    early = play(3, tell=True, stop=lambda now, _: now.at > 70)
    late = play(3, tell=True, stop=lambda now, _: now.at > 90)
    assert early.stopped
    assert 70 < early.simulated_s <= 80
    before = [line for line in early.lines if float(line[:10]) < 70]
    assert late.lines[: len(before)] == before != []


def test_a_failing_seed_shrinks_to_what_makes_it_fail() -> None:
    from tests.simulation.mutants.catalog import MUTANTS

    (mutant,) = (one for one in MUTANTS if one.name == "neighbours-record")
    schedule = schedule_of(1, only=[*mutant.faults, "vantage-restarted", "reports-doubled"])
    with mutant.alive():
        fewest = shrink(play(1, schedule))
        assert len(fewest) < len(schedule)
        assert play(1, fewest).violations
