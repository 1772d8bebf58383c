"""A demoted writer tells its last position before it runs as a copy."""

from dataclasses import replace

import pytest

from failover.model.ids import ClusterName
from failover.model.journal import RunState
from failover.model.replication import Handover, MemberReport, MemberRole
from tests.support.database_fleet import NORTH, SOUTH, DatabaseFleet, database_policy, play


@pytest.mark.parametrize("stale", [False, True])
def test_the_promotion_does_not_wait_for_its_start_unless_that_position_is_an_old_one(stale: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        world, true_look = fleet.orders, fleet.orders.look

        def look(cluster: ClusterName) -> MemberReport:
            found = true_look(cluster)
            if cluster != NORTH or found.configured is not MemberRole.COPY:
                return found
            handover = Handover(position=1, token="old") if stale else found.handover
            return replace(found, role=MemberRole.UNKNOWN, position=None, received=None, handover=handover)

        vars(world)["look"] = look
        run = await fleet.carry_out("switch", "orders", cluster=SOUTH)
        assert (run.state, world.writers()) == (RunState.PARTIAL, [] if stale else [SOUTH])
        assert world.lost(SOUTH) == []

    play(story, database_policy())
