"""Says why applications lack replicas: they cannot start, or no cluster has capacity for them."""

from collections import Counter
from collections.abc import Collection
from typing import NamedTuple

from failover.model.reasons import SHORTAGES
from failover.model.text import counted, join_abbreviated, one_line
from failover.status.condition import Condition
from failover.status.document import Status, WaitingRow
from failover.status.of_outages import EXPLAINED_REFUSALS, blocking_cordons
from failover.status.outages import standing_refusals
from failover.status.waiting import kubernetes_reason

NAMED, EVIDENCE_MAX = 3, 160


class MissingReplicas(NamedTuple):
    """`fact`: a clause such as `8 replicas cannot start in south-1: exceeded quota`. `evidence`: a sentence, or ""."""

    fact: str
    evidence: str = ""


def missing_replicas(
    status: Status, applications: Collection[str], lost_clusters: Collection[str] = ()
) -> MissingReplicas | None:
    """The replicas that will not come by themselves. None if nothing is missing, or the replicas are merely starting.

    Pods that cannot start also keep the planner from placing more in their cluster. So an application with such pods
    counts only as unable to start, which is the reason that a person can repair.
    """
    without_room = {refusal["application"] for refusal in status["refusals"] if refusal["code"] in SHORTAGES}
    latest_runs = {name: run for run in status["runs"] for name in run["applications"]}
    without_room |= {name for name, run in latest_runs.items() if name in run.get("unplaced", ())}
    stuck = unplaced = 0
    waiting: list[tuple[str, WaitingRow]] = []
    for application in status["applications"]:
        missing = application["wanted"] - application["ready"]
        if application["name"] not in applications or missing <= 0:
            continue
        rows = [
            (place["cluster"], row)
            for place in application["clusters"]
            if place["serves"] and place["cluster"] not in lost_clusters
            for row in place.get("waiting", ())
        ]
        waiting += rows
        stuck += min(missing, sum(row["replicas"] for _, row in rows))
        if not rows and application["name"] in without_room and lost_clusters:
            elsewhere = (place for place in application["clusters"] if place["serves"])
            unplaced += max(0, application["wanted"] - sum(place["wanted"] or 0 for place in elsewhere))
    facts, evidence = [], ""
    if stuck:
        reasons = Counter(_short_reason(row) for _, row in waiting)
        clusters = join_abbreviated(sorted({cluster for cluster, _ in waiting}), NAMED)
        facts.append(
            f"{counted(stuck, 'replica')} cannot start in {clusters}: {join_abbreviated(reasons, 2)}"
        )
        cluster, row = waiting[0]
        if row["message"]:
            evidence = f"{cluster} reports: {one_line(kubernetes_reason(row), EVIDENCE_MAX).rstrip('.')}."
    if unplaced:
        facts.append(f"{counted(unplaced, 'replica')} cannot be placed: no cluster is known to have capacity")
    return MissingReplicas("; ".join(facts), evidence) if facts else None


def has_clients(status: Status, clusters: Collection[str]) -> bool:
    """Whether DNS still sends the clients of any application to these clusters."""
    places = (place for application in status["applications"] for place in application["clusters"])
    return any(place["cluster"] in clusters and place.get("published") for place in places)


def is_about_capacity(status: Status, condition: Condition, lost_clusters: Collection[str]) -> bool:
    """Whether the condition reports nothing but a failover's lack of capacity. A held move or a cordon is more than that."""
    if condition.code not in ("refused", "run-partial", "not-moved"):
        return False
    if condition.code == "not-moved" and has_clients(status, lost_clusters):
        return False
    refusals = standing_refusals(status)
    codes = {refusal["code"] for refusal in refusals}
    return codes <= {*SHORTAGES, *EXPLAINED_REFUSALS} and not blocking_cordons(status, refusals)


def _short_reason(row: WaitingRow) -> str:
    """Kubernetes gives a quota the reason `FailedCreate`, which says nothing."""
    return "exceeded quota" if row["cause"] == "quota" else row["reason"] or row["cause"]
