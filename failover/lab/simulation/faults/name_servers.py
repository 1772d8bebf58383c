"""Faults of the DNS servers (`names-…`, `key-…`, `primary-…`, `secondary-…`), and changes of the zone by other people.

`failover/lab/nameserver/faults.py` says how a faulty server behaves.
"""

from collections.abc import Callable
from typing import Any

from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.fleet import TTL_S, ZONE
from failover.lab.simulation.world import SimulatedWorld
from failover.model.records import RecordSet, RecordType

from .registry import fault


def set_primary_fault(world: SimulatedWorld, name: str, value: Any) -> Undo:
    """Enable a fault on the primary name server, which accepts the updates."""
    return world.attribute_overrides.set(world.zones[ZONE].primary.faults, name, value)


def secondary(world: SimulatedWorld) -> Any:
    """The first server that copies the zone from the primary."""
    return world.zones[ZONE].servers[1]


@fault("names-refuse-updates", "dns", longest_s=45)
def names_refuse_updates(world: SimulatedWorld) -> Undo:
    """The primary answers updates with REFUSED."""
    return set_primary_fault(world, "refuse_updates", True)


@fault("names-apply-and-fall-silent", "dns")
def names_apply_and_fall_silent(world: SimulatedWorld) -> None:
    """The primary applies the next update or two, but does not answer them."""
    world.zones[ZONE].primary.faults.lose_answers += world.random.randint(1, 2)


@fault("names-lose-updates", "dns")
def names_lose_updates(world: SimulatedWorld) -> None:
    """The primary neither applies nor answers the next update or two."""
    world.zones[ZONE].primary.faults.drop_updates += world.random.randint(1, 2)


@fault("names-silent", "dns", longest_s=45)
def names_silent(world: SimulatedWorld) -> Undo:
    """The primary answers neither queries nor updates."""
    return set_primary_fault(world, "silent", True)


@fault("names-servfail", "dns", longest_s=45)
def names_servfail(world: SimulatedWorld) -> Undo:
    """The primary answers everything with SERVFAIL."""
    return set_primary_fault(world, "servfail", True)


@fault("names-slow", "dns")
def names_slow(world: SimulatedWorld) -> Undo:
    """The primary answers up to two seconds late."""
    return set_primary_fault(world, "delay_s", world.random.uniform(0.2, 2.0))


@fault("names-throttle", "dns")
def names_throttle(world: SimulatedWorld) -> Undo:
    """The primary takes one update a second, like a provider with a rate limit."""
    return set_primary_fault(world, "updates_per_s", 1)


@fault("key-clock-skewed", "dns", longest_s=45)
def key_clock_skewed(world: SimulatedWorld) -> Undo:
    """The primary's clock is an hour off, so it refuses the controller's signatures (BADTIME)."""
    return set_primary_fault(world, "clock_offset_s", 3600.0)


@fault("key-refused", "dns", longest_s=45)
def key_refused(world: SimulatedWorld) -> Undo:
    """The server no longer accepts the controller's key (BADKEY, BADSIG)."""
    return set_primary_fault(world, "rejects_key", True)


@fault("secondary-lags", "dns", longest_s=60)
def secondary_lags(world: SimulatedWorld) -> Undo:
    """The secondary serves each new version up to 20 seconds late."""
    return world.attribute_overrides.set(secondary(world), "lag_s", world.random.uniform(1, 20))


@fault("secondary-dead", "dns", longest_s=120)
def secondary_dead(world: SimulatedWorld) -> Undo:
    return world.attribute_overrides.set(secondary(world), "stopped", True)


@fault("primary-dead", "dns", longest_s=45)
def primary_dead(world: SimulatedWorld) -> Undo:
    return world.attribute_overrides.set(world.zones[ZONE].primary, "stopped", True)


def edit_by_hand(world: SimulatedWorld, values: Callable[[tuple[str, ...]], tuple[str, ...]]) -> None:
    """Change the addresses of a managed DNS name, as a person would. `values` computes the new addresses from the old."""
    zone = world.zones[ZONE]
    name = world.random.choice(("shop.example.test.", "ledger.example.test."))
    found = zone.current.record_sets.get((name, RecordType.A))
    if found is not None:
        zone.set_records(
            RecordSet(name=name, record_type=RecordType.A, ttl=TTL_S, values=values(found.values))
        )


@fault("zone-edited-by-hand", "dns")
def zone_edited_by_hand(world: SimulatedWorld) -> None:
    """A person removes an address from a managed DNS name."""
    edit_by_hand(world, lambda values: values[1:] or values)


@fault("neighbour-record-edited", "dns")
def neighbour_record_edited(world: SimulatedWorld) -> None:
    """Someone changes a DNS record that failover does not manage.

    The controller must leave the record alone.
    """
    world.zones[ZONE].set_records(
        RecordSet(
            name="mail.example.test.",
            record_type=RecordType.A,
            ttl=300,
            values=(f"203.0.113.{world.random.randint(10, 99)}",),
        )
    )
