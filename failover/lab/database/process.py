"""The process of the lab's database. It outlives every region, so it knows which acknowledged writes are lost."""

import asyncio
import json
import sys
from pathlib import Path
from typing import Any

from failover.controller.clock import SystemClock
from failover.lab.control import listen
from failover.lab.fakes.database import DatabaseWorld
from failover.model.codec import to_plain
from failover.model.databases import Database, DatabaseMember, Driver
from failover.model.ids import ClusterName, DatabaseName


class LabDatabase:
    """The fake database. `_objects`: the UID of each member's Cluster. A new UID means that a person has recreated the member."""

    def __init__(self, name: str, clusters: list[str]) -> None:
        members = tuple(DatabaseMember(cluster=ClusterName(one)) for one in clusters)
        database = Database(name=DatabaseName(name), driver=Driver.CLOUDNATIVE_PG, members=members)
        self._world = DatabaseWorld(database, SystemClock())
        self._objects: dict[str, str] = {}

    async def handle_request(self, request: dict[str, Any]) -> object:
        """Handles a control request, which is one of:

        * `{"member": CLUSTER, "uid": …, "fenced": …, "source": …}`: configures a database member and returns its state.
        * `{"member": CLUSTER, "faults": {…}}`: sets fields of `MemberFaults`.
        * `{}`: returns the actual writers and lost writes.
        """
        world = self._world
        world.advance()
        if "member" not in request:
            return self._truth()
        name = ClusterName(request["member"])
        if "faults" in request:
            for fault, on in request["faults"].items():
                setattr(world.members[name].faults, fault, on)
            return None
        if self._objects.setdefault(name, request["uid"]) != request["uid"] and request["source"]:
            world.clone(name, request["source"])
        self._objects[name] = request["uid"]
        world.configure(name, fenced=request["fenced"], source=request["source"])
        return to_plain(world.look(name))

    def _truth(self) -> dict[str, Any]:
        """The database's actual state. `lost`: the number of acknowledged writes that the latest writer lacks."""
        latest = max(self._world.members.values(), key=lambda one: one.promoted_at).cluster
        lost = self._world.lost(latest)
        return {
            "writers": self._world.writers(),
            "latest_writer": latest,
            "acknowledged": len(self._world.acknowledged),
            "lost": len(lost),
            "first_lost": to_plain(lost[0].at) if lost else None,
        }


async def serve(config: dict[str, Any], control: Path) -> None:
    """Serve until killed."""
    await listen(control, LabDatabase(config["name"], config["members"]).handle_request)
    sys.stdout.write("ready\n")
    sys.stdout.flush()
    await asyncio.Event().wait()


def main() -> None:
    """Serves the configuration file named on the command line."""
    file = Path(sys.argv[1])
    asyncio.run(serve(json.loads(file.read_text()), file.with_suffix(".sock")))


if __name__ == "__main__":
    main()
