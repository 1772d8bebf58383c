"""Plays the Velero recipe: numbered records, the loss of `east`, the restore, and the failback.

The files on the nodes, kubectl, the name server and the client's acknowledgements judge.
The person on call types only what `status` offers.
"""

import time
from collections.abc import Iterator

import pytest

from tests.e2e.databases.circle import offered
from tests.e2e.fleet import running_fleet
from tests.e2e.rig.region import INGRESS_SERVICE, Region
from tests.recipes.test_volumes_on_nodes import (
    regions_in_order,
    type_and_show,
    wait_for_backup,
    wait_until_allowed,
)
from tests.recipes.velero import VeleroWiki
from tests.recipes.wiki import seconds


@pytest.fixture
def wiki(tmp_path_factory: pytest.TempPathFactory) -> Iterator[VeleroWiki]:
    with running_fleet(tmp_path_factory.mktemp("velero") / "rig") as fleet:
        wiki = VeleroWiki(fleet)
        wiki.set_up()
        wiki.write_policy()
        fleet.laptop.type(f"failover join east west --endpoint {INGRESS_SERVICE}")
        print(fleet.laptop.type("failover policy push --yes"))
        fleet.laptop.type("failover dns adopt main --yes")
        yield wiki


def assert_restored_in(wiki: VeleroWiki, region: Region) -> None:
    """Velero can also restore the old writer's pod, which no Deployment would own."""
    assert wiki.fleet.rig.published(wiki.host) == [region.name]
    assert ["velero.io/restore-name" in pod["metadata"]["labels"] for pod in wiki.pods(region)] == [False]
    assert [name for name in wiki.files(region) if "/records/" not in name] == []


def lose_east(wiki: VeleroWiki) -> float:
    """Returns the time of the loss, once the wiki runs in `west`."""
    fleet, west = wiki.fleet, wiki.west
    wiki.east.kill()
    lost_at = time.time()
    sentence, command = offered(fleet, "--application wiki --accept-loss")
    print(sentence)
    assert wiki.pods(west) == []
    point = seconds(wiki.status_in(west)["safe_until"])
    type_and_show(fleet, command.replace("TEXT", "'east has no power'"))
    pause_s, lost = wiki.wait_for_writes(west, lost_at), wiki.lacking_in(west)
    print(f"Down for {pause_s:.0f} s. The point was {lost_at - point:.0f} s before the loss.")
    print(f"{len(lost)} of {len(wiki.client.writes())} records were lost.")
    assert [write for write in wiki.client.writes() if write.at < point] != []
    assert [write for write in lost if write.at < point] == []
    return lost_at


def return_with_a_late_backup(wiki: VeleroWiki) -> None:
    """Without new backups of `west`, the old site's backup becomes the newest in the store."""
    fleet, east, west, returned_at = wiki.fleet, wiki.east, wiki.west, time.time()
    wiki.suspend_backups(west, True)
    east.start()
    ready = "kubectl --context east get --raw /readyz"
    fleet.wait_for("east's API server", lambda: fleet.laptop.attempt(ready).returncode == 0)
    fleet.wait_for("a late backup of east", lambda: wiki.newest_backup(east, of=east) > returned_at)

    def is_newest() -> bool:
        return wiki.newest_backup(west, of=east) > max(returned_at, wiki.newest_backup(west, of=west))

    fleet.wait_for("that backup in west", is_newest)
    assert fleet.rig.published(wiki.host) == ["west"]


def test_the_loss_of_east_its_return_with_old_data_and_the_failback(wiki: VeleroWiki) -> None:
    fleet, east, west = wiki.fleet, wiki.east, wiki.west
    wiki.leave_old_files(west)
    fleet.wait_for("the first records", lambda: len(wiki.client.writes(east)) >= 10)
    written_at = wiki.client.writes(east)[9].at
    fleet.wait_for("their backup in west", lambda: wiki.newest_backup(west, of=east) > written_at)
    wait_for_backup(wiki, west, after=written_at)
    print(fleet.laptop.type("failover status"))

    lost_at = lose_east(wiki)
    assert_restored_in(wiki, west)
    lost = wiki.lacking_in(west)

    return_with_a_late_backup(wiki)
    wiki.leave_old_files(east)
    _, failback = offered(fleet, "--discard")
    failback = failback.replace("TEXT", "'it is back'")
    wait_until_allowed(fleet, failback)
    print(fleet.laptop.type("failover status"))
    failback_began = time.time()
    type_and_show(fleet, failback)
    print(f"The failback paused the wiki for {wiki.wait_for_writes(east, failback_began):.0f} s.")
    assert_restored_in(wiki, east)
    assert wiki.pods(west) == []
    assert wiki.lacking_in(east) == lost
    assert regions_in_order(wiki, lost_at) == ["west", "east"]
