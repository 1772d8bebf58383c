"""Lists the scheduling rules that a plan does not count, and that may keep replacement replicas from starting."""

from collections.abc import Iterator, Mapping

from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import WorkloadState
from failover.model.policy import Workload
from failover.model.values import value_type
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer


@value_type
class SchedulingRisk:
    """Why the replicas of a workload in the clusters `running` may not start in the cluster `target`."""

    application: ApplicationName
    running: frozenset[ClusterName]
    target: ClusterName
    sentence: str


def scheduling_risks(fleet: FleetView) -> list[SchedulingRisk]:
    """The risks of all workloads. Single writers are skipped, because only a person moves them."""
    risks = []
    for application in fleet.policy.applications:
        for workload in application.workloads:
            states = {
                rule.cluster: state
                for rule in workload.placement
                if (state := fleet.state(rule.cluster, workload.ref))
            }
            has_rules = any(
                one.uncounted or one.admission_adds_rules or one.single_writer for one in states.values()
            )
            if not has_rules or is_single_writer(fleet, workload):
                continue
            running = frozenset(cluster for cluster, state in states.items() if state.wanted)
            risks += [
                SchedulingRisk(
                    application=application.name, running=running, target=target, sentence=sentence
                )
                for target in states
                for sentence in _risks_in(fleet, workload, target, states)
            ]
    return risks


def _risks_in(
    fleet: FleetView, workload: Workload, cluster: ClusterName, states: Mapping[ClusterName, WorkloadState]
) -> Iterator[str]:
    state, seen = states[cluster], fleet.inventories.get(cluster)
    if state.uncounted:
        yield f"{workload.ref} has a required {state.uncounted}, which the capacity estimate does not take into account"
    if (
        state.single_writer
        and (state.claims or state.claim_templates)
        and seen is not None
        and seen.zones > 1
    ):
        yield f"the volumes of {workload.ref} may tie its pods to one of the {seen.zones} zones of {cluster}"
    if not state.pods and (
        others := sorted(name for name, one in states.items() if one.admission_adds_rules)
    ):
        yield (
            f"an admission controller adds scheduling rules to the pods of {workload.ref} in "
            f"cluster {others[0]}; whether cluster {cluster} also adds rules is unknown, "
            "because it has no pod of this workload to inspect"
        )
