"""Mutants of steered names: each function returns the patches of one mutant."""

from dataclasses import replace

from failover.dnszones.steering import switching
from failover.dnszones.steering.memory import RememberedValue
from failover.dnszones.steering.routing_records import RoutingRecord
from failover.model.members import MemberRecord, Weight
from failover.model.records import WHOLE, RecordSet

from .health_and_execution import Patch


def drops_the_owners_check() -> list[Patch]:
    """Writes a weighted record anew, without its health check and without the evaluation of its target."""
    shipped = switching._with

    def written(record: RoutingRecord, weight: Weight, check: str) -> RoutingRecord:
        return shipped(replace(record, check="", watches_target=False), weight, check)

    return [(switching, "_with", written)]


def returns_at_a_flat_weight() -> list[Patch]:
    """Remembers the weight 100 for every member, and so returns it at that."""
    shipped = switching._line

    def line(own: MemberRecord, after: RecordSet, weight: Weight, off_check: str) -> RememberedValue:
        return shipped(replace(own, weight=WHOLE), after, weight, off_check)

    return [(switching, "_line", line)]
