"""The plan that `failover plan --assume-down` asks the planner for."""

from failover.model.ids import Domain
from failover.model.plan import Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Policy
from failover.model.snapshot import Snapshot
from failover.planner.planning import combined_domain, plan


def what_if(snapshot: Snapshot, policy: Policy, *domains: Domain) -> Plan:
    """The evacuation plan for the case that every cluster of these domains is DOWN. Assumes nothing else (I25)."""
    sources = tuple(
        dict.fromkeys(entry.name for domain in domains for entry in policy.fleet.clusters_in(domain))
    )
    return plan(
        snapshot,
        policy,
        PlanRequest(
            run_kind=RunKind.EVACUATION, domain=combined_domain(domains), sources=sources, assume_down=sources
        ),
    )
