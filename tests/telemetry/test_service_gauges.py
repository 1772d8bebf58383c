"""The metrics have one series for each application and each of its clusters, with the present service state."""

from dataclasses import replace

from failover.model.checks import Answer
from failover.telemetry import FanOutSink, MetricsSink
from tests.support.database_fleet import NORTH, SOUTH, WEST, DatabaseFleet, database_policy, play


def test_the_series_of_a_state_ends_with_that_state() -> None:
    sink = MetricsSink()

    def series() -> set[tuple[str, ...]]:
        found = (one for metric in sink.registry.collect() for one in metric.samples)
        names = ("failover_application_service", "failover_application_cluster_service")
        return {(*one.labels.values(),) for one in found if one.name in names and one.value == 1}

    def of_shop(whole: str, south: str) -> set[tuple[str, ...]]:
        return {("shop", whole), ("shop", NORTH, "empty"), ("shop", SOUTH, south), ("shop", WEST, "serving")}

    async def story(fleet: DatabaseFleet) -> None:
        context = fleet.controller.context
        context.ports = replace(context.ports, telemetry=FanOutSink([fleet.log, sink]))
        await fleet.carry_out("drain", "north")
        await fleet.until(lambda: series() == of_shop("serving", "serving"), seconds=60, step=1.0)
        fleet.paths.answers["shop", SOUTH] = Answer.NOT_FOUND
        await fleet.until(lambda: series() == of_shop("failing", "failing"), seconds=60, step=1.0)

    play(story, database_policy(beside=False))
