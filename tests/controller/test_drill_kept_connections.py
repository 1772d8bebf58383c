"""Drills with kept connections, against the shipped controller in virtual time. The ingresses are the witnesses."""

import asyncio
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from typing import Any

import pytest

from failover.cli import render
from failover.cli.views.drills import show_drill
from failover.dashboard.pages import drill_page
from failover.execution.drills.report import DrillReport, drill_report
from failover.lab.fakes.resolver import InMemoryResolver
from failover.lab.virtual import run_virtual
from failover.model.codec import to_plain
from failover.model.drills import DRILLS, DrillOutcome
from failover.model.fitness import LiveControllerState
from failover.model.ids import ClusterName
from failover.model.observation import ProbeDefinition, ProbeKind, ProbeResult
from failover.model.policy import DataProbe
from failover.paging.alerts import _drill_notifications
from failover.probes.by_name import AddressedRequest, NameClient, Resolution
from failover.probes.http import classify_response
from failover.probes.kept_client import Reply
from tests.controller.test_drills import drilled, end, held_away, records, say
from tests.support.database_fleet import NORTH, DatabaseFleet
from tests.support.fake_prober import FakeProber
from tests.support.policies import WEB

ACCEPTS_404 = DataProbe(statuses=(200, 404))


@dataclass
class FakeConnection:
    """To an ingress that answers 503 once its pods are gone, and 404 from then on."""

    fleet: KeepingFleet
    request: ProbeDefinition
    cluster: ClusterName
    opened_mono: float
    published: list[str]
    """The clusters in DNS when it was opened."""
    failed: int = 0
    ended: bool = False

    async def send(self) -> Reply | None:
        if self.ended:
            return None
        status = 200 if self.fleet.replicas(WEB)[self.cluster][1] else 404 if self.failed else 503
        self.failed += status != 200
        self.ended = self.fleet.clock.now().mono - self.opened_mono >= self.fleet.age_max_s
        return Reply(result=classify_response(self.request, status, b"", {}), status=status)

    async def close(self) -> None:
        self.ended = True


class KeepingProber(FakeProber):
    def __init__(self, vantage: str, fleet: KeepingFleet) -> None:
        self._fleet = fleet
        self._names = InMemoryResolver(fleet.zones.values(), fleet.policy.fleet.clusters, fleet.random)
        super().__init__(vantage, fleet.paths, fleet.clock, fleet.random, resolver=self._names)

    async def aim(self, client: NameClient, definition: ProbeDefinition) -> AddressedRequest | ProbeResult:
        return self._names.aim(definition, self._fleet.clock.now().mono)

    async def resolve(self, host: str, definition: ProbeDefinition) -> Resolution:
        return Resolution()

    def connection(self, request: ProbeDefinition) -> FakeConnection:
        fleet = self._fleet
        cluster = next(one.name for one in fleet.policy.fleet.clusters if request.address in one.ipv4)
        fleet.connections.append(
            FakeConnection(fleet, request, cluster, fleet.clock.now().mono, fleet.published())
        )
        return fleet.connections[-1]


class KeepingFleet(DatabaseFleet):
    """`older`: vantages that keep no connections. `age_max_s`: the ingresses answer `Connection: close` from then on."""

    older: tuple[str, ...] = ()
    age_max_s = float("inf")
    connections: list[FakeConnection]

    def _prober(self, vantage: str) -> FakeProber:
        return super()._prober(vantage) if vantage in self.older else KeepingProber(vantage, self)

    async def follow_orders(self) -> None:
        """As the vantage process does, within a second and from the leader alone."""
        while True:
            await self.clock.sleep(1.0)
            if self.controller is not None and self.controller.acting:
                for runner in self._vantages:
                    runner.keep(self.controller.kept)

    @property
    def failed(self) -> int:
        return sum(one.failed for one in self.connections)

    async def report(self) -> DrillReport:
        entries = await self.controller.ports.store.entries()
        return drill_report([one for one in entries if one.run == DRILLS], records(self)[-1].id)


def play(
    story: Callable[[KeepingFleet], Awaitable[None]], probe: DataProbe | None = None, **settings: Any
) -> None:
    async def whole() -> None:
        fleet = KeepingFleet(drilled(shop={"rto_s": 180.0, "data_probe": probe}))
        vars(fleet).update(settings, connections=[])
        await fleet.start()
        following = asyncio.ensure_future(fleet.follow_orders())
        try:
            await story(fleet)
        finally:
            following.cancel()
            await fleet.stop()
        assert not [line for line in fleet.log.lines if " defect " in line]

    run_virtual(whole())


def told(fleet: KeepingFleet) -> str:
    return [one for one in _drill_notifications(fleet.controller.status()) if one.code == "drill-ended"][
        -1
    ].details[0]


def shown(made: DrillReport, capsys: pytest.CaptureFixture[str]) -> tuple[str, str]:
    show_drill(made, render.Format.TABLE)
    return " ".join(capsys.readouterr().out.split()), drill_page(made)


VANTAGES = tuple(sorted(one.name for one in drilled().fleet.vantages))


def test_failures_are_reported_everywhere_and_neither_stop_nor_fail_the_drill(
    capsys: pytest.CaptureFixture[str],
) -> None:
    async def story(fleet: KeepingFleet) -> None:
        assert not fleet.connections
        await held_away(fleet)
        assert [(one.cluster, NORTH in one.published) for one in fleet.connections] == [(NORTH, True)] * len(
            VANTAGES
        )
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        made = await fleet.report()
        kept = made.kept_connections
        assert (made.requests.failed, made.promises[0].kept) == (0, True)
        assert 30 < kept.failed == fleet.failed < kept.asked
        assert to_plain(made)["kept_connections"] == {
            "asked": kept.asked,
            "failed": fleet.failed,
            "vantages": list(VANTAGES),
            "failure": "shop.example.test: HTTP 404 at north-1",
            "unmeasured": [],
        }
        figure = f"{kept.failed} of {kept.asked}"
        text, page = shown(made, capsys)
        for said in (made.verdict, told(fleet), text, page):
            assert f"no request on a new connection failed; {figure} requests on keep-alive" in said
            assert "no request failed" not in said
        assert f"keep-alive connections: {figure}" in text
        assert f"<b>{figure}</b>" in page
        assert all(
            word in one for word in ("connectionDrain", "docs/guides/connections.md") for one in (text, page)
        )
        await fleet.until(lambda: all(one.ended for one in fleet.connections), seconds=5)
        assert not fleet.pages()

    play(story)


def test_a_probe_that_accepts_404_proves_nothing_and_its_kept_connections_still_fail() -> None:
    async def story(fleet: KeepingFleet) -> None:
        await held_away(fleet)
        outcome, sentence = await end(fleet)
        assert outcome is DrillOutcome.FAILED
        assert re.search(r"shop is not proven: .*accepts HTTP 404", sentence)
        assert (await fleet.report()).kept_connections.failed == fleet.failed > 0

    play(story, ACCEPTS_404)


def test_an_ingress_that_closes_in_time_spares_them_and_the_next_drill_counts_anew() -> None:
    async def story(fleet: KeepingFleet) -> None:
        await held_away(fleet)
        await end(fleet)
        failed, fleet.age_max_s = fleet.failed, 0.5
        await fleet.clock.sleep(30)
        await held_away(fleet)
        assert "and no request failed; no request failed on keep-alive" in (await end(fleet))[1]
        made = await fleet.report()
        assert (made.kept_connections.failed, made.remedy, fleet.failed) == (0, "", failed)
        assert made.last_kept_connections.failed == failed > 0

    play(story)


@pytest.mark.parametrize(
    ("settings", "why"),
    [({"older": VANTAGES}, "older vantage"), ({"probe": DataProbe(probe=ProbeKind.TCP)}, "`tcp`")],
)
def test_unknown_is_not_measured_and_never_zero(
    settings: dict[str, Any], why: str, capsys: pytest.CaptureFixture[str]
) -> None:
    async def story(fleet: KeepingFleet) -> None:
        await held_away(fleet)
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        made = await fleet.report()
        assert to_plain(made)["kept_connections"]["failed"] is None
        text, page = shown(made, capsys)
        assert all("; keep-alive connections were not measured" in one for one in (text, page, told(fleet)))
        assert "keep-alive connections: not measured" in text
        assert why in text

    play(story, **settings)


def test_one_older_vantage_delays_the_start_and_the_others_measure() -> None:
    older = next(one.name for one in drilled().fleet.vantages if not one.controller)

    async def story(fleet: KeepingFleet) -> None:
        await held_away(fleet)
        await end(fleet)
        kept = (await fleet.report()).kept_connections
        assert (kept.failed, set(kept.vantages)) == (fleet.failed, set(VANTAGES) - {older})

    play(story, older=(older,))


def test_a_new_leader_learns_the_totals_of_the_time_before_it() -> None:
    own = tuple(one.name for one in drilled().fleet.vantages if one.controller)

    async def story(fleet: KeepingFleet) -> None:
        await held_away(fleet)
        await fleet.clock.sleep(15)
        assert fleet.failed
        await fleet.crash()
        await fleet.clock.sleep(20)
        await fleet.start()
        await end(fleet)
        assert (await fleet.report()).kept_connections.failed == fleet.failed

    play(story, older=own)


def test_vantages_that_fall_silent_before_the_pods_stop_prove_nothing() -> None:
    async def story(fleet: KeepingFleet) -> None:
        await say(fleet, "drill-run")
        fleet.controller.context.kept_counts.add = lambda *_: None
        await end(fleet)
        kept = (await fleet.report()).kept_connections
        assert kept.failed is None
        (gap,) = kept.unmeasured
        assert re.match(r"shop\.example\.test at north-1: no vantage .* until the failback", gap)

    play(story)


def test_the_journal_stays_readable_for_an_older_standby_controller() -> None:
    async def story(fleet: KeepingFleet) -> None:
        older = LiveControllerState(name="south", region="south", acting=False, checked=True)
        await say(fleet, "drill-run")
        fleet.controller.context.controllers = lambda: [replace(older, reads_kept=False)]
        await end(fleet)
        record = records(fleet)[-1]
        assert fleet.failed
        assert "kept" not in to_plain(record.measured) | to_plain(record.ended)
        assert "keep-alive connections were not measured" in (await fleet.report()).verdict

    play(story)
