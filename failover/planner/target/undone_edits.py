"""Remembers the baseline from before a placement edit, and brings it back if the edit is undone.

An edit during a move divides the total by the weights. Dividing it once more would lose every count that a person has chosen:
7, 4 and 4 replicas would come back as 5, 5 and 5.
"""

from collections.abc import Mapping

from failover.model.baseline_records import OUTSIDE, UNDIVIDED, BaselineRecord, UneditedBaseline
from failover.model.ids import ClusterName
from failover.model.policy import Workload
from failover.model.values import replace
from failover.planner.target.cluster_replicas import ClusterReplicas
from failover.planner.target.division import placement_digest

UneditedBaselines = Mapping[ClusterName, UneditedBaseline]


def unedited_baselines(
    workload: Workload,
    records: Mapping[ClusterName, BaselineRecord],
    rows: Mapping[ClusterName, ClusterReplicas],
) -> UneditedBaselines:
    """Returns the baseline before the first edit, with the counts that people have set since.

    It is empty without an edit, and if the recorded counts were estimates or an autoscaler's.
    """
    inside = {name: one.resting for name, one in records.items() if one.resting.placement != OUTSIDE}
    if any(one.autoscaled for one in inside.values()):
        return {}
    if any(one.unedited for one in inside.values()):
        found = {name: one.resting.unedited for name, one in records.items() if one.resting.unedited}
    else:
        no_edit = ("", UNDIVIDED, placement_digest(workload))
        if any(one.placement in no_edit or one.unread or one.missing for one in inside.values()):
            return {}
        found = {
            name: UneditedBaseline(placement=one.placement, replicas=one.replicas, derived=one.derived)
            for name, one in inside.items()
        }
    placed = {rule.cluster for rule in workload.placement}
    # Stopping the workload in a cluster that has left the placement sets no number to return to.
    return found | {
        name: replace(found[name], replicas=one.resting)
        for name, one in rows.items()
        if name in found and one.by_person and (one.resting or name in placed)
    }


def restored_baselines(workload: Workload, unedited: UneditedBaselines) -> UneditedBaselines:
    """Returns the baselines that apply again because the placement is as before the edit; otherwise none."""
    placement = placement_digest(workload)
    found = {name: one for name, one in unedited.items() if one.placement == placement}
    return found if found.keys() == {rule.cluster for rule in workload.placement} else {}
