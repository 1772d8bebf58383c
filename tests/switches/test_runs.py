"""A standby through a loss and a failback, by the shipped controller."""

from dataclasses import replace

from failover.lab.providers.switches import Place
from failover.model.ids import ZoneName
from tests.steering.owners import ADDRESSES, steering
from tests.steering.test_losses import story
from tests.support.policies import NAME

from .conftest import Rig


async def test_a_standby_goes_on_and_off_although_the_first_answer_is_an_error(rig: Rig) -> None:
    rig.fake.held.clear()
    rig.fake.put(
        rig.fake.written(
            NAME, [Place(f"{one}-1", address, one == "north") for one, address in ADDRESSES.items()]
        )
    )
    written, rig.fake.fail_after = rig.fake.rows(), 1
    zone = replace(rig.policy.zones[0], name=ZoneName("example-test"))
    async with story(steering(zone, "north", "south"), north=4, south=0) as told:
        await told.lose_north()
        assert rig.fake.served(NAME) == [ADDRESSES["south"]]
        await told.fail_back()
    assert rig.fake.rows() == written
