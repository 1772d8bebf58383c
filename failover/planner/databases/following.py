"""Builds the plan steps that make applications use their database's new writer (primary).

If the policy asks for it, an application's pods are restarted so that they reconnect. The run then waits until the application
works. Each restart leaves a mark on the workload, such as `orders-3` for the third promotion of the database `orders`, so that
it is not repeated.
"""

from collections.abc import Iterator, Mapping

from failover.model.database_steps import RestartStep, WaitServedStep
from failover.model.databases import part_name
from failover.model.ids import ApplicationName, ClusterName, StepId
from failover.model.policy import Application, WorkloadRef
from failover.model.steps import Phase, ScaleStep, Step
from failover.planner.databases.situation import WriterDecision
from failover.planner.fleet_view import FleetView
from failover.planner.steps.builder import ApplicationSteps, ids


def following_steps(
    fleet: FleetView,
    decision: WriterDecision,
    parts: Mapping[ApplicationName, ApplicationSteps],
    needs: tuple[StepId, ...],
) -> list[Step]:
    """Return the restarts and probe waits of the database's applications. `needs`: the steps after which new connections reach the
    new writer.
    """
    found, steps = decision.situation, list[Step]()
    record, moves = found.state.record, decision.target != found.state.writer
    number = record.promotions + moves
    for application in fleet.policy.applications_of(found.database.name):
        use = next(one for one in application.databases if one.database == found.database.name)
        mark = f"{found.name}-{number}" if use.restart and number else ""
        part = parts.get(application.name)
        for cluster in _serving_clusters(fleet, decision, application, part):
            own = part.steps if part is not None and use.beside else ()
            grown = ids(
                one
                for one in own
                if isinstance(one, ScaleStep) and one.cluster == cluster and one.after > one.before
            )
            restarts = list(
                _restarts(fleet, decision, application, cluster, mark, (*needs, *grown), moves=moves)
            )
            steps += restarts
            if restarts or (
                application.data_probe is not None and (moves or not found.writes(decision.target))
            ):
                steps.append(
                    WaitServedStep(
                        id=StepId(f"served:{found.name}:{application.name}:{cluster}"),
                        application=part_name(found.database.name),
                        phase=Phase.DATABASE,
                        served=application.name,
                        cluster=cluster,
                        restarted=tuple(one.workload for one in restarts),
                        needs=(*needs, *grown, *ids(restarts)),
                        reason=f"{application.name} in {cluster} must work with the new database writer",
                    )
                )
    return steps


def _serving_clusters(
    fleet: FleetView, decision: WriterDecision, application: Application, part: ApplicationSteps | None
) -> list[ClusterName]:
    """Return the clusters that serve the application after the plan and whose API server is up."""
    region_of, beside = fleet.policy.fleet.region_of, application.beside == decision.situation.database.name
    leaving = (
        fleet.sources if not fleet.request.run_kind.about_applications and part and not fleet.returns else ()
    )
    rows = part.plan.placements if part is not None and part.plan.left_out is None else ()

    def runs(cluster: ClusterName, ref: WorkloadRef) -> bool:
        state = fleet.state(cluster, ref)
        after = (row.after for row in rows if (row.cluster, row.workload) == (cluster, ref))
        return bool(next(after, state.wanted if state is not None else 0))

    return [
        name
        for name in application.clusters
        if name not in leaving and fleet.serves(name) and fleet.control_is_up(name)
        if not beside or (decision.target is not None and region_of[name] == region_of[decision.target])
        if not application.workloads or any(runs(name, ref) for ref in application.workloads_at(name))
    ]


def _restarts(
    fleet: FleetView,
    decision: WriterDecision,
    application: Application,
    cluster: ClusterName,
    mark: str,
    needs: tuple[StepId, ...],
    *,
    moves: bool,
) -> Iterator[RestartStep]:
    """Yield the application's restarts in one cluster.

    If the writer does not move, yield only those left over from the last move. Workloads with another database's mark are then
    skipped, because that restart may be newer.
    """
    database = decision.situation.database.name
    for ref in application.workloads_at(cluster) if mark else ():
        state = fleet.state(cluster, ref)
        if state is None or not ref.can_restart or state.restarted_for == mark:
            continue
        if moves or state.restarted_for.rpartition("-")[0] in ("", database):
            yield RestartStep(
                id=StepId(f"replace-pods:{database}:{cluster}:{str(ref).replace('/', '.')}"),
                application=part_name(database),
                phase=Phase.DATABASE,
                cluster=cluster,
                workload=ref,
                mark=mark,
                needs=needs,
                reason=f"replaces the pods of {ref} in {cluster}, so that they reconnect to the database",
            )
