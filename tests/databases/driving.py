"""What the tests of all drivers share: changes with their permits, and the shipped controller around a real driver."""

import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from failover.controller.clock import SystemClock
from failover.databases import OpenDrivers
from failover.model.changes import DatabaseChange
from failover.model.database_steps import DatabaseAction, PromotionMethod
from failover.model.databases import Database
from failover.model.drills import Drill
from failover.model.ids import ClusterName, Epoch, IntentId
from failover.model.permit import Permit
from failover.model.ports import DatabaseDriver
from failover.model.time import Now
from tests.support.database_fleet import ORDERS, SOUTH, DatabaseFleet, database_policy

PERMIT = Permit(intent=IntentId("i-1"), epoch=Epoch(1), target="", rules=(), expires_mono=float("inf"))
EXPIRED = replace(PERMIT, expires_mono=0.0)


class SkippingClock(SystemClock):
    """Real time, in which a test may skip ahead."""

    skipped_s = 0.0

    def now(self) -> Now:
        now = super().now()
        return Now(mono=now.mono + self.skipped_s, wall=now.wall + timedelta(seconds=self.skipped_s))


def private_file(path: Path, text: str) -> str:
    path.touch(mode=0o600)
    path.write_text(text)
    return str(path)


async def change_of(
    driver: DatabaseDriver, action: str, cluster: ClusterName, other: ClusterName | None = None, **more: Any
) -> DatabaseChange:
    """After a look, as a step makes it."""
    change = DatabaseChange(
        database=ORDERS,
        cluster=cluster,
        cluster_uid="",
        action=DatabaseAction(action),
        other=other,
        way=PromotionMethod.PLANNED,
        version=(await driver.look(cluster)).version,
    )
    return replace(change, **more)


@asynccontextmanager
async def fleet_around(database: Database, drills: tuple[Drill, ...] = ()) -> AsyncIterator[DatabaseFleet]:
    """Twin clusters in real time. It begins once the copy in the south is seen to follow."""
    fleet = DatabaseFleet(replace(database_policy(), databases=(database,), drills=drills), SystemClock())
    opened = OpenDrivers(fleet.clock)
    await opened.follow(fleet.policy, {})
    assert not opened.closed
    fleet.drivers = opened.drivers
    context = fleet.boot().context
    fleet.start_vantages()
    try:
        await fleet.until(lambda: context.judgement.warm_up is None, seconds=60)
        await fleet.until(
            lambda: context.databases.state(database, context.now()).member(SOUTH).follows, seconds=60
        )
        yield fleet
    finally:
        print("\n".join(line for line in fleet.log.lines if " figures" not in line and "vantage" not in line))
        await fleet.stop()
        await opened.close()
    assert not [line for line in fleet.log.lines if " defect " in line]


async def offered(fleet: DatabaseFleet, code: str, *, seconds: float = 120.0) -> tuple[str, tuple[str, ...]]:
    """The sentence and the commands of a condition, once it is there."""
    await fleet.until(lambda: code in fleet.conditions(), seconds=seconds, step=0.5)
    found = fleet.conditions()[code]
    return found.sentence, tuple(found.commands)


def printed_time(sentence: str, now: datetime) -> datetime:
    ((day, time),) = re.findall(r"writes after ([-\d]+ )?(\S+) UTC", sentence)
    return datetime.fromisoformat(f"{day.strip() or now.date()}T{time}Z")
