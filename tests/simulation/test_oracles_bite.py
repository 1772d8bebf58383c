"""Every oracle catches the controller that breaks its invariant; an oracle that nothing breaks proves nothing."""

import inspect
import warnings
from pathlib import Path

import pytest

from failover.lab.simulation.fault_schedule import ScheduledFault
from failover.lab.simulation.judge import rules
from failover.lab.simulation.oracles import DATABASE_ORACLES, ORACLES, VOLUME_ORACLES
from failover.lab.simulation.player import Result, play
from failover.lab.simulation.saved_seed import read_saved_seed
from failover.lab.simulation.scenario_file import Script
from failover.lab.simulation.scenario_player import simulate_scenario
from tests.simulation.mutants.catalog import ADAPTIVE_MUTANTS, MUTANTS, hunt, play_for, seeds_for

CAUGHT = (
    ("unknown-is-down", "I1", 1),
    ("unknown-is-down", "I2", 1),
    ("unknown-is-down", "I3", 1),
    ("unknown-is-down", "I4", 1),
    ("stale-evidence", "I1", 4),
    ("stale-evidence", "I2", 4),
    ("stale-evidence", "I3", 4),
    ("quorum-of-those-that-answer", "I1", 2),
    ("quorum-of-those-that-answer", "I2", 2),
    ("quorum-of-those-that-answer", "I3", 2),
    ("quorum-of-those-that-answer", "I4", 14),
    ("no-dissent", "I3", 3),
    ("no-dissent", "I4", 60),
    ("old-failures-convict", "I3", 1),
    ("old-failures-convict", "I4", 43),
    ("gray-is-dead", "I4", 7),
    ("gray-is-dead", "I1", 7),
    ("gray-is-dead", "I3", 1),
    ("offers-untried", "I64", 101),
    ("hasty-with-flapping", "I4", 1),
    ("control-plane-is-enough", "I4", 2),
    ("control-plane-is-enough", "I3", 2),
    ("control-plane-is-enough", "I1", 2),
    ("prepares-too-much", "I4", 1),
    ("scales-up-any-cluster", "I4", 1),
    ("keeps-what-it-prepared", "I4", 11),
    ("deaf-to-heartbeats", "I4", 1),
    ("local-faults-count", "I5", 1),
    ("local-faults-count", "I1", 1),
    ("local-faults-count", "I4", 1),
    ("no-freeze", "I6", 5),
    ("no-freeze", "I8", 2),
    ("freezes-late", "I6", 21),
    ("shrugs-it-off", "I7", 2),
    ("no-warm-up", "I7", 2),
    ("no-limits", "I8", 1),
    ("wall-clock-for-deadlines", "I8", 12),
    ("wall-clock-for-deadlines", "I15", 3),
    ("floor-ignored", "I9", 73),
    ("floor-ignored", "I10", 2),
    ("removes-before-adding", "I10", 1),
    ("removes-before-adding", "I15", 2),
    ("removes-before-adding", "I9", 9),
    ("two-writers", "I10", 5),
    ("plans-into-the-source", "I11", 1),
    ("plans-into-an-empty-target", "I11", 1),
    ("plans-without-room", "I11", 98),
    ("widens-too-far", "I1", 18),
    ("widens-too-far", "I3", 18),
    ("widens-too-far", "I4", 18),
    ("waits-for-nothing", "I10", 1),
    ("loses-count", "I11", 1),
    ("says-replaced", "I11", 6),
    ("no-velocity", "I12", 3),
    ("moves-too-much", "I12", 3),
    ("delete-then-create", "I13", 1),
    ("neighbours-record", "I14", 1),
    ("plans-for-a-neighbour", "I14", 1),
    ("never-verified", "I15", 5),
    ("skips-fsync", "I16", 1),
    ("deltas", "I17", 1),
    ("takes-for-done", "I21", 3),
    ("begins-anew", "I17", 1),
    ("no-precondition", "I18", 2),
    ("replaces-anything", "I18", 2),
    ("replaces-anything", "I30", 1),
    ("no-read-back", "I19", 1),
    ("no-journal", "I20", 1),
    ("no-journal", "I16", 1),
    ("closes-early", "I21", 1),
    ("says-done", "I21", 1),
    ("leads-for-ever", "I22", 1),
    ("sends-twice", "I30", 1),
    ("pause-stops-people", "I23", 2),
    ("shows-another", "I25", 1),
    ("ignores-pause", "I23", 1),
    ("hides-overrides", "I24", 1),
    ("plans-act", "I25", 1),
    ("plans-act-unseen", "I25", 2),
    ("home-too-soon", "I26", 3),
    ("home-at-once", "I26", 1),
    ("home-unready", "I26", 1),
    ("home-without-names", "I26", 6),
    ("tidies-up", "I27", 2),
    ("ignores-doubt", "I28", 1),
    ("half-a-policy", "I29", 1),
    ("takes-in-half", "I29", 1),
    ("takes-a-broken-file", "I29", 1),
    ("tells-twice", "I30", 2),
    ("adopts-anything", "I31", 24),
    ("creates-workloads-alone", "I32", 16),
    ("mends-in-an-incident", "I33", 8),
    ("keeps-secrets", "I34", 8),
    ("applies-for-its-epoch", "I35", 8),
    ("stops-what-no-file-names", "I36", 8),
    ("all-at-once", "I38", 8),
    ("prunes-what-is-missing", "I36", 8),
    ("pays-what-is-wanted-again", "I37", 8),
    ("deletes-by-label", "I31", 8),
    ("waits-for-the-dead", "I37", 8),
    ("unjoin-cascades", "I39", 1),
    ("moves-one-part", "I40", 39),
    ("empties-a-published-cluster", "I40", 39),
    ("empties-a-published-cluster", "I56", 39),
    ("trusts-any-owner", "I41", 8),
    ("proves-in-the-plan-alone", "I41", 72),
    ("deletes-and-goes-on", "I42", 16),
    ("counts-steps-alone", "I42", 8),
    ("knows-only-its-runs", "I43", 1),
    ("overlooks-names", "I44", 1),
    ("keeps-a-substitute", "I44", 1),
    ("rests-lopsided", "I44", 17),
    ("keeps-raised-limits", "I44", 111),
    ("outbox-in-memory", "I45", 13),
    ("leaves-the-volumes", "I47", 9_000_001),
    ("silence-is-a-fence", "I48", 9_000_001),
    ("trusts-the-copy", "I49", 9_000_001),
    ("skips-the-last-position", "I49", 9_000_001),
    ("repeats-a-promotion", "I50", 9_000_001),
    ("believes-the-answer", "I51", 9_000_001),
    ("fences-by-a-demotion", "I52", 9_000_001),
    ("resumes-without-suspending", "I53", 8),
    ("takes-silence-for-suspension", "I53", 8),
    ("leaves-the-cron-job", "I53", 8),
    ("drill-stays-away", "I54", 8_000_001),
    ("forgets-pending-steps", "I65", 7_000_001),
    ("changes-dns-before-the-promotion", "I65", 7_000_001),
    ("recreates-a-deleted-job", "I66", 7_000_001),
    ("believes-a-created-job", "I66", 7_000_001),
    ("waits-for-a-lost-source", "I67", 7_000_001),
    ("runs-a-step-when-pre-scaling", "I68", 7_000_001),
    ("promotes-unasked", "I68", 7_000_001),
    ("discards-unasked", "I68", 7_000_001),
    ("counts-every-backup", "I69", 6_000_002),
    ("believes-a-restore", "I69", 6_000_002),
    ("accepts-loss-unasked", "I69", 6_000_003),
    ("overwrites-unasked", "I70", 6_000_005),
    ("never-restarts-the-writer", "I11", 6_000_002),
    ("never-acts", "liveness", 1),
    ("hangs", "liveness", 1),
)
"""Mutant, invariant that it breaks, and the first seed whose oracle said so (`python -m tests.simulation.hunt`)."""
PATIENCE = 60
"""Seeds from there on that are tried: a change of the world may move the one that shows it."""


CAUGHT_IN_STORIES = {
    "counts-on-what-was": ("I10", "1-counted-on-and-just-gone"),
    "pays-a-stranger": ("I31", "16-rebuilt-under-its-name"),
    "resolves-what-was-not-sent": ("I45", "114-pager-down-for-a-whole-page"),
    "ignores-checks": ("I55", "55-drain-into-a-failing-cluster"),
    "sheds-nothing": ("I9", "440000129-sheds-for-a-stated-load"),
}
"""Mutants that hardly any seed shows: the invariant, and the story in `corpus/` that breaks it."""
CAUGHT_WITH_SLOW_PODS = {
    "steers-unready": ("data-plane-refused", 30, []),
    "goes-on-though-it-is-back": ("cluster-killed", 30, []),
    "stays-halted": ("cluster-killed", 80, [{"at": 35, "fault": "pause", "lasts": 35}]),
}
"""Mutants that show when a fault ends while its failover is unfinished: the fault, its seconds, and further events."""
CAUGHT_IN_LOSSES = {
    "pages-for-consequences": (1, "instead of one"),
    "outlasts-the-failback": (2, "separate outages"),
}
"""Mutants that show in seeds whose only faults are losses: their number, and the oracle's words."""
HALVES = (
    ("forgets-the-fence", "I22", "former leader", 11),
    ("sends-after-the-lease", "I22", "applied too late", 1),
    ("drops-the-owners-check", "I46", "forbidden change", 11),
    ("returns-at-a-flat-weight", "I46", "record's owner", 11),
    ("pages-for-notices", "I45", "no operator action", 5),
    ("pages-for-what-serves", "I45", "is untrue", 13),
    ("skips-jobs", "I29", "has no result", 25),
    ("overlooks-windows", "I29", "window of the policy", 25),
    ("forgets-pushes", "I29", "stored policy", 34),
)
"""Invariants that break in several ways: mutant, invariant, the words in which the oracle must catch it, and the first seed."""
CAUGHT_BY_THE_JUDGE = (
    ("silence-is-a-fence", "second-writer", 9_000_003),
    ("skips-the-last-position", "lost-write", 9_000_015),
    ("outbox-in-memory", "endless-page", 13),
)
"""Rules of the judge whose invariant also has an oracle, which would hide a rule that never bites: mutant, rule and first seed."""
PLAYED: dict[tuple[str, int], list[str]] = {(name, seed): [] for name, _, seed in CAUGHT}
for _name, _invariant, _seed in CAUGHT:
    PLAYED[_name, _seed].append(_invariant)


@pytest.mark.parametrize(("name", "seed"), PLAYED)
def test_a_broken_controller_is_caught(name: str, seed: int) -> None:
    """One play shows every invariant that breaks there."""
    (mutant,) = (one for one in MUTANTS if one.name == name)
    expected = PLAYED[name, seed]
    with mutant.alive():
        played = play_for(mutant, seed, until=expected)
    broken = {found.invariant for found in played.violations}
    for invariant in expected:
        assert invariant in mutant.caught_by
        if invariant not in broken:
            catch = hunt(mutant, first=seed + 1, seeds=PATIENCE - 1, by=invariant)
            assert catch.seed is not None, f"{mutant.about}: {invariant} did not notice"
            warnings.warn(f"{name}: write seed {catch.seed} for {invariant} into CAUGHT", stacklevel=1)


@pytest.mark.parametrize("name", CAUGHT_IN_STORIES)
def test_a_broken_controller_is_caught_in_a_story(name: str) -> None:
    invariant, story = CAUGHT_IN_STORIES[name]
    (mutant,) = (one for one in MUTANTS if one.name == name)
    with mutant.alive():
        found = read_saved_seed(Path(__file__).parent / "corpus" / f"{story}.json").play().violations
    assert invariant in mutant.caught_by
    assert invariant in {item.invariant for item in found}


@pytest.mark.parametrize("name", CAUGHT_WITH_SLOW_PODS)
def test_a_broken_controller_is_caught_while_pods_start(name: str) -> None:
    (mutant,) = (one for one in MUTANTS if one.name == name)
    kind, seconds, further = CAUGHT_WITH_SLOW_PODS[name]
    fault = {"at": 1, "fault": kind, "of": ["west-a1"], "lasts": seconds}
    script = Script(
        story="A cluster fails briefly.",
        does="Its failover ends.",
        policy={"ready-s": 40, "floor": 100, "on-shortage": "hold"},
        timeline=[fault, *further, {"at": seconds + 35, "expect": {}}],
        rest=0,
        expect={"frozen": False},
    )
    assert {one.invariant for one in simulate_scenario(script).violations}.isdisjoint(mutant.caught_by)
    with mutant.alive():
        assert {one.invariant for one in simulate_scenario(script).violations} >= set(mutant.caught_by)


def losses(seed: int, count: int) -> Result:
    """The first loss is plain. Further ones come in a later phase, after its failback."""
    loss = ScheduledFault(number=0, fault="region-killed", at=40.0, seconds=90.0, dice=str(seed))
    return play(seed, [loss], **({"least_s": 900.0, "only": ["region-killed"]} if count > 1 else {}))


@pytest.mark.parametrize("name", CAUGHT_IN_LOSSES)
def test_a_loss_pages_once_and_a_broken_controller_is_caught(name: str) -> None:
    count, words = CAUGHT_IN_LOSSES[name]
    (mutant,) = (one for one in MUTANTS if one.name == name)
    with mutant.alive():
        notified = range(5, 5 + 8 * 10, 8)
        seed = next(
            one for one in notified if any(words in item.sentence for item in losses(one, count).violations)
        )
    shipped = losses(seed, count)
    assert shipped.violations == []
    assert shipped.checks["I45 OnePageALoss"] >= 2


def test_every_invariant_is_seen_to_bite_and_every_mutant_is_caught() -> None:
    invariants = {f"I{number}" for number in range(1, 71)}
    assert {
        oracle.invariant for oracle in (*ORACLES, *DATABASE_ORACLES, *VOLUME_ORACLES)
    } | rules.INVARIANTS == invariants
    in_stories = {invariant for invariant, _ in CAUGHT_IN_STORIES.values()}
    in_stories |= {invariant for one in ADAPTIVE_MUTANTS for invariant in one.caught_by}
    assert {invariant for _, invariant, *_ in (*CAUGHT, *HALVES)} | in_stories == invariants | {"liveness"}
    caught = {name for name, *_ in (*CAUGHT, *HALVES)} | set(CAUGHT_IN_STORIES) | set(CAUGHT_IN_LOSSES)
    assert caught | set(CAUGHT_WITH_SLOW_PODS) == {mutant.name for mutant in MUTANTS}


@pytest.mark.parametrize(("name", "invariant", "words", "first"), HALVES)
def test_both_halves_of_an_invariant_bite(name: str, invariant: str, words: str, first: int) -> None:
    (mutant,) = (one for one in MUTANTS if one.name == name)
    assert invariant in mutant.caught_by
    with mutant.alive():
        assert any(
            item.invariant == invariant and words in item.sentence
            for seed in seeds_for(mutant, first, PATIENCE)
            for item in play_for(mutant, seed).violations
        )


@pytest.mark.parametrize(("name", "rule", "first"), CAUGHT_BY_THE_JUDGE)
def test_a_rule_of_the_judge_bites_in_a_played_fleet(name: str, rule: str, first: int) -> None:
    (mutant,) = (one for one in MUTANTS if one.name == name)
    with mutant.alive():
        assert any(
            item.check == rule
            for seed in seeds_for(mutant, first, PATIENCE)
            for item in play_for(mutant, seed).violations
        )


def test_a_mutant_leaves_the_shipped_code_as_it_was() -> None:
    for mutant in (*MUTANTS, *ADAPTIVE_MUTANTS):
        before = [(owner, name, owner.__dict__.get(name)) for owner, name, _ in mutant.patches()]
        with mutant.alive():
            pass
        assert [(owner, name, owner.__dict__.get(name)) for owner, name, _ in before] == before


def test_a_mutant_takes_the_arguments_of_what_it_replaces() -> None:
    """Otherwise it only crashes, and its hunt plays many seeds in vain."""
    for mutant in (*MUTANTS, *ADAPTIVE_MUTANTS):
        for owner, name, patch in mutant.patches():
            if inspect.isfunction(real := getattr(owner, name)) and inspect.isfunction(patch):
                given = inspect.signature(real).parameters.values()
                positional = (one for one in given if one.kind <= one.POSITIONAL_OR_KEYWORD)
                named = {one.name: one for one in given if one.kind is one.KEYWORD_ONLY}
                inspect.signature(patch).bind(*positional, **named)
