"""A deploy publishes a new DNS name whose certificate is issued only once the name exists, and nothing else that fails."""

import re
from dataclasses import replace

import pytest

from failover.controller.decisions.offered_commands import request_of_command
from failover.execution.runs.outcome import outcome_of
from failover.lab.virtual import run_virtual
from failover.model.journal import Run, RunState
from failover.model.observation import Outcome
from failover.model.plan import RunKind
from failover.model.policy import DataProbe, Mode, TrafficOrder, Writers
from failover.model.records import RecordSet, RecordType
from tests.controller.test_status_document import shown
from tests.paging.stories import a_told_fleet
from tests.support.database_fleet import CLUSTERS
from tests.support.fake_fleet import FakeFleet
from tests.support.manifests import SITE, SiteFleet, site
from tests.support.policies import SLOW_PROBES, policy

NEW, OLD = "site.example.test", "old.example.test"


class FirstDeploy:
    """The adaptive application `site` before its first deploy. No cluster has a certificate for `NEW`."""

    def __init__(self, fleet: FakeFleet) -> None:
        self.fleet, self.user = fleet, SiteFleet(fleet)

    @classmethod
    async def prepare(cls, *, probe: bool = True, with_old_name: bool = False) -> FirstDeploy:
        base = policy()
        hosts = (NEW, OLD) if with_old_name else (NEW,)
        application = replace(
            site(CLUSTERS, Mode.AUTO, Writers.MANY),
            dns=tuple(replace(base.applications[0].dns[0], name=f"{host}.") for host in hosts),
            data_probe=DataProbe(server_name=NEW) if probe else None,
            traffic=TrafficOrder.ADAPTIVE,
        )
        zones = tuple(replace(zone, adopt=True) for zone in base.zones)
        fleet = await a_told_fleet(applications=(), timing=SLOW_PROBES, zones=zones)
        if with_old_name:
            first = base.fleet.clusters[0].ipv4
            (zone,) = fleet.zones.values()
            zone.set_records(RecordSet(name=f"{OLD}.", record_type=RecordType.A, ttl=5, values=first))
        fleet.paths.uncertified = {(NEW, cluster) for cluster in CLUSTERS}
        fleet.policy = replace(fleet.policy, generation="1" * 16, applications=(application,))
        await fleet.controller.in_force.use_policy(fleet.policy)
        fleet.update_vantages()
        story = cls(fleet)
        await story.user.write()
        await fleet.clock.sleep(40)
        return story

    async def start(self, **request: object) -> str:
        return (await self.user.command(**{**request, "verb": "start"}))["run"]

    async def end_of(self, run: str) -> Run:
        await self.fleet.until(
            lambda: self.fleet.controller.context.runs[run].state.final, seconds=800, step=1
        )
        return self.fleet.controller.context.runs[run]

    async def new_leader(self) -> None:
        await self.fleet.crash()
        self.fleet.boot()
        await self.fleet.until(lambda: self.fleet.controller.context.runs, seconds=60)
        await self.user.write()

    def addresses(self, host: str = NEW) -> int:
        (zone,) = self.fleet.zones.values()
        held = zone.current.record_sets.get((f"{host}.", "A"))
        return len(held.values) if held else 0

    def waits_for(self, run: str) -> str:
        return next(row["waits_for"] for row in self.fleet.controller.status()["runs"] if row["id"] == run)

    def pages(self) -> list[str]:
        messages = (one.message for one in self.fleet.receivers.received)
        return [" ".join((one.title, *one.details)) for one in messages if one.severity == "page"]

    def run_kinds(self) -> set[RunKind]:
        return {run.plan.run_kind for run in self.fleet.controller.context.runs.values()}


@pytest.mark.parametrize("probe", [True, False])
def test_nothing_moves_or_pages_while_the_clusters_get_their_certificates(probe: bool) -> None:
    async def story() -> None:
        first = await FirstDeploy.prepare(probe=probe)
        first.fleet.paths.uncertified.remove((NEW, CLUSTERS[0]))
        run = await first.end_of(await first.start())
        assert (outcome_of(run.plan, run).state, first.addresses()) == (RunState.DONE, 3)
        assert f"unverified in {CLUSTERS[1]}" in str(run.steps)
        await first.fleet.clock.sleep(100)
        await first.new_leader()
        await first.fleet.clock.sleep(150)
        first.fleet.paths.uncertified.clear()
        await first.fleet.clock.sleep(60)
        assert first.fleet.controller.status()["applications"][0]["service"] == "serving"
        assert (first.pages(), first.run_kinds(), first.addresses()) == ([], {RunKind.DEPLOY}, 3)
        await first.fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("probe", [True, False])
def test_a_certificate_that_never_arrives_pages(probe: bool) -> None:
    async def story() -> None:
        first = await FirstDeploy.prepare(probe=probe)
        started = await first.start()
        await first.fleet.clock.sleep(1.5)
        assert not first.addresses()
        await first.new_leader()
        run = await first.end_of(started)
        assert (run.state, first.addresses()) == (RunState.DONE, 3)
        assert "check passes" not in str(run.steps)
        assert "has served" not in str(run.steps)
        assert await first.fleet.until(first.pages, seconds=780, step=2) > 600
        assert "certificate" in first.pages()[0]
        assert first.run_kinds() == {RunKind.DEPLOY}
        await first.fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("certified", [True, False])
def test_a_version_that_fails_for_another_reason_is_published_only_once_it_is_fixed(certified: bool) -> None:
    async def story() -> None:
        first = await FirstDeploy.prepare()
        paths = first.fleet.paths
        paths.applications = {(SITE, cluster): Outcome.SERVER_ERROR for cluster in CLUSTERS}
        if certified:
            paths.uncertified.clear()
        started = await first.start()
        await first.fleet.until(lambda: "server-error" in first.waits_for(started), seconds=10, step=0.5)
        run = await first.end_of(started)
        await first.fleet.clock.sleep(90)
        assert (run.state, first.addresses(), first.run_kinds()) == (RunState.PARTIAL, 0, {RunKind.DEPLOY})
        assert not [page for page in first.pages() if "every cluster" in page]

        paths.applications = {}
        command = outcome_of(run.plan, run).next_command
        assert command == "failover deploy site"
        run = await first.end_of(await first.start(**request_of_command(command)))
        assert (run.state, first.addresses()) == (RunState.DONE, 3)
        await first.fleet.stop()

    run_virtual(story())


def test_a_new_name_is_published_beside_one_that_works() -> None:
    async def story() -> None:
        first = await FirstDeploy.prepare(with_old_name=True)
        run = await first.end_of(await first.start())
        assert (run.state, first.addresses(NEW), first.addresses(OLD)) == (RunState.DONE, 3, 3)
        await first.fleet.stop()

    run_virtual(story())


def test_an_existing_name_gets_no_cluster_without_its_certificate_until_a_person_insists() -> None:
    async def story() -> None:
        first = await FirstDeploy.prepare(with_old_name=True)
        first.fleet.paths.uncertified.add((OLD, CLUSTERS[1]))
        started = await first.start()
        await first.fleet.until(lambda: OLD in first.waits_for(started), seconds=10, step=0.5)
        run = await first.end_of(started)
        assert (run.state, first.addresses(OLD)) == (RunState.PARTIAL, 1)

        command = outcome_of(run.plan, run).next_command
        assert command == "failover deploy site --all-at-once"
        started = await first.start(**request_of_command(command))
        await first.fleet.until(lambda: first.addresses(OLD) == 3, seconds=90, step=1)
        first.fleet.paths.uncertified.remove((OLD, CLUSTERS[1]))
        run = await first.end_of(started)
        assert (run.state, first.addresses(NEW), first.addresses(OLD)) == (RunState.DONE, 3, 3)
        await first.fleet.stop()

    run_virtual(story())


def test_status_names_the_awaited_certificate_and_a_failback_leaves_that_application_out() -> None:
    async def story() -> None:
        first = await FirstDeploy.prepare()
        fleet = first.fleet
        applications = (*fleet.policy.applications, *policy().applications)
        fleet.policy = replace(fleet.policy, generation="2" * 16, applications=applications)
        await fleet.controller.in_force.use_policy(fleet.policy)
        fleet.update_vantages()
        await first.user.write()
        await fleet.clock.sleep(30)
        await first.end_of(await first.start())
        await fleet.clock.sleep(30)
        for wide in (False, True):
            screen = shown(fleet.controller, wide=wide)
            assert "awaits its certificate" in screen
            assert not re.search("too few vantages|own side", screen)

        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(90)
        fleet.revive_cluster("north-1")
        await fleet.clock.sleep(120)
        assert "only the unaffected applications can fail back" in shown(fleet.controller, wide=False)
        await first.end_of(await first.start(kind="failback", domain="region/north", applications=[]))
        assert (first.addresses(NEW), first.addresses("shop.example.test")) == (2, 3)
        await fleet.stop()

    run_virtual(story())
