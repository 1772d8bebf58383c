"""Prints the outbox of a paused fleet that has lost a region. Run it in a checkout of the release to record."""

from failover.lab.virtual import run_virtual
from tests.paging.stories import a_told_fleet


async def record() -> None:
    fleet = await a_told_fleet()
    await fleet.controller.command({"actor": "ada@desk", "verb": "pause", "reason": "upgrade"})
    fleet.kill_cluster("north-1")
    await fleet.until(lambda: fleet.receivers.open, seconds=90, step=1)
    await fleet.clock.sleep(10)
    print(fleet.disk.documents["outbox"][1])
    await fleet.stop()


if __name__ == "__main__":
    run_virtual(record())
