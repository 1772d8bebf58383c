"""Who may be asked to give up replicas: every reason against it, by name, before a run and before each change."""

import re
from dataclasses import replace
from typing import Any

import pytest

from failover.execution.guards.admission import check_applications
from failover.execution.guards.guard_context import ReadinessSnapshot
from failover.execution.guards.scale_rules import _capacity_refusals
from failover.execution.guards.shed_rules import shed_refusals
from failover.execution.runs.displaced import displacements
from failover.execution.runs.fold import fold
from failover.execution.runs.reservations import busy_applications, reservations
from failover.model.ids import ApplicationName, RunId
from failover.model.journal import RunOpened
from failover.model.plan import Plan, RunKind
from failover.model.policy import Mode, OnShortage, Policy, Writers
from failover.model.steps import ScaleStep, is_shed
from failover.planner.clients.needs import outlook_of
from failover.planner.fleet_view import view_fleet
from tests.execution.worlds import journal, situation
from tests.planner.fleet import EAST, World, ref
from tests.planner.test_shed_limits import after_shedding, give_back, with_clients_back
from tests.planner.test_together import batch, crowded

BATCH = ApplicationName("batch")


def world() -> World:
    return crowded(batch())


def sheds(plan: Plan) -> list[ScaleStep]:
    return [step for step in plan.steps if is_shed(step)]


def told(plan: Plan, policy: Policy, *, automatic: bool = True) -> list[str]:
    """Reasons against the first of the plan's sheds."""
    now = replace(situation(), policy=policy)
    return [str(item) for item in shed_refusals(sheds(plan)[0], plan, now, automatic=automatic)]


def with_batch(policy: Policy, **changes: Any) -> Policy:
    return replace(
        policy,
        applications=tuple(
            replace(one, **changes) if one.name == BATCH else one for one in policy.applications
        ),
    )


def test_what_the_planner_asks_for_is_in_order() -> None:
    made = world().lose("west")
    assert sheds(made)
    assert told(made, world().policy) == []


@pytest.mark.parametrize(
    ("changes", "says"),
    [
        ({"tier": 1}, "tier numbers above 1"),
        ({"mode": Mode.APPROVE}, "batch has `mode: approve`"),
        ({"workloads": ()}, "deployment/shop/batch does not belong to application batch"),
        ({"name": ApplicationName("gone")}, "batch is not in the policy"),
    ],
)
def test_the_policy_may_have_changed_since(changes: dict[str, Any], says: str) -> None:
    made = world().lose("west")
    assert any(says in sentence for sentence in told(made, with_batch(world().policy, **changes)))


def test_a_single_writer_gives_up_nothing() -> None:
    policy = world().policy
    one = next(item for item in policy.applications if item.name == BATCH)
    single = replace(one.workloads[0], writers=Writers.SINGLE)
    assert any(
        "single writer" in said
        for said in told(world().lose("west"), with_batch(policy, workloads=(single,)))
    )


def test_a_person_may_take_from_what_automation_may_not() -> None:
    made = world().lose("west")
    policy = with_batch(world().policy, mode=Mode.RECOMMEND)
    assert told(made, policy, automatic=False) == []


def test_replicas_are_shed_only_for_an_application_that_sheds_and_grows() -> None:
    made, policy = world().lose("west"), world().policy
    holds = replace(
        policy,
        applications=tuple(replace(one, on_shortage=OnShortage.HOLD) for one in policy.applications),
    )
    assert any("shop has `onShortage: hold`" in said for said in told(made, holds))
    alone = replace(made, steps=tuple(step for step in made.steps if is_shed(step)))
    assert any("no replicas of shop in" in said for said in told(alone, policy))
    drain = replace(made, run_kind=RunKind.DRAIN)
    assert any("drain is a planned run" in said for said in told(drain, policy))


def test_a_run_for_who_would_give_up_replicas_comes_first() -> None:
    made = world().lose("west")
    now = replace(situation(), policy=world().policy)
    busy = ((BATCH, RunId("run-7")),)
    checked = check_applications(made, now, actor="automation", busy=busy)
    shop = next(part for part in checked.applications if part.application == "shop")
    assert shop.left_out is not None
    assert re.search("scale .*batch .*run-7 .*under way", shop.left_out.sentence)
    assert sheds(checked) == [], "what was to make room for it stays"


def opened(plan: Plan) -> Any:
    return fold(journal((RunOpened(plan=plan, actor="automation"),)))[RunId("run-1")]


def test_who_gives_up_replicas_is_busy_as_well() -> None:
    assert set(busy_applications(opened(world().lose("west")))) == {"shop", "batch"}


def test_what_a_run_is_about_to_fill_is_reserved_until_it_is_asked_for() -> None:
    run = opened(world().lose("west"))
    growth = next(step for step in run.plan.steps if isinstance(step, ScaleStep) and step.after > step.before)

    def held(asked: int | None) -> int:
        rows = reservations([run], lambda cluster, workload: asked)
        return sum(
            row.replicas for row in rows if (row.cluster, row.workload) == (growth.cluster, growth.workload)
        )

    assert held(None) == growth.after - growth.before
    assert held(growth.after - 1) == 1
    assert held(growth.after) == 0


def test_giving_up_replicas_is_no_move_away() -> None:
    """A run that ended before anything moved: those who made room are not away from the region that was to be left."""
    run = opened(world().lose("west"))
    assert displacements([run]) == (), "it is not over"
    assert all(step.owner == BATCH and step.workload == ref("batch") for step in sheds(run.plan))
    assert {step.cluster for step in sheds(run.plan)} <= {EAST, "north"}


@pytest.mark.parametrize("source_has_left_again", [False, True])
def test_borrowed_capacity_is_not_returned_if_its_clients_have_come_back(source_has_left_again: bool) -> None:
    stage = with_clients_back(after_shedding())
    run = opened(give_back(stage))
    removal = next(step for step in run.plan.scales if step.after < step.before)
    if source_has_left_again:
        stage.published["shop"].remove(EAST)
    fleet = view_fleet(stage.snapshot, stage.policy, stage.request(RunKind.SYNC))
    shop = stage.policy.applications[0]
    outlook = outlook_of(fleet, shop)
    read = ReadinessSnapshot({}, clients=outlook.clients, needs=outlook.needs)
    now = replace(situation(), policy=stage.policy, readiness=read)
    refusals = [refusal.sentence for refusal in _capacity_refusals(removal, run, now)]
    assert (
        any("need 6 replicas of deployment/shop/web again" in said for said in refusals)
        is source_has_left_again
    )
