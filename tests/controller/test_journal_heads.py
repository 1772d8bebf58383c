"""What vantages remember shows that the journal was restored; what one of them makes up stops nothing (I28)."""

import pytest

from failover.controller.app import Controller
from failover.lab.virtual import run_virtual
from failover.model.ids import VantageName
from failover.model.observation import VantageReport
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.support.fake_fleet import FakeFleet

RESUME = {"verb": "resume", "actor": "ada"}


def tell(controller: Controller, name: str, head: int, mark: str) -> None:
    """A report in which a vantage says what it remembers of the journal."""
    report = VantageReport(
        vantage=VantageName(name), boot_id="b", generation="", journal_head=head, journal_mark=mark
    )
    controller.receive(report)


def claims(controller: Controller) -> list[str]:
    return [item.subject for item in controller.journal_heads.causes()]


async def restored() -> tuple[FakeFleet, Controller, int, str]:
    """A controller on a restored journal, with the head and mark that it lost."""
    fleet = await a_healthy_fleet()
    leader = fleet.controller
    assert leader is not None
    backup = fleet.disk.copy()
    for _ in range(5):
        await leader.command({"verb": "pause", "reason": "a drill", "actor": "ada"})
        await leader.command(RESUME)
    head, mark = leader.journal_head, leader.journal_mark
    await fleet.stop()
    fleet.disk.restore(backup)
    controller = fleet.boot()
    await fleet.clock.sleep(30)
    assert controller.acting
    assert controller.context.doubt == ""
    return fleet, controller, head, mark


def test_one_vantage_proves_that_the_journal_was_restored() -> None:
    async def story() -> None:
        fleet, controller, head, mark = await restored()
        tell(controller, "elsewhere", head, mark)
        assert f"vantage elsewhere has seen journal entry {head}" in controller.context.doubt
        await controller.command(RESUME)
        tell(controller, "elsewhere", head, mark)
        assert controller.context.doubt == "", "a person has looked"
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("mark", ["", "0123456789abcdef", "0123456789abcdef.0123456789abcdef", ".", "é.é"])
def test_one_vantage_cannot_make_up_an_entry(mark: str) -> None:
    async def story() -> None:
        fleet, controller, head, real = await restored()
        for _ in range(2):
            tell(controller, "elsewhere", 10**15, mark)
            assert controller.context.doubt == ""
            assert claims(controller) == ["elsewhere"]
            await controller.command(RESUME)
        tell(controller, "elsewhere", 10**15, real)
        assert controller.context.doubt == "", "the seal is that of another entry"
        tell(controller, "v-south", head, real)
        assert "v-south has seen" in controller.context.doubt, "the lie has hidden nothing"
        await fleet.stop()

    run_virtual(story())


def test_two_vantages_are_believed_without_a_seal() -> None:
    """So it is after the journal was replaced by a new one, which cannot know the seals of the old one."""

    async def story() -> None:
        fleet, controller, head, _ = await restored()
        tell(controller, "elsewhere", 10**15, "0123456789abcdef")
        tell(controller, "v-south", head + 1, "0123456789abcdef")
        assert f"vantages elsewhere, v-south have seen journal entry {head + 1}," in controller.context.doubt
        await controller.command(RESUME)
        tell(controller, "v-south", head + 1, "0123456789abcdef")
        tell(controller, "elsewhere", 10**15, "0123456789abcdef")
        assert controller.context.doubt == ""
        assert claims(controller) == ["elsewhere"]
        await fleet.stop()

    run_virtual(story())
