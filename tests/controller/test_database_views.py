"""What people and Prometheus see of a database."""

from contextlib import redirect_stdout
from io import StringIO

from prometheus_client import CollectorRegistry

from failover.cli import render
from failover.cli.views.databases import show_databases
from failover.cli.views.plan import show_plan
from failover.cli.views.status import show
from failover.telemetry.state_gauges import StateGauges
from tests.support.database_fleet import NORTH, SOUTH, DatabaseFleet, database_policy, play


def screens(fleet: DatabaseFleet) -> tuple[str, str]:
    """Of `failover status` and `failover database status`."""
    status = {**fleet.controller.status(), "controller": "acting", "age_s": 0.0}
    found = []
    for write in (
        lambda: show(status, render.Format.WIDE),
        lambda: show_databases(status, "", render.Format.WIDE),
    ):
        with redirect_stdout(StringIO()) as page:
            write()
        print(page.getvalue())
        found.append(" ".join(page.getvalue().split()))
    return found[0], found[1]


def test_screens_name_the_writer_the_time_and_the_command() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert all("orders north-1 writer - - orders south-1 standby 12:00:" in one for one in screens(fleet))
        show_plan(await fleet.ask("plan", "drain", "north"), render.Format.TABLE)
        fleet.kill(NORTH)
        await fleet.clock.sleep(30)
        status, database = screens(fleet)
        assert "database orders has no writer." in status.partition("fleet test")[0]
        assert (
            "failover database promote orders --to south-1 --accept-loss"
            in status.partition("WAITING FOR YOU")[2]
        )
        assert "last writer, unknown" in database
        with redirect_stdout(StringIO()) as page:
            show_plan(
                await fleet.ask("plan", "switch", "orders", cluster=SOUTH, accept_loss=True),
                render.Format.TABLE,
            )
        print(page.getvalue())
        assert "UTC may be lost" in " ".join(page.getvalue().split())

    play(story, database_policy(restart=True))


def test_a_member_that_does_not_answer_has_no_role_in_the_metrics() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        registry = CollectorRegistry()
        fleet.controller.ports.telemetry = StateGauges(registry)

        def value(name: str, member: str) -> float | None:
            fleet.controller.conditions.fresh_status()
            return registry.get_sample_value(
                f"failover_database_{name}", {"database": "orders", "member": member}
            )

        await fleet.clock.sleep(4)
        assert (value("writer", NORTH), value("writer", SOUTH)) == (1, 0)
        assert 0 <= fleet.clock.now().wall.timestamp() - value("safe_until_timestamp_seconds", SOUTH) < 6
        fleet.faults(NORTH).unreachable = True
        await fleet.clock.sleep(4)
        assert value("writer", NORTH) is None

    play(story, database_policy())
