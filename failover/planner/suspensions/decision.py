"""Makes one application's decisions: which addresses leave, which return, and what the others wait for."""

from collections.abc import Collection, Mapping

from failover.model.ids import ClusterName
from failover.model.suspension_waits import SuspensionWait
from failover.model.suspensions import AddressOrder, AddressReason
from failover.model.values import value_type
from failover.planner.suspensions.leaving import decide_leaving
from failover.planner.suspensions.returning import decide_return, return_order
from failover.planner.suspensions.situation import AddressPlace, AddressSituation, ShiftStart
from failover.planner.suspensions.watching import shift_start, why_undo

ShiftStarts = Mapping[ClusterName, ShiftStart]


@value_type
class AddressDecision:
    """`starts` is an input of the next decision."""

    orders: tuple[AddressOrder, ...]
    waits: Mapping[ClusterName, SuspensionWait]
    starts: ShiftStarts


def decide_addresses(situation: AddressSituation, known: ShiftStarts) -> AddressDecision:
    """The worst cluster comes first. Several may leave together, because new replicas start only in clusters that pass."""
    orders, waits, starts = list[AddressOrder](), dict[ClusterName, SuspensionWait](), {}
    for place in sorted(situation.places, key=lambda one: -one.failing):
        start = shift_start(situation, place, known.get(place.cluster))
        leaving = {one.cluster for one in orders if one.reason.suspends}
        if (found := _decide_place(situation, place, start, leaving)) is None:
            continue
        starts[place.cluster] = start
        if isinstance(found, SuspensionWait):
            waits[place.cluster] = found
        else:
            orders.append(found)
    return AddressDecision(orders=tuple(orders), waits=waits, starts=starts)


def _decide_place(
    situation: AddressSituation, place: AddressPlace, start: ShiftStart, leaving: Collection[ClusterName]
) -> AddressOrder | SuspensionWait | None:
    standing = place.suspension
    if standing is None or not standing.active or standing.percent == 100:
        return decide_leaving(situation, place, start, leaving) if place.clients and place.failing else None
    if harm := why_undo(situation, place, standing, start):
        revived = standing.cause is AddressReason.DEAD and place.answers and not place.finding
        return return_order(standing, AddressReason.NEEDED if revived else AddressReason.UNDO, harm)
    found = decide_return(situation, place, standing)
    if standing.percent and place.finding and isinstance(found, SuspensionWait):
        return decide_leaving(situation, place, start, leaving)
    return found
