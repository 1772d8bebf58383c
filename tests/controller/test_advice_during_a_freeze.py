"""While two of three regions are down, the command that `status` offers brings the clients to the third."""

from failover.controller.decisions.offered_commands import request_of_command
from failover.lab.virtual import run_virtual
from failover.status.causes import causes_of
from failover.status.conditions import conditions_of
from tests.support.adaptive_fleet import WEST, adaptive, an_adaptive_fleet
from tests.support.policies import policy


def test_status_offers_an_evacuation_instead_of_resuming() -> None:
    async def story() -> None:
        fleet = await an_adaptive_fleet(adaptive(confirm_s=10, traffic=policy().applications[0].traffic))

        def offered() -> list[str]:
            status = fleet.controller.conditions.fresh_status()
            conditions = conditions_of(status, fleet.context.now().wall.timestamp())
            return [one.command for one in causes_of(status, conditions)]

        for name in ("north-1", "south-1"):
            fleet.kill_cluster(name)
        await fleet.clock.sleep(30)
        assert [one.split()[1:3] for one in offered()] == [["evacuate", "provider/alpha"]]
        await fleet.clock.sleep(60)
        answer = await fleet.ask(**request_of_command(offered()[0]))
        await fleet.ended(answer["run"])
        assert fleet.held.answered == (WEST,)

    run_virtual(story())
