"""A controller names a database that it could not move."""

import asyncio
import re

from failover.controller.leading.fitness import Fitness
from failover.model.fitness import DATABASE
from failover.supervision import cancel_and_wait
from tests.support.database_fleet import NORTH, SOUTH, DatabaseFleet, database_policy, play


def test_a_member_that_cannot_be_asked_is_a_lack_unless_its_cluster_is_down() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        fitness = Fitness(fleet.controller.context, lambda at: ())
        task = asyncio.create_task(fitness.run())

        def lacks() -> list[str]:
            return [f"{one.name}: {one.sentence}" for one in fitness.lacks if one.kind == DATABASE]

        fleet.faults(SOUTH).forbidden = True
        assert await fleet.until(lacks, seconds=20) > 5
        (lack,) = lacks()
        assert re.match(r"orders: [^:]*south-1[^:]*: [^:]*permission to read", lack)
        fleet.faults(SOUTH).forbidden = False
        fleet.kill(NORTH)
        await fleet.until(lambda: "no-writer" in fleet.pages(), seconds=60)
        await fleet.clock.sleep(20)
        assert lacks() == []
        await cancel_and_wait(task)

    play(story, database_policy())
