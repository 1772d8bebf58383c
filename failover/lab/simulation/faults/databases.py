"""Simulated database faults, modeled on real databases, and operator actions. Only simulations with a database use them.

The database has one "member" in each of several clusters: the "writer" is the primary, and a "copy" is a standby. A "move" is a
switchover or failover. `@loss` registers a fault that forces a move, such as killing the writer's region, and `@trouble`
registers any other fault.
"""

import asyncio
from collections.abc import Callable
from typing import Any

from failover.controller.decisions.offered_commands import request_of_command
from failover.lab.simulation import trace
from failover.lab.simulation.controller_processes import SimProcess
from failover.lab.simulation.databases.people import clone_by_hand, conditions_now
from failover.lab.simulation.databases.truth import SimDatabase
from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.world import SimulatedWorld
from failover.model.database_steps import DatabaseStep
from failover.model.ids import ClusterName
from failover.model.journal import IntentRecorded, RunOpened
from failover.model.observation import Outcome
from failover.model.replication import MemberRole

from .clusters import break_path, clusters_in, kill_clusters
from .controllers import freeze_at, kill_at, thaw
from .registry import Begin, NoEffect, combine_undos, fault, undo_by_cancelling

LOSS, TROUBLE = "database loss", "database"
POINTS_MAX = 16
"""The approximate number of journal entries and changes in a switchover, counted from its first role change."""


def loss(name: str, *, lasting: bool = False) -> Callable[[Begin], Begin]:
    return fault(name, LOSS, longest_s=150, lasting=lasting, drawn=False)


def trouble(name: str, longest_s: float = 90.0) -> Callable[[Begin], Begin]:
    return fault(name, TROUBLE, longest_s=longest_s, drawn=False)


def database_of(world: SimulatedWorld) -> SimDatabase:
    if world.database is None:
        raise NoEffect
    world.database.sync_with_fleet()
    return world.database


def random_member(world: SimulatedWorld) -> ClusterName:
    return world.random.choice(list(database_of(world).members))


def random_standby(world: SimulatedWorld) -> ClusterName:
    database = database_of(world)
    return world.random.choice([name for name in database.members if name != database.writer])


def writers_region(world: SimulatedWorld) -> list[ClusterName]:
    return clusters_in(world, world.region_of(database_of(world).writer))


def set_member_fault(world: SimulatedWorld, cluster: ClusterName, switch: str, value: object = True) -> Undo:
    """Turn on the fault named `switch`, such as "crashed", for the database member in this cluster."""
    database = database_of(world)
    world.log(f"fault injected into the database member in {cluster}: {switch}")
    undo = database.trouble.put((cluster, switch), value)
    database.sync_with_fleet()
    return combine_undos(undo, database.sync_with_fleet)


def start(world: SimulatedWorld, **request: Any) -> None:
    asking = world.command("start", reason="a test", **request)
    world.background_tasks.append(asyncio.ensure_future(asking))


# -- the writer has to move --------------------------------------------------------------------------------------------


@loss("writers-region-killed", lasting=True)
def writers_region_killed(world: SimulatedWorld) -> Undo:
    return kill_clusters(
        world, writers_region(world), world.random.choice((Outcome.REFUSED, Outcome.TIMEOUT))
    )


@loss("writers-region-cut-off")
def writers_region_cut_off(world: SimulatedWorld) -> Undo:
    """The writer's region looks dead from outside, but the writer still accepts writes."""
    inside = set_member_fault(world, database_of(world).writer, "survives")
    return combine_undos(kill_clusters(world, writers_region(world), Outcome.TIMEOUT), inside)


@loss("writer-crashes-with-its-clients")
def writer_crashes_with_its_clients(world: SimulatedWorld) -> Undo:
    """The writer crashes, and its region's endpoints fail.

    The API server still answers, so the writer can be fenced.
    """
    paths = [break_path(world, ("data", name), Outcome.SERVER_ERROR) for name in writers_region(world)]
    return combine_undos(set_member_fault(world, database_of(world).writer, "crashed"), *paths)


@loss("writers-region-serves-nobody")
def writers_region_serves_nobody(world: SimulatedWorld) -> Undo:
    return combine_undos(
        *(break_path(world, ("data", name), Outcome.REFUSED) for name in writers_region(world))
    )


@loss("writers-region-drained")
def writers_region_drained(world: SimulatedWorld) -> None:
    overrides = world.random.choice(([], [], ["starts-empty"]))
    start(
        world,
        kind="drain",
        domain=f"region/{world.region_of(database_of(world).writer)}",
        overrides=overrides,
    )


@loss("database-switched")
def database_switched(world: SimulatedWorld) -> None:
    start(world, kind="switch", domain=database_of(world).database.name, cluster=random_standby(world))


# -- members -----------------------------------------------------------------------------------------------------------


def _register_member_fault(
    name: str, switch: str, choose: Callable[[SimulatedWorld], ClusterName] = random_member
) -> None:
    trouble(name)(lambda world: set_member_fault(world, choose(world), switch))


_register_member_fault("copy-cut-off", "cut", random_standby)
_register_member_fault("member-crashes", "crashed")
_register_member_fault("member-unreachable", "unreachable")
_register_member_fault("member-hangs", "hangs")
_register_member_fault("member-ignores-changes", "ignores")
_register_member_fault("member-paused", "paused")
_register_member_fault("member-forbidden", "forbidden")
_register_member_fault("member-forgets-its-token", "forgets_handover")


@trouble("member-answers-late")
def member_answers_late(world: SimulatedWorld) -> Undo:
    return set_member_fault(world, random_member(world), "late_s", world.random.choice((1.0, 2.5, 5.0)))


@trouble("member-loses-answers")
def member_loses_answers(world: SimulatedWorld) -> None:
    for member in database_of(world).members.values():
        member.faults.lose_answers = 1


@trouble("nobody-writes")
def nobody_writes(world: SimulatedWorld) -> Undo:
    return world.attribute_overrides.set(database_of(world), "idle", True)


@trouble("failover-inside-the-writer", 25)
def failover_inside_the_writer(world: SimulatedWorld) -> Undo:
    """Another instance in the writer's cluster takes over.

    That instance may lack the last log records, so its log can diverge from the standby databases.
    """
    database = database_of(world)
    name, loses = database.writer, world.random.choice((0, 4))
    database.members[name].instances = 2
    crashed = set_member_fault(world, name, "crashed")

    def elect() -> None:
        if database.members[name].role is database.members[name].configured is MemberRole.WRITER:
            database.elect(name, loses=loses)
        crashed()

    return elect


@trouble("copy-promoted-by-hand")
def copy_promoted_by_hand(world: SimulatedWorld) -> None:
    database, name = database_of(world), random_standby(world)
    member = database.members[name]
    if member.configured is not MemberRole.COPY or not member.runs:
        raise NoEffect
    world.log(
        f"a simulated operator promotes the standby database in cluster {name} by hand, bypassing the controller"
    )
    database.strays.add(name)
    member.source, member.due, member.version = None, world.mono, member.version + 1


# -- in the middle of a move -------------------------------------------------------------------------------------------


def match_nth_move_event(number: int) -> Callable[[trace.Event], bool]:
    """Return an event predicate that turns true at event `number` of a switchover or failover.

    Journal entries and applied changes count, from 0 at the entry that announces the first role change.
    """
    runs: set[str] = set()
    points: list[trace.Event] = []

    def matches(event: trace.Event) -> bool:
        entry = event.entry.entry if isinstance(event, trace.Journaled) else None
        if isinstance(event, trace.Journaled) and isinstance(entry, RunOpened):
            runs.update(event.entry.run for step in entry.plan.steps if isinstance(step, DatabaseStep))
        begins = isinstance(entry, IntentRecorded) and entry.intent.change.kind == "database"
        own = isinstance(event, trace.Applied) or (
            isinstance(event, trace.Journaled) and event.entry.run in runs
        )
        if begins or (points and own):
            points.append(event)
        return len(points) > number

    return matches


def act_during_next_move(world: SimulatedWorld, act: Callable[[], Undo | None]) -> Undo:
    """Call `act` at a random point of the writer's next move, and undo its effect when the fault ends."""
    return act_at(world, match_nth_move_event(world.random.randrange(POINTS_MAX // 2)), lambda _: act())


def act_at(
    world: SimulatedWorld, matches: Callable[[trace.Event], bool], act: Callable[[trace.Event], Undo | None]
) -> Undo:
    """Call `act` just after the next matching event, and undo its effect when the fault ends."""
    undos: list[Undo | None] = []

    def watch(event: trace.Event) -> None:
        if not undos and matches(event):
            undos.append(None)
            asyncio.get_running_loop().call_soon(lambda: undos.append(act(event)))

    def undo() -> None:
        world.watchers.remove(watch)
        combine_undos(*filter(None, undos))()

    world.watchers.append(watch)
    return undo


@trouble("controller-killed-in-a-move", 150)
def controller_killed_in_a_move(world: SimulatedWorld) -> Undo:
    return kill_at(world, match_nth_move_event(world.random.randrange(POINTS_MAX)))


@trouble("controller-frozen-in-a-move", 150)
def controller_frozen_in_a_move(world: SimulatedWorld) -> Undo:
    """The leader freezes while moving the writer, and another controller takes over."""

    async def succeed(process: SimProcess) -> None:
        world.note(trace.ControllerEvent(at=world.mono, holder=process.holder, what="frozen"))
        world.boot()

    caught, end = freeze_at(world, match_nth_move_event(world.random.randrange(POINTS_MAX)), succeed)

    def undo() -> None:
        end()
        for process in caught:
            thaw(world, process)

    return undo


@trouble("member-lost-in-a-move", 150)
def member_lost_in_a_move(world: SimulatedWorld) -> Undo:
    names = clusters_in(world, world.region_of(random_member(world)))
    return act_during_next_move(world, lambda: kill_clusters(world, names, Outcome.REFUSED))


@trouble("member-breaks-in-a-move", 150)
def member_breaks_in_a_move(world: SimulatedWorld) -> Undo:
    name, switch = (
        random_member(world),
        world.random.choice(("cut", "crashed", "hangs", "ignores", "unreachable")),
    )
    return act_during_next_move(world, lambda: set_member_fault(world, name, switch))


@trouble("move-aborted", 150)
def move_aborted(world: SimulatedWorld) -> Undo:
    def abort() -> None:
        controller = world.acting.controller if world.acting is not None else None
        for run in controller.context.open_runs() if controller is not None else ():
            world.background_tasks.append(
                asyncio.ensure_future(world.command("abort", run=run.id, reason="a test"))
            )

    return act_during_next_move(world, abort)


@trouble("second-command-in-a-move", 150)
def second_command_in_a_move(world: SimulatedWorld) -> Undo:
    request = {"domain": database_of(world).database.name, "cluster": random_member(world)}
    lossy = world.random.random() < 0.5
    return act_during_next_move(
        world, lambda: start(world, kind="switch", accept_loss=lossy, overrides=["busy"], **request)
    )


# -- people ------------------------------------------------------------------------------------------------------------


@trouble("promote-by-hand")
def promote_by_hand(world: SimulatedWorld) -> None:
    overrides = world.random.choice(([], ["copy-behind"], ["copy-behind", "writer-answers"]))
    name = database_of(world).database.name
    start(
        world, kind="switch", domain=name, cluster=random_member(world), accept_loss=True, overrides=overrides
    )


@trouble("rejoin-by-hand")
def rejoin_by_hand(world: SimulatedWorld) -> None:
    start(
        world,
        kind="rejoin",
        domain=database_of(world).database.name,
        cluster=random_member(world),
        accept_loss=True,
    )


@trouble("person-answers-pages", 150)
def person_answers_pages(world: SimulatedWorld) -> Undo:
    """An operator runs the database commands that `status` suggests.

    The operator also clones a former writer if the driver cannot.
    """
    database_of(world)
    every_s = world.random.uniform(5.0, 30.0)

    async def answer() -> None:
        while True:
            await world.clock.sleep(every_s)
            offered = (
                request_of_command(command.removesuffix(" --print-commands"))
                for one in conditions_now(world)
                for command in one.commands
            )
            for request in [one for one in offered if one.get("kind") in ("switch", "rejoin")][:1]:
                said = await world.command(**request | {"reason": "paged"})
                if "by-hand" in said.get("refused", ()):
                    clone_by_hand(world, request["cluster"])

    task = asyncio.ensure_future(answer())
    world.background_tasks.append(task)
    return undo_by_cancelling(task)
