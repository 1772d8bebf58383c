"""The driver for Aurora under the shipped controller in real time, and against ministack, which others have written."""

import asyncio
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import boto3
import pytest

from failover.controller.clock import SystemClock
from failover.databases.aurora_global.driver import AuroraDriver
from failover.model.database_steps import PromotionMethod
from failover.model.journal import RunState
from failover.model.replication import MemberRole
from tests.databases.aurora_fake import EU, KEY, SECRET, US, AuroraFake, database_at, serving
from tests.databases.driving import PERMIT, change_of, fleet_around, offered, printed_time
from tests.dnszones.ministack import run_ministack
from tests.support.database_fleet import NORTH, SOUTH


async def test_a_switch_is_one_switchover_although_its_answer_is_lost(tmp_path: Path) -> None:
    twin = AuroraFake(SystemClock())
    twin.move_s, twin.regions[EU].loses_answers = 2.0, True
    async with serving(twin, tmp_path) as database, fleet_around(database) as fleet:
        assert (await fleet.type(f"failover database switch orders --to {SOUTH}")).state is RunState.DONE
        assert (twin.writer, fleet.published(), fleet.log.pages) == (US, [SOUTH], [])
        assert [one for one in twin.calls if "over" in one[1]] == [(EU, "SwitchoverGlobalCluster")]


@pytest.mark.parametrize("waits", [False, True], ids=["state-clears", "state-stays"])
async def test_after_a_loss_the_page_has_an_estimate_and_its_command_fails_over(
    tmp_path: Path, waits: bool
) -> None:
    twin = AuroraFake(SystemClock())
    twin.move_s, twin.waits_for_old_region = 2.0, waits
    async with serving(twin, tmp_path) as database, fleet_around(database) as fleet:
        died = datetime.now(UTC)
        twin.regions[EU].dead, twin.regions[US].stalled_at = True, died.timestamp()
        fleet.kill_cluster(NORTH)
        sentence, commands = await offered(fleet, "no-writer")
        assert ("(an estimate)" in sentence, twin.moves) == (True, [])
        assert died - timedelta(minutes=3) <= printed_time(sentence, died) <= died
        assert (await fleet.type(*commands)).state is RunState.DONE
        assert (twin.moves, fleet.published()) == ([(US, "FailoverGlobalCluster")], [SOUTH])
        await offered(fleet, "unfenced")
        twin.regions[EU].dead = False
        await offered(fleet, "copy-diverged")


@pytest.fixture
def ministack(others_tier: None, tmp_path: Path) -> Iterator[str]:
    yield from run_ministack(tmp_path, "rds,monitoring")


def create_global_cluster(url: str) -> None:
    def client(service: str, region: str) -> Any:
        keys = {"aws_access_key_id": KEY, "aws_secret_access_key": SECRET}
        return boto3.Session(region_name=region, **keys).client(service, endpoint_url=url)

    engine = {"Engine": "aurora-postgresql"}
    client("rds", EU).create_global_cluster(GlobalClusterIdentifier="orders", **engine)
    for region in (EU, US):
        rds, name = client("rds", region), f"orders-{region}"
        owner = {"MasterUsername": "owner", "MasterUserPassword": "unused-password"} if region == EU else {}
        rds.create_db_cluster(DBClusterIdentifier=name, GlobalClusterIdentifier="orders", **engine, **owner)
        rds.create_db_instance(
            DBInstanceIdentifier=f"{name}-1",
            DBClusterIdentifier=name,
            DBInstanceClass="db.r6g.large",
            **engine,
        )
    point = {
        "MetricName": "AuroraGlobalDBRPOLag",
        "Dimensions": [{"Name": "DBClusterIdentifier", "Value": f"orders-{US}"}],
        "Timestamp": datetime.now(UTC) - timedelta(minutes=2),
        "Value": 1500.0,
    }
    client("cloudwatch", US).put_metric_data(Namespace="AWS/RDS", MetricData=[point])


async def test_ministack_switches_over_and_fails_back(
    ministack: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("failover.databases.aurora_global.driver.LAG_WAIT_S", 60.0)
    await asyncio.to_thread(create_global_cluster, ministack)
    driver = AuroraDriver(database_at(ministack, tmp_path), {}, SystemClock())
    try:
        look = await driver.look(SOUTH)
        assert (look.role, look.source, look.lag_s, look.streaming) == (MemberRole.COPY, NORTH, 1.5, True)
        assert (look.obstacle, await driver.check()) == ("", ())
        for target, former, way in (
            (SOUTH, NORTH, PromotionMethod.PLANNED),
            (NORTH, SOUTH, PromotionMethod.UNFENCED),
        ):
            await driver.promote(PERMIT, await change_of(driver, "promote", target, former, way=way))
            new, old = await driver.look(target), await driver.look(former)
            assert (new.configured, new.role, new.unsteady) == (MemberRole.WRITER, MemberRole.WRITER, "")
            assert (old.role, old.source, old.system) == (MemberRole.COPY, target, new.system)
    finally:
        await driver.close()
