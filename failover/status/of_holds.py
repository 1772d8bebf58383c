"""Builds the conditions about replica holds, which keep moved replica counts against delivery tools such as Argo CD."""

from collections.abc import Iterator

from failover.model.holds import HoldAbility
from failover.model.text import join_abbreviated
from failover.status.condition import Condition
from failover.status.document import Status

REJOIN = "Join the cluster again with `--hold-replicas`."
FAULTS: dict[str, str] = {
    HoldAbility.OFF: f"somebody has switched its holds off. {REJOIN}",
    HoldAbility.BROKEN: f"the admission policy failover-holds, its ConfigMap or the permission to change that is missing. {REJOIN}",
    HoldAbility.STALE: "its API server acts on an outdated list of holds, and may also keep counts that were released. Restart the API server.",
}


def replica_hold_conditions(status: Status) -> Iterator[Condition]:
    """A warning for each readable cluster that should hold counts and cannot, and one note for all that is held."""
    held: dict[str, list[str]] = {}
    orphaned: dict[str, list[str]] = {}
    for cluster in status["clusters"]:
        if (holds := cluster.get("holds")) is None:
            continue
        fault = FAULTS.get(holds["ability"]) if holds["enabled"] else None
        if fault and cluster["inventory_fresh"] and not cluster["inventory_error"]:
            yield Condition.of(
                "holds-broken",
                cluster["name"],
                sentence=f"A delivery tool can revert a failover's replica counts in cluster {cluster['name']}: {fault}",
            )
        if holds["held"] and not fault:
            held[cluster["name"]] = holds["held"]
        if holds["orphaned"] and not fault:
            orphaned[cluster["name"]] = holds["orphaned"]
    if orphaned:
        yield Condition.of(
            "holds-orphaned",
            sentence=f"{_describe(orphaned)}, but no failback will come: the cluster that they replace has left. "
            "Put the live counts into Git, then release the holds (runbooks/replicas-held.md).",
        )
    if held := {name: some for name, some in held.items() if name not in orphaned}:
        yield Condition.of(
            "replicas-held",
            sentence=f"{_describe(held)}: Git's counts have no effect there until the move is undone.",
        )


def _describe(held: dict[str, list[str]]) -> str:
    names = sorted({name.partition("/")[2] for some in held.values() for name in some})
    return f"The replica counts of {join_abbreviated(names, 3)} are held in {join_abbreviated(held, 3)}"
