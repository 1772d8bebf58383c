"""`failover dns selftest` as a person types it: the confirmation, the table, the exit code and Ctrl-C."""

import asyncio
import json
import re
import signal
import sys
from collections.abc import Callable

import pytest

from failover.cli import exit_codes
from failover.controller.diagnostics.zone_selftest import BY_CHECK, STALE_CHANGE, STALE_FENCE
from tests.dnszones.conftest import only_loopback
from tests.dnszones.worlds import Route53World
from tests.support.zone_folder import SHOP, ZoneFolder, aws, folder_of

__all__ = ["aws", "folder_of", "only_loopback"]

Folders = Callable[..., ZoneFolder]


async def test_nothing_is_sent_without_a_confirmation(aws: Route53World, folder_of: Folders) -> None:
    folder = folder_of(aws.zone)
    await folder.run("dns selftest public", exit_codes.USAGE)
    assert "below failover-selftest.example.test." in folder.told
    await folder.run("dns selftest other --yes", exit_codes.USAGE)
    assert aws.fake.requests == 0


async def test_the_table_and_the_exit_code_say_whether_all_holds(
    aws: Route53World, folder_of: Folders
) -> None:
    folder = folder_of(aws.zone)
    shown = " ".join((await folder.run("dns selftest public --yes")).split())
    assert f"{STALE_FENCE} holds" in shown
    assert f"{BY_CHECK[0]} skipped" in shown
    assert shown.endswith("public: passed")
    aws.fake.faults.lax_weights = True
    shown = " ".join((await folder.run("dns selftest public --yes", exit_codes.UNHEALTHY)).split())
    assert f"{STALE_CHANGE} fails" in shown
    assert re.search(r"not passed: 1 failed, 0 [a-z ]+$", shown)
    assert not json.loads(await folder.run("dns selftest public --yes -o json", exit_codes.UNHEALTHY))[
        "passed"
    ]


async def test_ctrl_c_removes_the_records_and_the_next_selftest_those_of_a_crash(
    aws: Route53World, folder_of: Folders
) -> None:
    folder = folder_of(aws.zone)

    async def ended_by(number: signal.Signals) -> tuple[int | None, str]:
        process = await asyncio.create_subprocess_exec(
            sys.executable,
            "-m",
            "failover",
            *folder.words("dns selftest public --yes"),
            stderr=asyncio.subprocess.PIPE,
        )
        try:
            async with asyncio.timeout(120):
                while not aws.fake.rows() and process.returncode is None:  # noqa: ASYNC110
                    await asyncio.sleep(0.02)
        finally:
            process.send_signal(number)
        told = (await process.communicate())[1].decode()
        return process.returncode, told

    aws.fake.faults.frozen = True
    code, told = await ended_by(signal.SIGINT)
    assert (code, aws.fake.rows()) == (exit_codes.INTERRUPTED, []), told
    assert told.endswith("3 record sets deleted\n")
    await ended_by(signal.SIGKILL)
    aws.fake.faults.frozen = False
    assert "3 record sets of an earlier selftest" in await folder.run("dns selftest public --yes")
    assert aws.fake.rows() == []


@pytest.mark.parametrize(
    ("name", "application"),
    [
        ("failover-selftest.example.test", "shop"),
        ("Plain.Failover-Selftest.example.test", "shop"),
        (SHOP, "failover-selftest"),
    ],
)
async def test_no_application_may_use_the_scratch_names(
    aws: Route53World, folder_of: Folders, name: str, application: str
) -> None:
    folder = folder_of(aws.zone)
    folder.publish({"name": name, "zone": "public"}, application=application)
    await folder.run("dns selftest public --yes", exit_codes.ERROR)
    assert "shop.yaml:" in folder.told
    assert "`dns selftest`" in folder.told
    assert aws.fake.requests == 0
