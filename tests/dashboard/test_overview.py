"""The live page leads with the incident, and its charts show what was measured."""

import asyncio
import re
from dataclasses import replace

from failover.controller.status.outlook import LossOutlook
from failover.dashboard.charts import LANES_MAX, traffic_chart
from failover.lab.virtual import run_virtual
from failover.model.traffic_history import MarkKind, SharePoint, TrafficHistory, TrafficMark
from tests.dashboard.fleets import WatchedFleet, page_of, two_faults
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
    (lane,) = traffic_chart(TrafficHistory(until=100, series={("shop", "a"): series}), "shop").failing
    assert (lane.known, lane.area) == ("M0 100V0H200V100zM600 100V0H1000V100z", "M600 100V50H1000V100z")


def test_of_many_clusters_the_failing_ones_keep_their_lanes() -> None:
    lanes = traffic_chart(two_faults(large=True)[1], "shop").failing
    assert (len(lanes), {one.name for one in lanes[:2]}) == (LANES_MAX, {"north-1", "west-1"})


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
    assert "<b>north</b>: unknown: no recent inventory of south-1" in html
    assert "would be missing" not in html
    assert html.count('<td class="n">unknown') == 3
