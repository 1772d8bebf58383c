"""Finds the clusters in which an application's replica count differs from its target, for every screen that shows replicas."""

from failover.model.text import join_abbreviated
from failover.status.document import ApplicationRow, Status


def off_target(status: Status, item: ApplicationRow) -> dict[str, int]:
    """Returns the target replica count of each cluster that is set to another count. Empty without drift, as during a run."""
    desired = item.get("intended")
    if not desired or all(one["application"] != item["name"] for one in status.get("differences", ())):
        return {}
    target = desired.get("target", {})
    return {
        one["cluster"]: target[one["cluster"]]
        for one in item["clusters"]
        if one["wanted"] is not None and target.get(one["cluster"], one["wanted"]) != one["wanted"]
    }


def format_ready_and_target(status: Status, item: ApplicationRow) -> str:
    """Formats ready and target replicas, such as `south-1 8 (4 desired)`, or "" if every cluster is at its target."""
    found, ready = off_target(status, item), {one["cluster"]: one["ready"] for one in item["clusters"]}
    return (
        join_abbreviated([f"{name} {ready[name]} ({count} desired)" for name, count in found.items()], 3)
        if found
        else ""
    )
