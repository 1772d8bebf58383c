"""The metric `failover_page`, from which the shipped alert `FailoverPage` takes its labels."""

from failover.lab.virtual import run_virtual
from failover.model.values import replace
from failover.paging.alert import SPREAD, PagingAlert
from failover.paging.page_gauge import PageGauge
from failover.telemetry import MetricsSink
from tests.dashboard.fleets import WatchedFleet
from tests.support.policies import policy


def paged_codes(sink: MetricsSink) -> list[str]:
    samples = (one for metric in sink.registry.collect() for one in metric.samples)
    return [one.labels["code"] for one in samples if one.name == "failover_page" and one.value]


def test_a_lost_region_has_the_code_incident() -> None:
    async def story() -> None:
        fleet = WatchedFleet(policy())
        await fleet.serve()
        sink = fleet.controller.ports.telemetry = MetricsSink()
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: bool(paged_codes(sink)), seconds=90, step=1.0)
        assert paged_codes(sink) == ["incident"]
        await fleet.stop()

    run_virtual(story())


def test_a_fault_that_spreads_has_a_series_of_its_own() -> None:
    first = PagingAlert(
        key="clients-fail/shop", code="clients-fail", subject="shop", severity="page", title=""
    )
    gauge = PageGauge()
    gauge.open = {page.key: page for page in (first, replace(first, key=first.key + SPREAD))}
    assert gauge.labels() == [("clients-fail", "shop"), ("clients-fail", "shop/spread")]
