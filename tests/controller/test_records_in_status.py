"""Status shows a DNS change within seconds, whenever the zone's next regular read is due."""

import pytest

from tests.support.database_fleet import WEST, DatabaseFleet, database_policy, play


@pytest.mark.parametrize("delay_s", [0, 7])
def test_a_removed_address_leaves_status_within_seconds(delay_s: int) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        def shown() -> int:
            return len(fleet.controller.status()["applications"][0]["records"][0]["values"])

        await fleet.clock.sleep(delay_s)
        assert shown() == 3
        fleet.kill_cluster(WEST)
        await fleet.until(lambda: WEST not in fleet.published(), seconds=90)
        await fleet.until(lambda: shown() == 2, seconds=6, step=0.5)

    play(story, database_policy(beside=False))
