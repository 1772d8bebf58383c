"""Mutants of steered names: each function returns the patches of one mutant."""

from dataclasses import replace

from failover.dnszones.steering import switching
from failover.dnszones.steering.baseline_txt import SavedBaseline
from failover.dnszones.steering.routing_records import RoutingRecord
from failover.model.members import MemberRecord, Weight
from failover.model.records import FULL_WEIGHT, RecordSet

from .health_and_execution import Patch


def drops_the_owners_check() -> list[Patch]:
    """Writes a weighted record anew, without its health check and without the evaluation of its target."""
    shipped = switching._with_weight_or_check

    def written(record: RoutingRecord, weight: Weight, check: str) -> RoutingRecord:
        return shipped(replace(record, check="", watches_target=False), weight, check)

    return [(switching, "_with_weight_or_check", written)]


def returns_at_a_flat_weight() -> list[Patch]:
    """Remembers the weight 100 for every member, and so returns it at that."""
    shipped = switching._baseline_line

    def line(own: MemberRecord, after: RecordSet, weight: Weight, off_check: str) -> SavedBaseline:
        return shipped(replace(own, weight=FULL_WEIGHT), after, weight, off_check)

    return [(switching, "_baseline_line", line)]
