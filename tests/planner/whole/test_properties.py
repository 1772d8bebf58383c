"""Properties of applications of several parts, over random fleets: whole or nothing, settled after one run, and back again."""

from collections.abc import Callable
from copy import deepcopy
from dataclasses import replace
from functools import partial
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from failover.execution.runs.displaced import active_prescaling_runs
from failover.model.ids import ClusterName
from failover.model.plan import Plan, RunKind
from failover.model.policy import Mode, OnShortage, PlacementRule
from failover.model.replicas import ReplicaMode
from failover.model.schedule import Window
from failover.model.step_share import movable_replicas, running_replicas
from failover.model.traffic import StatedLoad
from failover.model.zones import Publish
from tests.planner.whole.stage import App, Part, Stage

NAMES = ("center", "east", "north", "south", "west")
Story = Callable[[Stage, Random], None]
STORIES: list[Story] = []


def story(tell: Story) -> Story:
    STORIES.append(tell)
    return tell


def random_part(dice: Random, name: str, *, writer: bool) -> Part:
    size = dice.choice((1, 1, 1, 2, 3))
    if writer:
        return Part(name, size=size, writer=True, selected=dice.random() < 0.5)
    replicas = dice.choice((1, 1, 1, 2, 3, 6, 9, None))
    mode = (
        dice.choice((None, None, None, ReplicaMode.EACH, ReplicaMode.DIVIDED))
        if replicas and replicas < 4
        else None
    )
    return Part(name, replicas, size=size, mode=mode)


def random_app(dice: Random, name: str, clusters: list[str], tier: int) -> App:
    writer = dice.random() < 0.2
    parts = [random_part(dice, f"part-{at}", writer=writer and at == 1) for at in range(dice.randint(2, 5))]
    rules = [
        PlacementRule(
            cluster=ClusterName(one), weight=dice.choice((1, 1, 1, 2, 5, 0)), group=dice.choice((0, 0, 1))
        )
        for one in clusters
    ]
    rules[0] = replace(rules[0], weight=1, group=0)
    night = Window(
        name="night",
        cron="0 22 * * *",
        timezone="UTC",
        duration_s=3600,
        weights=tuple((rule.cluster, dice.choice((0, 1, 3))) for rule in rules[1:]),
        groups=tuple((rule.cluster, dice.choice((0, 1))) for rule in rules),
    )
    more = {
        "on_shortage": dice.choice(list(OnShortage)),
        "load": StatedLoad(),
        "floor": dice.choice((50, 100)),
        "tier": tier,
        "mode": Mode.AUTO,
        "windows": (night,),
    }
    publish = dice.choice((Publish.ALL, Publish.ALL, Publish.ALL, Publish.FIRST, None))
    return App(tuple(parts), name=name, rules=tuple(rules), publish=publish, more=more)


def random_stage(dice: Random) -> Stage:
    """Half of the fleets are short of room; some have a second application, of a later tier, and clusters that grow."""
    clusters = list(NAMES[: dice.randint(2, 5)])
    apps = [
        random_app(dice, name, clusters, tier)
        for tier, name in enumerate(("shop", "blog")[: dice.choice((1, 1, 2))], 1)
    ]
    tight = dice.random() < 0.5
    return Stage(
        apps,
        room={name: dice.randint(2, 30) if tight else 500 for name in clusters},
        new_nodes={name: dice.choice((5, 200)) for name in clusters if tight and dice.random() < 0.15},
        share=dice.choice((1.0, 1.0, 0.25)),
    )


def checked(stage: Stage, act: Callable[[], Plan]) -> Plan:
    """Carries out one run, and asserts what holds for every run."""
    before = deepcopy(stage)
    made = act()
    for app in stage.apps:
        lost = {name for name in stage.room if not stage.serves(name) or not before.serves(name)}
        assert stage.torn(app) - lost <= before.torn(app), f"{made.run_kind} tears {app.name}"
        for part in app.parts:
            writers = [name for name in stage.room if stage.wanted[name, app.ref(part)] and name not in lost]
            assert not part.writer or len(writers) <= 1
    for name, room in stage.room.items():
        assert stage.used(name) <= max(before.used(name), room + stage.new_nodes.get(name, 0))
    for step in made.scales:
        limit = movable_replicas(running_replicas(made.applications, step.workload), stage.share)
        assert stage.share == 1 or abs(step.after - step.before) <= limit
    return made


def fits(stage: Stage, app: App, cluster: str) -> bool:
    """Whether the cluster's nodes have room for what it lacks of the application."""
    lacking = sum(
        one.size * ((one.replicas or 1) if one.mode is ReplicaMode.EACH else 1)
        for one in app.parts
        if not stage.wanted[cluster, app.ref(one)]
    )
    return stage.used(cluster) + lacking <= stage.room[cluster]


def is_bound(app: App) -> bool:
    return any(one.writer and one.selected for one in app.parts)


def a_serving_cluster(stage: Stage, dice: Random) -> str:
    return dice.choice(
        [name for name in stage.room if stage.used(name) and stage.serves(name)] or list(stage.room)
    )


def state_of(stage: Stage) -> object:
    return [stage.table(app.name) for app in stage.apps], deepcopy(stage.published)


def was_short(stage: Stage) -> bool:
    """Whether the first deploy or a move found too little room. A failback then leaves replicas for a rebalancing."""
    if any(part.unplaced for part in stage.runs[0].plan.applications):
        return True
    moves = [run.plan for run in stage.runs if run.plan.sources]
    unplaced = len({made.sources for made in moves}) > 1 and any(
        part.unplaced for made in moves for part in made.applications
    )
    return unplaced or any(part.sheds for made in moves for part in made.applications)


@story
def a_deploy_serves_from_the_first_group_and_a_second_changes_nothing(stage: Stage, dice: Random) -> None:
    checked(stage, stage.deploy)
    app = stage.apps[0]
    first = {rule.cluster for rule in app.rules if rule.weight and not rule.group}
    if is_bound(app):
        assert len(stage.table()) == 1 or not any(fits(stage, app, name) for name in first)
    else:
        assert not [name for name in first - stage.whole(app) if fits(stage, app, name)]
    if min(stage.room.values()) == 500 and not is_bound(app):
        assert set(stage.table()) == first
        for part, replicas in zip(app.parts, zip(*stage.table().values(), strict=True), strict=True):
            each = part.mode is ReplicaMode.EACH or (part.mode is None and part.replicas == 1)
            number = part.replicas or 1
            assert sum(replicas) == (
                1 if part.writer else number * len(first) if each else max(number, len(first))
            )
    assert stage.deploy().is_empty or stage.new_nodes


@story
def a_loss_is_answered_once_and_leaves_nobody_worse_off(stage: Stage, dice: Random) -> None:
    before = deepcopy(stage.start())
    lost, steers = a_serving_cluster(stage, dice), dice.random() < 0.3

    def answer() -> Plan:
        return stage.steer(lost) if steers else stage.lose(lost)

    made = checked(stage, answer)
    app = stage.apps[0]
    assert all(
        stage.wanted[place] >= number for place, number in before.wanted.items() if place[1] in app.needed
    )
    for one in stage.apps:
        assert before.whole(one) <= stage.whole(one)
        assert before.published.get(one.name, set()) - {lost} <= stage.published.get(one.name, set())
    able = {rule.cluster for rule in app.rules if rule.weight and fits(before, app, rule.cluster)} - {lost}
    if able and before.whole(app) and not is_bound(app) and app.more["on_shortage"] is not OnShortage.HOLD:
        assert stage.whole(app) - {lost}, made.reasons
        assert lost not in stage.published.get(app.name, ()), made.reasons
    if not is_bound(app) and made.applications[0].left_out is None and made.applications[0].unplaced:
        largest = sum(
            one.size * (one.replicas or 1 if one.mode is ReplicaMode.EACH else 1) for one in app.parts
        )
        assert not [name for name in able if stage.room[name] - stage.used(name) >= largest], "there is room"
    if not any(part.left_out or part.unplaced or part.sheds for part in made.applications):
        assert answer().is_empty


@story
def a_failback_restores_the_start(stage: Stage, dice: Random) -> None:
    start, source = state_of(stage.start()), a_serving_cluster(stage, dice)
    way = dice.choice(("lose", "lose", "prepare", "steer", "drain"))
    if way == "prepare":
        checked(stage, lambda: stage.prepare(source))
    checked(stage, lambda: getattr(stage, way.replace("prepare", "lose"))(source))
    deploys = dice.random() < 0.3 and not stage.new_nodes and min(stage.room.values()) == 500
    if deploys:
        checked(stage, stage.deploy)
    back = checked(stage, lambda: stage.fail_back(source))
    if way == "prepare" and stage.snapshot.suspected:
        checked(stage, stage.end_preparation)
    assert not any(part.left_out for part in back.applications)
    if deploys:  # the weights divide the totals anew
        assert totals_of(state_of(stage)[0]) == totals_of(start[0]) or was_short(stage)
    else:
        assert state_of(stage) == start or was_short(stage)


def totals_of(tables: list[dict[str, tuple[int, ...]]]) -> list[list[int]]:
    return [[sum(column) for column in zip(*table.values(), strict=True)] for table in tables]


@story
def two_losses_fail_back_in_the_opposite_order(stage: Stage, dice: Random) -> None:
    start, lost = state_of(stage.start()), []
    for _ in range(2):
        lost.append(a_serving_cluster(stage, dice))
        checked(stage, lambda: stage.lose(lost[-1]))
    for name in reversed(lost):
        checked(stage, partial(stage.fail_back, name))
    assert state_of(stage) == start or was_short(stage)


@story
def a_false_alarm_leaves_nothing_behind(stage: Stage, dice: Random) -> None:
    start, suspect = state_of(stage.start()), a_serving_cluster(stage, dice)
    if not checked(stage, lambda: stage.prepare(suspect)).is_empty:
        checked(stage, stage.end_preparation)
    assert state_of(stage) == start


@story
def a_rebalancing_keeps_clusters_whole_and_comes_to_rest(stage: Stage, dice: Random) -> None:
    stage.start()
    if dice.random() < 0.3:
        stage.cordoned.add(a_serving_cluster(stage, dice))
    else:
        stage.windows = {app.name: "night" for app in stage.apps}
    moves, had = dice.choice((1, 3, 500, 500)), [bool(stage.whole(app)) for app in stage.apps]
    for number in range(60):
        made = checked(stage, lambda: stage.rebalance(moves))
        assert sum(part.replaced for part in made.applications) <= moves
        assert all(stage.whole(app) for app, ran in zip(stage.apps, had, strict=True) if ran)
        if made.is_empty:
            assert number <= 1 or moves < 500 or min(stage.room.values()) < 500
            return
    pytest.fail("it never comes to rest")


@story
def survivability_agrees_with_the_plan_of_that_loss(stage: Stage, dice: Random) -> None:
    lost = a_serving_cluster(stage.start(), dice)
    outcome = stage.outcome(lost)
    parts = stage.plan(RunKind.EVACUATION, lost, assume_down=(lost,)).applications
    harmed = any(part.left_out or part.held_back or part.unplaced or part.sheds for part in parts)
    assert outcome.survives is not harmed
    if not harmed:
        assert outcome.lost == sum(part.lost for part in parts)
        assert outcome.capacity_lost == sum(part.capacity_lost for part in parts)
        assert bool(outcome.need_new_nodes) is any(part.on_new_nodes for part in parts)


@story
def a_torn_cluster_gets_no_clients_and_carries_no_floor(stage: Stage, dice: Random) -> None:
    app, torn = stage.start().apps[0], dice.choice(list(stage.room))
    stage.set(
        torn,
        *(
            0 if one.writer or dice.random() < 0.5 else max(1, stage.wanted[torn, app.ref(one)])
            for one in app.parts
        ),
    )
    if not all(any(stage.wanted[name, ref] for name in stage.room) for ref in app.needed):
        return
    source, drains = a_serving_cluster(stage, dice), dice.random() < 0.5
    checked(stage, lambda: stage.drain(source) if drains else stage.lose(source))
    if drains and source not in stage.table() and stage.runs[-1].plan.sources:
        assert stage.whole(app)
    checked(stage, lambda: stage.fail_back(source))


@story
def a_cluster_in_which_a_part_cannot_start_gets_no_clients(stage: Stage, dice: Random) -> None:
    before, app = deepcopy(stage.start()), stage.apps[0]
    lost, standby = a_serving_cluster(stage, dice), [name for name in stage.room if name not in stage.table()]
    if not standby or not stage.whole(app):
        return
    broken = dice.choice(standby)
    stage.stuck.add((broken, dice.choice(app.needed)))
    for _ in range(3):
        checked(stage, lambda: stage.lose(lost))
    able = {rule.cluster for rule in app.rules if rule.weight and before.room[rule.cluster] == 500} - {
        lost,
        broken,
    }
    if able and not is_bound(app):
        assert lost not in stage.published.get(app.name, ())
        assert stage.lose(lost).is_empty
    checked(stage, lambda: stage.fail_back(lost))
    assert state_of(stage) == state_of(before) or was_short(stage)


@story
def any_sequence_of_runs_keeps_clusters_whole(stage: Stage, dice: Random) -> None:
    stage.start()
    for _ in range(6):
        name, way = (
            dice.choice(list(stage.room)),
            dice.choice(("lose", "steer", "prepare", "drain", "fail_back", "fail_back")),
        )
        if dice.random() < 0.3:
            stage.windows = dict.fromkeys(dice.sample([app.name for app in stage.apps], 1), "night")
            checked(stage, stage.deploy if stage.kinds or stage.snapshot.displacements else stage.rebalance)
        elif stage.serves(name) or way == "fail_back":
            checked(stage, partial(getattr(stage, way), name))
        if dice.random() < 0.5 and active_prescaling_runs(stage.runs):
            checked(stage, stage.end_preparation)


@pytest.mark.parametrize("tell", STORIES, ids=lambda tell: tell.__name__)
@settings(max_examples=25, derandomize=True)
@given(dice=st.randoms(use_true_random=True))
def test_in_every_fleet(tell: Story, dice: Random) -> None:
    tell(random_stage(dice), dice)
