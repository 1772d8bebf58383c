"""Faults of vantages: dead, stuck, blind (all probes time out), restarted, suspended, or reporting wrong outcomes."""

from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.vantages import VantageState
from failover.lab.simulation.world import SimulatedWorld

from .registry import NoEffect, combine_undos, fault


def random_vantage(world: SimulatedWorld) -> VantageState:
    names = [name for name in world.vantages if name != "control"]
    return world.vantages[world.random.choice(names)]


def reporting_vantage(world: SimulatedWorld) -> VantageState:
    """A random vantage that runs as a separate process and sends reports. Raises NoEffect if all vantages are controllers."""
    if world.homes:
        raise NoEffect("every vantage is a controller")
    return random_vantage(world)


@fault("vantage-dead", "vantage", longest_s=120)
def vantage_dead(world: SimulatedWorld) -> Undo:
    """The vantage's process dies. Later a new one starts, without memory."""
    return stop_vantage(world, random_vantage(world))


def stop_vantage(world: SimulatedWorld, state: VantageState) -> Undo:
    undo_dead = state.faults.put("dead")
    world.sync_installed_controllers()

    def undo() -> None:
        undo_dead()
        if not state.faults.has("dead"):
            world.start_vantage(state.name)

    return undo


@fault("two-vantages-dead", "vantage", longest_s=90)
def two_vantages_dead(world: SimulatedWorld) -> Undo:
    names = world.random.sample([name for name in world.vantages if name != "control"], 2)
    return combine_undos(*(stop_vantage(world, world.vantages[name]) for name in names))


@fault("vantage-stuck", "vantage", longest_s=90)
def vantage_stuck(world: SimulatedWorld) -> Undo:
    """The vantage stops probing, and continues later without a restart."""
    return reporting_vantage(world).faults.put("stuck")


@fault("vantage-blind", "vantage", longest_s=90)
def vantage_blind(world: SimulatedWorld) -> Undo:
    """All probes of the vantage time out, and it does not notice that the fault is its own."""
    return random_vantage(world).faults.put("blind")


@fault("vantage-at-fault", "vantage", longest_s=90)
def vantage_at_fault(world: SimulatedWorld) -> Undo:
    """All probes of the vantage time out. Its references fail too, so it abstains."""
    state = random_vantage(world)
    return combine_undos(state.faults.put("blind"), state.faults.put("suspect"))


@fault("vantage-local-faults", "vantage", longest_s=90)
def vantage_local_faults(world: SimulatedWorld) -> Undo:
    return random_vantage(world).faults.put("local")


@fault("vantage-restarted", "vantage")
def vantage_restarted(world: SimulatedWorld) -> None:
    world.start_vantage(random_vantage(world).name)


@fault("vantage-always-up", "vantage", longest_s=60)
def vantage_always_up(world: SimulatedWorld) -> Undo:
    return random_vantage(world).faults.put("always-up")


@fault("vantage-clock-skewed", "vantage", longest_s=60)
def vantage_clock_skewed(world: SimulatedWorld) -> Undo:
    """The vantage's clock jumps between probe and report, so it reports wrong ages."""
    return reporting_vantage(world).faults.put("clock", world.random.choice((-1.0, 3.0, 30.0)))


@fault("vantage-suspended", "vantage", longest_s=60)
def vantage_suspended(world: SimulatedWorld) -> Undo:
    """The vantage's machine is suspended, and continues later where it stopped."""
    state = reporting_vantage(world)
    if state.faults.has("asleep"):
        raise NoEffect
    began = world.mono
    undo_mute = state.faults.put("asleep")

    def undo() -> None:
        undo_mute()
        if state.probing is not None:
            state.probing.slept(world.mono - began)

    return undo


@fault("controller-vantage-local-faults", "vantage", longest_s=90)
def controller_vantage_local_faults(world: SimulatedWorld) -> Undo:
    return world.own_vantage.faults.put("local")
