"""Drills with `how: standby` in virtual time. The shop runs in north, and south is its standby. Clusters and zone are the witnesses."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

import pytest

from failover.cli import render
from failover.cli.views.drills import show_drill_plan
from failover.lab.virtual import run_virtual
from failover.model.delivery import Certainty, Delivery, Tool
from failover.model.drills import Drill, DrillMethod, DrillOutcome
from failover.model.guard_settings import AddReplicas
from failover.model.inventory import Autoscaler
from failover.model.observation import Outcome, ProbeDefinition
from failover.model.policy import Application, DataProbe, Mode, PlacementRule, Policy, TrafficOrder
from failover.model.records import RecordSet, RecordType
from tests.cli.test_status_of_faults import current
from tests.cli.test_status_screen import screen
from tests.controller.test_drills import end, records, say
from tests.support.database_fleet import NORTH, SOUTH, DatabaseFleet, database_policy
from tests.support.fake_prober import FakeProber
from tests.support.policies import NAME, WEB

NIGHTLY = Drill(name="nightly", domains=("region/south",), how=DrillMethod.STANDBY, hold_s=100.0)
LEDGER = replace(WEB, name="ledger")


def with_standby(*, beside: bool = False, group: int = 1, ledger: bool = False, **shop: Any) -> Policy:
    base = database_policy(beside=beside, shop={"data_probe": DataProbe(path="/healthz")} | shop)
    (one,) = base.applications
    web = replace(
        one.workloads[0], placement=(PlacementRule(cluster=NORTH), PlacementRule(cluster=SOUTH, group=group))
    )
    one = replace(
        one,
        workloads=(web, *[replace(web, ref=LEDGER)] * ledger),
        databases=one.databases * beside,
        dns=tuple(replace(name, clusters=(NORTH, SOUTH)) for name in one.dns),
    )
    return replace(base, applications=(one,), drills=(NIGHTLY,))


class StandbyFleet(DatabaseFleet):
    """The standby answers only while it has a ready replica, and is not `broken`."""

    broken = False

    def _deploy(self, application: Application) -> None:
        for one in application.workloads:
            for name, replicas in ((NORTH, 3 if one.ref == WEB else 1), (SOUTH, 0)):
                self.clusters[name].add(one.ref, replicas, single_writer=one.ref == LEDGER).images = (
                    ("web", "web:1"),
                )
        values = self.policy.fleet.cluster(NORTH).ipv4
        self.zones[application.dns[0].zone].set_records(
            RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=values)
        )

    def _prober(self, vantage: str) -> FakeProber:
        prober = super()._prober(vantage)
        prober.on_probe = self._follow_replicas
        return prober

    def _follow_replicas(self, _: ProbeDefinition) -> None:
        self.paths.applications.pop(("shop", SOUTH), None)
        if self.broken or not self.replicas(WEB).get(SOUTH, (0, 0))[1]:
            self.paths.applications["shop", SOUTH] = Outcome.SERVER_ERROR

    async def begin(self) -> None:
        assert (answer := await say(self, "drill-run"))["outcome"] is None, answer
        await self.until(lambda: self.wanted()[1], seconds=10)

    async def ends_unnoticed(self, expected: DrillOutcome) -> str:
        """Nobody is warned of anything but the drill's result, DNS stays, and the standby stops."""

        def has_ended() -> bool:
            assert self.published() == [NORTH]
            assert self.conditions().keys() <= {"drill-failed"}, self.conditions()
            return records(self)[-1].ended is not None

        await self.until(has_ended, seconds=300, step=2)
        outcome, sentence = await end(self)
        assert (outcome, self.wanted()) == (expected, [3, 0]), sentence
        await self.clock.sleep(15)
        assert has_ended()
        assert self.controller is not None
        assert self.controller.context.note_images()[SOUTH][WEB].proven is (expected is DrillOutcome.PASSED)
        assert {run.plan.run_kind for run in self.runs()} <= {"preparation"}
        return sentence


def play(story: Callable[[StandbyFleet], Awaitable[None]], policy: Policy | None = None) -> None:
    async def whole() -> None:
        fleet = StandbyFleet(policy or with_standby())
        await fleet.start()
        try:
            await story(fleet)
        finally:
            print("\n".join([line for line in fleet.log.lines if " figures" not in line][-25:]))
            await fleet.stop()
        assert not [line for line in fleet.log.lines if " defect " in line]

    run_virtual(whole())


@pytest.mark.parametrize(
    "fields",
    [{"mode": Mode.RECOMMEND}, {"traffic": TrafficOrder.ADAPTIVE}, {"group": 0}, {"beside": True}],
    ids=str,
)
def test_a_standby_starts_passes_and_stops(fields: dict[str, Any]) -> None:
    async def story(fleet: StandbyFleet) -> None:
        await fleet.begin()
        assert fleet.wanted() == [3, 1]
        assert "passed the check" in await fleet.ends_unnoticed(DrillOutcome.PASSED)

    play(story, with_standby(**fields))


def test_a_pod_that_cannot_start_fails_it_with_the_kubelets_reason() -> None:
    async def story(fleet: StandbyFleet) -> None:
        fleet.clusters[SOUTH].faults.never_ready = True
        await fleet.begin()
        assert f"{WEB} cannot start: ImagePullBackOff" in await fleet.ends_unnoticed(DrillOutcome.FAILED)

    play(story)


def test_a_failing_check_fails_it() -> None:
    async def story(fleet: StandbyFleet) -> None:
        fleet.broken = True
        await fleet.begin()
        assert "the check fails" in await fleet.ends_unnoticed(DrillOutcome.FAILED)

    play(story, with_standby(traffic=TrafficOrder.ADAPTIVE))


def test_a_missing_workload_fails_it() -> None:
    async def story(fleet: StandbyFleet) -> None:
        del fleet.clusters[SOUTH].workloads[WEB]
        await say(fleet, "drill-run")
        assert await end(fleet) == (DrillOutcome.FAILED, f"shop in south-1: {WEB} does not exist")

    play(story)


def test_a_single_writer_stays_stopped() -> None:
    async def story(fleet: StandbyFleet) -> None:
        version = fleet.clusters[SOUTH].workloads[LEDGER].version
        await fleet.begin()
        assert f"not proven: {LEDGER}" in await fleet.ends_unnoticed(DrillOutcome.PASSED)
        assert fleet.clusters[SOUTH].workloads[LEDGER].version == version

    play(story, with_standby(ledger=True))


def test_what_an_autoscaler_adds_is_stopped_too() -> None:
    async def story(fleet: StandbyFleet) -> None:
        south, limits = (
            fleet.clusters[SOUTH],
            Autoscaler(name="web", min_replicas=2, max_replicas=9, resource_version="1"),
        )
        south.workloads[WEB].autoscaler = limits
        await fleet.begin()
        south.set_replicas(WEB, 4, "horizontal-pod-autoscaler")
        await fleet.ends_unnoticed(DrillOutcome.PASSED)
        assert south.workloads[WEB].autoscaler == limits

    play(story)


def test_self_heal_fails_it() -> None:
    async def story(fleet: StandbyFleet) -> None:
        await fleet.begin()
        await fleet.clock.sleep(5)
        fleet.clusters[SOUTH].set_replicas(WEB, 0, "argocd-controller", whole_object=True)
        assert f"scaled {WEB} back to 0" in await fleet.ends_unnoticed(DrillOutcome.FAILED)

    play(story)


@pytest.mark.parametrize("checked", [False, True])
def test_the_next_leader_finishes_it(checked: bool) -> None:
    async def story(fleet: StandbyFleet) -> None:
        await fleet.begin()
        await fleet.until(lambda: not checked or records(fleet)[-1].measured, seconds=60)
        await fleet.crash()
        await fleet.start()
        await fleet.ends_unnoticed(DrillOutcome.PASSED)

    play(story)


@pytest.mark.parametrize("verb", ["drill-stop", "abort"])
def test_a_person_stops_it(verb: str) -> None:
    async def story(fleet: StandbyFleet) -> None:
        fleet.clusters[SOUTH].faults.slow_s = 0.5
        await say(fleet, "drill-run")
        await fleet.until(lambda: any(one.intent for one in fleet.runs()[0].steps.values()), seconds=20)
        await say(fleet, verb, **({"run": fleet.runs()[0].id} if verb == "abort" else {}))
        assert "ada@desk" in await fleet.ends_unnoticed(DrillOutcome.STOPPED)

    play(story)


@pytest.mark.parametrize("add_replicas", AddReplicas)
def test_a_real_loss_keeps_the_replica_and_the_failback_returns_to_zero(add_replicas: AddReplicas) -> None:
    async def story(fleet: StandbyFleet) -> None:
        await fleet.begin()
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: fleet.published() == [SOUTH] or not fleet.wanted()[1], seconds=120)
        assert fleet.wanted()[1] == 3
        assert (await end(fleet))[0] is DrillOutcome.STOPPED
        await fleet.revive(NORTH)
        assert (fleet.wanted()[1], "drill-away" in fleet.conditions()) == (3, False)
        await fleet.carry_out("failback", "north")
        assert (fleet.wanted(), fleet.published()) == ([3, 0], [NORTH])

    policy = with_standby()
    play(story, replace(policy, guards=replace(policy.guards, add_replicas=add_replicas)))


def test_a_standby_that_is_lost_meanwhile_is_stopped_when_it_returns() -> None:
    async def story(fleet: StandbyFleet) -> None:
        await fleet.begin()
        await fleet.clock.sleep(4)
        fleet.kill_cluster(SOUTH)
        assert (await end(fleet))[0] is DrillOutcome.STOPPED
        await fleet.clock.sleep(40)
        await fleet.revive(SOUTH)
        await fleet.until(lambda: fleet.wanted() == [3, 0], seconds=60)

    play(story)


def test_replicas_that_cannot_be_stopped_page_until_they_are() -> None:
    async def story(fleet: StandbyFleet) -> None:
        await fleet.begin()
        fleet.clusters[SOUTH].faults.conflicts = 10_000
        assert (await end(fleet))[0] is DrillOutcome.FAILED
        assert "drill-away" in fleet.pages()
        fleet.clusters[SOUTH].faults.conflicts = 0
        await fleet.until(lambda: fleet.wanted() == [3, 0] and not fleet.pages(), seconds=120, step=2)

    play(story)


def test_a_domain_without_a_standby_refuses_it() -> None:
    async def story(fleet: StandbyFleet) -> None:
        assert "nothing to start" in (await say(fleet, "drill-run"))["sentence"]
        assert not fleet.runs()

    play(story, replace(with_standby(), drills=(replace(NIGHTLY, domains=("region/north",)),)))


def test_the_calendar_starts_what_the_dry_run_shows(capsys: pytest.CaptureFixture[str]) -> None:
    async def story(fleet: StandbyFleet) -> None:
        assert fleet.controller is not None
        show_drill_plan(await say(fleet, "drill-plan"), render.Format.TABLE)
        assert (SOUTH in capsys.readouterr().out, fleet.runs()) == (True, [])
        calendar = asyncio.ensure_future(fleet.controller.calendar.run())
        await fleet.until(lambda: fleet.wanted() == [3, 1], seconds=70)
        await fleet.ends_unnoticed(DrillOutcome.PASSED)
        calendar.cancel()

    play(story, replace(with_standby(), drills=(replace(NIGHTLY, cron="1 * * * *"),)))


def test_a_pause_keeps_the_standby_running_and_nothing_offers_it_clients() -> None:
    async def story(fleet: StandbyFleet) -> None:
        await fleet.begin()
        await say(fleet, "pause", reason="busy")
        await fleet.clock.sleep(130)
        assert (fleet.wanted(), set(fleet.conditions())) == ([3, 1], {"paused"})
        assert {step["kind"] for step in (await say(fleet, "plan", kind="sync"))["plan"]["steps"]} == {
            "scale"
        }
        await say(fleet, "resume")
        await fleet.ends_unnoticed(DrillOutcome.PASSED)

    play(story)


def test_a_tool_that_is_known_to_revert_the_count_fails_it_without_a_start() -> None:
    async def story(fleet: StandbyFleet) -> None:
        south: Any = fleet.clusters[SOUTH]
        read, argo = south.state, Delivery(tool=Tool.ARGO_CD, source="shop", evidence=Certainty.NAMED)
        south.state = lambda ref: replace(read(ref), delivery=argo)
        await say(fleet, "drill-run")
        assert "Argo CD would revert" in await fleet.ends_unnoticed(DrillOutcome.FAILED)
        assert not fleet.runs()

    play(story)


def test_a_standby_that_drills_start_and_stop_is_shown_neither_as_failing_nor_as_flapping() -> None:
    async def story(fleet: StandbyFleet) -> None:
        for _ in range(2):
            await fleet.begin()
            await fleet.ends_unnoticed(DrillOutcome.PASSED)
            await fleet.clock.sleep(20)
        assert [one["code"] for one in current(fleet)["alerts"] if "@" in one["subject"]] == [
            "data-plane-down"
        ]
        assert not [line for line in screen(current(fleet), columns=200, wide=True) if "shop@" in line]

    play(story)
