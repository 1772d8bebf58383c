"""Presents a global load balancer or routing control panel (`board`) as a weighted DNS record set, so that planning can treat both
alike.

Each "member" (`position`) of the board, which is a pool, endpoint or routing control, becomes one value. For example, a
disabled pool of cluster `east` becomes the value `east` with weight 0. `remembered` holds the baselines: how the owner had set
the members before failover changed them.
"""

from collections.abc import Collection
from dataclasses import replace

from failover.dnszones.steering.routing_records import HealthCheckIds, RoutingRecord
from failover.dnszones.steering.steered_sets import Steering, steered_set
from failover.dnszones.switches.dials import baseline_dial
from failover.dnszones.switches.port import BalancerTarget, GlobalBalancer, TargetBaselines
from failover.model.members import BaselineWeight, Routing
from failover.model.records import RecordSet

KIND = "switch"
"""A placeholder for the record type, since a member is not a DNS record."""


def with_cluster_names(steering: Steering, clusters: Collection[str]) -> Steering:
    """A copy of `steering` in which each cluster that `steer` omits uses the routing control with the cluster's name."""
    unnamed = {one: one for one in clusters if one not in steering.identifiers.values()}
    return replace(steering, identifiers=unnamed | dict(steering.identifiers))


def positions_of(held: RecordSet, board: GlobalBalancer) -> dict[str, BalancerTarget]:
    """Maps each value of the record set to its pool, endpoint or routing control."""
    by_name = {one.name: one for one in board.positions}
    return {one.value: by_name[one.records[0].identifier] for one in held.members}


def with_ranked_standbys(
    board: GlobalBalancer, remembered: TargetBaselines, steering: Steering
) -> GlobalBalancer:
    """Ranks the standby controls in policy order if exactly one control is normally on, since a safety rule may forbid a second."""
    baseline = [one for one in board.positions if remembered.rests_on.get(one.key, one.on)]
    if len(baseline) != 1:
        return board
    turns = {cluster: turn for turn, cluster in enumerate(steering.clusters, 1)}
    ranked = (
        one
        if one in baseline
        else replace(one, rank=turns.get(steering.identifiers[one.name], len(turns) + 1))
        for one in board.positions
    )
    return replace(board, positions=tuple(ranked))


def switched_set(
    name: str, board: GlobalBalancer, remembered: TargetBaselines, steering: Steering
) -> RecordSet:
    """The record set for a non-empty `board`. Each weight is 0 when off, and otherwise the dial or the owner's weight."""
    records = [
        RoutingRecord(
            record_type=KIND,
            identifier=one.name,
            targets=one.targets,
            ttl=board.ttl,
            routing=Routing.SWITCHED,
        )
        for one in board.positions
    ]
    held = steered_set(name, records, (), steering, HealthCheckIds(), board.obstacle)
    positions = positions_of(held, board)
    weights = tuple(one.weight and (one.dial or one.weight) if one.on else 0 for one in positions.values())
    baseline_of = baseline_dial if board.has_dials else _saved_baseline
    baseline = (baseline_of(value, one, remembered) for value, one in positions.items())
    return replace(
        held,
        weights=weights,
        by_place=board.by_place,
        has_dials=board.has_dials,
        resting=tuple(one for one in baseline if one is not None),
        members=tuple(
            replace(
                one,
                rank=positions[one.value].rank,
                records=tuple(replace(own, weight=positions[one.value].weight) for own in one.records),
            )
            for one in held.members
        ),
        unwritable=held.unwritable
        or (
            ""
            if any(weights)
            else "all load balancer targets or routing controls of the DNS name are off or "
            "cannot serve: enable those that should get traffic"
        ),
    )


def _saved_baseline(
    value: str, position: BalancerTarget, remembered: TargetBaselines
) -> BaselineWeight | None:
    """A member's saved baseline, or None. If the member is already at its baseline, somebody else or an unfinished change put it
    there.
    """
    rests_on = remembered.rests_on.get(position.key)
    if rests_on is None or (rests_on == position.on and position.key in remembered.pending):
        return None
    return BaselineWeight(
        value=value, weight=position.weight if rests_on else 0, overwritten=rests_on == position.on
    )
