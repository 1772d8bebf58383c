"""What holds at every switch, through the vendor's SDK and at its stand-in."""

import json
from collections.abc import Mapping

import pytest

from failover.controller.diagnostics.live_check import check_zone
from failover.dnszones.switches.port import GlobalBalancer
from failover.model.errors import (
    Conflict,
    FencedOff,
    LocalFault,
    OutcomeUnknown,
    Rejected,
    Throttled,
    Unavailable,
)
from tests.support.zone_folder import STEERED

from .conftest import Rig, only


async def test_members_are_listed_over_many_pages(rig: Rig) -> None:
    rig.fake.page_size = 1
    held = await rig.read()
    assert (held.answered, held.unwritable) == (("north-1", "south-1"), "")
    assert held.is_standby("west-1")


async def test_a_loss_and_a_failback_by_another_controller_leave_everything_as_written(rig: Rig) -> None:
    written, seen = rig.fake.rows(), []
    rig.fake.after_change = lambda: seen.append(rig.served)
    await rig.switch(north=False, south=False, west=True)
    assert rig.served == ["west"]
    assert all("west" in one for one in seen)
    assert (await rig.zone.verify([await rig.read()]))[0].matches
    await rig.lead()
    rig.zone = rig.open()
    await rig.switch(north=True, south=True, west=False)
    assert rig.fake.rows() == written
    assert not (await rig.read()).resting


async def test_the_last_member_never_goes_off(rig: Rig) -> None:
    with pytest.raises(Rejected):
        await rig.switch(north=False, south=False)
    assert not rig.fake.changes


async def test_a_stale_change_a_deposed_controller_and_an_expired_permit_send_nothing(rig: Rig) -> None:
    stale = await rig.planned(south=False)
    await rig.switch(north=False)
    with pytest.raises(Conflict):
        await rig.send(stale)
    change = await rig.planned(north=True)
    with pytest.raises(Unavailable, match=r"for sending .*expired"):
        await rig.send(change, seconds=-1)
    await rig.lead()
    with pytest.raises(FencedOff):
        await rig.send(change)
    assert rig.fake.changes == 1


async def test_a_member_that_somebody_switches_on_again_shows_as_overwritten(rig: Rig) -> None:
    written = rig.fake.rows()
    await rig.switch(north=False)
    rig.fake.put(*written)
    assert [(one.value, one.overwritten) for one in (await rig.read()).resting] == [("north-1", True)]
    await rig.switch(north=False)
    await rig.switch(north=True)
    assert rig.fake.rows() == written


@pytest.mark.parametrize("lost", [False, True])
async def test_a_change_that_landed_without_an_answer_is_sent_once_and_remembered(
    rig: Rig, lost: bool
) -> None:
    change = await rig.planned(north=False)
    rig.fake.fail_after, rig.fake.faults.lose_answers = int(not lost), int(lost)
    with pytest.raises(OutcomeUnknown):
        await rig.send(change)
    assert rig.fake.changes == 1
    assert change.changes[0].after.same_data(await rig.read())


async def test_refusals_carry_the_vendors_reason_and_leave_no_memory(rig: Rig) -> None:
    before = await rig.read()
    rig.fake.faults.denied = True
    with pytest.raises(LocalFault, match=r"(?i)auth"):
        await rig.switch(north=False)
    assert await rig.read() == before
    assert not (await rig.zone.memory.read())[1].boards
    rig.fake.faults.expired = True
    with pytest.raises(LocalFault, match=r"(?i)expir"):
        await rig.read()
    rig.fake.faults.expired, rig.fake.faults.garbage = False, True
    with pytest.raises(Unavailable):
        await rig.read()
    rig.fake.faults.garbage, rig.fake.faults.throttle = False, 5
    with pytest.raises(Throttled, match=r"(?i)throttl"):
        await rig.read()


async def test_a_throttled_write_carries_the_vendors_reason_and_leaves_no_memory(rig: Rig) -> None:
    change, write = await rig.planned(north=False), rig.zone.vendor.set

    def throttled(board: GlobalBalancer, states: Mapping[str, bool]) -> None:
        rig.fake.faults.throttle = 5
        write(board, states)

    rig.zone.vendor.set = throttled  # type: ignore[method-assign]
    with pytest.raises(Throttled, match=r"(?i)throttl"):
        await rig.send(change)
    assert (rig.fake.changes, (await rig.zone.memory.read())[1].boards) == (0, {})


async def test_a_member_that_is_deleted_in_an_incident_is_named_and_nothing_is_sent(rig: Rig) -> None:
    await rig.switch(north=False)
    failback = await rig.planned(north=True)
    del rig.members[0]
    with pytest.raises(Conflict):
        await rig.send(failback)
    assert "north-1" in (await rig.read()).unwritable
    assert (rig.fake.changes, rig.served) == (1, ["south"])


async def test_the_commands_that_look(rig: Rig) -> None:
    run = rig.folder.run
    assert "best-effort" in await run("dns status -o json")
    await run("dns verify")
    assert "north-1" in await run("dns discover public")
    (rig.folder.policies / "shop.yaml").unlink()
    (found,) = json.loads(await run("dns discover public -o json"))["names"]
    assert found["policy"]["steer"] is True
    assert not rig.fake.changes


async def test_the_live_check_names_a_refusal(rig: Rig) -> None:
    assert await check_zone(rig.policy, rig.zone) == []
    rig.fake.faults.expired = True
    assert [one.warning for one in await check_zone(rig.policy, rig.zone)] == [False]


@only("arc")
async def test_a_policy_must_accept_the_fence_and_steer(rig: Rig) -> None:
    rig.write_zone(fence="selftested")
    rig.folder.publish(STEERED | {"steer": False})
    said = " ".join((await rig.folder.run("validate", 1) + rig.folder.told).split())
    assert "fence: best-effort" in said
    assert "stores no DNS records" in said
