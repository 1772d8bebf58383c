"""Makes one application's decisions: which addresses leave, which return, and what the others wait for."""

from collections.abc import Collection, Mapping

from failover.model.ids import ClusterName
from failover.model.suspension_waits import SuspensionWait
from failover.model.suspensions import AddressOrder
from failover.model.values import value_type
from failover.planner.suspensions.leaving import FailureTimes, decide_leaving, failure_times
from failover.planner.suspensions.returning import decide_return, decide_undo
from failover.planner.suspensions.situation import AddressPlace, AddressSituation

TimesByCluster = Mapping[ClusterName, FailureTimes]


@value_type
class AddressDecision:
    """`times` is an input of the next decision."""

    orders: tuple[AddressOrder, ...]
    waits: Mapping[ClusterName, SuspensionWait]
    times: TimesByCluster


def decide_addresses(situation: AddressSituation, known: TimesByCluster) -> AddressDecision:
    """The worst cluster comes first. Several may leave together, because new replicas start only in clusters that pass."""
    orders, waits, times = list[AddressOrder](), dict[ClusterName, SuspensionWait](), {}
    for place in sorted(situation.places, key=lambda place: -place.failing):
        own_times = failure_times(situation, place, known.get(place.cluster))
        leaving = {order.cluster for order in orders if order.reason.suspends}
        decision = _decide_place(situation, place, own_times, leaving)
        if decision is None:
            continue
        times[place.cluster] = own_times
        if isinstance(decision, SuspensionWait):
            waits[place.cluster] = decision
        else:
            orders.append(decision)
    return AddressDecision(orders=tuple(orders), waits=waits, times=times)


def _decide_place(
    situation: AddressSituation, place: AddressPlace, times: FailureTimes, leaving: Collection[ClusterName]
) -> AddressOrder | SuspensionWait | None:
    absence = place.absence
    if absence is not None and (undo := decide_undo(situation, place, absence)):
        return undo
    may_leave = situation.adaptive and place.clients and place.failing
    # After an evacuation, a failback carries out the return.
    if absence is None or absence.suspension is None:
        return decide_leaving(situation, place, times, leaving) if may_leave else None
    decision = decide_return(situation, place, absence)
    if may_leave and absence.percent and place.finding and isinstance(decision, SuspensionWait):
        return decide_leaving(situation, place, times, leaving)  # a stage of its return has failed
    return decision
