"""The live page leads with the incident, and its charts show what was measured."""

import asyncio
import re
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from failover.controller.status.outlook import LossOutlook
from failover.dashboard.charts import LANES_MAX, fleet_chart, traffic_chart
from failover.dashboard.fleet_map import fleet_map
from failover.dashboard.forecasts import loss_cards
from failover.dashboard.overview import highlighted_run
from failover.lab.virtual import run_virtual
from failover.model.traffic_history import MarkKind, SharePoint, TrafficHistory, TrafficMark
from failover.status.times import seconds_of
from tests.dashboard.fleets import WatchedFleet, page_of, two_faults
from tests.dashboard.scenes import scene
from tests.support.policies import SLOW_PROBES, policy


def test_the_page_dates_the_incident_from_its_first_fault_and_lists_both_causes() -> None:
    html = page_of(*two_faults())
    assert re.search(r"incident began at <b>12:01:1[56]</b>", html)
    assert len(re.findall('<li id="cause-', html)) == 2
    assert html.count("<code>failover approve") == 1
    for text in ("Traffic of shop", "north-1 is DOWN", "north-1 seen out of DNS", "from the DNS records"):
        assert text in html
    assert not re.search(r'(src|href)="(https?:)?//| style=', html)


def test_a_mark_stays_text() -> None:
    status, history = two_faults()
    html = page_of(status, replace(history, marks=(TrafficMark(history.until, MarkKind.RUN, "<img>"),)))
    assert ("&lt;img&gt;" in html, "<img" in html) == (True, False)


def test_unknown_is_a_gap_and_zero_is_not() -> None:
    series = (SharePoint(0, 1.0, 0.0), SharePoint(20), SharePoint(60, 1.0, 0.5))
    chart = traffic_chart(TrafficHistory(until=100, series={("shop", "a"): series}), "shop")
    assert (chart.lanes[0].line, chart.failed) == ("M0 100H200M600 50H1000", "M600 100V50H1000V100z")
    assert chart.failing_gaps == chart.traffic_gaps == "M200 100V0H600V100z"


def test_shares_are_stacked_over_round_times() -> None:
    series = {("shop", "a"): (SharePoint(50, 0.25, 0.04),), ("shop", "b"): (SharePoint(50, 0.75, 0.0),)}
    chart = traffic_chart(TrafficHistory(until=250, series=series), "shop")
    assert [lane.area for lane in chart.lanes] == ["M0 100V75H1000V100z", "M0 75V0H1000V75z"]
    assert [text for _, text in chart.ticks] == ["00:01", "00:02", "00:03", "00:04"]
    assert (chart.ticks[0][0], chart.failing_top, chart.failed_now) == (5.0, 10, "1.0 %")


def test_an_unmeasured_cluster_with_traffic_makes_the_failing_share_unknown() -> None:
    series = {("shop", "a"): (SharePoint(0, 0.5, 0.0),), ("shop", "b"): (SharePoint(0, 0.5, None),)}
    history = TrafficHistory(until=100, series=series)
    assert traffic_chart(history, "shop").failed_now == "unknown"
    assert fleet_chart(history, {"a": "north", "b": "north"}).failed_now == "unknown"


def test_the_chart_of_all_applications_counts_each_the_same() -> None:
    shares = {("shop", "a"): 1.0, ("blog", "a"): 0.5, ("blog", "b"): 0.5}
    series = {place: (SharePoint(0), SharePoint(9, share, 0.0)) for place, share in shares.items()}
    chart = fleet_chart(TrafficHistory(until=100, series=series), {"a": "north", "b": "south"})
    assert [(lane.name, lane.traffic) for lane in chart.lanes] == [("north", "75 %"), ("south", "25 %")]


def test_of_many_clusters_the_failing_ones_keep_their_lanes() -> None:
    lanes = traffic_chart(two_faults(large=True)[1], "shop").lanes
    assert (len(lanes), {one.name for one in lanes[:2]}) == (LANES_MAX, {"north-1", "west-1"})


def banner(status: Any) -> tuple[str, str]:
    html = page_of(status, TrafficHistory())
    return re.search(r"<title>(.*?) ·", html)[1], re.search(r'class="now (\w*)"', html)[1]


def test_only_a_fleet_that_is_seen_to_work_is_green() -> None:
    status = scene("healthy").status
    assert banner(status) == ("OK", "good")
    assert banner(status | {"controller": "dead; commands work without it"})[1] != "good"
    status["applications"][0]["service"] = "unverified"
    assert banner(status) == ("UNVERIFIED", "")
    assert banner(scene("evacuated").status) == ("DEGRADED", "wait")


def test_the_map_has_every_application_in_every_region() -> None:
    recorded = scene("approval")
    picture = fleet_map(recorded.status, recorded.history)
    assert [(column.region, column.tone) for column in picture.columns] == [
        ("north", "good"),
        ("south", "good"),
        ("west", "lost"),
    ]
    assert {row.application: [(cell.state, cell.share) for cell in row.cells] for row in picture.rows} == {
        "shop": [("serving", "33"), ("serving", "33"), ("failing", "33")],
        "ledger": [("serving", "50"), ("serving", "50"), ("down", "0")],
    }
    old = fleet_map(recorded.status, replace(recorded.history, until=recorded.history.until - 600))
    assert {cell.percent for row in old.rows for cell in row.cells} == {None}


def test_ready_replicas_without_clients_are_a_standby_and_not_empty() -> None:
    status = scene("healthy").status
    status["applications"][0]["clusters"][1] |= {"service": None, "published": False, "ready": 18}
    cell = fleet_map(status, TrafficHistory()).rows[0].cells[1]
    assert (cell.state, cell.ready) == ("standby", 18)


def test_a_run_that_has_ended_gives_way_to_later_trouble_and_to_failing_clients() -> None:
    status = scene("evacuated").status
    now = seconds_of(status["at"])
    assert highlighted_run(status, now)["run_kind"] == "evacuation"
    later = status["clusters"][1] | {"verdict": "PATH_PROBLEM", "since": status["at"]}
    assert highlighted_run(status | {"clusters": [later]}, now) is None
    status["applications"][0]["service"] = "failing"
    assert highlighted_run(status, now) is None


def test_an_explanation_that_two_regions_share_is_printed_once() -> None:
    recorded = scene("two-regions")
    html = page_of(recorded.status, recorded.history)
    visible = re.sub(r"<details.*?</details>", "", html, flags=re.S).partition('id="left"')[0]
    assert (visible.count('<li id="cause-'), visible.count("same reasons as cause 1")) == (2, 1)
    assert visible.count('class="command offer"') == 2


def test_the_card_of_a_loss_has_the_answer_its_reason_and_its_commands() -> None:
    status = scene("healthy").status
    outcome = status["outlook"]["regions"][-1]
    entry = {"answer": "person", "why": "mode `approve` <b>", "commands": ["failover approve last"]}
    entry |= {"recovery_s": None, "load_percent": 71.2}
    safe = datetime.fromisoformat(status["outlook"]["at"]) - timedelta(seconds=2)
    outcome |= {
        "answer": "person",
        "forecast": [entry | {"application": name} for name in ("shop", "ledger")],
        "databases": [{"database": "orders", "safe_until": safe.isoformat()}],
    }
    card = page_of(status, TrafficHistory()).partition('<li id="loss-west">')[2].partition("</li>")[0]
    for text in ("needs a person", "<b>shop, ledger</b>", "&lt;b&gt;", "about 2 s of writes", "71 % load"):
        assert text in card
    assert card.count("failover approve last") == 1
    del outcome["answer"], outcome["forecast"]
    assert {card.region: card.answer for card in loss_cards(status)}["west"] == "unknown"


def test_old_inventories_read_unknown() -> None:
    async def story() -> str:
        fleet = WatchedFleet(policy(timing=SLOW_PROBES))
        await fleet.serve()
        for name in ("south-1", "west-1"):
            fleet.clusters[name].faults.slow_s = 40.0
        await fleet.clock.sleep(SLOW_PROBES.inventory_max_age_s + 10)
        outlook = LossOutlook(fleet.controller.context)
        computing = asyncio.create_task(outlook.run())
        await fleet.until(outlook.row, seconds=30)
        computing.cancel()
        status = fleet.controller.status() | {"outlook": outlook.row()}
        await fleet.stop()
        return page_of(status | {"controller": "acting"}, TrafficHistory())

    html = run_virtual(story())
    assert re.search(
        r"<b>north</b>: <span[^>]*>unknown</span>\s*<p><small>No recent inventory of south-1", html
    )
    assert "would be missing" not in html
    assert html.count('<td class="n">unknown') == 3
