"""The whole circle of a database that replicates through an object store, with CloudNativePG's barman-cloud plugin.

It leaves the database in the shared fleet, so the file's name sorts last. tests/databases/test_on_nodes.py plays the other topologies.
"""

from tests.e2e.databases.circle import add_services, play_circle
from tests.e2e.databases.topologies import CloudNativePG
from tests.e2e.fleet import Fleet


def test_the_whole_circle_with_the_barman_cloud_plugin(fleet: Fleet) -> None:
    play_circle(fleet, add_services(fleet, [CloudNativePG("orders", feed="plugin")]))
