"""Gathers what `planner/suspensions/` needs to suspend and restore addresses, and passes its orders on."""

from collections.abc import Callable, Collection
from functools import partial
from math import inf

from failover.controller.automation.jobs import DueWork
from failover.controller.decisions.addresses import fleet_as_sent, order_addresses
from failover.controller.state.context import Context
from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import Application, Policy
from failover.model.reasons import Refusal
from failover.model.service import ServiceReader
from failover.model.suspension_waits import SuspensionWait, SuspensionWaitCause
from failover.model.suspensions import why_not_adaptive
from failover.model.verdict import VerdictKind
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.desired.versions import why_other_version
from failover.planner.fleet_view import FleetView
from failover.planner.suspensions.decision import ShiftStarts, decide_addresses
from failover.planner.suspensions.situation import AddressPlace, AddressSituation, WorkloadSupply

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
        self._starts: dict[ApplicationName, ShiftStarts] = {}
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
        names = adaptive.keys() & {
            *(name for (name, _), one in failing.items() if one.has_clients),
            *(one.application for one in context.history.suspensions.values() if one.active),
        }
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
            context.suspension_waits, self._starts = {}, {}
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
        fleet, single = fleet_as_sent(context), context.observed.single_by_volume()
        decisions = {
            name: decide_addresses(situation, self._starts.get(name, {}))
            for name, application in self._applications().items()
            if name in names and not why_not_adaptive(application, single)
            if (situation := _situation(context, fleet, application))
        }
        self._starts = {name: one.starts for name, one in decisions.items()}
        self._next_decision = self._rested(began, DECIDE_EVERY_S)
        waits = {
            (name, cluster): wait for name, one in decisions.items() for cluster, wait in one.waits.items()
        }
        if orders := [order for one in decisions.values() for order in one.orders]:
            ordered = await order_addresses(context, orders)
            waits |= {place: _refused(one) for place, one in ordered.refused.items() if one.code != "busy"}
            if ordered.runs:
                self._on_opened()
        context.suspension_waits = waits


def _refused(refusal: Refusal) -> SuspensionWait:
    cause = SuspensionWaitCause.REPLICAS if refusal.code == "capacity-floor" else SuspensionWaitCause.REFUSED
    return SuspensionWait(cause=cause, sentence=refusal.sentence, refusals=(refusal,))


def _situation(context: Context, fleet: FleetView, application: Application) -> AddressSituation | None:
    """None where one cluster is active: a steering moves its clients."""
    name, clients, now = application.name, clients_in(fleet, application), context.now()
    clusters = [one for one in clients.clusters if one in context.policy.fleet.region_of]
    needs = {one.ref: need_of(fleet, application, one) for one in application.workloads}
    baseline = {
        one: sum(need.resting.get(one, 1) for need in needs.values()) if needs else 1 for one in clusters
    }
    shares, usual = clients.shares(baseline), clients.baseline_shares(baseline)
    suspensions = {one: found for one in clusters if (found := fleet.snapshot.suspensions.get((name, one)))}
    if len({*shares, *usual}) < 2 and not any(one.active for one in suspensions.values()):
        return None
    places = (
        AddressPlace(
            cluster=one,
            health=context.services.of(name, one),
            clients=float(shares.get(one, 0)),
            usual_clients=float(usual.get(one, 0)),
            answers=fleet.probes.serves(one, application),
            lost=fleet.kind(one) is VerdictKind.DOWN,
            strained=(gauge := context.strain.get((name, one))) is not None and gauge.is_strained(now.mono),
            other_version=why_other_version(fleet, application, one) if one in suspensions else "",
            suspension=suspensions.get(one),
        )
        for one in clusters
    )
    workloads = {
        ref: WorkloadSupply(
            demand=need.demand,
            baseline=need.resting,
            states={one: state for one in clusters if (state := fleet.real_state(one, ref))},
            replaced=not need.each,
            usual=fleet.snapshot.usual.get((name, ref), {}),
        )
        for ref, need in needs.items()
    }
    return AddressSituation(
        application=application,
        places=tuple(places),
        workloads=tuple(one for ref, one in workloads.items() if needs[ref].follows_names),
        other_workloads=tuple(one for ref, one in workloads.items() if not needs[ref].follows_names),
        ttl_s=max((held.ttl or one.ttl for one, held in clients.names.items()), default=0),
        now=now,
    )
