"""Decides whether a plan that was made just before an outage was confirmed may still run. If not, the controller plans again.

The plan is reused only if its inputs are effectively unchanged: the policy, and the `Snapshot` of health, DNS and workloads.
"""

from dataclasses import fields

from failover.model.inventory import ClusterInventory, WaitCause, WorkloadState
from failover.model.plan import Plan
from failover.model.policy import Policy
from failover.model.service import ServiceReader, failures_for
from failover.model.snapshot import Snapshot
from failover.model.values import replace, value_type
from failover.planner.clients.latest_probes import LatestProbes

COMPARED_SEPARATELY = frozenset(
    {
        "now",
        "judgement",
        "zones",
        "inventories",
        "resting",
        "databases",
        "usual",
        "services",
        "served_mono",
        "checked_problems",
    }
)
"""All other snapshot fields, including any added later, must be equal. The `usual` replica counts and `checked_problems` are
ignored, because automation's plans for a loss never read them.
"""


@value_type
class EarlyPlan:
    """A plan, and what it was made from."""

    plan: Plan
    snapshot: Snapshot
    policy: Policy

    def changed_input(self, snapshot: Snapshot, policy: Policy) -> str:
        """Return the first reason to plan again, or "". Newly ready replicas are no reason, because the run waits for them anyway."""
        before = self.snapshot
        if not _is_complete_plan(self.plan) or any(
            state.writer in self.plan.sources for state in snapshot.databases.values()
        ):
            return "the earlier plan cannot be reused, because it depends on the latest free capacity or on a database's state"
        if policy is not self.policy:
            return "the policy has changed"
        if _health(before, policy) != _health(snapshot, policy):
            return "a verdict or a probe result has changed"
        if any(
            cluster not in self.plan.sources
            for _, cluster in failures_for(ServiceReader.PLAN, before.services).keys()
            ^ failures_for(ServiceReader.PLAN, snapshot.services).keys()
        ):
            return "a check of an application has changed"
        if _records(before) != _records(snapshot):
            return "a DNS record has changed, or its zone could not be read"
        if _fresh_clusters(before, policy) != _fresh_clusters(snapshot, policy) or not all(
            map(_inventory_still_valid, before.inventories, snapshot.inventories, strict=False)
        ):
            return "a cluster's inventory has changed"
        if _baselines_and_writers(before) != _baselines_and_writers(snapshot):
            return "baseline replica counts have changed, or a database has a different primary"
        others = (field.name for field in fields(Snapshot) if field.name not in COMPARED_SEPARATELY)
        return next(
            (
                f"the planning input `{name}` has changed"
                for name in others
                if getattr(before, name) != getattr(snapshot, name)
            ),
            "",
        )


def _is_complete_plan(plan: Plan) -> bool:
    """Whether the plan moves everything, at no cost to others. Any other plan might turn out better a second later."""
    return not plan.refusals and not any(
        part.left_out or part.held_back or part.unplaced or part.sheds or part.database
        for part in plan.applications
    )


def _health(snapshot: Snapshot, policy: Policy) -> object:
    """Return the facts about health that must be equal in both snapshots."""
    probes = LatestProbes(judgement=snapshot.judgement, fleet=policy.fleet, now_mono=snapshot.now.mono)
    return [
        (
            verdict.subject,
            verdict.kind,
            verdict.serves,
            verdict.control.state,
            probes.is_reached(verdict),
            verdict.hold_down_until is not None and verdict.hold_down_until > snapshot.now.wall,
        )
        for verdict in snapshot.judgement.verdicts
    ]


def _records(snapshot: Snapshot) -> object:
    return [replace(zone, serial=0, read_mono=0.0) for zone in snapshot.zones]


def _fresh_clusters(snapshot: Snapshot, policy: Policy) -> object:
    oldest = snapshot.now.mono - policy.fleet.timing.inventory_max_age_s
    return [(inventory.cluster, inventory.taken_mono >= oldest) for inventory in snapshot.inventories]


def _baselines_and_writers(snapshot: Snapshot) -> object:
    """Baseline replicas and database writers, without the times at which they were read or written."""
    baselines = [
        (record.resting, record.set_to, record.limits)
        for records in snapshot.resting.values()
        for record in records.values()
    ]
    return baselines, [(state.writer, state.record) for state in snapshot.databases.values()]


def _inventory_still_valid(before: ClusterInventory, after: ClusterInventory) -> bool:
    """Whether the plan is still valid for the new inventory.

    Free capacity is not compared: it changes all the time, and replicas that find none are placed again.
    """
    return before is after or (
        (before.uid, before.unread, before.cron_jobs, len(before.workloads))
        == (after.uid, after.unread, after.cron_jobs, len(after.workloads))
        and after.nodes_ready >= before.nodes_ready
        and all(map(_workload_still_valid, before.workloads, after.workloads, strict=False))
    )


def _workload_still_valid(before: WorkloadState, after: WorkloadState) -> bool:
    def specified(state: WorkloadState) -> object:
        limits = state.autoscaler and (
            state.autoscaler.name,
            state.autoscaler.min_replicas,
            state.autoscaler.max_replicas,
        )
        return (
            state.ref,
            state.exists,
            state.wanted,
            limits,
            state.requests,
            state.single_writer,
            state.unscalable,
        )

    def in_trouble(state: WorkloadState) -> int:
        return sum(row.replicas for row in state.waiting or () if row.cause is not WaitCause.STARTING)

    return (
        specified(before) == specified(after)
        and after.ready >= before.ready
        and in_trouble(before) == in_trouble(after)
    )
