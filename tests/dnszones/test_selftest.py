"""A selftest passes at sound providers, finds each way in which one can be lax, and touches only its scratch names."""

import asyncio
import re
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import dns.rcode
import pytest

from failover.controller.diagnostics.scratch_zone import ScratchZone
from failover.controller.diagnostics.zone_selftest import (
    BY_ADDRESS,
    BY_CHECK,
    BY_WEIGHT,
    CREATED,
    REMOVED,
    STALE_CHANGE,
    STALE_FENCE,
    selftest,
)
from failover.dnszones.route53.health_checks import ALWAYS_FAILS
from failover.execution.guards.permits import grant_scratch
from failover.lab.nameserver.content import ZoneContent
from failover.lab.providers.route53_checks import HealthCheck
from failover.model.errors import Refused, Rejected
from failover.model.ids import Epoch
from failover.model.members import Routing
from failover.model.permit import Permit
from failover.model.policy import Policy
from failover.model.reasons import Refusal
from failover.model.records import RecordType
from failover.model.scratch_names import SCRATCH
from failover.model.zones import Zone
from tests.support.policies import policy
from tests.support.zone_folder import alias, aws, google

from .ministack import MinistackWorld
from .worlds import ZONE, CloudDNSWorld, LabWorld, Route53World, World, Writer, record

__all__ = ["aws", "google"]

CHECK = {"CallerReference": ALWAYS_FAILS.reference, "HealthCheckConfig": ALWAYS_FAILS.config}
PLAIN = "plain.failover-selftest.example.test."


def fleet(zone: Zone) -> Policy:
    return replace(policy(), zones=(zone,))


async def tried(zone: Zone, **told: Any) -> dict[str, dict[str, Any]]:
    """The rows that do not hold. `passed` has to agree with them."""
    found = await selftest(fleet(zone), ZONE, **told)
    rows = {one["assumption"]: one for one in found["results"] if one["result"] not in ("holds", "skipped")}
    assert found["passed"] == (not rows)
    return rows


async def results(zone: Zone, **told: Any) -> dict[str, str]:
    return {assumption: row["result"] for assumption, row in (await tried(zone, **told)).items()}


def at_step(step: str, happen: Callable[[], object]) -> Callable[[str], object]:
    return lambda told: told.startswith(step) and happen()


@pytest.mark.parametrize(
    "world", ["lab", "bind", "knot", "powerdns", "route53", "ministack", "clouddns"], indirect=True
)
async def test_every_assumption_holds_and_nothing_is_left(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    await world.outside("*", "A", 60, "198.51.100.99")
    if isinstance(world, Route53World):
        world.fake.put_check(CHECK)
    elif isinstance(world, MinistackWorld):
        made = (await asyncio.to_thread(world.client.create_health_check, **CHECK))["HealthCheck"]
        # ministack spells its switches as `True`, which boto3 reads as false, so the mirror is told.
        monkeypatch.setattr(world, "_checks", lambda: {made["Id"]: HealthCheck.of(made | CHECK)})
    switched = {"rfc2136": BY_ADDRESS, "route53": BY_WEIGHT + BY_CHECK, "clouddns": BY_WEIGHT}[
        world.zone.provider
    ]
    for _ in range(2):
        found = await selftest(fleet(world.zone), ZONE)
        assert [(one["assumption"], one["result"]) for one in found["results"]] == [
            (one, "holds") for one in (CREATED, *switched, STALE_CHANGE, STALE_FENCE, REMOVED)
        ], found
        assert (found["passed"], found["left_over"]) == (True, 0)
        assert all(one["seconds"] is not None for one in found["results"])
    assert (await world.open().read([record("*")], ())).record_sets == (record("*", "198.51.100.99"),)


@pytest.mark.parametrize(
    ("fault", "failing"),
    [
        ("lax_weights", [STALE_CHANGE]),
        ("lax_fences", [STALE_FENCE]),
        ("lax_batches", [STALE_CHANGE, STALE_FENCE]),
    ],
)
async def test_a_route53_that_does_not_compare_fails(
    aws: Route53World, fault: str, failing: list[str]
) -> None:
    setattr(aws.fake.faults, fault, True)
    assert await results(aws.zone) == dict.fromkeys(failing, "fails")
    assert aws.fake.rows() == []


@pytest.mark.parametrize(("fault", "failing"), [("lax_weights", STALE_CHANGE), ("lax_fences", STALE_FENCE)])
async def test_a_cloud_dns_that_does_not_compare_fails(
    google: CloudDNSWorld, fault: str, failing: str
) -> None:
    setattr(google.fake.faults, fault, True)
    assert await results(google.zone) == {failing: "fails"}
    assert google.fake.rows() == []


async def test_a_name_server_that_ignores_prerequisites_fails(
    lab: LabWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ZoneContent, "_check_prerequisites", lambda *_: dns.rcode.NOERROR)
    assert await results(lab.zone) == {STALE_CHANGE: "fails", STALE_FENCE: "fails"}


async def test_members_that_are_answered_although_they_are_off_fail(aws: Route53World) -> None:
    aws.fake.put_check(CHECK)
    aws.fake.faults.lax_answers = True
    rows = await tried(aws.zone, patience_s=0)
    assert {name: row["result"] for name, row in rows.items()} == {
        BY_WEIGHT[0]: "fails",
        BY_WEIGHT[1]: "unknown",
        BY_CHECK[0]: "fails",
        BY_CHECK[1]: "unknown",
    }
    assert "still answers with the disabled" in rows[BY_CHECK[0]]["detail"]
    assert aws.fake.rows() == []


@pytest.mark.parametrize(
    ("step", "expected"),
    [
        ("creating", {CREATED: "fails", BY_WEIGHT[0]: "unknown", BY_WEIGHT[1]: "unknown"}),
        ("disabling", {BY_WEIGHT[0]: "fails", BY_WEIGHT[1]: "unknown"}),
        ("enabling", {BY_WEIGHT[1]: "fails"}),
    ],
)
async def test_a_change_that_is_never_served_fails(
    aws: Route53World, step: str, expected: dict[str, str]
) -> None:
    freeze = at_step(step, lambda: setattr(aws.fake.faults, "frozen", True))
    assert await results(aws.zone, tell=freeze, patience_s=0) == expected
    assert aws.fake.rows() == []


async def test_it_waits_for_a_provider_that_takes_its_time(aws: Route53World) -> None:
    aws.fake.put_check(CHECK)
    aws.fake.insync_s, aws.fake.settle_s, aws.fake.name_servers.lag_s = 0.3, 0.1, 0.2
    assert await results(aws.zone) == {}


async def test_a_silent_name_server_passes_nothing(lab: LabWorld) -> None:
    lab.faults(1).servfail = True
    assert await results(lab.zone, patience_s=0) == dict.fromkeys((CREATED, *BY_ADDRESS), "unknown")


async def test_a_private_zone_is_seen_at_its_resolvers(aws: Route53World) -> None:
    aws.fake.private = True
    aws.fake.put_check(CHECK)
    zone = replace(aws.zone, authoritative=())
    assert await results(replace(zone, resolvers=aws.zone.authoritative)) == {}
    rows = await tried(zone)
    assert (rows[CREATED]["result"], set(rows)) == ("unknown", {CREATED, *BY_WEIGHT, *BY_CHECK})
    assert "list one under `resolvers`" in rows[CREATED]["detail"]


async def test_the_failing_check_is_not_skipped_where_a_name_needs_it(aws: Route53World) -> None:
    aws.fake.put(alias("north", Region="eu-west-1"))
    made = fleet(aws.zone)
    shop = made.applications[0]
    shop = replace(shop, dns=(replace(shop.dns[0], record_type=RecordType.STEERED),))
    found = await selftest(replace(made, applications=(shop,)), ZONE)
    (row,) = (one for one in found["results"] if one["assumption"] == BY_CHECK[0])
    assert (found["passed"], row["result"]) == (False, "unknown")
    assert "failover dns prepare" in row["detail"]


async def test_records_that_cannot_be_removed_are_named_and_go_with_the_next_selftest(
    aws: Route53World,
) -> None:
    rows = await tried(aws.zone, tell=at_step("enabling", lambda: setattr(aws.fake.faults, "denied", True)))
    assert {name: row["result"] for name, row in rows.items()} == dict.fromkeys(
        (BY_WEIGHT[1], STALE_CHANGE, STALE_FENCE, REMOVED), "unknown"
    )
    assert "failover-selftest.example.test." in rows[REMOVED]["detail"]
    aws.fake.faults.denied = False
    found = await selftest(fleet(aws.zone), ZONE)
    assert (found["passed"], found["left_over"], aws.fake.rows()) == (True, 4, [])


STEPS = (
    "creating",
    "disabling",
    "enabling",
    "sending a stale change",
    "sending a stale fence",
    "removing",
)


@pytest.mark.parametrize("step", STEPS)
@pytest.mark.parametrize("requests", [0, 1, 3])
async def test_a_cancelled_selftest_removes_its_records(aws: Route53World, step: str, requests: int) -> None:
    began: list[int] = []
    running = asyncio.ensure_future(
        tried(aws.zone, tell=at_step(step, lambda: began.append(aws.fake.requests)))
    )
    while not running.done() and not (began and aws.fake.requests >= began[0] + requests):  # noqa: ASYNC110
        await asyncio.sleep(0.001)
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running
    assert aws.fake.rows() == []


@pytest.mark.parametrize("world", ["lab", "route53", "clouddns"], indirect=True)
@pytest.mark.parametrize("step", ["", *STEPS[1:]])
async def test_two_at_once_report_no_failure_and_leave_nothing(world: World, step: str) -> None:
    reached = asyncio.Event()

    async def second() -> dict[str, dict[str, Any]]:
        await asyncio.wait_for(reached.wait(), timeout=120)
        return await tried(world.zone)

    both = await asyncio.gather(
        tried(world.zone, tell=at_step(step, reached.set)), second(), return_exceptions=True
    )
    for rows in both:
        assert isinstance(rows, dict), rows
        assert {row["result"] for row in rows.values()} <= {"unknown"}, rows
        assert not rows or any(
            re.search(r"another (DNS )?selftest", row["detail"]) for row in rows.values()
        ), rows
    assert (await selftest(fleet(world.zone), ZONE))["left_over"] == 0


async def test_another_selftest_is_named_before_it_has_created_its_records(
    aws: Route53World, monkeypatch: pytest.MonkeyPatch
) -> None:
    second, change = ScratchZone(fleet(aws.zone), aws.zone), ScratchZone.change

    async def change_after_removal(*arguments: Any, **options: Any) -> None:
        await second.remove(of_others=True)
        await change(*arguments, **options)

    def begin_second() -> None:
        monkeypatch.setattr(ScratchZone, "change", change_after_removal)

    rows = await tried(aws.zone, tell=at_step("sending a stale fence", begin_second))
    await second.close()
    assert "another selftest has removed them" in rows[STALE_FENCE]["detail"]


@pytest.mark.parametrize(
    ("application", "name"),
    [
        (SCRATCH, "shop.example.test."),
        (SCRATCH, "example.test."),
        (SCRATCH, "no-failover-selftest.example.test."),
        (SCRATCH, "plain.failover-selftest.example.org."),
        ("shop", PLAIN),
    ],
)
def test_the_guards_permit_only_scratch_names(application: str, name: str) -> None:
    zone = policy().zones[0]
    assert isinstance(grant_scratch(zone, SCRATCH, [PLAIN], epoch=Epoch(1), now_mono=0), Permit)
    refusal = grant_scratch(zone, application, [PLAIN, name], epoch=Epoch(1), now_mono=0)
    assert isinstance(refusal, Refusal)
    assert refusal.code == "own-names"


@pytest.mark.parametrize("world", ["lab", "route53", "clouddns"], indirect=True)
async def test_no_other_name_is_deleted_whatever_the_permit(world: World) -> None:
    shop, zone = record("shop", "198.51.100.11"), world.open()
    await world.outside("shop", "A", 60, *shop.values)
    for key in (shop.key, (PLAIN, "NS")):
        with pytest.raises(Rejected, match="only its own temporary records"):
            await zone.remove_scratch(Writer().permit(), [(PLAIN, "A"), key], None)
    scratch = ScratchZone(fleet(world.zone), world.zone)
    with pytest.raises(Refused):
        await scratch.change([(shop, record("shop", "192.0.2.1"))], None)
    assert (await zone.read([shop], ())).record_sets == (shop,)


async def test_no_other_name_gets_latency_records(aws: Route53World) -> None:
    latency = replace(record("shop", "192.0.2.1", "192.0.2.2"), routing=Routing.LATENCY)
    with pytest.raises(Rejected, match="its own temporary names"):
        await aws.open().change(Writer().permit(), Writer().change("plan", (None, latency)))
    assert aws.fake.rows() == []
