"""The changes of many applications share RFC 2136 messages, and each still succeeds or fails by itself."""

import asyncio
from dataclasses import replace

import dns.rcode
import dns.update
import pytest

from failover.dnszones.rate_budget import urgently
from failover.dnszones.rfc2136.shared_updates import SharedUpdates
from failover.model.errors import LocalFault, OutcomeUnknown
from failover.model.ids import ApplicationName
from failover.model.ports import DNSZone
from failover.model.records import RecordSet

from .worlds import LabWorld, World, Writer, record, until_effective

EAST, WEST = "192.0.2.10", "198.51.100.10"


async def create_all(zone: DNSZone, records: list[RecordSet], *, expired: int = -1) -> list[str]:
    """Each record belongs to another application. Returns the name of each error, or `NoneType`."""
    who = Writer()
    changes = (
        zone.change(
            replace(who.permit(), expires_mono=-1.0) if number == expired else who.permit(),
            who.change("plan-1", (None, wanted), application=ApplicationName(f"app-{number}")),
        )
        for number, wanted in enumerate(records)
    )
    return [type(result).__name__ for result in await asyncio.gather(*changes, return_exceptions=True)]


def names(count: int) -> list[RecordSet]:
    return [record(f"app-{number}", EAST) for number in range(count)]


async def test_a_hundred_applications_take_one_update(lab: LabWorld) -> None:
    zone = lab.open()
    assert set(await create_all(zone, names(100))) == {"NoneType"}
    assert lab.servers[0].updates == 1
    await until_effective(zone, *names(100))


async def test_a_conflict_and_an_expired_permit_hold_up_no_other_application(world: World) -> None:
    zone, wanted = world.open(), names(4)
    await world.outside("app-1", "A", 60, WEST)
    assert await create_all(zone, wanted, expired=0) in (
        ["PermitExpired", "Conflict", "NoneType", "NoneType"],
        ["Unavailable", "Conflict", "NoneType", "NoneType"],
    )
    state = await zone.read(wanted, [ApplicationName(f"app-{number}") for number in range(4)])
    assert [held.values for held in state.record_sets] == [(WEST,), (EAST,), (EAST,)]
    assert [fence.application for fence in state.fences] == ["app-2", "app-3"]


async def test_only_one_of_two_applications_gets_the_same_name(lab: LabWorld) -> None:
    assert await create_all(lab.open(), [record("shop", EAST), record("shop", WEST)]) == [
        "NoneType",
        "Conflict",
    ]


async def test_a_wrong_answer_for_one_name_does_not_fail_the_read_back_of_others(lab: LabWorld) -> None:
    zone, wanted = lab.open(), names(3)
    await create_all(zone, wanted)
    await until_effective(zone, *wanted)
    await lab.outside("app-1", "A", 60, WEST)
    with urgently():
        answers = await asyncio.gather(*(zone.verify([name]) for name in wanted))
    assert [servers[0].matches for servers in answers] == [True, False, True]


@pytest.mark.parametrize("answer", [dns.rcode.SERVFAIL, OutcomeUnknown("no answer", target="zone")])
async def test_a_message_that_may_have_been_applied_is_sent_once(answer: dns.rcode.Rcode | Exception) -> None:
    sent = []

    async def send(message: dns.update.UpdateMessage, _: object) -> dns.rcode.Rcode:
        sent.append(message)
        if isinstance(answer, Exception):
            raise answer
        return answer

    updates = SharedUpdates(send)
    exchanges = (updates.exchange(dns.update.UpdateMessage("example.test")) for _ in range(3))
    assert await asyncio.gather(*exchanges, return_exceptions=True) == [answer] * 3
    assert len(sent) == 1


@pytest.mark.parametrize(
    ("answer", "attempts"),
    [(dns.rcode.NOTAUTH, 1), (LocalFault("BADKEY", target="zone"), 1), (dns.rcode.SERVFAIL, 2)],
)
async def test_a_name_that_the_server_never_takes_stops_no_other(
    answer: dns.rcode.Rcode | Exception, attempts: int
) -> None:
    async def send(message: dns.update.UpdateMessage, _: object) -> dns.rcode.Rcode:
        if "denied" not in message.to_text():
            return dns.rcode.NOERROR
        if isinstance(answer, Exception):
            raise answer
        return answer

    updates, messages = SharedUpdates(send), [dns.update.UpdateMessage("example.test") for _ in range(3)]
    for message, name in zip(messages, ("shop", "denied", "blog"), strict=True):
        message.add(name, 60, "A", EAST)
    for _ in range(attempts):
        results = await asyncio.gather(*map(updates.exchange, messages), return_exceptions=True)
    assert results == [dns.rcode.NOERROR, answer, dns.rcode.NOERROR]
