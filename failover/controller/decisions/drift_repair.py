"""Plans automation's repairs of DNS records.

In zones with `repair: true`, while no outage is handled, it repairs what differs from what runs wrote. In every zone it switches
members off again that somebody has switched on during an open move.
"""

from dataclasses import dataclass, field

from failover.controller.state.context import Context
from failover.execution.guards.admission import check_applications, check_run, select_applications
from failover.execution.guards.record_rules import endpoint_values
from failover.execution.guards.rules import refuse
from failover.execution.runs.fold import AUTOMATION
from failover.model.ids import Domain, DomainKind, ZoneName
from failover.model.plan import Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Mode
from failover.planner import plan as make_plan

MEND_EVERY_S = 30.0
"""Least time between two checks of a zone: somebody who edits it by hand must be able to see that a repair undid the edit."""
SWITCHED_ON_S = 5.0
"""How long such a member is seen before that: its page is sent first, and `terraform apply` changes one record at a time."""


@dataclass(slots=True)
class DriftRepairer:
    """Looks for a zone that needs a repair. `checked`: when each zone was checked last (monotonic seconds)."""

    context: Context
    checked: dict[ZoneName, float] = field(default_factory=dict)

    switched_on: dict[ZoneName, float] = field(default_factory=dict)
    """Since when a zone may have a member that somebody has switched on."""

    def members_due(self) -> ZoneName | None:
        """The next zone in which a cluster that was moved away from has had a weight for a while."""
        context, now = self.context, self.context.now().mono
        away = context.history.away
        zones = context.observed.zones_since_changes() if away else {}
        found = dict.fromkeys(
            name.zone
            for application in context.policy.applications
            if zones and application.mode is Mode.AUTO
            for name in application.dns
            if name.zone in zones
            and (held := zones[name.zone].find(name.name, name.record_type))
            and held.has_owners_weights
            for cluster in name.clusters
            if (cluster, application.name) in away
            and any(
                map(held.weight_of, endpoint_values(context.policy.fleet.cluster(cluster), name.record_type))
            )
        )
        self.switched_on = {zone: self.switched_on.get(zone, now) for zone in found}
        due = next((zone for zone, since in self.switched_on.items() if now - since >= SWITCHED_ON_S), None)
        if due is not None:
            self.switched_on[due] = now
        return due

    def due(self) -> ZoneName | None:
        """The next zone to check: its policy says `repair: true`, and nothing else is going on."""
        context = self.context
        if not any(zone.repair for zone in context.policy.zones):
            return None
        if context.runs_under_way() or any(
            verdict.kind.no_longer_serves for verdict in context.judgement.verdicts
        ):
            return None
        now = context.now().mono
        for zone in context.policy.zones:
            waited = now - self.checked.get(zone.name, float("-inf"))
            if zone.repair and zone.name in context.observed.zones and waited >= MEND_EVERY_S:
                self.checked[zone.name] = now
                return zone.name
        return None

    async def plan(
        self, zone: ZoneName, *, members_only: bool = False
    ) -> tuple[Plan, tuple[str, ...]] | None:
        """The repair that may start now, with its evidence; None if nothing differs or a guard refuses."""
        context = self.context
        await context.observed.refresh(context.policy, (), (zone,))
        snapshot = context.snapshot()
        request = PlanRequest(
            run_kind=RunKind.REPAIR,
            domain=Domain(kind=DomainKind.ZONE, name=zone),
            sources=(),
            members_only=members_only,
        )
        plan = await context.ports.compute.run(make_plan, snapshot, context.policy, request)
        plan = check_applications(plan, context.guard_context(), actor=AUTOMATION, busy=snapshot.busy)
        automatic = frozenset(
            part.application
            for part in plan.applications
            if part.left_out is None and part.mode is Mode.AUTO and part.records
        )
        plan = select_applications(
            plan, automatic, refuse("mode", "automation repairs applications in mode auto only")
        )
        if plan.is_empty:
            return None
        refusals = check_run(plan, context.guard_context(), actor=AUTOMATION)
        if refusals:
            context.emit_event("guard.refused", f"zone/{zone}: {refusals[0]}", code=refusals[0].code)
            return None
        cited = tuple(f"drift={zone} {change.after.name}" for change in plan.applications[0].records[:5])
        return plan, cited or (f"drift={zone}",)
