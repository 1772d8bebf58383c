"""Plays the shapes of real outages against the real controller, in virtual time. See docs/development/outages.md.

Exit 1: in some shape `failover` avoids less than 80 % of the avoidable failed requests, is worse than doing nothing,
or breaks a rule about pages.
Exit 2: a shape could not be played. Otherwise exit 0.
"""

import argparse
import gc
import sys
import traceback
from dataclasses import fields
from fnmatch import fnmatch
from pathlib import Path

from failover.lab.virtual import run_virtual
from failover.model.policy import TrafficOrder
from tests.support.page_rules import broken_page_rules

from .playing import Options, person, play
from .scoring import score_of
from .shape import FOLDER, Shape, ShapeError, read_shape


def report(name: str, shape: Shape, options: Options, *, tell: bool) -> bool:
    """Play one shape and print its line. True if it meets the aim."""
    result = run_virtual(play(shape, options))
    score = score_of(shape, result.lost)
    broken = list(
        broken_page_rules(result.pager, causes=shape.causes, hurt=result.hurt, failing=result.failing)
    )
    verdict = "PAGES" if broken and score.verdict == "ok" else score.verdict
    avoided = "-" if score.avoided is None else f"{round(100 * score.avoided)}%"
    paged = f"{result.pages[0]} s" if result.pages else "no"
    moved = f"{result.moved_at} s" if result.moved_at else "no"
    words = ", ".join(
        f"{word} {count / result.words.total():.0%}" for word, count in result.words.most_common(3)
    )
    print(
        f"{verdict:5} {name:30} {score.nothing:7.0f} {score.lost:8.0f} {score.ideal:5.0f} "
        f"{avoided:>7} {paged:>7} {len(result.pages):5} {moved:>7}  {words}"
    )
    for sentence in broken:
        print(f"      {sentence}")
    for at, text in sorted(result.told, key=lambda one: one[0]) if tell else ():
        print(f"  {at:6.0f} s  {text}")
    sys.stdout.flush()
    return verdict == "ok"


def build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m tests.outages",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("shapes", nargs="*", help="files, or beginnings of names in tests/outages/shapes/")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument(
        "--traffic",
        type=TrafficOrder,
        choices=list(TrafficOrder),
        default=TrafficOrder.ADAPTIVE,
        help="the application's `traffic`",
    )
    parser.add_argument("--minutes", type=int, help="count failed requests for this long")
    parser.add_argument("--played", type=int, help="run the controller for this many minutes")
    parser.add_argument(
        "--probe", choices=("/", "/healthz", "none"), help="the application's probe in every shape"
    )
    parser.add_argument(
        "--five-vantages",
        action="store_true",
        help="one controller outside the regions, and four more vantages",
    )
    parser.add_argument("--person", action="store_true", help=person.__doc__)
    parser.add_argument(
        "--real-pace", action="store_true", help="the shipped intervals of the controller's loops; slow"
    )
    parser.add_argument("--tell", action="store_true", help="print pages, DNS answers and `status`")
    parser.add_argument("--log", action="store_true", help="print the controllers' log too")
    return parser


def main(arguments: list[str]) -> int:
    parser, paths = build_parser(), list[Path]()
    asked = parser.parse_intermixed_args(arguments)
    options = Options(**{one.name: getattr(asked, one.name) for one in fields(Options)})
    for name in asked.shapes or [""]:
        shipped = sorted(one for one in FOLDER.glob("*.yaml") if fnmatch(one.name, f"{name}*"))
        paths += (
            [Path(name)] if Path(name).is_file() else shipped or parser.error(f"there is no shape {name!r}")
        )
    print(
        f"{'':5} {'SHAPE':30} NOTHING FAILOVER IDEAL AVOIDED   PAGED PAGES   MOVED  STATUS WHILE CLIENTS FAIL"
    )
    try:
        shapes = [
            (one.stem, read_shape(one, minutes=asked.minutes, played=asked.played, probe=asked.probe))
            for one in paths
        ]
        met = [report(name, shape, options, tell=asked.tell or asked.log) for name, shape in shapes]
    except Exception as error:
        print(error if isinstance(error, ShapeError) else traceback.format_exc(), file=sys.stderr)
        print("a shape could not be played")
        return 2
    print(f"{sum(met)} of {len(met)} shapes meet the aim")
    return 0 if all(met) else 1


if __name__ == "__main__":
    gc.freeze()
    gc.set_threshold(200_000)
    sys.exit(main(sys.argv[1:]))
