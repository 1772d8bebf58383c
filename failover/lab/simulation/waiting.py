"""Waits until a simulated fleet is healthy before faults are injected, and until the fleet has settled afterwards."""

from failover.model.journal import RunState
from failover.model.overloads import WATCH_S, RiseRule
from failover.model.verdict import VerdictKind

from .fleet import MAIN_WORKLOADS
from .simulated_operators import answer_waiting_runs, end_of_run
from .world import PACE, SimulatedWorld

QUIET_PHASE_S = 45.0
"""After the last fault, the controller has this long to recover."""
WAKE_UP_S = 100.0
"""A controller that was frozen needs this long to warm up, confirm an outage and act."""
SETTLE_MAX_S = 700.0
"""How long open runs may take to finish. Longer than a step waits for its replicas."""


async def wait_until_healthy(world: SimulatedWorld) -> None:
    """Wait until the first controller is the leader, sees every cluster healthy and has read every inventory."""
    for _ in range(400):
        await world.clock.sleep(0.1)
        process = world.acting
        controller = process.controller if process is not None else None
        if controller is None or controller.context.judgement.warm_up is not None:
            continue
        healthy = all(
            one.kind is VerdictKind.HEALTHY
            for one in controller.context.judgement.verdicts
            if world.serves(
                one.subject.cluster, one.subject.application or ""
            )  # an empty standby cluster does not
        )
        if (
            healthy
            and controller.acting
            and len(controller.context.observed.inventories) == len(world.clusters)
        ):
            return
    raise RuntimeError("the fleet did not become healthy")


async def wait_until_settled(world: SimulatedWorld, quiet_s: float = QUIET_PHASE_S) -> None:
    """Wait until open runs have ended, resolver caches have expired, and a controller that was frozen has caught up."""
    began, ttl_s = world.mono, max(map(world.ttl_s, MAIN_WORKLOADS))
    await world.clock.sleep(quiet_s)
    await answer_waiting_runs(world)
    failed = ""
    while world.mono - began < SETTLE_MAX_S:
        process = world.acting
        controller = process.controller if process is not None else None
        settled = world.mono - world.thawed_at >= WAKE_UP_S and world.mono - world.zones_changed_at >= ttl_s
        if settled and controller is not None and controller.acting and not controller.context.open_runs():
            latest = max(controller.context.runs.values(), key=lambda run: run.opened_at, default=None)
            if latest is None or latest.state is not RunState.FAILED or latest.id == failed:
                return
            failed = latest.id
            await world.clock.sleep(PACE.tick_s)  # automation answers a failed run at its next tick
        await world.clock.sleep(1.0)


async def wait_for_open_runs(world: SimulatedWorld) -> None:
    """Wait until the runs that are open now have ended."""
    controller = world.acting.controller if world.acting is not None else None
    for run in controller.context.open_runs() if controller is not None else ():
        await end_of_run(world, run.id)


async def wait_for_steps_down(world: SimulatedWorld) -> None:
    """Wait while the replicas of a rise are being removed in steps."""
    while world.acting is not None and (controller := world.acting.controller) is not None:
        context = controller.context
        steps = (context.history.rises[place].get(RiseRule.STEP_DOWN) for place in context.history.risen)
        ages = [(context.now().wall - step.at).total_seconds() for step in steps if step]
        if not any(0 <= age < WATCH_S for age in ages):
            return
        await world.clock.sleep(WATCH_S / 4)


async def wait_until_thawed(world: SimulatedWorld) -> None:
    """Wait until no controller that is also a vantage is frozen. Without its vote, clusters stay unknown."""
    frozen = [one for one in world.processes if world.homes and one.alive and not one.clock.running.is_set()]
    for process in frozen:
        await process.clock.running.wait()
    if frozen:
        await wait_until_settled(world)
