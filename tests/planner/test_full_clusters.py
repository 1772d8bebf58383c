"""Plans for clusters that have no node to spare."""

from dataclasses import replace

from failover.execution.runs.borrowed_capacity import need_without_borrowed, with_longer_return
from failover.model.inventory import WaitCause
from failover.model.plan import Plan, RunKind
from failover.model.snapshot import Snapshot
from failover.model.steps import WaitReadyStep, is_shed
from failover.model.verdict import VerdictKind
from failover.planner.clients.service import Need
from failover.planner.desired.drift import find_drift
from failover.planner.planning import plan
from failover.planner.steps.widen import widen
from tests.planner.fleet import EAST, NORTH, THREE, WEST
from tests.planner.test_target import shop, two_in_a_full_fleet
from tests.planner.whole.stage import WALL, Stage, finished_run

WEB, BLOG = (one.ref(one.parts[0]) for one in two_in_a_full_fleet().apps)


def without_nodes(stage: Stage) -> Snapshot:
    """The snapshot in which every unready replica waits for a node, and each cluster usually runs 4."""
    snapshot = stage.snapshot
    inventories = tuple(
        replace(
            seen,
            workloads=tuple(
                replace(one, waiting=tuple(replace(row, cause=WaitCause.NO_NODE) for row in one.waiting))
                for one in seen.workloads
            ),
        )
        for seen in snapshot.inventories
    )
    usual = {(one.application.name, one.ref(one.parts[0])): dict.fromkeys(THREE, 4) for one in stage.apps}
    return replace(snapshot, inventories=inventories, usual=usual)


def planned(stage: Stage, kind: RunKind, *sources: str, **more: object) -> Plan:
    return plan(without_nodes(stage), stage.policy, stage.request(kind, *sources, by_person=True, **more))


def recovered(stage: Stage) -> Stage:
    stage.lose(EAST)
    stage.kinds.clear()
    return stage


def test_shed_replicas_wait_only_for_the_removal_in_their_own_cluster() -> None:
    back = planned(recovered(two_in_a_full_fleet()), RunKind.FAILBACK, EAST)
    waits = {
        one.cluster: {back.by_id[name].cluster for name in one.needs} for one in back.scales if one.owner
    }
    assert waits == {NORTH: {NORTH}, WEST: {WEST}}


def test_a_begun_return_of_borrowed_capacity_goes_on_after_somebody_scales_up() -> None:
    stage = recovered(two_in_a_full_fleet())
    stage.share = 0.1
    back = planned(stage, RunKind.FAILBACK, EAST)
    first, second = (one for one in back.scales if (one.cluster, one.workload) == (WEST, WEB))
    need = Need(demand=14, resting={EAST: 4, NORTH: 4, WEST: 7}, follows_names=True)
    unbegun, begun = (finished_run(back, done, "back", WALL) for done in ([], [first]))
    begun = replace(begun, steps={**begun.steps, first.id: replace(begun.steps[first.id], attempts=1)})
    assert (with_longer_return(unbegun, first, 7, 0.1), need_without_borrowed(unbegun, WEB, need)) == (
        None,
        need,
    )
    longer = with_longer_return(begun, second, 7, 0.1)
    counts = [(one.before, one.after) for one in longer.scales if (one.cluster, one.workload) == (WEST, WEB)]
    assert (counts, len(longer.by_id)) == ([(6, 5), (7, 6), (6, 5), (5, 4)], len(longer.steps))
    assert need_without_borrowed(begun, WEB, need).demand == 12


def test_a_failback_waits_for_the_usual_replicas_and_for_none_that_never_fitted() -> None:
    stage = recovered(shop())
    stage.wanted[EAST, WEB], stage.managers[EAST, WEB] = 7, ("kubectl",)
    for ready, awaited in ((4, 4), (3, 7)):
        stage.ready[EAST, WEB] = ready
        steps = planned(stage, RunKind.FAILBACK, EAST).steps
        assert next(one for one in steps if isinstance(one, WaitReadyStep)).targets == ((EAST, WEB, awaited),)


def test_a_sync_frees_the_nodes_that_a_failback_needs() -> None:
    stage = two_in_a_full_fleet()
    stage.kinds[EAST] = VerdictKind.DOWN
    stage.carry_out(stage.plan(RunKind.EVACUATION, EAST, applications=("shop",)))
    stage.kinds.clear()
    stage.wanted[EAST, BLOG], stage.managers[EAST, BLOG] = 8, ("failover-e1",)
    stage.ready[EAST, BLOG], stage.ready[EAST, WEB] = 8, 0
    assert "`failover sync blog`" in planned(stage, RunKind.FAILBACK, EAST).applications[0].left_out.sentence
    _, drift = find_drift(without_nodes(stage), stage.policy)["blog"]
    assert "failover sync blog" in {one.command for one in drift}
    (step,) = planned(stage, RunKind.SYNC, applications=("blog",)).scales
    assert (step.cluster, step.after) == (EAST, 4)


def test_status_offers_the_borrowers_sync_that_returns_shed_replicas() -> None:
    stage = two_in_a_full_fleet()
    stage.kinds[EAST] = VerdictKind.DOWN
    move = stage.plan(RunKind.EVACUATION, EAST, applications=("shop",))
    # A failover that is called off before its DNS change counts as pre-scaling.
    stage.carry_out(replace(move, run_kind=RunKind.PREPARATION, steps=move.scales))
    stage.kinds.clear()
    _, drift = find_drift(stage.snapshot, stage.policy)["blog"]
    assert [one.command for one in drift if one.code == "too-few-replicas"] == ["failover sync shop"]
    stage.carry_out(stage.plan(RunKind.SYNC, by_person=True, applications=("shop",)))
    assert {stage.wanted[name, ref] for name in THREE for ref in (WEB, BLOG)} == {4}


def test_a_widened_run_uses_the_capacity_that_it_has_freed() -> None:
    stage = two_in_a_full_fleet()
    stage.kinds[EAST] = VerdictKind.DOWN
    first = stage.plan(RunKind.EVACUATION, EAST, applications=("shop",))
    (part,) = first.applications
    rows = tuple(replace(row, after=row.before) for row in part.placements)
    latest = replace(first, steps=(), applications=(replace(part, placements=rows, sheds=(), unplaced=4),))
    shed = frozenset(one.id for one in first.scales if is_shed(one) and one.cluster == WEST)
    made = widen(first, shed, latest)
    assert [(one.cluster, one.workload, one.after) for one in made.scales] == [
        (WEST, BLOG, 2),
        (WEST, WEB, 6),
    ]
    assert (made.applications[0].unplaced, [one.cluster for one in made.applications[0].sheds]) == (2, [WEST])
