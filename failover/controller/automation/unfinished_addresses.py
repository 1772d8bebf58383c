"""Completes suspensions and restores that reached only some providers."""

from collections.abc import Callable, Iterator
from math import inf

from failover.controller.automation.jobs import DueWork
from failover.controller.decisions.addresses import order_addresses
from failover.controller.state.context import Context
from failover.model.endpoints import endpoint_values
from failover.model.policy import Application
from failover.model.suspensions import AddressOrder, Suspension, why_not_adaptive

LOOK_EVERY_S = 2.0


class UnfinishedAddresses:
    """Repeats the latest order about a place until every name agrees with it. The guards check each repetition."""

    def __init__(self, context: Context, on_opened: Callable[[], None]) -> None:
        self._context, self._on_opened, self._looked = context, on_opened, -inf

    def due(self) -> list[DueWork]:
        now = self._context.now().mono
        if not self._context.journal.suspensions or now - self._looked < LOOK_EVERY_S:
            return []
        self._looked = now
        return [self._complete] if any(self._orders()) else []

    async def _complete(self) -> None:
        if (await order_addresses(self._context, list(self._orders()))).runs:
            self._on_opened()

    def _orders(self) -> Iterator[AddressOrder]:
        context = self._context
        applications, single = (
            {one.name: one for one in context.policy.applications},
            context.observed.single_by_volume(),
        )
        for one in (one for one in context.history.suspensions.values() if one.active):
            application = applications[one.application]
            order = AddressOrder(
                application=one.application,
                cluster=one.cluster,
                percent=one.percent,
                reason=one.reason,
                sentence=f"the change of run {one.run} has not reached every name",
                failing_share=one.failing_share,
            )
            if one.percent < 100 and why_not_adaptive(application, single):
                continue  # it only returns now
            if not one.settled or (not one.percent and self._is_published(application, one)):
                yield order

    def _is_published(self, application: Application, one: Suspension) -> bool:
        """Whether a name has the address beside others: its zone was unreadable, or its owner has enabled the record again."""
        zones, entry = (
            self._context.observed.zones_since_changes(),
            self._context.policy.fleet.cluster(one.cluster),
        )
        return any(
            0
            < len(set(held.answered).intersection(endpoint_values(entry, name.record_type)))
            < len(held.answered)
            for name in application.dns
            if name.zone in zones and (held := zones[name.zone].find(name.name, name.record_type)) is not None
        )
