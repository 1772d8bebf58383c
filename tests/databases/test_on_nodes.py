"""The whole circle on real nodes for the topologies that `make e2e` does not play. It has a rig of its own."""

import pytest

from tests.e2e.databases.circle import add_services, play_circle
from tests.e2e.databases.topologies import CloudNativePG, Patroni
from tests.e2e.fleet import running_fleet


def test_the_whole_circle_with_streaming_the_built_in_barman_and_patroni(
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    topologies = [
        CloudNativePG("stock", feed="stream"),
        CloudNativePG("ledger", feed="barman"),
        Patroni("users"),
    ]
    with running_fleet(tmp_path_factory.mktemp("databases") / "rig") as fleet:
        play_circle(fleet, add_services(fleet, topologies))
