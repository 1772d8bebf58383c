"""What a probe knows reaches the page and the status, and one cause pages once. In virtual time."""

from dataclasses import replace

import pytest

from failover.controller.automation.outage_planner import OutagePlanner
from failover.controller.automation.outages import Outage
from failover.model.checks import Certificate
from failover.model.expiry import Validity
from failover.model.observation import Outcome, ProbeDefinition, ProbeResult
from failover.model.policy import DataProbe, OnShortage
from tests.controller.test_checks import paged_policy, pages, seen
from tests.support.database_fleet import CLUSTERS, NORTH, DatabaseFleet, play
from tests.support.fake_prober import FakeProber

EXPIRED = ProbeResult(outcome=Outcome.TLS, certificate=Certificate.WRONG, detail="certificate has expired")
POLICY = paged_policy(data_probe=DataProbe(path="/checkout"))
Results = dict[str, ProbeResult]


@pytest.fixture
def results(monkeypatch: pytest.MonkeyPatch) -> Results:
    """What requests for the application get, by cluster or by vantage."""
    found, send = Results(), FakeProber._send

    async def answer(self: FakeProber, asked: ProbeDefinition) -> ProbeResult:
        usual = await send(self, asked)
        return (
            found.get(asked.subject.cluster, found.get(self._vantage, usual))
            if asked.subject.application
            else usual
        )

    monkeypatch.setattr(FakeProber, "_send", answer)
    return found


def told(fleet: DatabaseFleet) -> str:
    return " ".join(f"{one.message.details} {one.message.commands}" for one in fleet.receivers.received)


@pytest.mark.parametrize("stale", [False, True])
def test_a_shared_cause_pages_once_and_a_cluster_that_stays_down_keeps_the_page_open(
    results: Results, stale: bool
) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.clock.sleep(30)
        results.update(dict.fromkeys(CLUSTERS, EXPIRED))
        await fleet.clock.sleep(150)
        assert pages(fleet) == [("loss/shop@*", "firing")]
        for text in (told(fleet), seen(fleet)[0]):
            assert "certificate has expired" in text
            assert not any(word in text for word in ("drain", "capacity", "no-target"))
        assert len(fleet.published()) == 3
        for name in CLUSTERS[stale:]:
            del results[name]
        await fleet.clock.sleep(150)
        assert pages(fleet)[1:] == [("loss/shop@*", "resolved")] * (not stale)
        assert len(fleet.published()) == 3 - stale

    play(story, POLICY)


def test_clusters_that_recover_one_after_the_other_all_stay_in_dns(results: Results) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.clock.sleep(60)
        results.update(dict.fromkeys(CLUSTERS, EXPIRED))
        await fleet.clock.sleep(90)
        for name in CLUSTERS:
            del results[name]
            await fleet.clock.sleep(12)
        await fleet.clock.sleep(40)
        assert (len(fleet.published()), fleet.runs()) == (3, [])

    play(
        story,
        replace(POLICY, fleet=replace(POLICY.fleet, timing=replace(POLICY.fleet.timing, confirm_s=30.0))),
    )


def test_a_cluster_that_recovers_during_planning_condemns_no_other(
    results: Results, monkeypatch: pytest.MonkeyPatch
) -> None:
    plan = OutagePlanner.plan

    async def story(fleet: DatabaseFleet) -> None:
        async def recover_and_plan(planner: OutagePlanner, case: Outage) -> object:
            if NORTH not in case.sources and results.pop(NORTH, None):
                await fleet.clock.sleep(10)
            return await plan(planner, case)

        monkeypatch.setattr(OutagePlanner, "plan", recover_and_plan)
        await fleet.clock.sleep(30)
        results.update(dict.fromkeys(CLUSTERS, ProbeResult(outcome=Outcome.SERVER_ERROR)))
        await fleet.clock.sleep(55)
        assert NORTH not in results
        assert len(fleet.published()) == 3

    timing = replace(POLICY.fleet.timing, confirm_s=30.0)
    policy = paged_policy(data_probe=DataProbe(path="/checkout"), on_shortage=OnShortage.PARTIAL)
    play(story, replace(policy, fleet=replace(policy.fleet, timing=timing)))


def test_the_page_of_one_cluster_names_the_cause_and_stays_open_when_all_fail(results: Results) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.clock.sleep(30)
        results[NORTH] = ProbeResult(outcome=Outcome.SERVER_ERROR, detail="HTTP 503 for /checkout")
        await fleet.clock.sleep(120)
        assert "HTTP 503 for /checkout" in told(fleet)
        results.update(dict.fromkeys(CLUSTERS, results[NORTH]))
        await fleet.clock.sleep(120)
        assert pages(fleet) == [("loss/shop@north-1", "firing"), ("loss/shop@*", "firing")]

    play(story, POLICY)


SOON = ProbeResult(
    outcome=Outcome.OK,
    certificate=Certificate.TRUSTED,
    validity=Validity(not_before=0, not_after=1_800_000_000),
)
LACKS = ProbeResult(outcome=Outcome.LOCAL, lacks_secret=True, detail="no file")


@pytest.mark.parametrize(
    ("where", "result", "code"),
    [
        ([NORTH], SOON, "application-certificate"),
        (["elsewhere"], LACKS, "vantage-lacks-secret"),
        (CLUSTERS, LACKS, "vantage-lacks-secret"),
    ],
)
def test_a_warning_pages_nobody_and_ends_with_its_cause(
    results: Results, where: list[str], result: ProbeResult, code: str
) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        results.update(dict.fromkeys(where, result))
        await fleet.clock.sleep(200)
        assert code in fleet.conditions()
        assert seen(fleet)[0].startswith("WARNING")
        results.clear()
        await fleet.until(lambda: seen(fleet)[0].startswith("OK"), seconds=90, step=5)
        assert (pages(fleet), fleet.runs()) == ([], [])

    play(story, POLICY)
