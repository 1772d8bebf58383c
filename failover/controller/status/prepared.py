"""Counts pre-scaled (`prepared`, or spare) replicas for `status`: how many were added, and how many are ready.

Pods take time to start, so while the loss of `east` is still unconfirmed, the controller already adds replicas in `west`. They
are reported under the failing region or cluster (the `domain`).
"""

from collections import Counter

from failover.controller.state.observed import ObservedFleet
from failover.execution.journal.run_history import RunHistory
from failover.model.baseline_records import Spares
from failover.model.ids import ApplicationName, ClusterName, Subject
from failover.model.verdict import Judgement
from failover.status import document


def preparation_rows(
    history: RunHistory, prepared: Spares, world: ObservedFleet
) -> list[document.PreparationRow]:
    """Returns a row per domain. An application's replicas count for the domain of its latest pre-scaling, unless they lie in it."""
    rows: dict[str, document.PreparationRow] = {}
    for (cluster, workload), spare in prepared.items():
        plans = [run.plan for run in history.preparations[spare.application]]
        if all((spare.application, cluster) in plan.risen_places for plan in plans):
            continue  # they replace no replicas
        domain = str(next((one for one in reversed(plans) if cluster not in one.sources), plans[-1]).domain)
        row = rows.setdefault(domain, {"domain": domain, "replicas": 0, "ready": 0})
        row["replicas"] += spare.replicas
        row["ready"] += max(0, min(world.ready_at(cluster, workload) or 0, spare.after) - spare.before)
    return [rows[domain] for domain in sorted(rows)]


def rise_rows(history: RunHistory, prepared: Spares) -> list[document.RiseRow]:
    added = Counter[tuple[ApplicationName, ClusterName]]()
    for (cluster, _), spare in prepared.items():
        if (spare.application, cluster) in history.risen:
            added[spare.application, cluster] += spare.replicas
    return [
        {"application": application, "cluster": cluster, "replicas": replicas}
        for (application, cluster), replicas in sorted(added.items())
        if replicas
    ]


def starting_standbys(
    application: ApplicationName, prepared: Spares, judgement: Judgement
) -> set[ClusterName]:
    """The clusters that got their first replicas from pre-scaling, and in which the application's probe does not pass yet."""
    return {
        cluster
        for (cluster, _), spare in prepared.items()
        if spare.application == application and not spare.before
        if (verdict := judgement.of(Subject(cluster=cluster, application=application)))
        if verdict.kind.no_longer_serves
    }


def without_prepared(
    application: ApplicationName, prepared: Spares, ready: int, wanted: int
) -> tuple[int, int]:
    """Returns an application's ready and wanted replicas without the pre-scaled ones, which clients do not need."""
    extra = sum(item.replicas for item in prepared.values() if item.application == application)
    wanted = max(0, wanted - extra)
    return (min(ready, wanted) if extra else ready), wanted
