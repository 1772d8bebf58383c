"""The two rules that all planners share: the floor, and whether an application uses a cluster."""

import pytest

from failover.planner.clients.floor import keeps_floor
from failover.planner.presence import Presence


@pytest.mark.parametrize(
    ("demand", "floor", "least"),
    [(10, 66, 7), (6, 66, 4), (6, 67, 5), (100, 7, 7), (3, 100, 3), (1, 1, 1), (0, 100, 0)],
)
def test_the_floor_is_never_rounded_down(demand: int, floor: int, least: int) -> None:
    assert min(ready for ready in range(101) if keeps_floor(ready=ready, demand=demand, floor=floor)) == least


@pytest.mark.parametrize(
    ("moved_away", "has_clients", "has_replicas", "counts"),
    [
        pytest.param(False, False, False, True, id="an empty standby cluster"),
        pytest.param(True, False, True, False, id="back after an outage, before the failback"),
        pytest.param(True, True, False, False, id="drained, and put back into DNS by hand"),
        pytest.param(True, True, True, True, id="serves again"),
    ],
)
def test_a_cluster_that_was_left_counts_only_with_clients_and_replicas(
    moved_away: bool, has_clients: bool, has_replicas: bool, counts: bool
) -> None:
    assert (
        Presence.of(moved_away=moved_away, has_clients=has_clients).counts(has_replicas=has_replicas)
        is counts
    )
