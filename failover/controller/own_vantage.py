"""Runs the controller's built-in vantage: its probes, and the check of its own network against reference addresses."""

import asyncio
from collections.abc import Callable, Iterable

from failover.controller.state.context import Context
from failover.model.bursts import BurstOrder
from failover.model.ids import VantageName
from failover.model.kept_connections import KeptOrder
from failover.model.observation import Observation, ProbeDefinition, VantageReport
from failover.model.policy import Policy, VantageEntry
from failover.model.rechecks import Look
from failover.probes.cadence import ProbeRunner
from failover.probes.references import SelfCheck
from failover.supervision import start_task

SMALL_FLEET = 10
"""With more clusters than this, the first read of each cluster has priority over probes: no plan can be made without it."""


class OwnVantage:
    """Probes the clusters from this controller, if the policy lists the controller as a vantage.

    `sink` gets each probe result and the time when the probe ended. `chosen` says which vantage this is, if several have
    `controller: true`. `meters` turns on the measurement of event loop lag.
    """

    def __init__(
        self, context: Context, sink: Callable[[Observation, float], None], *, meters: bool, chosen: str
    ) -> None:
        self._observed, self._report = context.observed, context.report_defect
        self._ports, self._sink, self._meters = context.ports, sink, meters
        self.name = VantageName("")
        self._chosen = chosen
        self._probing: ProbeRunner | None = None
        self._settings: tuple[object, ...] | None = None
        self._boots = 0
        self._self_check: SelfCheck | None = None
        self._checking: asyncio.Task[None] | None = None
        self._checked: tuple[object, ...] | None = None

    def report(self, generation: str) -> VantageReport | None:
        """Reports whether this vantage's reference addresses answer. None if the controller is not a vantage."""
        if self._self_check is None:
            return None
        return VantageReport(
            vantage=self.name, boot_id="", generation=generation, suspect=self._self_check.suspect
        )

    def stop(self) -> None:
        """End the probes and the check."""
        if self._probing is not None:
            self._probing.stop()
        if self._checking is not None:
            self._checking.cancel()

    def follow(self, policy: Policy, definitions: tuple[ProbeDefinition, ...]) -> None:
        """Start the probes, or adjust them to the policy; unchanged probes keep their history."""
        own = [one for one in policy.fleet.vantages if one.controller]
        mine = next(
            (one for one in own if one.name == self._chosen or (not self._chosen and len(own) == 1)),
            None,
        )
        settings = (mine.name, policy.fleet.timing.jitter) if mine is not None else None
        if self._probing is not None and settings != self._settings:
            self._probing.stop()
            self._probing = None
        self._settings = settings
        if mine is None:
            self._restart_self_check(policy, None)
            return
        if self._probing is None:
            self.name, self._boots = mine.name, self._boots + 1
            self._probing = ProbeRunner(
                vantage=mine.name,
                boot_id=f"{self._ports.identity.holder}-{self._boots}",  # in a pod, every process has the same pid
                prober=self._ports.prober,
                clock=self._ports.clock,
                source_of_random=self._ports.random,
                sink=self._sink,
                jitter=policy.fleet.timing.jitter,
                meter=self._meters,
                report=self._report,
                gives_way=lambda: (
                    len(self._ports.clusters) > SMALL_FLEET and self._observed.first_readings > 0
                ),
            )
        self._probing.update(definitions, policy.generation)
        self._restart_self_check(policy, mine)

    def keep(self, order: KeptOrder | None) -> None:
        """Hold open the long-lived test connections that a drill asks for in `order`, or close them if it is None."""
        if self._probing is not None:
            self._probing.keep(order)

    def burst(self, order: BurstOrder | None) -> None:
        if self._probing is not None:
            self._probing.burst(order)

    def look(self, looks: Iterable[Look]) -> None:
        if self._probing is not None:
            self._probing.look(looks)

    def _restart_self_check(self, policy: Policy, mine: VantageEntry | None) -> None:
        """Start or restart the check of our own references if the policy changed it."""
        timing = policy.fleet.timing
        asked = (mine.references, timing.interval_s, timing.timeout_s) if mine is not None else None
        if asked == self._checked:
            return
        self._checked = asked
        if self._checking is not None:
            self._checking.cancel()
            self._checking, self._self_check = None, None
        if mine is not None:
            self._self_check = SelfCheck(
                references=mine.references,
                prober=self._ports.prober,
                clock=self._ports.clock,
                interval_s=timing.interval_s,
                timeout_s=timing.timeout_s,
            )
            self._checking = start_task(self._self_check.run, self._report, restart=True)
