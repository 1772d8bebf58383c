"""Plays some seeds of a sweep once more, in another process: `python -m tests.simulation.replay FILE`.

FILE is what `failover simulate --seeds A..B --digests FILE` wrote. The logs must be the same byte for byte, whatever Python
makes of hashes here (`make simulate` sets another PYTHONHASHSEED) and whoever plays which seeds: or something is left to
chance, and no seed that fails could be played again.
"""

import sys
from pathlib import Path

from failover.lab.simulation.sweep import sweep

SAMPLE = 25
LEAST_STEP = 5


def sample(digests: list[str]) -> list[str]:
    """About `SAMPLE` lines, evenly from the whole sweep. Of a small sweep, every fifth line."""
    return digests[:: max(LEAST_STEP, len(digests) // SAMPLE)]


def main() -> int:
    """Returns 1 where a seed gives another log."""
    wanted = sample(Path(sys.argv[1]).read_text().splitlines())
    found = sweep([int(line.split()[0]) for line in wanted])
    differ = [line.split()[0] for line, again in zip(wanted, found.digests, strict=True) if line != again]
    for seed in differ:
        print(f"DIFFERS seed {seed}: another process gives another log")
    print(
        f"{len(wanted)} seeds played again: {len(differ) or 'no'} log{'' if len(differ) == 1 else 's'} differ"
    )
    return 1 if differ or not wanted else 0


if __name__ == "__main__":
    sys.exit(main())
