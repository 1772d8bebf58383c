"""Simulated faults of a DNS name with `steer: true`, whose routing records belong to another tool, the "owner" (such as
Terraform).

`failover` moves traffic by adjusting those records, for example by setting the weight of `east` to 0, and a failback restores
the weight in stages. Here the owner edits weights or reapplies its records meanwhile, or the DNS provider serves disabled
records. The fault area "members" means routing records.
"""

import asyncio
from collections.abc import Collection
from dataclasses import replace
from random import Random

from failover.dnszones.steering.baseline_txt import parse_baselines
from failover.lab.fakes.routed_name import RoutedName
from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.fleet import TTL_S, ZONE
from failover.lab.simulation.steered_name import SteeredName
from failover.lab.simulation.world import SimulatedWorld

from .people import send_command
from .registry import NoEffect, combine_undos, fault, undo_by_cancelling

RECORD_S = 0.5
"""How long Terraform takes for one record."""


def _require_steered_name(world: SimulatedWorld) -> SteeredName:
    if world.steered is None:
        raise NoEffect
    return world.steered


def _current_routing(world: SimulatedWorld) -> RoutedName:
    return world.zones[ZONE].current.routed[_require_steered_name(world).name]


def _write_as_owner(world: SimulatedWorld, keys: Collection[tuple[str, str]]) -> None:
    """Write the owner's desired values of these records, in one change."""
    steered = _require_steered_name(world)
    records = [
        own if own.key in keys else one
        for own, one in zip(steered.records, _current_routing(world).records, strict=True)
    ]
    written = (f"{one.identifier} {one.record_type} {one.weight}" for one in records if one.key in keys)
    world.log(f"the owner writes {', '.join(written)}")
    memory = parse_baselines(_current_routing(world).remembered)
    for one in (one for one in records if one.key in keys):
        steered.treated_as_managed.pop(one.key, None)
        line = memory.get(one.key)
        if line is not None and line.set_to == one.weight and not isinstance(line.resting, str):
            steered.treated_as_managed[one.key] = line.resting
    world.zones[ZONE].set_routing(steered.name, records)


def _edit_a_weight(world: SimulatedWorld, dice: Random) -> None:
    """Change a random weight as the owner. The new weight may equal one that a failback set: see `SteeredName.treated_as_managed`."""
    steered, held = _require_steered_name(world), _current_routing(world).records
    identifier = dice.choice(sorted({one.identifier for one in steered.records if one.weight}))
    present = {one.weight for one in steered.records if one.identifier == identifier}
    stages = {
        line.set_to
        for line in parse_baselines(_current_routing(world).remembered).values()
        if line.identifier == identifier
    }
    held_now = {one.weight for one in held if one.identifier == identifier}
    weight = dice.choice([one for one in steered.weights if one not in held_now or one in stages - present])
    steered.records = tuple(
        replace(one, weight=weight) if one.identifier == identifier else one for one in steered.records
    )
    _write_as_owner(world, [one.key for one in held if one.identifier == identifier])


async def _apply_again(world: SimulatedWorld) -> None:
    """`terraform apply` restores the owner's records, one after the other."""
    steered = _require_steered_name(world)
    for number in range(len(steered.records)):
        if steered.records[number] != _current_routing(world).records[number]:
            _write_as_owner(world, [steered.records[number].key])
            await world.clock.sleep(RECORD_S)


@fault("owner-edits-a-weight", "members", drawn=False)
def owner_edits_a_weight(world: SimulatedWorld) -> None:
    """The owner changes the weight of an enabled or disabled routing record.

    A standby record keeps weight 0.
    """
    if not _require_steered_name(world).is_weighted:
        raise NoEffect
    _edit_a_weight(world, world.random)


@fault("owner-applies-again", "members", longest_s=170, drawn=False)
def owner_applies_again(world: SimulatedWorld) -> Undo:
    """The owner reapplies the routing records some time after failover changed one."""
    steered, after_s = (
        _require_steered_name(world),
        world.random.choice((0.2, 3.0, 10.0, 30.0)) * world.random.random(),
    )

    async def wait_and_apply() -> None:
        while _current_routing(world).records == steered.records:
            await world.clock.sleep(RECORD_S)
        await world.clock.sleep(after_s)
        world.background_tasks.append(asyncio.ensure_future(_apply_again(world)))

    return undo_by_cancelling(asyncio.ensure_future(wait_and_apply()))


@fault("owner-writes-between-stages", "members", drawn=False)
def owner_writes_between_stages(world: SimulatedWorld) -> None:
    """The owner edits a weight or reapplies the records during the next staged failback.

    This may happen after all other faults have ended.
    """
    steered, dice = _require_steered_name(world), Random(world.random.random())  # noqa: S311 - reproducible, not secret
    if not steered.is_weighted:
        raise NoEffect

    async def wait_and_write() -> None:
        while not any(
            0 < one.weight < own.weight
            for one, own in zip(_current_routing(world).records, steered.records, strict=True)
        ):
            await world.clock.sleep(RECORD_S)
        await world.clock.sleep(dice.uniform(0.0, 2 * TTL_S))
        if dice.random() < 0.5:
            _edit_a_weight(world, dice)
        else:
            await _apply_again(world)

    world.background_tasks.append(asyncio.ensure_future(wait_and_write()))


@fault("provider-falls-back", "members", longest_s=170, drawn=False)
def provider_falls_back(world: SimulatedWorld) -> Undo:
    """The provider serves one region's routing records even while they are disabled.

    It does so because it finds all other records unhealthy. Half of the time an operator drains that region.
    """
    steered = _require_steered_name(world)
    region = world.random.choice(sorted({entry.region for entry in steered.clusters.values()}))
    spared = {identifier for identifier, entry in steered.clusters.items() if entry.region == region}
    failing = sorted({one.identifier for one in steered.records} - spared)
    if world.random.random() < 0.5:
        send_command(world, "start", kind="drain", domain=f"region/{region}", reason="maintenance")
    return combine_undos(*(world.zones[ZONE].failing_checks.put(one) for one in failing))
