"""Requests by name in a fleet of twins: what arrives as samples, and that none of it is a vote."""

from dataclasses import replace

from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.ids import ApplicationName, ClusterName, Subject, VantageName
from failover.model.name_samples import NameSample
from failover.model.observation import Observation, Outcome, Signal, VantageReport
from failover.model.records import RecordSet, RecordType
from failover.model.verdict import VerdictKind
from tests.support.drains import NORTH, WEST, ended, kind_of, opened, started, two_applications
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME

SHOP = ApplicationName("shop")


async def measured() -> FakeFleet:
    policy = two_applications().policy
    promising = tuple(replace(one, rto_s=180.0) for one in policy.applications)
    fleet = FakeFleet(replace(policy, applications=promising), VirtualClock(), seed=3)
    await opened(fleet)
    return fleet


async def during(fleet: FakeFleet, seconds: float) -> list[NameSample]:
    assert fleet.controller is not None
    since = fleet.clock.now().mono
    await fleet.clock.sleep(seconds)
    return fleet.controller.context.name_samples.since(SHOP, since)


def test_a_fleet_without_drills_or_promises_asks_for_no_name() -> None:
    async def story() -> None:
        await opened(fleet := two_applications())
        assert await during(fleet, 10) == []

    run_virtual(story())


def test_one_broken_target_of_two_fails_half_of_the_requests_and_no_verdict() -> None:
    async def story() -> None:
        fleet = await measured()
        fleet.break_for_clients(SHOP, WEST)
        samples = await during(fleet, 60)
        assert {one.vantage for one in samples} == {one.name for one in fleet.policy.fleet.vantages}
        assert {(one.name, one.leads_to) for one in samples} == {(NAME, (NORTH, WEST))}
        failed = [one.detail for one in samples if one.succeeded is False]
        assert 0.45 < len(failed) / len(samples) < 0.55
        assert set(failed) == {"server-error at west-1"}
        assert kind_of(fleet, WEST) is VerdictKind.HEALTHY

    run_virtual(story())


def test_after_a_drain_requests_arrive_elsewhere() -> None:
    async def story() -> None:
        fleet = await measured()
        await ended(fleet, await started(fleet, "drain"))
        await fleet.clock.sleep(31)
        assert {(one.succeeded, one.leads_to) for one in await during(fleet, 10)} == {(True, (WEST,))}

    run_virtual(story())


def test_a_proxy_is_no_cluster_and_a_name_that_is_gone_fails() -> None:
    async def story() -> None:
        fleet = await measured()
        (zone,) = fleet.zones.values()
        zone.set_records(RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=("203.0.113.200",)))
        await fleet.clock.sleep(31)
        assert {(one.succeeded, one.leads_to) for one in await during(fleet, 10)} == {(True, ())}
        zone.set_records(remove=[(NAME, "A")])
        await fleet.clock.sleep(6)
        assert {one.succeeded for one in await during(fleet, 10)} == {False}

    run_virtual(story())


def test_a_repeated_request_counts_once_and_that_of_a_suspect_vantage_is_unknown() -> None:
    async def story() -> None:
        fleet, vantage = await measured(), VantageName("elsewhere")
        assert fleet.controller is not None
        fleet.silent.add(vantage)
        await fleet.clock.sleep(2)
        request = Observation(
            vantage=vantage,
            boot_id="again",
            sequence=1,
            subject=Subject(cluster=ClusterName(""), application=SHOP),
            signal=Signal.BY_NAME,
            outcome=Outcome.TIMEOUT,
            age_s=0.0,
            name=NAME,
        )
        report = VantageReport(vantage=vantage, boot_id="again", generation="", suspect="it is alone")
        fleet.controller.receive(
            report.with_observations([request, request, replace(request, name="other.test.")])
        )
        assert not [one for one in fleet.controller.inbox.drain()[0] if one.observation.name]
        samples = fleet.controller.context.name_samples.since(SHOP, fleet.clock.now().mono - 1)
        own = [(one.succeeded, one.detail) for one in samples if one.vantage == vantage]
        assert own == [(None, "vantage elsewhere abstains: it is alone")]

    run_virtual(story())
