"""`dns selftest`, `dns status`, `dns discover` and `validate --live` at each switch, without a controller."""

import asyncio
import json
import re
import threading
from collections.abc import AsyncIterator, Sequence
from typing import Any

import pytest
import yaml

from failover.cli import exit_codes
from failover.controller.clock import SystemClock
from failover.controller.diagnostics.zone_selftest import selftest
from failover.dnszones.switches.port import GlobalBalancer
from failover.model.errors import OutcomeUnknown
from failover.store.schema import FILE_NAME
from failover.store.sqlite import SQLiteStore
from tests.store.worlds import lead
from tests.support.zone_folder import SHOP

from .conftest import PLACES, Rig, only

SELFTEST = "dns selftest public --yes -o json"


@pytest.fixture
async def stored(rig: Rig) -> AsyncIterator[Rig]:
    """With a store in the state directory, whose lease this process holds."""
    rig.store = await SQLiteStore.open(rig.folder.state, SystemClock())
    await rig.lead()
    rig.zone = rig.open()
    yield rig
    await rig.store.close()


def write_of(found: Any) -> tuple[str, str]:
    (row,) = (one for one in found["results"] if one["assumption"] == "a write is accepted")
    return row["result"], row["detail"]


async def roles(rig: Rig) -> dict[str, str]:
    (found,) = json.loads(await rig.folder.run("dns discover public -o json"))["names"]
    return {one["cluster"]: one["role"] for one in found["members"] if one["cluster"]}


async def test_the_selftest_writes_and_changes_nothing(rig: Rig) -> None:
    written = rig.fake.rows()
    assert write_of(json.loads(await rig.folder.run(SELFTEST)))[0] == "holds"
    assert rig.fake.changes
    assert rig.fake.rows() == written


async def test_the_selftest_fails_with_the_vendors_reason_for_a_token_that_only_reads(rig: Rig) -> None:
    rig.fake.faults.denied = True
    result, detail = write_of(json.loads(await rig.folder.run(SELFTEST, 3)))
    assert (result, "auth" in detail.lower()) == ("fails", True)


async def test_the_selftest_does_not_pass_without_an_answer_or_without_a_name(rig: Rig) -> None:
    rig.fake.fail_after = 1
    assert write_of(json.loads(await rig.folder.run(SELFTEST, 3)))[0] == "unknown"
    (rig.folder.policies / "shop.yaml").unlink()
    assert write_of(json.loads(await rig.folder.run(SELFTEST, 3)))[0] == "unknown"
    assert rig.fake.changes == 1


@only("cloudflare-lb", "traffic-manager")
async def test_the_selftest_undoes_no_change_between_its_reading_and_its_write(rig: Rig) -> None:
    other, loop = rig.open(), asyncio.get_running_loop()
    touch = other.vendor.touch

    def late(board: GlobalBalancer, keys: Sequence[str]) -> None:
        asyncio.run_coroutine_threadsafe(rig.switch(north=False), loop).result()
        touch(board, keys)

    other.vendor.touch = late  # type: ignore[method-assign]
    result, detail = write_of(await selftest(rig.policy, "public", acting={other.name: other}))
    assert (result, "changed during a write" in detail, rig.served) == ("unknown", True, ["south"])


@only("arc")
async def test_a_change_of_the_controller_waits_for_the_selftests_write(rig: Rig) -> None:
    change, touch, loop = await rig.planned(north=False), rig.zone.vendor.touch, asyncio.get_running_loop()
    sending, switched = list[Any](), threading.Event()
    rig.fake.after_change, rig.fake.wait_s = switched.set, 1.0

    def late(board: GlobalBalancer, keys: Sequence[str]) -> None:
        sending.append(asyncio.run_coroutine_threadsafe(rig.send(change), loop))
        assert not switched.wait(0.5)
        touch(board, keys)

    rig.zone.vendor.touch = late  # type: ignore[method-assign]
    assert (await selftest(rig.policy, "public", acting={rig.zone.name: rig.zone}))["passed"]
    await asyncio.wrap_future(sending[0])
    assert rig.served == ["south"]


@only("arc")
async def test_no_state_is_written_unasked_against_a_rule_or_over_a_change_that_may_land(rig: Rig) -> None:
    await rig.folder.run("dns selftest public", exit_codes.USAGE)
    rig.fake.on_range = (3, 3)
    result, detail = write_of(json.loads(await rig.folder.run(SELFTEST, 3)))
    assert (result, "safetyrule/lab" in detail) == ("fails", True)
    rig.fake.on_range, rig.fake.fail_after = (1, 3), 1
    with pytest.raises(OutcomeUnknown):
        await rig.switch(north=False)
    assert write_of(await selftest(rig.policy, "public", acting={rig.zone.name: rig.zone}))[0] == "unknown"
    assert rig.fake.changes == 1


@only("arc")
async def test_no_state_is_written_beside_a_leader_that_does_not_answer(stored: Rig) -> None:
    await lead(stored.store, seconds=600, take_over=True)
    await stored.folder.run(SELFTEST, exit_codes.REFUSED)
    assert "holds the lease" in stored.folder.told
    assert not stored.fake.changes


async def test_status_and_discovery_tell_our_switches_from_the_owners(stored: Rig) -> None:
    written, run = stored.fake.rows(), stored.folder.run
    await stored.switch(north=False)
    assert await roles(stored) == {"north-1": "switched off by failover", "south-1": "", "west-1": "off"}
    await stored.switch(west=True)
    assert (await roles(stored))["west-1"] == "switched on by failover"
    shown = " ".join((await run("dns status")).split())
    assert "1 of 1" in shown
    assert "switched north-1 off" in shown
    assert "switched west-1 on" in shown
    await run("dns verify")
    assert not await live_problems(stored)
    stored.fake.put(*written)
    assert (await roles(stored))["north-1"] == "switched back on by somebody"
    assert "north-1 off, and somebody has switched it back" in " ".join((await run("dns status")).split())


@pytest.mark.parametrize("damaged", [False, True])
async def test_without_a_store_that_can_be_read_they_say_unknown(rig: Rig, damaged: bool) -> None:
    if damaged:
        rig.folder.state.mkdir()
        (rig.folder.state / FILE_NAME).write_text("no database" * 100)
    await rig.switch(west=True)
    assert (await roles(rig))["west-1"] == "on, unknown by whom"
    shown = " ".join((await rig.folder.run("dns status")).split())
    assert "unknown public: warning: it is unknown which" in shown


@only("cloudflare-lb")
async def test_a_pool_that_only_the_store_lists_is_not_simply_called_missing(rig: Rig) -> None:
    await rig.switch(north=False)
    assert "does not see pools" in " ".join((await rig.folder.run("dns status", 3)).split())


async def live_problems(rig: Rig) -> list[str]:
    """Those of the zone. The folder's clusters do not exist."""
    found = json.loads(await rig.folder.run("validate --live -o json", 1))["live"]
    return [one["sentence"] for one in found if one["target"] == "public"]


async def test_the_live_check_names_a_refusal_and_writes_nothing(stored: Rig) -> None:
    assert not await live_problems(stored)
    stored.fake.faults.expired = True
    (said,) = await live_problems(stored)
    assert "expir" in said.lower()
    assert not stored.fake.changes


@only("cloudflare-lb")
async def test_status_compares_two_providers_of_one_name(stored: Rig) -> None:
    second = Rig("traffic-manager", stored.folder)
    await second.fake.start()
    try:
        second.fake.put(second.fake.written(SHOP, PLACES))
        file = stored.folder.policies / "dns.yaml"
        document = yaml.safe_load(file.read_text())
        credentials = second.fake.write_credentials(file.parent.parent / "second")
        spec = {"apex": "example.test", "provider": second.provider, "fence": "best-effort"}
        spec |= {"credentialsFile": str(credentials), **second.fake.zone_fields(second.fake.endpoint)}
        file.with_name("second.yaml").write_text(
            yaml.safe_dump(document | {"metadata": {"name": "second"}, "spec": spec})
        )
        stored.folder.publish({"name": SHOP, "zones": ["public", "second"], "steer": True})
        await stored.folder.run("dns status")
        await stored.switch(north=False)
        shown = " ".join((await stored.folder.run("dns status", 3)).split())
        assert re.search(r"to south-1 in this zone\D* north-1, south-1 at second", shown)
    finally:
        await second.fake.stop()
