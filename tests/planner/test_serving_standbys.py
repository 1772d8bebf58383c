"""The end of pre-scaling changes no DNS record, so a standby that has clients keeps its replicas."""

from dataclasses import replace

import pytest

from failover.model.plan import RunKind
from failover.model.policy import Mode
from failover.model.verdict import VerdictKind
from failover.planner import end_prescaling
from tests.planner.fleet import EAST, THREE, WEST, placed
from tests.planner.whole.stage import App, Part, Stage


@pytest.mark.parametrize("in_dns", [True, False])
def test_a_standby_keeps_its_replacement_replicas_only_while_it_is_in_dns(in_dns: bool) -> None:
    rules = tuple(replace(one, group=int(one.cluster == WEST), max_replicas=5) for one in placed(*THREE))
    stage = Stage([App((Part("web", 8),), rules=rules, more={"mode": Mode.AUTO})]).start()
    usual = stage.table()
    stage.kinds[EAST] = VerdictKind.DOWN
    move = stage.plan(RunKind.EVACUATION, EAST)
    stage.carry_out(replace(move, run_kind=RunKind.PREPARATION, steps=move.scales))
    stage.kinds.clear()
    stage.published["shop"] |= {WEST} if in_dns else set()
    stage.carry_out(end_prescaling(stage.snapshot, stage.policy, [(stage.runs[-1].id, stage.runs[-1].plan)]))
    assert stage.table() == usual | ({WEST: (3,)} if in_dns else {})
    stage.carry_out(stage.plan(RunKind.SYNC, by_person=True))
    assert stage.table() == usual
