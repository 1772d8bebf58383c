"""Finds applications whose probe fails in every cluster. No move helps them, so each gets one condition, which names the cause."""

from collections.abc import Iterable, Sequence

from failover.model.text import join_abbreviated
from failover.model.values import replace
from failover.status.condition import DEFAULT, Condition, Rank, Severity
from failover.status.document import Status
from failover.status.outages import OutagePlace

EVERYWHERE = "@*"
"""Ends the subject of such a condition, where that of a single outage has `@CLUSTER`."""
CAUSES_NAMED = 3


def shared_failures(status: Status, found: Iterable[OutagePlace]) -> dict[str, list[OutagePlace]]:
    """Returns the outages of each application that fails in several clusters, and has no cluster left that may serve it."""
    failing: dict[str, list[OutagePlace]] = {}
    for one in found:
        if one.application and not one.idle:
            failing.setdefault(one.application, []).append(one)
    return {
        row["name"]: failing[row["name"]]
        for row in status["applications"]
        if len(failing.get(row["name"], ())) > 1
        and not any(one["serves"] and (one.get("published") or one["ready"]) for one in row["clusters"])
    }


def shared_failure_condition(status: Status, application: str, outages: Sequence[OutagePlace]) -> Condition:
    clusters: dict[str, list[str]] = {}
    for one in outages:
        clusters.setdefault(one.cause, []).extend(one.clusters)
    causes = [
        f"Its probe fails in {join_abbreviated(names)}{f': {cause}' if cause else ''}."
        for cause, names in clusters.items()
    ]
    doing = f"{' '.join(causes[:CAUSES_NAMED])} Moving clients between these clusters would not help."
    if any((one["application"], one["code"]) == (application, "overloaded") for one in status["refusals"]):
        doing += " They took over the traffic of a lost region, and may be overloaded."
    unpublished = any(one["name"] == application and one.get("unpublished") for one in status["applications"])
    loss = Condition.of(
        "loss",
        application + EVERYWHERE,
        severity=DEFAULT if any(one.confirmed and not one.unused for one in outages) else Severity.WARN,
        place=application,
        state="not published yet, and fails its probe" if unpublished else "down in every cluster",
        rank=Rank.FAILING if unpublished else DEFAULT,
        commands=(f"failover explain {application}",),
        doing=doing,
    )
    return replace(loss, sentence=f"{loss.summary}. {doing}")
