"""The requests that the controller sends itself, right before a DNS change."""

from collections.abc import Iterator
from fractions import Fraction
from itertools import cycle
from types import SimpleNamespace
from typing import Any

import pytest

from failover.controller.runs.own_probes import OwnProbes
from failover.controller.runs.standby_errors import StandbyErrors
from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.ids import Subject
from failover.model.observation import Outcome
from failover.model.steps import ChangeRecordsStep
from tests.planner.fleet import EAST, NORTH, WEST, World, address, records

OK, ERROR = Outcome.OK, Outcome.SERVER_ERROR


def a_context(outcomes: Iterator[Outcome], takes_s: float = 0.02) -> Any:
    clock, definition = VirtualClock(), SimpleNamespace(certificate_only=False)

    async def probe(_: object) -> SimpleNamespace:
        await clock.sleep(takes_s)
        return SimpleNamespace(outcome=next(outcomes))

    return SimpleNamespace(
        now=clock.now,
        policy=World().policy,
        ports=SimpleNamespace(clock=clock, prober=SimpleNamespace(probe=probe)),
        probe_of=lambda _: definition,
        checks_at=lambda *_: [definition],
        report_defect=pytest.fail,
    )


@pytest.mark.parametrize(("takes_s", "repeated"), [(0.02, True), (0.25, False)])
def test_a_failed_probe_is_repeated_only_if_that_costs_no_time(takes_s: float, repeated: bool) -> None:
    async def story() -> None:
        context = a_context(iter([Outcome.REFUSED, OK]), takes_s)
        probes = OwnProbes(context)
        probes.send_ahead(Subject(cluster=WEST))
        await context.ports.clock.sleep(0.5)
        assert await probes.passes(Subject(cluster=WEST), 0.3) is repeated

    run_virtual(story())


@pytest.mark.parametrize(
    ("outcomes", "expected"),
    [([OK, ERROR], {WEST: Fraction(1, 2)}), ([OK, Outcome.TIMEOUT], {}), ([ERROR] + 9 * [OK], {})],
)
def test_only_repeated_server_errors_speak_against_a_standby(
    outcomes: list[Outcome], expected: dict[str, Fraction]
) -> None:
    made = World(record_sets=[records(address(EAST), address(NORTH))]).lose(EAST)
    step = [one for one in made.steps if isinstance(one, ChangeRecordsStep)][-1]

    async def story() -> None:
        assert await StandbyErrors(a_context(cycle(outcomes))).before(step) == expected

    run_virtual(story())
