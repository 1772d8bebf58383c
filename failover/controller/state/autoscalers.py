"""Reconciles the limits of an autoscaler in its manifest with the minimum that a failover has raised.

A deploy keeps the raised minimum, and the failback then ends at the limits of the manifest that the cluster has got.
"""

import json
from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any

from failover.controller.state.releases import Releases
from failover.controller.state.run_history import RunHistory
from failover.execution.runs.displaced import MOVING
from failover.execution.runs.object_ledger import ObjectLedger
from failover.model.ids import ClusterName
from failover.model.journal import Run
from failover.model.objects import ObjectRef
from failover.model.policy import WorkloadRef
from failover.model.steps import ScaleStep

AUTOSCALER = ("autoscaling", "HorizontalPodAutoscaler")
Added = Iterable[tuple[ScaleStep, datetime]]


def held_minimum(added: Added, cluster: ClusterName, ref: ObjectRef, body: str | None) -> int:
    """The replicas that failovers need of this autoscaler's workload in a cluster; 0 if none does, and for other kinds."""
    if (ref.group, ref.kind) != AUTOSCALER or body is None:
        return 0
    place = (cluster, _workload(ref, _spec(body)))
    return max((step.after for step, _ in added if (step.cluster, step.workload) == place), default=0)


def deployed_limits(
    added: Added, releases: Releases, ledger: ObjectLedger
) -> Mapping[tuple[ClusterName, WorkloadRef], tuple[int, int]]:
    """(minReplicas, maxReplicas) by the manifest of each autoscaler that was deployed after a failover had added replicas."""
    if not (deployed := releases.deployed):
        return {}
    places = {
        (step.cluster, step.workload)
        for step, at in added
        if step.application in deployed and deployed[step.application].at >= at
    }
    found = {}
    for cluster in {cluster for cluster, _ in places}:
        for ref, row in ledger.owned.get(cluster, {}).items():
            if (ref.group, ref.kind) == AUTOSCALER and (body := releases.body(row.digest)) is not None:
                spec = _spec(body)
                least = 1 if spec.get("minReplicas") is None else spec["minReplicas"]
                if (place := (cluster, _workload(ref, spec))) in places:
                    found[place] = (least, spec["maxReplicas"])
    return found


def added_replicas(history: RunHistory, open_runs: Iterable[Run]) -> Added:
    """The steps that add replicas for a cluster which has not got them back, and when their run opened or ended."""
    moving = (run for run in open_runs if run.plan.run_kind in MOVING or run.plan.prepares)
    plans = [(run.plan, run.opened_at) for run in (*history.standing_preparations, *moving)]
    for plan, at in (*plans, *((item.plan, item.finished_at) for item in history.displacements)):
        yield from (
            (step, at) for step in plan.steps if isinstance(step, ScaleStep) and step.after > step.before
        )


def _spec(body: str) -> dict[str, Any]:
    return dict(json.loads(body).get("spec") or {})


def _workload(ref: ObjectRef, spec: Mapping[str, Any]) -> WorkloadRef:
    target = spec.get("scaleTargetRef")
    kind, name = (target.get("kind"), target.get("name")) if isinstance(target, dict) else ("", "")
    return WorkloadRef(object_kind=str(kind), namespace=ref.namespace, name=str(name))
