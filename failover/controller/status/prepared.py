"""Replicas that were started on suspicion, for `status`: how many, for which domain, and how many of them are ready."""

from failover.controller.state.observed import ObservedFleet
from failover.controller.state.run_history import RunHistory
from failover.model.ids import ApplicationName
from failover.model.resting import Spares
from failover.status import document


def preparation_rows(
    history: RunHistory, prepared: Spares, world: ObservedFleet
) -> list[document.PreparationRow]:
    """One row for each domain that something was prepared for last."""
    rows: dict[str, document.PreparationRow] = {}
    for (cluster, workload), spare in prepared.items():
        domain = str(history.preparations[spare.application][-1].plan.domain)
        row = rows.setdefault(domain, {"domain": domain, "replicas": 0, "ready": 0})
        row["replicas"] += spare.replicas
        row["ready"] += max(0, min(world.ready_at(cluster, workload) or 0, spare.after) - spare.before)
    return [rows[domain] for domain in sorted(rows)]


def without_prepared(
    application: ApplicationName, prepared: Spares, ready: int, wanted: int
) -> tuple[int, int]:
    """Ready and wanted replicas of an application, as clients need them: prepared ones are no need."""
    extra = sum(item.replicas for item in prepared.values() if item.application == application)
    wanted = max(0, wanted - extra)
    return (min(ready, wanted) if extra else ready), wanted
