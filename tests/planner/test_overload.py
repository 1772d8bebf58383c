"""How many replicas each cluster needs for its clients, judged by the replicas that have served them before."""

from fractions import Fraction

import pytest

from failover.model.ids import ClusterName
from failover.planner.desired.overload import needed_replicas

EAST, WEST = ClusterName("east"), ClusterName("west")


def shares(east: int, west: int) -> dict[ClusterName, Fraction]:
    return {name: Fraction(one, east + west) for name, one in ((EAST, east), (WEST, west)) if one}


@pytest.mark.parametrize(
    ("demand", "usual", "baseline_weights", "weights", "needed"),
    [
        pytest.param(12, (6, 6), (1, 1), (1, 1), [6, 6], id="an even fleet"),
        pytest.param(
            12, (10, 2), (1, 1), (1, 1), [3, 3], id="2 replicas have always carried half of the clients"
        ),
        pytest.param(7, (6, 6), (1, 1), (1, 1), [3.5, 3.5], id="a person has scaled down"),
        pytest.param(12, (6, 6), (1, 1), (1, 0), [12], id="DNS has lost a cluster"),
        pytest.param(12, (6, 0), (1, 1), (1, 0), [6], id="DNS has never had that cluster"),
        pytest.param(
            12, (6, 6), (9, 1), (9, 1), [9, 1], id="the owner of the DNS name has chosen these weights"
        ),
    ],
)
def test_the_replicas_that_clients_need(
    demand: int,
    usual: tuple[int, int],
    baseline_weights: tuple[int, int],
    weights: tuple[int, int],
    needed: list[float],
) -> None:
    served = {name: count for name, count in zip((EAST, WEST), usual, strict=True) if count}
    found = needed_replicas(Fraction(demand), served, shares(*baseline_weights), shares(*weights))
    assert list(found.values()) == needed
