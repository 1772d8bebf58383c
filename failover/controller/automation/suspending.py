"""Asks `planner/suspensions/` which addresses to suspend and restore, and passes its orders on."""

from collections.abc import Callable, Collection
from functools import partial
from math import inf

from failover.controller.automation.address_situation import address_situation
from failover.controller.automation.jobs import DueWork
from failover.controller.decisions.addresses import fleet_as_sent, order_addresses
from failover.controller.state.context import Context
from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import Application, Policy
from failover.model.reasons import Refusal
from failover.model.service import ServiceReader
from failover.model.suspension_waits import SuspensionWait, SuspensionWaitCause
from failover.model.suspensions import AddressOrder, why_not_adaptive
from failover.planner.suspensions.decision import AddressDecision, TimesByCluster, decide_addresses
from failover.planner.suspensions.situation import AddressSituation

LOOK_EVERY_S, DECIDE_EVERY_S = 0.2, 1.0
"""A new finding is decided at the next look, and everything else at the slower pace."""
REST_FACTOR, REST_MAX_S = 10.0, 5.0
"""In a large fleet, both rest for this multiple of the time that they took."""


class AddressSuspender:
    """Looks only at applications that fail somewhere, or have a suspended address."""

    def __init__(self, context: Context, on_opened: Callable[[], None]) -> None:
        self._context, self._on_opened = context, on_opened
        self._next_look = self._next_decision = -inf
        self._findings: set[tuple[ApplicationName, ClusterName, bool]] = set()
        self._times: dict[ApplicationName, TimesByCluster] = {}
        self._adaptive: tuple[Policy | None, dict[ApplicationName, Application]] = (None, {})

    @property
    def dead_endpoints(self) -> int:
        """The number of places in which the latest look found an adaptive application dead."""
        return sum(dead for _, _, dead in self._findings)

    def due(self) -> list[DueWork]:
        context, now = self._context, self._context.now().mono
        if now < self._next_look:
            return []
        adaptive = self._applications()
        failing = context.services.failing(only_adaptive=True) if adaptive else {}
        names = adaptive.keys() & {name for (name, _), health in failing.items() if health.has_clients}
        names.update(last.application for last in context.history.suspensions.values() if last.active)
        known, self._findings = (
            self._findings,
            {
                (*place, found.dead)
                for place, one in failing.items()
                if (found := one.failure_for(ServiceReader.SUSPENSION))
            },
        )
        self._next_look = self._rested(now, LOOK_EVERY_S)
        if not names:
            context.suspension_waits, self._times = {}, {}
        elif now >= self._next_decision or self._findings - known:
            return [partial(self._decide, names)]
        return []

    def _applications(self) -> dict[ApplicationName, Application]:
        if self._adaptive[0] is not (policy := self._context.policy):
            self._adaptive = (
                policy,
                {one.name: one for one in policy.applications if not why_not_adaptive(one)},
            )
        return self._adaptive[1]

    def _rested(self, began: float, least_s: float) -> float:
        return began + max(least_s, min(REST_MAX_S, REST_FACTOR * (self._context.now().mono - began)))

    async def _decide(self, names: Collection[ApplicationName]) -> None:
        context, began = self._context, self._context.now().mono
        fleet, decisions = fleet_as_sent(context), dict[ApplicationName, AddressDecision]()
        for application in context.policy.applications:
            if application.name in names:
                situation = address_situation(context, fleet, application)
                if _has_several_clusters(situation):
                    decisions[application.name] = decide_addresses(
                        situation, self._times.get(application.name, {})
                    )
        self._times = {name: decision.times for name, decision in decisions.items()}
        self._next_decision = self._rested(began, DECIDE_EVERY_S)
        waits = {
            (name, cluster): wait for name, one in decisions.items() for cluster, wait in one.waits.items()
        }
        if orders := [order for one in decisions.values() for order in one.orders]:
            ordered = await order_addresses(context, orders)
            for order in orders:
                if (refusal := ordered.refused.get(order.place)) and refusal.code != "busy":
                    waits[order.place] = _refused(order, refusal)
            if ordered.runs:
                self._on_opened()
        context.suspension_waits = waits


def _refused(order: AddressOrder, refusal: Refusal) -> SuspensionWait:
    lacks_replicas = SuspensionWaitCause.NOT_READY if order.percent else SuspensionWaitCause.REPLICAS
    cause = lacks_replicas if refusal.code == "capacity-floor" else SuspensionWaitCause.REFUSED
    return SuspensionWait(cause=cause, sentence=refusal.sentence, refusals=(refusal,))


def _has_several_clusters(situation: AddressSituation) -> bool:
    """False where one cluster is active: a steering moves its clients."""
    in_use = [place for place in situation.places if place.clients or place.usual_clients]
    return len(in_use) > 1 or any(place.suspension and place.suspension.active for place in situation.places)
