"""What the engine's linear program and beam search add in fleets of up to five clusters: `python -m tests.benchmarks.planner.fallbacks`."""

from contextlib import AbstractContextManager, nullcontext
from unittest import mock

from failover.planner.placement.engine import solve
from failover.planner.placement.engine.beam_search import Repack
from tests.benchmarks.planner.fleet import make_fleet, small_shape
from tests.benchmarks.planner.small import stored_bounds

CLUSTERS_MAX = 5


def placed(seeds: list[int], variant: AbstractContextManager[object]) -> list[int]:
    """The replicas that each fleet's plan places."""
    with variant:
        return [int(solve.solve(make_fleet(small_shape(seed))).state.held.sum()) for seed in seeds]


def main() -> None:
    seeds = [
        seed for seed in map(int, stored_bounds()["replicas"]) if small_shape(seed).clusters <= CLUSTERS_MAX
    ]
    shipped = placed(seeds, nullcontext())
    print(f"{len(seeds)} fleets place {sum(shipped)} replicas")
    variants = {
        "the beam search": mock.patch.object(Repack, "run", return_value=False),
        "both": mock.patch.object(solve, "is_small_enough", return_value=False),
    }
    for name, variant in variants.items():
        losses = [
            before - after
            for before, after in zip(shipped, placed(seeds, variant), strict=True)
            if after < before
        ]
        print(
            f"without {name}: {len(losses)} fleets lose {sum(losses)} replicas, at most {max(losses, default=0)} each"
        )


if __name__ == "__main__":
    main()
