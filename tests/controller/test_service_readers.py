"""Every fault against every reader of an application's value, in a running controller in virtual time."""

from collections.abc import Callable
from dataclasses import replace
from fractions import Fraction

import pytest

from failover.controller.automation.failing_places import FailingPlaces
from failover.controller.drills.incidents import _discard_if_failing
from failover.controller.drills.service import failing_cluster_refusals, failing_traffic
from failover.controller.runs.object_waits import ObjectWaits
from failover.controller.runs.raise_fence import FenceRaiser
from failover.controller.runs.ready_replicas import ReadinessReader
from failover.controller.runs.restart_steps import RestartSteps
from failover.controller.runs.rollout_waits import RolloutWaits
from failover.controller.runs.target_checks import TargetChecks
from failover.execution.guards.check_rules import DueCheck, WriterMoveStage
from failover.model.checks import Answer
from failover.model.codec import from_plain
from failover.model.database_steps import WaitServedStep
from failover.model.drills import DrillBegan, Recovery
from failover.model.guard_settings import GuardSettings
from failover.model.journal import Run, StepDone
from failover.model.observation import Outcome
from failover.model.plan import Plan
from failover.model.policy import DataProbe, Mode
from failover.model.reasons import FAILING_CHECK
from failover.model.service import ServiceReader
from failover.model.steps import WaitReadyStep
from failover.planner.records.moved_clients import MovedClients
from tests.controller.test_checks import SHOP, paged_policy
from tests.controller.test_drills import MONTHLY
from tests.controller.test_traffic import SOURCES, fail_in, measured_policy
from tests.support.database_fleet import NORTH, WEST, DatabaseFleet, play
from tests.support.policies import WEB

Fault = Callable[[DatabaseFleet], object]


def answers(answer: Answer) -> Fault:
    return lambda fleet: fleet.paths.answers.update({(SHOP, WEST): answer})


def scaled_to(count: int) -> Fault:
    """The checks prove nothing, so the count is the only evidence."""

    def fault(fleet: DatabaseFleet) -> None:
        fleet.clusters[WEST].set_replicas(WEB, count, "kubectl")
        answers(Answer.INCONCLUSIVE)(fleet)

    return fault


REQUESTS_FAIL = "status page drill rollout plan move report"
FAULTS: dict[str, tuple[Fault, str | None, str]] = {
    "none": (lambda _: None, None, ""),
    "401": (answers(Answer.INCONCLUSIVE), None, ""),
    "prometheus down": (lambda fleet: fleet.metrics.down.add(SOURCES[WEST].url), None, ""),
    "503": (answers(Answer.SERVER_ERROR), "server-error", f"{REQUESTS_FAIL} database_moved"),
    "reset": (answers(Answer.NO_ANSWER), "no-answer", f"{REQUESTS_FAIL} database_moved"),
    "404": (answers(Answer.NOT_FOUND), "not-found", f"{REQUESTS_FAIL} database_moved writer_move"),
    "certificate": (
        answers(Answer.WRONG_CERTIFICATE),
        "certificate",
        f"{REQUESTS_FAIL} database_moved writer_move",
    ),
    "real traffic": (lambda fleet: fail_in(fleet, WEST), "traffic", f"{REQUESTS_FAIL} running_drill"),
    "too few replicas": (scaled_to(1), "too-few-replicas", "status page drill"),
    "no replica": (scaled_to(0), "no-replica", "status page drill rollout"),
    "probe": (
        lambda fleet: fleet.paths.applications.update({(SHOP, WEST): Outcome.SERVER_ERROR}),
        "application-down",
        f"{REQUESTS_FAIL} database_moved",
    ),
    "ingress down": (
        lambda fleet: fleet.paths.data.update({WEST: Outcome.REFUSED}),
        "cluster-down",
        f"{REQUESTS_FAIL} database_moved prescaling",
    ),
}
"""Each fault strikes `shop` in the west. With it: the cause in the status, and the readers that must react."""


@pytest.fixture(scope="module")
def drain() -> Run:
    """A run that moves `shop` out of the north, on whose behalf the readers are asked."""
    runs = []

    async def story(fleet: DatabaseFleet) -> None:
        runs.append(await fleet.carry_out("drain", "north"))

    play(story, paged_policy())
    return runs[0]


async def soak_passes(fleet: DatabaseFleet, run: Run, step: WaitReadyStep) -> bool:
    context = fleet.controller.context
    reader = ReadinessReader(context)
    waits, since, ended = RolloutWaits(context, reader, ObjectWaits(context)), context.now().mono, None
    while ended is None and context.now().mono < since + 3 * step.soak_s:
        await reader.read(run, WEST, [WEB])
        ended = waits.check(run, step, since)
        await fleet.clock.sleep(0.5)
    await waits.stop()
    return isinstance(ended, StepDone)


async def reactions(fleet: DatabaseFleet, run: Run) -> dict[ServiceReader, object]:
    context = fleet.controller.context
    wait = next(one for one in run.plan.steps if isinstance(one, WaitReadyStep))
    served = WaitServedStep(
        id=wait.id, application=SHOP, phase=wait.phase, served=SHOP, cluster=WEST, restarted=()
    )
    restarts = RestartSteps(context, ReadinessReader(context), FenceRaiser(context))
    moved = MovedClients(({NORTH: Fraction(-1), WEST: Fraction(1)},))
    due = DueCheck(application=SHOP, targets=(WEST,), moved=moved, writer=WriterMoveStage.STAYS)
    drill = DrillBegan(id="d", drill=MONTHLY, fleet="f", domain="region/north", actor="ada", moves=(SHOP,))
    plan = from_plain(Plan, (await fleet.ask("plan", "drain", "north"))["plan"])
    return {
        ServiceReader.STATUS: fleet.controller.status()["applications"][0]["service"] == "failing",
        ServiceReader.PAGE: fleet.receivers.received,
        ServiceReader.DRILL: list(failing_cluster_refusals(context, [SHOP])),
        ServiceReader.RUNNING_DRILL: failing_traffic(context, drill),
        ServiceReader.PLAN: any(
            (one.left_out and one.left_out.code == FAILING_CHECK) or "last resort" in str(one.notes)
            for one in plan.applications
        ),
        ServiceReader.MOVE: await TargetChecks(context, fleet.controller.runner._fresh)._refusal(due),
        ServiceReader.WRITER_MOVE: await TargetChecks(context, fleet.controller.runner._fresh)._refusal(
            replace(due, writer=WriterMoveStage.TO_MOVE)
        ),
        ServiceReader.DATABASE_MOVED: (await restarts._lacks(run, served, 0.0))[0],
        ServiceReader.REPORT: _discard_if_failing(
            context, run, Recovery(application=SHOP, seconds=9.0)
        ).seconds
        is None,
        ServiceReader.ROLLOUT: not await soak_passes(
            fleet, run, replace(wait, targets=((WEST, WEB, 1),), soak_s=2.0)
        ),
    }


@pytest.mark.parametrize("name", FAULTS)
def test_each_reader_reacts_to_the_faults_that_concern_it(name: str, drain: Run) -> None:
    fault, cause, expected = FAULTS[name]

    async def story(fleet: DatabaseFleet) -> None:
        fail_in(fleet)
        await fleet.clock.sleep(10)
        fault(fleet)
        failing, suspected = FailingPlaces(fleet.controller.context), False
        for _ in range(95):
            suspected |= bool(failing.calls())
            await fleet.clock.sleep(1)
        found = await reactions(fleet, drain) | {ServiceReader.PRESCALING: suspected}
        # test_suspension_evidence.py and test_checks.py have the readers that act only in mode auto.
        assert found.keys() == set(ServiceReader) - {ServiceReader.SUSPENSION, ServiceReader.RISE}
        assert {one.name.lower() for one in found if found[one]} == set(expected.split())
        places = fleet.controller.status()["applications"][0]["clusters"]
        assert [one.get("failure", {}).get("cause") for one in places] == [None, None, cause]

    policy = measured_policy()
    shop = replace(
        policy.applications[0], mode=Mode.RECOMMEND, data_probe=DataProbe() if name == "probe" else None
    )
    fleet = replace(policy.fleet, timing=replace(policy.fleet.timing, confirm_s=30.0))
    play(story, replace(policy, fleet=fleet, guards=GuardSettings(), applications=(shop,)))
