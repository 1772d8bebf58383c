"""The removal of replicas that a workload has too many."""

from dataclasses import replace

import pytest

from failover.model.overloads import FailedCount
from failover.model.plan import RunKind
from failover.model.policy import OnShortage
from failover.model.snapshot import Snapshot
from failover.model.verdict import VerdictKind
from failover.planner.clients.surplus import without_surplus
from tests.planner.fleet import EAST, NORTH, THREE, WEST, World, application, ref, state
from tests.planner.whole.stage import App, Part, Stage


@pytest.mark.parametrize(
    ("surplus", "least", "groups", "remaining"),
    [
        pytest.param(3, {}, {}, (6, 3), id="by weight"),
        pytest.param(3, {WEST: 5}, {}, (4, 5), id="another cluster gives what one must keep"),
        pytest.param(9, {EAST: 5, WEST: 5}, {}, (5, 5), id="a surplus that clients need stays"),
        pytest.param(7, {}, {EAST: 1}, (0, 5), id="the last group first"),
        pytest.param(-2, {}, {}, (6, 6), id="a shortage"),
    ],
)
def test_a_surplus_leaves_the_fullest_cluster(surplus, least, groups, remaining) -> None:
    counts, weights = {EAST: 6, WEST: 6}, {EAST: 2, WEST: 1}
    after = without_surplus(
        counts, surplus, clusters=[EAST, WEST], least=least, weights=weights, groups=groups
    )
    assert (after[EAST], after[WEST]) == remaining


class AfterRise(Stage):
    @property
    def snapshot(self) -> Snapshot:
        whole, (app,) = super().snapshot, self.apps
        failed = {
            ("shop", EAST, app.ref(app.parts[0])): FailedCount(replicas=4, share=1 / 3, at=whole.now.wall)
        }
        return replace(whole, risen=frozenset({("shop", EAST)}), failed_counts=failed)


def test_a_deploy_keeps_the_replicas_that_have_ended_an_overload() -> None:
    stage = AfterRise([App((Part("web", 12),))]).start()
    stage.prepare(WEST)
    stage.kinds.pop(WEST, None)
    made = stage.deploy()
    assert stage.table() == {EAST: (6,), NORTH: (4,), WEST: (4,)}
    assert any("removes in steps" in note for part in made.applications for note in part.notes)


def test_a_deploy_leaves_the_replicas_for_moved_clients_although_another_cluster_has_a_surplus() -> None:
    stage = Stage([App((Part("web", 12),))]).start()
    stage.lose(WEST)
    stage.set(EAST, 10).set(NORTH, 8)
    stage.kinds[NORTH] = VerdictKind.CONTROL_PLANE_DOWN
    stage.deploy()
    assert stage.table()[EAST] == (6,)


def test_a_refusal_in_a_partial_outage_quotes_no_setting_that_the_policy_lacks() -> None:
    world = World(applications=[application(on_shortage=OnShortage.PARTIAL)])
    for name in THREE:
        world.hold(name, state(ref(), 6), room=0)
    (part,) = world.plan(RunKind.STEERING, WEST, failing_percent=40).applications
    assert "more requests would fail than the 40 %" in part.left_out.sentence
    assert "`floor`" not in part.left_out.sentence
    assert "onShortage" not in part.left_out.sentence


def test_a_deploy_removes_no_surplus_while_a_lost_cluster_has_clients() -> None:
    stage = Stage([App((Part("web", 12),))]).start()
    stage.set(EAST, 7).set(NORTH, 7)
    stage.kinds[WEST] = VerdictKind.DOWN
    stage.deploy()
    assert (stage.table()[EAST], stage.table()[NORTH]) == ((7,), (7,))


def test_a_rise_that_stays_takes_no_replicas_from_the_clusters_that_replace_a_lost_one() -> None:
    stage = AfterRise([App((Part("web", 12),))]).start()
    stage.lose(WEST, NORTH)
    stage.fail_back(NORTH)
    assert (stage.table()[EAST], stage.table()[NORTH]) == ((12,), (6,))
