"""Implements `failover simulate`, which runs the real controller in a simulated fleet, injects faults and checks safety rules.

A seed is the number that determines one random simulation, and a sweep simulates a range of seeds. A saved seed (`--story`) is
a file with one simulation's fleet and faults, for replay. A scenario is a script of faults and expected results. A finding is a
violation that a simulation has detected.
"""

import textwrap
from collections.abc import Iterable, Sequence
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Any

from failover.cli import exit_codes, render
from failover.cli.exit_codes import Stop
from failover.cli.suggestions import no_such
from failover.cli.views.scenario_run import show_scenario
from failover.cli.views.simulation import format_violation, show_seed, show_sweep, sweep_summary

if TYPE_CHECKING:
    from failover.lab.simulation.player import Result
    from failover.lab.simulation.saved_seed import SavedSeed
    from failover.lab.simulation.sweep import Sweep
    from failover.lab.simulation.unfixed import UnfixedFindings


SEEDS_MAX = 1_000_000

COMPATIBLE_OPTIONS = {
    "scenario": {"log"},
    "story": {"log", "shrink", "save"},
    "seed": {"faults", "fault_count", "log", "shrink", "save", "hours"},
    "seeds": {
        "faults",
        "fault_count",
        "full_fleets",
        "processes",
        "marks",
        "hours",
        "digests",
        "unfixed",
        "strict",
    },
}
"""The options allowed with each option that selects what to simulate. The default is `--seeds`."""


def check_compatible_options(**asked: Any) -> None:
    """Reject options that would otherwise be silently ignored. Raises Stop (64)."""
    given = [name for name, value in asked.items() if value or (name == "seed" and value is not None)]
    played = next((name for name in COMPATIBLE_OPTIONS if name in given), "seeds")
    strange = [
        f"--{name.replace('_', '-')}" for name in given if name not in {played, *COMPATIBLE_OPTIONS[played]}
    ]
    if strange:
        raise Stop(exit_codes.USAGE, f"{', '.join(strange)} cannot be used with --{played}")


def simulate(
    seeds: str,
    seed: int | None,
    faults: list[str],
    *,
    log: bool,
    shrink: bool,
    save: Path | None,
    processes: int,
    marks: bool,
    hours: float,
    digests: Path | None,
    unfixed: Path | None,
    output: render.Format,
    strict: bool = False,
    fault_count: int | None = None,
    full_fleets: int | None = None,
) -> int:
    """Simulate one `seed` or the range `seeds`, each for `hours` (0: a few minutes), and print the result.

    Returns exit code 1 for a finding that is not in `unfixed`, the file of known failures. With `marks`, it also returns 1 if a
    situation that should be tested occurred too rarely. `digests`: a file that receives a hash of each seed's log.
    With `strict`, it also returns 1 if a listed finding is gone, or a listed seed is intolerable.
    `fault_count` thins each seed's faults, and `full_fleets` picks that many seeds of the range whose fleet sheds.
    """
    from failover.lab.simulation.faults import FAULTS
    from failover.lab.simulation.sweep import play_seed, sweep

    for name in faults:
        if name not in FAULTS:
            raise Stop(exit_codes.USAGE, _describe_unusable_fault(name, FAULTS))
    if (shrink or save) and hours:
        raise Stop(exit_codes.USAGE, "--shrink and --save work only for short simulations; omit --hours")
    if strict and unfixed is None:
        raise Stop(exit_codes.USAGE, "--strict checks the list of --unfixed; pass that too")
    if fault_count and (faults or hours or unfixed):
        raise Stop(exit_codes.USAGE, "--fault-count cannot be used with --faults, --hours or --unfixed")
    least_s = _min_duration_s(hours)
    if seed is not None:
        result = play_seed(seed, faults, fault_count, least_s, tell=True)
        return show_seed(_shrink_and_save(result, shrink=shrink, save=save), log=log, output=output)
    wanted, known, told = _pick_seeds(seeds, full_fleets), _read_unfixed(unfixed), 0

    def progress(so_far: Sweep, total: int) -> None:
        nonlocal told
        for one in so_far.failed[told:]:
            render.print_message(f"FAILED seed {one.seed}: {format_violation(one.violations[0])}")
        told = len(so_far.failed)
        if so_far.seeds % max(1, total // 20) == 0 or so_far.seeds == total:
            render.print_message(f"simulated {so_far.seeds} of {total} seeds, {told} failed")

    found = sweep(
        wanted,
        only=faults,
        fault_count=fault_count,
        least_s=least_s,
        processes=processes or None,
        progress=progress,
    )
    if digests is not None:
        _write_digests(digests, found.digests)
    summary = sweep_summary(found, known, faults, hours, fault_count)
    if not render.data(summary, output):
        show_sweep(summary)
    failed = any(not one["unfixed"] for one in summary["failed"])
    if strict:
        failed |= bool(summary["no_longer_failing"]) or any(map(known.listed, found.intolerable))
    return exit_codes.ERROR if failed or (marks and found.below_the_mark()) else exit_codes.DONE


def _read_unfixed(path: Path | None) -> UnfixedFindings:
    from failover.lab.simulation.unfixed import UnfixedError, UnfixedFindings, read_unfixed

    try:
        return read_unfixed(path) if path is not None else UnfixedFindings()
    except OSError as error:
        raise Stop(exit_codes.USAGE, f"--unfixed {path}: {error.strerror or error}") from None
    except UnfixedError as error:
        raise Stop(exit_codes.USAGE, f"--unfixed {path}: {error}") from None


def list_faults(output: render.Format) -> None:
    """Print every kind of fault, sorted by area."""
    from failover.lab.simulation.faults import FAULTS
    from failover.lab.simulation.faults.scripted import SCRIPTED

    rows = [[item.area, item.name, f"{item.longest_s:g} s"] for item in FAULTS.values()]
    rows += [[item.area, item.name, "as scripted"] for item in SCRIPTED.values()]
    if not render.data([dict(zip(("area", "fault", "longest"), row, strict=True)) for row in rows], output):
        render.table(["AREA", "FAULT", "LASTS AT MOST"], sorted(rows), wide=True)


def _describe_unusable_fault(name: str, faults: Iterable[str]) -> str:
    """Explain why a seed cannot use the fault with this name."""
    from failover.lab.simulation.faults.scripted import SCRIPTED

    if name in SCRIPTED:
        return (
            f"fault {name} can be used only in a scenario (see --scenario): it needs "
            "scripted timing, so random simulations never include it"
        )
    return f"{no_such('fault', name, faults)}; `failover simulate --list-faults` shows all"


def _pick_seeds(seeds: str, full_fleets: int | None) -> Sequence[int]:
    from failover.lab.simulation.fleet import shape_of

    in_range = _parse_seed_range(seeds)
    if full_fleets is None:
        return in_range
    full = list(islice((seed for seed in in_range if shape_of(seed).short), min(full_fleets, len(in_range))))
    if len(full) < full_fleets:
        raise Stop(
            exit_codes.USAGE,
            f"--full-fleets {full_fleets}: the seeds {seeds} have only {len(full)}; about one fleet in five is full",
        )
    return full


def _parse_seed_range(text: str) -> range:
    first, dots, last = text.partition("..")
    if not first.isdigit() or (dots and not last.isdigit()):
        raise Stop(exit_codes.USAGE, f"--seeds takes A..B, not {text!r}")
    found = range(int(first), int(last) + 1) if dots else range(1, int(first) + 1)
    if not 0 < len(found) <= SEEDS_MAX:
        raise Stop(
            exit_codes.USAGE, f"--seeds {text}: the range must contain between 1 and {SEEDS_MAX} seeds"
        )
    return found


def _min_duration_s(hours: float) -> float:
    from failover.lab.simulation.player import MIN_DURATION_S

    return max(MIN_DURATION_S, hours * 3600)


def _shrink_and_save(result: Result, *, shrink: bool, save: Path | None, about: str = "") -> Result:
    """With `shrink`, replay with the fewest faults that reproduce the worst finding. With `save`, save the seed to a file."""
    from failover.lab.simulation.player import play
    from failover.lab.simulation.saved_seed import saved_seed_of
    from failover.lab.simulation.shrinking import shrink as fewest

    if shrink and not result.violations:
        render.print_message(
            f"the simulation with seed {result.seed} passed, so --shrink has no failure to minimize"
        )
    elif shrink:
        shape = saved_seed_of(result, result.schedule).fleet
        schedule = fewest(result)
        result = play(result.seed, schedule, shape=shape, tell=True)
    if save is not None:
        about = about or (str(result.violations[0]) if result.violations else "")
        _save(save, saved_seed_of(result, result.schedule, about))
    return result


def play_saved_seed(path: Path, *, log: bool, shrink: bool, save: Path | None, output: render.Format) -> int:
    """Replay a simulation that `--save` wrote. Returns exit code 1 if any check finds a violation."""
    from failover.lab.simulation.saved_seed import SavedSeedError, read_saved_seed

    try:
        found = read_saved_seed(path)
    except OSError as error:
        raise Stop(exit_codes.USAGE, f"--story {path}: {error.strerror or error}") from None
    except SavedSeedError as error:
        raise Stop(exit_codes.USAGE, f"--story {path}: {error}") from None
    result = _shrink_and_save(found.play(tell=True), shrink=shrink, save=save, about=found.about)
    return show_seed(result, log=log, output=output)


def _save(path: Path, story: SavedSeed) -> None:
    from failover.lab.simulation.saved_seed import write_saved_seed

    try:
        write_saved_seed(path, story)
    except OSError as error:
        raise Stop(exit_codes.USAGE, f"--save {path}: {error.strerror or error}") from None


def _write_digests(path: Path, digests: list[str]) -> None:
    """Write one line per seed: its number and the digest of its log."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("".join(f"{line}\n" for line in digests))
    except OSError as error:
        raise Stop(exit_codes.ERROR, f"--digests {path}: {error.strerror or error}") from None


def run_scenario(name: str, *, log: bool, output: render.Format) -> int:
    """Run a scenario. Returns exit code 1 if an expectation fails or a safety rule is violated."""
    from failover.lab.simulation.scenario_file import load_script
    from failover.lab.simulation.scenario_player import simulate_scenario

    script = load_script(name)
    return show_scenario(name, script, simulate_scenario(script), log=log, output=output)


def list_scenarios(output: render.Format) -> None:
    """List every scenario with the start of its description."""
    from failover.lab.simulation.scenario_file import known_scripts

    rows = [[name, _first_words(script.story)] for name, script in known_scripts().items()]
    if not render.data([dict(zip(("scenario", "story"), row, strict=True)) for row in rows], output):
        render.table(["SCENARIO", "STORY"], rows, wide=True)


def _first_words(story: str) -> str:
    return textwrap.shorten(" ".join(story.split()), 100, placeholder=" …")
