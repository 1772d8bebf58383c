"""Three controllers on etcd know one incident by one name."""

import json
from pathlib import Path

from failover.controller.status.incident_log import INCIDENTS_KEY
from failover.lab.virtual import run_virtual
from failover.store.copier import back_up, contents_of, read_from
from tests.simulation.replicated.world import ThreeControllers
from tests.support.policies import REGIONS


def test_standbys_the_next_leader_and_a_backup_have_the_leaders_incident(tmp_path: Path) -> None:
    async def story() -> None:
        world = ThreeControllers(1, tmp_path)

        def known(region: str) -> list[tuple[str, str]]:
            rows = world.running[region][0].conditions.incidents.rows()
            return [(one["id"], one["began_at"]) for one in rows]

        for region in REGIONS:
            world.start(region)
        world.start_vantages()
        await world.clock.sleep(30)
        (leader,) = world.acting()
        world.kill_cluster("north-1")
        await world.until(lambda: known(leader), seconds=30, step=1)
        (first,) = known(leader)
        await world.until(lambda: all(known(one) == [first] for one in REGIONS), seconds=20, step=1)
        await world.end(leader, cleanly=False)
        await world.until(world.acting, seconds=40, step=1)
        await world.clock.sleep(20)
        (successor,) = world.acting()
        assert known(successor) == [first]
        back_up(tmp_path / successor, tmp_path / "backup")
        saved = json.loads(read_from(tmp_path / "backup", contents_of).documents[INCIDENTS_KEY])
        assert [(one["id"], one["began_at"]) for one in saved["incidents"]] == [first]
        for region in list(world.running):
            await world.end(region, cleanly=True)
        await world.stop()

    run_virtual(story())
