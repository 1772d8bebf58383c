"""The whole circle on real nodes for the topologies that `make e2e` does not play.

Each case has a rig of its own: two cores cannot run more databases beside three clusters.
"""

import pytest

from tests.e2e.databases.circle import add_services, play_circle
from tests.e2e.databases.topologies import CloudNativePG, Patroni, Topology
from tests.e2e.fleet import running_fleet

CASES = {
    "streaming-and-patroni": [CloudNativePG("stock", feed="stream"), Patroni("users")],
    "built-in-barman": [CloudNativePG("ledger", feed="barman")],
}


@pytest.mark.parametrize("topologies", CASES.values(), ids=CASES)
def test_the_whole_circle(tmp_path_factory: pytest.TempPathFactory, topologies: list[Topology]) -> None:
    with running_fleet(tmp_path_factory.mktemp("databases") / "rig") as fleet:
        play_circle(fleet, add_services(fleet, topologies))
