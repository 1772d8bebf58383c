"""Two lossy regions are told from one, from three, and from a third that also fails."""

from math import prod

import pytest

from failover.health.checks.lossy_pair import find_lossy_pair
from failover.health.checks.significance import RequestTally
from failover.health.checks.vantage_places import VantagePlaces

REGIONS = ("north", "south", "west")
PLACES = VantagePlaces(
    region_of_vantage={name: name for name in REGIONS}, region_of_cluster={name: name for name in REGIONS}
)


def tallies(losses: tuple[float, float, float], requests: int = 200) -> dict[str, dict[str, RequestTally]]:
    passing = {region: 1 - loss for region, loss in zip(REGIONS, losses, strict=True)}
    return {
        cluster: {
            vantage: RequestTally(
                round(requests * (1 - prod((passing[cluster], passing[vantage])))), requests
            )
            for vantage in REGIONS
            if vantage != cluster
        }
        for cluster in REGIONS
    }


@pytest.mark.parametrize(
    ("losses", "regions"),
    [
        ((0.4, 0.4, 0), ("north", "south")),
        ((0, 0.2, 0.5), ("south", "west")),
        ((0.4, 0, 0), None),
        ((0.4, 0.4, 0.4), None),
        ((0.5, 0.5, 0.25), None),
        ((1, 1, 0), None),
    ],
)
def test_only_two_lossy_regions_beside_a_good_one_are_a_pair(losses: tuple, regions: tuple | None) -> None:
    pair = find_lossy_pair(tallies(losses), PLACES, None)
    assert (pair and pair.regions) == regions
    if pair:
        assert [round(pair.seen_from_outside[name].share, 2) for name in REGIONS] == list(losses)


def test_a_few_requests_keep_a_pair_but_find_none_and_a_failing_third_ends_it() -> None:
    known, few = find_lossy_pair(tallies((0.4, 0.4, 0)), PLACES, None), tallies((0.4, 0.4, 0), requests=10)
    assert (find_lossy_pair(few, PLACES, None), bool(find_lossy_pair(few, PLACES, known))) == (None, True)
    assert find_lossy_pair(tallies((0.4, 0.4, 0.6)), PLACES, known) is None
