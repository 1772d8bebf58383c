"""Formats the reasons why replicas cannot start, such as ImagePullBackOff, with one line per cause."""

from collections.abc import Iterable, Iterator

from failover.status.document import ApplicationRow, PlaceRow, WaitingRow
from failover.status.times import ago


def waiting_notes(applications: Iterable[ApplicationRow]) -> Iterator[str]:
    """Yields a line for each application and cause that keeps replicas from starting, and for each reported rollout.

    Only serving clusters count. An example is `shop: 4 replicas cannot start in north-1, west-1: ImagePullBackOff`.
    """
    for item in applications:
        causes: dict[str, list[tuple[str, WaitingRow]]] = {}
        for cluster in item["clusters"]:
            for row in cluster.get("waiting", ()) if cluster["serves"] else ():
                causes.setdefault(row["reason"], []).append((cluster["cluster"], row))
        for found in causes.values():
            count = sum(row["replicas"] for _, row in found)
            places = ", ".join(dict.fromkeys(name for name, _ in found))
            noun = "replica" if count == 1 else "replicas"
            yield f"{item['name']}: {count} {noun} cannot start in {places}: {kubernetes_reason(found[0][1])}"
        for cluster in item["clusters"]:
            for one in cluster.get("rollouts", ()) if cluster["serves"] else ():
                yield f"{item['name']}: rollout of {one['workload']} in cluster {cluster['cluster']}: {one['progress']}: {one['detail']}"


def waiting_in(cluster: PlaceRow, now: float) -> Iterator[str]:
    """Yields why replicas cannot start in one cluster, and for how long they have waited."""
    for row in cluster.get("waiting", ()):
        yield (
            f"{row['replicas']} replica{'' if row['replicas'] == 1 else 's'} unable to "
            f"start for {ago(row['since'], now)}: {kubernetes_reason(row)}"
        )


def kubernetes_reason(row: WaitingRow) -> str:
    """The reason in the words of the scheduler, the kubelet or the API server."""
    return ": ".join(text for text in (row["reason"], row["message"]) if text) or str(row["cause"])
