"""An application is called served only with evidence, and failing clients page, in virtual time."""

import re
from dataclasses import replace
from itertools import pairwise
from typing import Any

import pytest

from failover.controller.runs.target_checks import check_now
from failover.model.checks import Answer, Certificate, ServiceState
from failover.model.ids import ApplicationName
from failover.model.inventory import Autoscaler
from failover.model.notifier import Notifier, NotifierType
from failover.model.observation import Observation, Outcome, ProbeDefinition, Signal
from failover.model.plan import RunKind
from failover.model.policy import DataProbe, Policy
from failover.model.records import RecordSet, RecordType
from failover.model.service import ServiceReader, failures_for
from failover.status.conditions import conditions_of, is_healthy
from failover.status.headline import headline_of
from tests.controller.test_connection_drain import shop_policy
from tests.support.database_fleet import CLUSTERS, NORTH, SOUTH, WEST, DatabaseFleet, play
from tests.support.fake_prober import FakeProber
from tests.support.policies import NAME, SLOW_PROBES, WEB, with_others

SHOP = ApplicationName("shop")
PAGER = Notifier(name="pager", type=NotifierType.WEBHOOK, url="http://pager.test/", severities=("page",))


def paged_policy(**shop: Any) -> Policy:
    made = shop_policy(**shop)
    return replace(made, fleet=replace(made.fleet, timing=SLOW_PROBES), notifiers=(PAGER,))


def seen(fleet: DatabaseFleet) -> tuple[str, str, list[str | None]]:
    """The headline, the shop's state, and its state in each cluster."""
    assert fleet.controller is not None
    status = fleet.controller.status()
    conditions = conditions_of(status, fleet.clock.now().wall.timestamp())
    (shop,) = status["applications"]
    word, sentence = headline_of(status, conditions)
    assert shop["service"] != "failing" or (word != "OK" and not is_healthy(conditions))
    return f"{word}: {sentence}", shop["service"], [one["service"] for one in shop["clusters"]]


def pages(fleet: DatabaseFleet) -> list[tuple[str, str]]:
    """Without the repetitions of an open page."""
    told = (
        one.message for one in fleet.receivers.received if one.notified or one.message.event == "resolved"
    )
    return [(one.key.split("/", 2)[2], one.event.value) for one in told]


def answer_everywhere(fleet: DatabaseFleet, answer: Answer) -> None:
    fleet.paths.answers |= {(SHOP, name): answer for name in CLUSTERS}


async def start_anew(fleet: DatabaseFleet) -> None:
    """A controller that has never seen the check pass."""
    await fleet.crash()
    del fleet.disk.documents["status"]
    await fleet.start()


def record_requests(monkeypatch: pytest.MonkeyPatch) -> list[tuple[float, FakeProber, ProbeDefinition]]:
    sent, probe = [], FakeProber.probe

    def recording(self: FakeProber, definition: ProbeDefinition) -> Any:
        if definition.signal.is_for_checks:
            sent.append((self._clock.now().mono, self, definition))
        return probe(self, definition)

    monkeypatch.setattr(FakeProber, "probe", recording)
    return sent


@pytest.mark.parametrize(
    "answer", [Answer.NOT_FOUND, Answer.WRONG_CERTIFICATE, Answer.SERVER_ERROR, Answer.NO_ANSWER]
)
def test_a_failure_in_one_cluster_pages_once_moves_nothing_and_ends_with_its_cause(answer: Answer) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.until(lambda: seen(fleet)[1] == "serving", seconds=15, step=1)
        assert seen(fleet) == (
            "OK: all 3 clusters are healthy and serve 1 application.",
            "serving",
            ["serving"] * 3,
        )
        fleet.paths.answers[SHOP, NORTH] = answer
        await fleet.clock.sleep(25)
        said = r"(shop fails in north-1|requests to north-1 fail): .+\. Clients of shop fail\."
        assert re.fullmatch(f"WARNING: {said}", seen(fleet)[0])
        assert seen(fleet)[1:] == ("failing", ["failing", "serving", "serving"])
        assert await fleet.until(lambda: pages(fleet), seconds=55, step=1) >= 35
        assert re.fullmatch(f"OUTAGE: {said}", seen(fleet)[0])
        await fleet.clock.sleep(200)
        # Errors that an overload could cause get a rise, which is taken back.
        rises = 2 * (answer in (Answer.SERVER_ERROR, Answer.NO_ANSWER))
        assert [run.plan.run_kind for run in fleet.runs()] == [RunKind.PREPARATION] * rises
        assert len(fleet.published()) == 3
        fleet.paths.answers.clear()
        await fleet.until(lambda: pages(fleet)[1:], seconds=110, step=1)
        assert pages(fleet) == [("clients-fail/shop", "firing"), ("clients-fail/shop", "resolved")]
        assert seen(fleet)[1] == "serving"

    play(story, paged_policy())


@pytest.mark.parametrize("answer", [one for one in Answer if one is not Answer.PASSED])
def test_a_check_that_has_never_passed_proves_nothing(answer: Answer) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        answer_everywhere(fleet, answer)
        await start_anew(fleet)
        await fleet.clock.sleep(150)
        headline = "OK: all 3 clusters are healthy; 1 application is unverified."
        assert (seen(fleet), pages(fleet)) == ((headline, "unverified", ["unverified"] * 3), [])

    play(story, paged_policy())


@pytest.mark.parametrize("answer", [Answer.NOT_FOUND, Answer.SERVER_ERROR])
def test_an_error_everywhere_fails_after_a_pass_also_for_the_next_controller(answer: Answer) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.clock.sleep(20)
        answer_everywhere(fleet, answer)
        await fleet.clock.sleep(100)
        await fleet.crash()
        await fleet.start()
        await fleet.clock.sleep(150)
        assert seen(fleet)[1] == "failing"
        assert pages(fleet) == [("clients-fail/shop", "firing")]

    play(story, paged_policy())


def test_short_failures_and_a_vantage_with_a_broken_path_page_nobody() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.paths.dark.add(("elsewhere", SOUTH))
        for _ in range(3):
            fleet.paths.answers[SHOP, SOUTH] = Answer.SERVER_ERROR
            await fleet.clock.sleep(25)
            fleet.paths.answers.clear()
            await fleet.clock.sleep(45)
            assert seen(fleet)[1] == "serving"
        assert "clients-fail/shop" not in dict(pages(fleet))

    play(story, paged_policy())


def test_errors_for_a_part_of_the_requests_page_and_the_page_stays() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.paths.errors[WEST] = 0.2
        await fleet.until(lambda: pages(fleet), seconds=75, step=1)
        await fleet.clock.sleep(100)
        assert pages(fleet) == [("clients-fail/shop", "firing")]

    play(story, paged_policy(data_probe=DataProbe()))


def test_a_failure_that_only_requests_through_dns_meet_pages() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.clock.sleep(30)
        fleet.paths.clients[SHOP, NORTH] = Outcome.TLS
        await fleet.until(lambda: pages(fleet), seconds=120, step=1)
        assert seen(fleet)[1:] == ("failing", ["failing", "serving", "serving"])

    play(story, paged_policy(data_probe=DataProbe()))


def test_few_requests_through_dns_do_not_keep_a_page_open_while_the_direct_check_passes() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.clock.sleep(30)
        for failing in (
            True,
            False,
        ) * 8:  # a half of the requests: chance alone would need 30 passes to end it
            fleet.paths.clients.pop((SHOP, NORTH), None)
            fleet.paths.clients |= {(SHOP, NORTH): Outcome.TLS} if failing else {}
            await fleet.clock.sleep(20)
        assert seen(fleet)[1] == "failing"
        await fleet.until(lambda: seen(fleet)[1] == "serving", seconds=70, step=5)

    play(story, paged_policy(data_probe=DataProbe()))


def test_a_failing_probe_pages_as_a_loss_and_not_a_second_time() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.paths.applications[SHOP, NORTH] = Outcome.SERVER_ERROR
        await fleet.clock.sleep(200)
        assert (pages(fleet), NORTH in fleet.published()) == ([("loss/shop@north-1", "firing")], False)
        assert seen(fleet)[1] == "serving"

    play(story, paged_policy(data_probe=DataProbe()))


def test_another_regions_clients_page_again_and_keep_the_incident_open() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: NORTH not in fleet.published(), seconds=90)
        fleet.paths.answers[SHOP, SOUTH] = Answer.SERVER_ERROR
        await fleet.clock.sleep(90)
        fleet.revive_cluster(NORTH)
        await fleet.clock.sleep(400)
        assert pages(fleet) == [("incident/north", "firing"), ("clients-fail/shop", "firing")]
        fleet.paths.answers.clear()
        await fleet.until(lambda: not fleet.receivers.open, seconds=350, step=5)
        assert len(pages(fleet)) == 4

    play(story, paged_policy())


def test_each_cluster_gets_a_check_at_most_every_ten_seconds_and_a_drained_one_none(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    sent = record_requests(monkeypatch)

    async def story(fleet: DatabaseFleet) -> None:
        await fleet.carry_out("drain", "north")
        await fleet.clock.sleep(20)
        fleet.paths.answers[SHOP, NORTH] = Answer.SERVER_ERROR
        sent.clear()
        await fleet.clock.sleep(130)
        assert (seen(fleet)[1:], pages(fleet)) == (("serving", [None, "serving", "serving"]), [])
        at_clusters = [one for one in sent if one[2].signal is Signal.CHECK]
        assert {one.certificate_only for _, _, one in at_clusters if one.subject.cluster == NORTH} == {True}
        series = {(prober, one.key) for _, prober, one in sent}
        assert len(series) == 5 * 4
        for prober, key in series:
            times = [at for at, by, one in sent if (by, one.key) == (prober, key)]
            assert min(later - earlier for earlier, later in pairwise(times)) >= 10

    play(story, paged_policy())


@pytest.mark.parametrize("why", ["check: false", "scales to zero"])
def test_an_unchecked_application_gets_no_request_at_all(why: str, monkeypatch: pytest.MonkeyPatch) -> None:
    sent, deploy = record_requests(monkeypatch), DatabaseFleet._deploy

    def with_keda(fleet: DatabaseFleet, application: Any) -> None:
        deploy(fleet, application)
        scaler = Autoscaler(name="web", min_replicas=0, max_replicas=9, resource_version="1")
        for cluster in fleet.clusters.values():
            cluster.workloads[WEB].autoscaler = scaler

    if why == "scales to zero":
        monkeypatch.setattr(DatabaseFleet, "_deploy", with_keda)

    async def story(fleet: DatabaseFleet) -> None:
        answer_everywhere(fleet, Answer.SERVER_ERROR)
        await fleet.clock.sleep(100)
        assert fleet.controller is not None
        assert (await check_now(fleet.controller.context, SHOP, NORTH)).state is ServiceState.UNVERIFIED
        assert (sent, pages(fleet), seen(fleet)[1]) == ([], [], "unverified")
        assert why in fleet.controller.status()["applications"][0]["service_reason"]

    play(story, paged_policy(checked=why != "check: false"))


def test_the_certificate_of_an_empty_standby_is_known_before_it_is_needed() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        context = fleet.controller.context
        fleet.clusters[WEST].add(WEB, 0)
        addresses = tuple(fleet.policy.fleet.cluster(name).ipv4[0] for name in (NORTH, SOUTH))
        (zone,) = fleet.zones.values()
        zone.set_records(RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=addresses))
        await fleet.until(lambda: WEST not in context.checks.duty(SHOP).serving, seconds=90)
        fleet.paths.answers[SHOP, WEST] = Answer.WRONG_CERTIFICATE
        await fleet.until(lambda: context.snapshot().uncovered_names, seconds=70, step=1)
        assert context.snapshot().uncovered_names == {
            (SHOP, WEST): "shop.example.test: its certificate is for other.test"
        }
        assert (await check_now(context, SHOP, WEST)).state is ServiceState.FAILING
        assert (seen(fleet)[1], failures_for(ServiceReader.PLAN, context.snapshot().services)) == (
            "serving",
            {},
        )
        fleet.paths.answers.clear()
        await fleet.until(lambda: not context.snapshot().uncovered_names, seconds=70, step=1)
        assert (await check_now(context, SHOP, WEST)).state is ServiceState.SERVING

    play(story, paged_policy())


def test_vantages_of_an_earlier_release_raise_no_false_alarm_and_still_see_errors(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """They get no checks, and with an `rto` they ask by name, with a plain request that may get a 404 where HTTPS would pass."""
    report = DatabaseFleet._report

    def as_before(fleet: DatabaseFleet, observation: Observation, region: str) -> None:
        if observation.signal is Signal.BY_NAME:
            outcome = Outcome.WRONG_ANSWER if observation.outcome is Outcome.OK else observation.outcome
            old = {"answer": None, "certificate": Certificate.NOT_ASKED, "reached": ""}
            observation = replace(observation, outcome=outcome, **old)  # type: ignore[arg-type]
        if observation.signal is not Signal.CHECK:
            report(fleet, observation, region)

    monkeypatch.setattr(DatabaseFleet, "_report", as_before)

    async def story(fleet: DatabaseFleet) -> None:
        await fleet.clock.sleep(120)
        assert (seen(fleet)[1], pages(fleet)) == ("serving", [])
        answer_everywhere(fleet, Answer.SERVER_ERROR)
        await fleet.until(lambda: pages(fleet), seconds=100, step=1)
        assert pages(fleet) == [("clients-fail/shop", "firing")]

    play(story, paged_policy(rto_s=60.0))


def test_a_renamed_workload_does_not_end_the_checks() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.paths.answers[SHOP, NORTH] = Answer.NOT_FOUND
        await fleet.until(lambda: pages(fleet), seconds=90, step=1)
        for cluster in fleet.clusters.values():
            cluster.add(replace(WEB, name="web-v2"), 2)
            del cluster.workloads[WEB]
        await fleet.clock.sleep(120)
        assert (seen(fleet)[1], pages(fleet)) == ("failing", [("clients-fail/shop", "firing")])

    play(story, paged_policy())


def test_the_requests_that_failed_in_an_outage_do_not_refuse_the_failback() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        context = fleet.controller.context
        fleet.kill_cluster(NORTH)
        await fleet.until(
            lambda: failures_for(ServiceReader.PLAN, context.snapshot().services), seconds=60, step=1
        )
        await fleet.until(lambda: NORTH not in fleet.published(), seconds=90, step=1)
        fleet.revive_cluster(NORTH)
        await fleet.until(lambda: not context.judgement.of_cluster(NORTH).kind.no_longer_serves, seconds=60)  # type: ignore[union-attr]
        assert failures_for(ServiceReader.PLAN, context.snapshot().services) == {}

    play(story, paged_policy())


def test_one_request_that_passes_does_not_clear_a_cluster_with_errors() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        context = fleet.controller.context
        fleet.paths.answers[SHOP, WEST] = Answer.SERVER_ERROR
        await fleet.until(
            lambda: failures_for(ServiceReader.PLAN, context.snapshot().services), seconds=60, step=1
        )
        for answer in (Answer.PASSED, Answer.SERVER_ERROR):
            fleet.paths.answers[SHOP, WEST] = answer
            await fleet.clock.sleep(11)
        fleet.paths.answers.clear()
        own = await check_now(context, SHOP, WEST)
        assert context.services.of(SHOP, WEST, own).failure_for(ServiceReader.MOVE)
        await fleet.until(
            lambda: not failures_for(ServiceReader.PLAN, context.snapshot().services), seconds=60, step=1
        )
        assert (await check_now(context, SHOP, WEST)).state is ServiceState.SERVING

    play(story, paged_policy())


def test_a_failback_whose_replicas_are_still_starting_pages_nobody() -> None:
    """The application's probe has failed in the drained cluster, and goes on failing until a replica is ready."""

    async def story(fleet: DatabaseFleet) -> None:
        await fleet.carry_out("drain", "north")
        fleet.paths.applications[SHOP, NORTH] = Outcome.SERVER_ERROR
        fleet.clusters[NORTH].ready_s = 40
        await fleet.clock.sleep(60)
        run = (await fleet.ask("start", "failback", "north"))["run"]
        await fleet.until(lambda: fleet.replicas(WEB)[NORTH][1], seconds=60)
        fleet.paths.applications.clear()
        await fleet.finish(run)
        assert (pages(fleet), len(fleet.published())) == ([], 3)

    play(story, paged_policy(data_probe=DataProbe()))


def test_the_headline_names_the_applications_that_a_drain_has_moved() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        await fleet.carry_out("drain", "north", applications=["shop"])
        status = fleet.controller.status()
        _, sentence = headline_of(status, conditions_of(status, fleet.clock.now().wall.timestamp()))
        assert "shop was drained from region north" in sentence

    play(story, with_others(paged_policy(), ["blog.example.test."]))


def test_no_recovery_time_is_reported_while_a_remaining_cluster_fails() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        journal = fleet.controller.context.journal
        fleet.paths.answers[SHOP, SOUTH] = Answer.SERVER_ERROR
        await fleet.clock.sleep(30)
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: journal.drills.incidents, seconds=200, step=1)
        (recovery,) = journal.drills.incidents[0].recoveries
        assert (recovery.seconds, recovery.note.partition(":")[0]) == (
            None,
            "client requests still failed in south-1",
        )

    play(story, paged_policy(rto_s=60.0))


def test_half_of_a_probe_failing_stays_failing_and_its_bursts_reach_no_vote(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    sent = record_requests(monkeypatch)

    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        inbox, drain, voted = fleet.controller.inbox, fleet.controller.inbox.drain, list[Observation]()

        def recording() -> Any:
            received, reports = drain()
            voted.extend(one.observation for one in received)
            return received, reports

        monkeypatch.setattr(inbox, "drain", recording)
        fleet.paths.application_errors[SHOP, WEST] = 0.5
        await fleet.clock.sleep(30)
        for _ in range(60):
            assert seen(fleet)[2] == ["serving", "serving", "failing"]
            await fleet.clock.sleep(3)
        assert any(one.signal is Signal.CHECK and not one.inferred for _, _, one in sent)
        assert {one.burst for one in voted} == {0}

    play(story, paged_policy(data_probe=DataProbe()))
