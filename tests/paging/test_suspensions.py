"""What people see of a suspended address, and when it pages them. The default installation, in virtual time."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from failover.cli import render
from failover.cli.views.explain import explain
from failover.cli.views.status import show
from failover.dashboard.pages import overview_page
from failover.dashboard.run_view import run_view
from failover.execution.guards.rules import refuse
from failover.health.suspension_model import dead_within_s
from failover.lab.simulation.fleet import PAGER, WEB, ZONE
from failover.lab.simulation.waiting import wait_until_healthy
from failover.lab.virtual import run_virtual
from failover.model.codec import to_plain
from failover.model.policy import Mode, TrafficOrder
from failover.model.suspension_waits import SuspensionWait, SuspensionWaitCause
from failover.model.telemetry import FIGURES, TelemetryEvent
from failover.paging.alerts import active_alerts
from failover.status.causes import causes_of
from failover.status.conditions import conditions_of
from failover.status.incidents import fold_incidents
from failover.status.of_suspensions import CHANGE_LIMIT_RULE
from failover.status.times import seconds_of
from failover.store.address_runs import address_entries_near
from failover.store.status_reading import entries_in
from failover.telemetry.state_gauges import StateGauges
from tests.outages.shape import CLUSTERS, Shape
from tests.outages.world import OutageWorld

WEST = CLUSTERS["west"]


class Outage:
    """One fault, by default in the west."""

    def __init__(self, fault: dict[str, Any], probe: str, shop: dict[str, Any]) -> None:
        shape = Shape.model_validate({"faults": [{"in": ["west"], **fault}], "probe": probe})
        self.world, self.second = OutageWorld(shape, seed=1), 0
        policy = self.world.full_policy
        self.shop = replace(policy.applications[0], **{"traffic": TrafficOrder.ADAPTIVE, **shop})
        self.world.full_policy = replace(policy, applications=(self.shop,))
        self.world.enforce_policy(self.world.full_policy)

    @property
    def leader(self) -> Any:
        return self.world.leader()

    def in_dns(self) -> list[str]:
        held = self.world.zones[ZONE].current.record_sets[self.shop.dns[0].name, "A"].values
        return [one.region for one in self.world.policy.fleet.clusters if one.ipv4[0] in held]

    def row(self) -> Any:
        places = self.leader.status()["applications"][0]["clusters"]
        return next(one for one in places if one["cluster"] == WEST).get("suspension", {})

    def pages(self) -> dict[str, Any]:
        sent = (
            one.message for one in self.world.receivers.received if one.notifier == PAGER and one.notified
        )
        return {one.key.split("/", 2)[2]: one for one in sent}

    async def until(self, holds: Callable[[], object], seconds: float) -> None:
        deadline = self.second + seconds
        while not holds():
            assert self.second < deadline, self.world.status_text()
            self.world.play_second(self.second)
            await self.world.clock.sleep(1)
            self.second += 1


def play(
    story: Callable[[Outage], Awaitable[None]], fault: dict[str, Any], probe: str = "/", **shop: Any
) -> None:
    async def whole() -> None:
        outage = Outage(fault, probe, shop)
        outage.world.boot()
        outage.world.start_vantages()
        await wait_until_healthy(outage.world)
        try:
            await story(outage)
        finally:
            await outage.world.stop()

    run_virtual(whole())


def alerts_of(status: Any) -> dict[str, Any]:
    conditions = conditions_of(status, seconds_of(status["at"]))
    causes = causes_of(status, conditions)
    status["incidents"] = fold_incidents((), causes, status)
    found = active_alerts(status, conditions, causes, ())
    return {one.key: one for one in found if one.begins_after_s is not None}


def test_a_short_suspension_is_shown_everywhere_and_pages_nobody(capsys: pytest.CaptureFixture[str]) -> None:
    async def story(outage: Outage) -> None:
        await outage.until(lambda: outage.second == 80, 80)
        status = outage.leader.status() | {"controller": "acting", "age_s": 0.0}
        assert (outage.in_dns(), status["differences"]) == (["north", "south"], [])
        assert alerts_of(status).keys() == {f"suspended/{WEST}/warn"}
        told = f"({outage.world.policy.fleet.cluster(WEST).ipv4[0]} in shop.example.test) was suspended at"
        show(status, render.Format.WIDE)
        explain(status, "shop", render.Format.WIDE)
        explain(status, "west", render.Format.WIDE)
        text = " ".join(capsys.readouterr().out.split())
        assert text.startswith(f"WARNING: shop fails in {WEST}: server-error. Clients are served.")
        assert (text.count(told), f"({WEST} suspended)" in text, "suspend the address of" in text) == (
            3,
            True,
            True,
        )
        page = str(overview_page(status, None, seconds_of(status["at"])))
        assert (told in page, f"{WEST} suspended" in page) == (True, True)
        gauges, figures = CollectorRegistry(), outage.leader.conditions.figures
        StateGauges(gauges).emit(
            TelemetryEvent(name=FIGURES, at=outage.leader.context.now().wall, sentence="", fields=figures)
        )
        labels = {"application": "shop", "cluster": WEST, "state": "suspended"}
        assert gauges.get_sample_value("failover_address_suspension", labels) == 1

        later = status | {"at": (outage.leader.context.now().wall + timedelta(minutes=9)).isoformat()}
        assert alerts_of(later)[f"suspension-lasts/shop@{WEST}"].begins_after_s == 0

        await outage.until(lambda: outage.row()["returns_at"], 60)
        promised = seconds_of(outage.row()["returns_at"])
        await outage.until(lambda: "west" in outage.in_dns(), 70)
        assert outage.leader.context.now().wall.timestamp() == pytest.approx(promised, abs=4)
        await outage.until(lambda: outage.world.status_word() == "OK", 10)
        assert (outage.row(), outage.pages()) == ({}, {})

    play(story, {"kind": "pods", "until": 80})


@pytest.mark.parametrize(("start_s", "is_paged_first"), [(10, True), (30, False)])
def test_after_an_undo_one_page_is_open_and_no_move_is_offered(start_s: int, is_paged_first: bool) -> None:
    """The page has the undo's reason, unless clients have failed for a minute before. Then `status` has it."""

    async def story(outage: Outage) -> None:
        for cluster in outage.world.clusters.values():
            cluster.ready_s, cluster.workloads[WEB].longest_start_s = start_s, start_s
        await outage.until(lambda: "west" not in outage.in_dns(), 120)
        await outage.until(lambda: "west" in outage.in_dns(), 150)
        received, reason = outage.world.receivers.received, "of the requests now fail in"
        await outage.until(lambda: outage.pages() and reason in outage.world.status_text(), 10)
        (page,) = (sent for sent in received if sent.notifier == PAGER)
        assert (reason in str(page.message)) != is_paged_first
        assert "failover drain" not in outage.world.status_text()

    play(story, {"kind": "bad-clients", "share": 0.4})


def test_a_name_at_its_limit_pages_with_the_move() -> None:
    async def story(outage: Outage) -> None:
        refusal = refuse(CHANGE_LIMIT_RULE, "shop.example.test has changed too often")
        wait = SuspensionWait(
            cause=SuspensionWaitCause.REFUSED, sentence=refusal.sentence, refusals=(refusal,)
        )
        outage.leader.context.suspension_waits = {("shop", WEST): wait}
        alert = alerts_of(outage.leader.status())[f"suspension-limit/shop@{WEST}"]
        assert alert.commands == (f"failover drain cluster/{WEST} --application shop",)

    play(story, {"kind": "pods"})


@pytest.mark.parametrize(
    ("fault", "probe", "shop"),
    [
        ({"kind": "network", "share": 0.3}, "/", {"traffic": TrafficOrder.AFTER_CAPACITY}),
        ({"kind": "pods", "share": 0.3}, "/", {"mode": Mode.APPROVE}),
        ({"kind": "pods"}, "/", {"mode": Mode.RECOMMEND}),
        ({"kind": "pods"}, "none", {"mode": Mode.RECOMMEND}),
    ],
)
def test_elsewhere_the_page_has_a_command_that_moves_the_clients(
    fault: dict[str, Any], probe: str, shop: dict[str, Any]
) -> None:
    async def story(outage: Outage) -> None:
        await outage.until(outage.pages, 90)
        (page,) = outage.pages().values()
        _, kind, domain, *only = page.commands[0].split()
        assert only == ([] if fault["kind"] == "network" else ["--application", "shop"])
        assert "west" in outage.in_dns()
        await outage.leader.command(
            {"actor": "ada@desk", "verb": "start", "kind": kind, "domain": domain, "applications": only[1:]}
        )
        await outage.until(lambda: outage.in_dns() == ["north", "south"], 120)

    play(story, fault, probe, **shop)


@pytest.mark.parametrize("region", ["west", "north"])
def test_prediction_and_report_match_the_dns_change_of_a_lost_region(region: str) -> None:
    async def story(outage: Outage) -> None:
        predicted_s = dead_within_s(outage.world.policy.fleet.timing, leader_lost=region == "north")
        await outage.until(lambda: region not in outage.in_dns(), predicted_s)
        context = outage.leader.context
        changed_at = context.now().wall

        def evacuations() -> list[Any]:
            return [
                one for one in context.runs.values() if one.plan.run_kind.answers_loss and one.state.final
            ]

        await outage.until(lambda: evacuations() and outage.pages(), 90)
        assert outage.pages().keys() == {f"incident/{region}"}
        (run,), reader = evacuations(), JournalRows(await context.ports.store.entries())
        own = entries_in(reader, run=run.id)
        view = run_view(run, own, address_entries_near(reader, run, own))
        assert view.report.phases.dns_change_s == 0
        assert view.report.suspended_before_s == pytest.approx(
            (run.opened_at - changed_at).total_seconds(), abs=1.1
        )
        assert view.bars()[-1].word.endswith("earlier, by a suspension")

    play(story, {"kind": "dead", "in": [region]})


class JournalRows:
    """The part of a `StoreReader` that a report needs."""

    def __init__(self, entries: Any) -> None:
        self._rows = [to_plain(one) for one in entries]

    def entries(self, *, after: int, limit: int, run: str | None = None) -> list[Any]:
        return [one for one in self._rows if one["sequence"] > after and run in (None, one["run"])][:limit]
