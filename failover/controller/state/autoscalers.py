"""Reconciles an autoscaler's limits in its manifest with the minimum that a failover has raised.

A deploy keeps the raised minimum. The failback then restores the limits of the manifest that was deployed to that cluster.
"""

import json
from collections.abc import Mapping
from typing import Any

from failover.controller.state.releases import Releases
from failover.execution.runs.object_ledger import ObjectLedger
from failover.kube.workloads import scaled_objects as keda
from failover.kube.workloads.scaled_objects import limits_in
from failover.model.baseline_records import BaselineRecord, BaselineRecordMap, WorkloadAt
from failover.model.ids import ClusterName
from failover.model.objects import ObjectRef
from failover.model.policy import WorkloadRef

AUTOSCALERS = (("autoscaling", "HorizontalPodAutoscaler"), (keda.GROUP, keda.KIND))


def held_minimum(records: BaselineRecordMap, cluster: ClusterName, ref: ObjectRef, body: str | None) -> int:
    """Returns the minimum replica count that a failover needs the autoscaler `ref` to keep in a cluster.

    `body` is the object's JSON. Returns 0 if no failover has raised the count, or if `ref` is not an autoscaler.
    """
    if (ref.group, ref.kind) not in AUTOSCALERS or body is None:
        return 0
    record = records.get(_workload(ref, _spec(body)), {}).get(cluster)
    return _raised_to(record) if record is not None else 0


def _raised_to(record: BaselineRecord) -> int:
    if record.limits is not None:
        return record.limits.minimum_set
    return record.set_to if record.set_to > record.resting.replicas and not record.at_rest else 0


def deployed_limits(
    records: BaselineRecordMap, releases: Releases, ledger: ObjectLedger
) -> Mapping[WorkloadAt, tuple[int, int]]:
    """Returns (minReplicas, maxReplicas) from the manifest of each autoscaler that was deployed after a failover had added
    replicas. The keys are (cluster, workload).
    """
    if not (deployed := releases.deployed):
        return {}
    places = {
        (cluster, ref)
        for ref, some in records.items()
        for cluster, one in some.items()
        if _raised_to(one)
        and (last := deployed.get(one.resting.application))
        and one.since
        and last.at >= one.since
    }
    found = {}
    for cluster in {cluster for cluster, _ in places}:
        for ref, row in ledger.owned.get(cluster, {}).items():
            if (ref.group, ref.kind) in AUTOSCALERS and (body := releases.body(row.digest)) is not None:
                spec = _spec(body)
                if (place := (cluster, _workload(ref, spec))) in places:
                    found[place] = limits_in(ref.kind, spec)
    return found


def _spec(body: str) -> dict[str, Any]:
    return dict(json.loads(body).get("spec") or {})


def _workload(ref: ObjectRef, spec: Mapping[str, Any]) -> WorkloadRef:
    kind, name = keda.target_of({"spec": spec})
    return WorkloadRef(object_kind=kind, namespace=ref.namespace, name=name)
