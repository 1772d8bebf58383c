"""Plays shapes of outages against the real controller, in virtual time. See docs/development/outages.md.

Exit 1: the first column names a verdict for some shape.
Exit 2: a shape could not be read or played. Otherwise exit 0.
"""

import argparse
import gc
import json
import sys
import time
import traceback
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from dataclasses import asdict, dataclass, fields
from fnmatch import fnmatch
from functools import partial
from multiprocessing import get_context
from pathlib import Path

import yaml

from failover.lab.virtual import run_virtual
from failover.model.policy import TrafficOrder

from .playing import Options, Result, person, play
from .sample import draw_sample
from .scoring import VERDICTS, Score, score_of
from .shape import FLEETS_FOLDER, FOLDER, Shape, ShapeError, read_shape
from .world import PACES

HEADER = (
    f"{'':7} {'SHAPE':33} NOTHING FAILOVER IDEAL AVOIDED   PAGED PAGES   MOVED SERVER CHANGES  {'ALSO':18} "
    "STATUS WHILE CLIENTS FAIL"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Played:
    name: str
    shape: Shape
    options: Options
    result: Result
    score: Score
    cpu_s: float

    def print(self, *, tell: bool) -> None:
        result, score = self.result, self.score
        avoided = "-" if score.avoided is None else f"{round(100 * score.avoided)}%"
        moved = "no" if result.moved_at is None else f"{result.moved_at} s"
        paged, pages, words = "-", "-", "-"
        if self.options.pages_count:
            paged, pages = f"{result.pages[0]} s" if result.pages else "no", str(len(result.pages))
            words = ", ".join(
                f"{word} {count / result.words.total():.0%}" for word, count in result.words.most_common(3)
            )
        also = ",".join(verdict for verdict in score.verdicts if verdict != score.verdict) or "-"
        print(
            f"{score.verdict:7} {self.name:33} {score.nothing:7.0f} {score.lost:8.0f} {score.ideal:5.0f} {avoided:>7} "
            f"{paged:>7} {pages:>5} {moved:>7} {score.server:6.0f} {score.changes:7}  {also:18} {words}"
        )
        defects = [f"defect: {defect}" for defect in result.defects]
        for note in filter(None, (*score.broken_page_rules, score.overload, *defects)):
            print(f"        {note}")
        for at, text in sorted(result.told, key=lambda entry: entry[0]) if tell else ():
            print(f"  {at:6.0f} s  {text}")
        sys.stdout.flush()

    def as_json(self) -> str:
        row = {
            "name": self.name,
            "verdict": self.score.verdict,
            "verdicts": self.score.verdicts,
            **asdict(self.score),
            "moved_at": self.result.moved_at,
            "pages": len(self.result.pages) if self.options.pages_count else None,
            "failing_at_end": self.result.failing_at_end,
            "states": self.shape.statement.model_dump(),
            "fleet": self.shape.fleet.model_dump(exclude_defaults=True),
            "seed": self.options.seed,
            "cpu": self.cpu_s,
        }
        return json.dumps(
            {key: round(value, 2) if isinstance(value, float) else value for key, value in row.items()}
        )


def play_and_score(named: tuple[str, Shape], options: Options) -> Played | None:
    """None if the shape could not be played. One such shape must not cost the results of a whole sample."""
    (name, shape), began = named, time.process_time()
    try:
        result = run_virtual(play(shape, options))
        score = score_of(shape, result, pages_count=options.pages_count)
    except Exception:
        print(f"{name}: {traceback.format_exc()}", file=sys.stderr, flush=True)
        return None
    gc.collect()
    cpu_s = time.process_time() - began
    return Played(name=name, shape=shape, options=options, result=result, score=score, cpu_s=cpu_s)


def play_all(shapes: list[tuple[str, Shape]], options: Options, *, jobs: int) -> Iterator[Played | None]:
    if jobs == 1:
        yield from map(partial(play_and_score, options=options), shapes)
        return
    with ProcessPoolExecutor(jobs, get_context("fork")) as pool:  # other workers cannot import __main__
        yield from pool.map(partial(play_and_score, options=options), shapes)


def print_summary(scores: list[Score]) -> None:
    counts = Counter(verdict for score in scores for verdict in score.verdicts)
    print("verdicts: " + ", ".join(f"{counts[verdict]} {verdict}" for verdict in VERDICTS))
    columns = {"NOTHING": "nothing", "SERVER": "server", "FAILOVER": "lost", "IDEAL": "ideal"}
    totals = (
        f"{title} {sum(getattr(score, name) for score in scores):.0f}" for title, name in columns.items()
    )
    print("failed requests: " + ", ".join(totals))
    saved, harmed = sum(score.saved for score in scores), sum(score.harmed for score in scores)
    print(f"against doing nothing: {saved:.0f} requests saved, {harmed:.0f} harmed")
    print(f"{sum(score.verdict == 'ok' for score in scores)} of {len(scores)} shapes meet the aim")


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def mapping(text: str) -> dict[str, object]:
    try:
        value = yaml.safe_load(text)
    except yaml.YAMLError as error:
        raise argparse.ArgumentTypeError(str(error)) from None
    if not isinstance(value, dict):
        raise argparse.ArgumentTypeError("must be a mapping, such as '{ttl: 30}'")
    return value


def build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m tests.outages",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add(
        "shapes",
        nargs="*",
        help="files, or beginnings of names in tests/outages/shapes/ and fleets/; with --sample, numbers or names in it",
    )
    add("--sample", type=positive, metavar="N", help="draw this many shapes from the seed")
    add("--hot", action="store_true", help="draw fleets whose replicas run at 70 or 80 %%")
    add("--seed", type=int, default=1, help="of the simulation, and of the sample")
    add(
        "--traffic",
        type=TrafficOrder,
        choices=list(TrafficOrder),
        default=TrafficOrder.ADAPTIVE,
        help="the application's `traffic`",
    )
    add("--states", choices=("truth", "nothing", "double"), help="what every policy says about its load")
    add("--fleet", type=mapping, help="replaces fields of every fleet, such as '{ttl: 30}'")
    add("--minutes", type=int, help="count failed requests for this long")
    add("--played", type=int, help="run the controller for this many minutes")
    add("--repaired", action="store_true", help="end all faults after the played minutes, and play six more")
    add("--probe", choices=("/", "/healthz", "none"), help="the application's probe in every shape")
    add(
        "--five-vantages",
        action="store_true",
        help="one controller outside the regions, and four more vantages",
    )
    add("--person", action="store_true", help=person.__doc__)
    add(
        "--pace",
        choices=list(PACES),
        default="usual",
        help="the intervals of the controller's loops: `real` are the shipped ones, and `quick` judges no pages",
    )
    add("--real-pace", dest="pace", action="store_const", const="real", help="the same as --pace real; slow")
    add("--jobs", type=positive, default=1, help="play this many shapes at a time")
    add("--json", type=Path, metavar="FILE", help="write one line for each shape to this file")
    add("--tell", action="store_true", help="print loads, waits, pages, DNS answers and `status`")
    add("--log", action="store_true", help="print the controllers' log too")
    return parser


def select_shapes(asked: argparse.Namespace) -> list[tuple[str, Shape]]:
    """Raises ShapeError."""
    overrides = {key: getattr(asked, key) for key in ("minutes", "played", "probe", "states", "fleet")}
    drawn = draw_sample(asked.sample, asked.seed, hot=asked.hot, **overrides) if asked.sample else {}
    shipped = [*sorted(FOLDER.glob("*.yaml")), *sorted(FLEETS_FOLDER.glob("*.yaml") if asked.shapes else ())]
    shapes = []
    for selector in asked.shapes or [""]:
        if Path(selector).is_file():
            selected = [(Path(selector).stem, read_shape(Path(selector), **overrides))]
        elif drawn and selector.isdecimal():
            selected = list(drawn.items())[int(selector) : int(selector) + 1]
        elif drawn:
            selected = [(name, shape) for name, shape in drawn.items() if fnmatch(name, f"{selector}*")]
        else:
            paths = [path for path in shipped if fnmatch(path.name, f"{selector}*")]
            selected = [(path.stem, read_shape(path, **overrides)) for path in paths]
        if not selected:
            raise ShapeError(f"there is no shape {selector!r}")
        shapes += selected
    if asked.repaired:
        return [(name, shape.repaired()) for name, shape in shapes]
    return shapes


def main(arguments: list[str]) -> int:
    parser = build_parser()
    asked = parser.parse_intermixed_args(arguments)
    if asked.hot and not asked.sample:
        parser.error("--hot needs --sample")
    options = Options(**{field.name: getattr(asked, field.name) for field in fields(Options)})
    try:
        shapes = select_shapes(asked)
        if asked.json:
            asked.json.write_text("")
    except (ShapeError, OSError) as error:
        print(error, file=sys.stderr)
        return 2
    print(HEADER, flush=True)
    scores = []
    for played in filter(None, play_all(shapes, options, jobs=asked.jobs)):
        played.print(tell=asked.tell or asked.log)
        scores.append(played.score)
        if asked.json:
            with asked.json.open("a") as file:
                print(played.as_json(), file=file)
    print_summary(scores)
    if len(scores) < len(shapes):
        print(f"{len(shapes) - len(scores)} of {len(shapes)} shapes could not be played")
        return 2
    return 0 if all(score.verdict == "ok" for score in scores) else 1


if __name__ == "__main__":
    gc.freeze()
    gc.set_threshold(200_000)
    sys.exit(main(sys.argv[1:]))
