"""Faults of a steered name: its owner edits weights or applies the records again, and its provider falls back to members that are off."""

import asyncio
from collections.abc import Collection
from dataclasses import replace

from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.fleet import ZONE
from failover.lab.simulation.steered_name import SteeredName
from failover.lab.simulation.world import SimulatedWorld

from .people import send_command
from .registry import NoEffect, combine_undos, fault, undo_by_cancelling

RECORD_S = 0.5
"""How long Terraform takes for one record."""


def _steered(world: SimulatedWorld) -> SteeredName:
    if world.steered is None:
        raise NoEffect
    return world.steered


def _write(world: SimulatedWorld, keys: Collection[tuple[str, str]]) -> None:
    """The owner writes these records as they should be, in one change."""
    steered, zone = _steered(world), world.zones[ZONE]
    held = zone.current.routed[steered.name].records
    records = tuple(own if own.key in keys else one for own, one in zip(steered.records, held, strict=True))
    if records != held:
        world.log(
            f"the owner writes {', '.join(f'{one.identifier} {one.record_type} {one.weight}' for one in records if one.key in keys)}"
        )
        zone.set_routing(steered.name, records)


@fault("owner-edits-a-weight", "members", drawn=False)
def owner_edits_a_weight(world: SimulatedWorld) -> None:
    """The owner gives a member another weight, whether it is off or on. A standby stays one."""
    steered = _steered(world)
    if not steered.is_weighted:
        raise NoEffect
    identifier = world.random.choice(sorted({one.identifier for one in steered.records if one.weight}))
    held = world.zones[ZONE].current.routed[steered.name].records
    present = {one.weight for one in held if one.identifier == identifier}
    weight = world.random.choice([one for one in steered.weights if one not in present])
    steered.records = tuple(
        replace(one, weight=weight) if one.identifier == identifier else one for one in steered.records
    )
    _write(world, [one.key for one in held if one.identifier == identifier])


@fault("owner-applies-again", "members", longest_s=170, drawn=False)
def owner_applies_again(world: SimulatedWorld) -> Undo:
    """Some time after a member was switched, `terraform apply` restores the owner's records, one after the other."""
    steered, after_s = _steered(world), world.random.choice((0.2, 3.0, 10.0, 30.0)) * world.random.random()

    async def apply() -> None:
        for record in steered.records:
            if record not in world.zones[ZONE].current.routed[steered.name].records:
                _write(world, [record.key])
                await world.clock.sleep(RECORD_S)

    async def wait_and_apply() -> None:
        while world.zones[ZONE].current.routed[steered.name].records == steered.records:
            await world.clock.sleep(RECORD_S)
        await world.clock.sleep(after_s)
        world.background_tasks.append(asyncio.ensure_future(apply()))

    return undo_by_cancelling(asyncio.ensure_future(wait_and_apply()))


@fault("provider-falls-back", "members", longest_s=170, drawn=False)
def provider_falls_back(world: SimulatedWorld) -> Undo:
    """The provider finds all members unhealthy but those of one region, so it answers with them also while they are off.

    Half of the time a person drains that region.
    """
    steered = _steered(world)
    region = world.random.choice(sorted({entry.region for entry in steered.clusters.values()}))
    spared = {identifier for identifier, entry in steered.clusters.items() if entry.region == region}
    failing = sorted({one.identifier for one in steered.records} - spared)
    if world.random.random() < 0.5:
        send_command(world, "start", kind="drain", domain=f"region/{region}", reason="maintenance")
    return combine_undos(*(world.zones[ZONE].failing_checks.put(one) for one in failing))
