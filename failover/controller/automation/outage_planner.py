"""Reads the affected DNS zones and plans the response to an outage.

A failure must last for the policy's `confirm` time before automation acts; "the verdict" here is the end of that wait. Reading
and planning start just before it (the head start), so that neither delays the failover. The early plan is used only if its
inputs have not changed since.

A `preparation` is a pre-scaling run, which starts replacement replicas during the wait.
"""

from dataclasses import dataclass
from functools import partial
from math import inf

from failover.controller.automation.jobs import DueWork, JobRunner
from failover.controller.automation.outages import Outage, domain_of, next_outage
from failover.controller.automation.prescaling import clusters_with_unread_workloads
from failover.controller.state.context import Context
from failover.execution.runs.external_changes import with_sent_replicas
from failover.model.ids import ZoneName
from failover.model.plan import Plan
from failover.model.plan_request import PlanRequest
from failover.model.snapshot import Snapshot
from failover.model.values import replace
from failover.planner import plan as make_plan
from failover.planner.fleet_view import published_values
from failover.planner.moves.early_plan import EarlyPlan

CATCH_UP_S = 2.0
PRESCALING_CATCH_UP_S = 0.1
"""How long a plan waits for the inventories of clusters that are being pre-scaled."""
EARLY_PLAN_LEAD_S = 1.3
"""How long before the expected verdict the early planning starts."""
EARLY_WORKLOADS_MAX = 500
"""Above this many workloads there is no early plan, because planning would not finish before the verdict."""
VERDICT_DELAY_MAX_S = 1.5
"""If the verdict comes later than expected by more than this, the controller plans again."""
ZONE_FRESH_S = 0.3
"""A zone read longer than this before the verdict is read again: a DNS change fails if the plan missed an edit of its record."""


@dataclass(slots=True)
class _HeadStart:
    """The early plan and zone reads for an outage that is about to be confirmed."""

    outage: Outage
    began_mono: float
    early: EarlyPlan | None = None
    zones_read_mono: float | None = None
    """When the zone reads finished. Infinite while they are in progress."""


class OutagePlanner:
    """Plans the response to outages, ahead of the verdict where possible. `planning_s`: how long the last plan took."""

    def __init__(self, context: Context, tick_s: float) -> None:
        self._context, self._tick_s, self._lead_s = context, tick_s, EARLY_PLAN_LEAD_S + 2 * tick_s
        self._zone_reader = JobRunner(context)  # a task of its own: no other outage waits for it
        self._head_start: _HeadStart | None = None
        self.planning_s = 0.0

    def look_ahead(self) -> list[DueWork]:
        """Near the end of a confirmation, return the early planning work and time the zone reads to finish with the verdict."""
        context, start = self._context, self._recent_head_start()
        outage, left_s = next_outage(context.judgement, context.policy.fleet) or (None, inf)
        if outage is None or left_s > self._lead_s:
            return []
        if start is None or start.outage.region != outage.region:
            self._head_start = start = _HeadStart(outage, context.now().mono)
        if start.zones_read_mono is None and not self._zone_reader.busy:
            zones = self._affected_zones(outage)
            if any(
                left_s <= context.observed.zone_reading_s.get(name, 0.0) + min(self._tick_s, ZONE_FRESH_S)
                for name in zones
            ):
                start.zones_read_mono = inf
                self._zone_reader.start([partial(self._read_early, start, zones)])
        if (start.early is not None and start.outage == outage) or not self._may_plan_early():
            return []
        return [partial(self._plan_early, start, outage)]

    def _may_plan_early(self) -> bool:
        """False if the decision might have to wait for the early plan, or if the next pre-scaling change would outdate it."""
        context = self._context
        return not (
            sum(len(application.workloads) for application in context.policy.applications)
            > EARLY_WORKLOADS_MAX
            or (not context.history.preparations and context.observed.behind(context.changes.latest()))
            or clusters_with_unread_workloads(context)
            or any(
                not run.steps[step.id].attempts
                for run in context.open_runs()
                if run.plan.prepares
                for step in run.plan.scales
            )
        )

    async def _read_early(self, start: _HeadStart, zones: list[ZoneName]) -> None:
        await self._context.observed.refresh(self._context.policy, (), zones)
        start.zones_read_mono = self._context.now().mono

    async def _plan_early(self, start: _HeadStart, outage: Outage) -> None:
        start.outage, start.early = outage, await self._plan(outage)

    async def plan(self, outage: Outage) -> tuple[Plan, Snapshot]:
        """The plan for a confirmed outage, and the present snapshot. The guards have not seen the plan yet."""
        context, start = self._context, self._recent_head_start()
        if start is None or start.outage.region != outage.region:
            start = _HeadStart(outage, context.now().mono)
        else:
            self._head_start = None
        if start.zones_read_mono is not None and context.now().mono - start.zones_read_mono <= ZONE_FRESH_S:
            await self._zone_reader.finish()
        else:
            await context.observed.refresh(context.policy, (), self._affected_zones(outage))
        if start.outage == outage and start.early is not None:
            snapshot = self._snapshot()
            changed = start.early.changed_input(snapshot, context.policy)
            sentence = (
                f"planning again, because {changed}"
                if changed
                else "the plan made while the outage was being confirmed is still valid"
            )
            context.emit_event("plan.early", f"{outage.key}: {sentence}")
            if not changed:
                return start.early.plan, snapshot
        made = await self._plan(outage)
        return made.plan, made.snapshot

    async def stop(self) -> None:
        await self._zone_reader.stop()

    def _recent_head_start(self) -> _HeadStart | None:
        start = self._head_start
        if (
            start is not None
            and self._context.now().mono - start.began_mono > self._lead_s + VERDICT_DELAY_MAX_S
        ):
            self._head_start = None
        return self._head_start

    def _affected_zones(self, outage: Outage) -> list[ZoneName]:
        """The zones of applications and databases with a cluster in the region, and those whose records still lead there."""
        policy, observed = self._context.policy, self._context.observed
        region = {entry.name for entry in policy.fleet.clusters if entry.region == outage.region}
        affected = {
            name.zone
            for publisher in policy.publishers
            for name in publisher.dns
            if publisher.databases
            or not publisher.clusters
            or not region.isdisjoint((*publisher.clusters, *name.clusters))
        }
        values = {
            value for held in published_values(map(policy.fleet.cluster, region)).values() for value in held
        }
        affected |= {
            name
            for name, zone in observed.zones.items()
            if any(values.intersection(held.values) for held in zone.record_sets)
        }
        return [name for name in self._context.ports.zones if name in affected]

    def _snapshot(self) -> Snapshot:
        return with_sent_replicas(
            self._context.snapshot(), [run for run in self._context.open_runs() if run.plan.prepares]
        )

    async def _plan(self, outage: Outage) -> EarlyPlan:
        """Plan without waiting for API servers that are busy pre-scaling, and assume that the changes already sent take effect.

        The exception is a cluster where pre-scaling created a workload: replicas can be planned there only after a new
        inventory.
        """
        context = self._context
        within_s = PRESCALING_CATCH_UP_S if context.history.preparations else CATCH_UP_S
        await context.observed.catch_up(context.policy, context.changes.latest(), within_s)
        if unread := clusters_with_unread_workloads(context):
            await context.observed.catch_up(context.policy, dict.fromkeys(unread, inf), CATCH_UP_S)
        began, snapshot, policy = context.now().mono, self._snapshot(), context.policy
        request = PlanRequest(
            run_kind=outage.run_kind,
            domain=domain_of(policy.fleet, outage.region, outage.sources),
            sources=outage.sources,
            applications=tuple(
                one.name
                for one in policy.applications
                if one.name not in outage.spared and set(one.clusters) & set(outage.sources)
            )
            if outage.spared
            else outage.applications,
            failing_percent=outage.failing_percent,
        )
        plan = await context.ports.compute.run(make_plan, snapshot, policy, request)
        if plan.intermittent and outage.applications:
            plan = replace(plan, own_failure=True)
        self.planning_s = context.now().mono - began
        return EarlyPlan(plan=plan, snapshot=snapshot, policy=policy)
