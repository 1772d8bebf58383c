"""Builds the Table responses with which the lab's fake API server gives `kubectl get` its columns, such as `READY 3/3` for a
Deployment.
"""

from collections.abc import Callable, Iterable
from datetime import UTC, datetime, timedelta
from typing import Any

from failover.lab.kubeapi.kinds import Kind
from failover.lab.kubeapi.objects import Object

Cells = dict[str, Any]


def wants_table(accept: str) -> bool:
    """Whether a client asks for a table."""
    return "as=Table" in accept


def table_of(kind: Kind, items: Iterable[Object], metadata: Object) -> Object:
    """A Table of these objects. `metadata`: of the list."""
    found = list(items)
    columns = _COLUMNS.get(kind.kind, _no_extra_columns)
    rows = [_row(item, columns(item)) for item in found]
    names = ["Name", *columns({"metadata": {}, "spec": {}}), "Age"]
    definitions = [
        {
            "name": name,
            "type": "string",
            "format": "name" if name == "Name" else "",
            "description": "",
            "priority": 0,
        }
        for name in names
    ]
    return {
        "kind": "Table",
        "apiVersion": "meta.k8s.io/v1",
        "metadata": metadata,
        "columnDefinitions": definitions,
        "rows": rows,
    }


def _row(item: Object, cells: Cells) -> Object:
    metadata = item["metadata"]
    partial = {"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": metadata}
    return {"cells": [metadata["name"], *cells.values(), _age(metadata)], "object": partial}


def _age(metadata: Object) -> str:
    """Such as `42s`, `7m` or `3h`."""
    made = metadata.get("creationTimestamp")
    if not made:
        return "<unknown>"
    seconds = int((datetime.now(UTC) - datetime.fromisoformat(made)) / timedelta(seconds=1))
    for unit, size in (("d", 86400), ("h", 3600), ("m", 60)):
        if seconds >= 2 * size:
            return f"{seconds // size}{unit}"
    return f"{max(0, seconds)}s"


def _no_extra_columns(item: Object) -> Cells:
    del item
    return {}


def _deployment(item: Object) -> Cells:
    status = item.get("status", {})
    return {
        "Ready": f"{status.get('readyReplicas', 0)}/{item['spec'].get('replicas', 1)}",
        "Up-to-date": status.get("updatedReplicas", 0),
        "Available": status.get("availableReplicas", 0),
    }


def _replica_set(item: Object) -> Cells:
    status = item.get("status", {})
    return {
        "Desired": item["spec"].get("replicas", 1),
        "Current": status.get("replicas", 0),
        "Ready": status.get("readyReplicas", 0),
    }


def _stateful_set(item: Object) -> Cells:
    return {"Ready": _deployment(item)["Ready"]}


def _daemon_set(item: Object) -> Cells:
    status = item.get("status", {})
    return {
        "Desired": status.get("desiredNumberScheduled", 0),
        "Current": status.get("currentNumberScheduled", 0),
        "Ready": status.get("numberReady", 0),
    }


def _pod(item: Object) -> Cells:
    status = item.get("status", {})
    containers = status.get("containerStatuses", [])
    waiting = [one["state"]["waiting"]["reason"] for one in containers if "waiting" in one["state"]]
    stopping = "Terminating" if "deletionTimestamp" in item["metadata"] else ""
    return {
        "Ready": f"{sum(one['ready'] for one in containers)}/{len(item['spec'].get('containers', []))}",
        "Status": stopping or next(iter(waiting), status.get("phase", "")),
        "Node": item["spec"].get("nodeName", "<none>"),
    }


def _service(item: Object) -> Cells:
    ports = (f"{port['port']}/{port.get('protocol', 'TCP')}" for port in item["spec"].get("ports", []))
    return {
        "Type": item["spec"].get("type", ""),
        "Cluster-IP": item["spec"].get("clusterIP", "<none>"),
        "Port(s)": ",".join(ports) or "<none>",
    }


def _node(item: Object) -> Cells:
    conditions = item.get("status", {}).get("conditions", [])
    ready = any(one["type"] == "Ready" and one["status"] == "True" for one in conditions)
    return {"Status": "Ready" if ready else "NotReady"}


def _data(item: Object) -> Cells:
    return {"Data": len(item.get("data") or {})}


def _phase(item: Object) -> Cells:
    return {"Status": item.get("status", {}).get("phase", "Active")}


_COLUMNS: dict[str, Callable[[Object], Cells]] = {
    "Deployment": _deployment,
    "ReplicaSet": _replica_set,
    "StatefulSet": _stateful_set,
    "DaemonSet": _daemon_set,
    "Pod": _pod,
    "Service": _service,
    "Node": _node,
    "ConfigMap": _data,
    "Secret": _data,
    "Namespace": _phase,
}
