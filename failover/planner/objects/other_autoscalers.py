"""Keeps a deploy from removing replicas that an autoscaler outside the manifests would bring back.

For example, the manifests ask for 3 replicas in `east`, but a hand-made autoscaler runs 8 there. The deploy leaves the 8 and
says why. A division (`ReplicaDivision`) holds one workload's replicas per cluster, before and after the deploy.
"""

from collections.abc import Mapping, Sequence

from failover.model.autoscaler_names import autoscaler_text
from failover.model.ids import ClusterName
from failover.model.inventory import Autoscaler
from failover.model.objects import ClusterObjects
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.text import join_abbreviated
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.objects.division_result import ReplicaDivision

LEFTOVER = "leftover-autoscaler"


def kept_by_autoscalers(
    fleet: FleetView,
    application: Application,
    divisions: Sequence[ReplicaDivision],
    readings: Mapping[ClusterName, ClusterObjects],
) -> tuple[list[ReplicaDivision], list[Refusal]]:
    """Returns the divisions without scale-downs that an autoscaler would undo, and the reasons.

    A managed autoscaler that was removed from the manifests makes the deploy `partial`.
    """
    found, refusals = [], []
    for item in divisions:
        ref = item.workload.ref
        scalers = {
            name: state.autoscaler
            for name, after in item.after.items()
            if (state := fleet.real_state(name, ref)) is not None and state.autoscaler is not None
            if item.written is not None and 0 < after < item.before[name]
        }
        found.append(replace(item, after={**item.after, **{name: item.before[name] for name in scalers}}))
        if scalers:
            cluster, scaler = next(iter(scalers.items()))
            head = (
                f"workload {ref} is not scaled down in {join_abbreviated(scalers)}, because "
                f"{autoscaler_text(ref.namespace, scaler.name)} would undo a scale-down"
            )
            managed = _is_managed(scaler, ref.namespace, readings.get(cluster))
            remedy = (
                ". The autoscaler is no longer in the manifests: `failover prune "
                f"{application.name}` deletes it, and the next deploy sets the replicas"
                if managed
                else ". Take `replicas` out of the manifest, or delete the autoscaler"
            )
            refusal = Refusal(code="autoscaler", sentence=head + remedy, application=application.name)
            refusals.append(replace(refusal, code=LEFTOVER) if managed else refusal)
    return found, refusals


def _is_managed(scaler: Autoscaler, namespace: str, reading: ClusterObjects | None) -> bool:
    text = autoscaler_text(namespace, scaler.name)
    rows = reading.owned if reading is not None else ()
    return any(f"{row.ref.kind.lower()}/{row.ref.namespace}/{row.ref.name}" == text for row in rows)
