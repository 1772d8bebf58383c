"""The rows of the status about certain obstacles (`model/obstacles.py`): those that wait, and those that a loss has met."""

from collections.abc import Collection, Iterator

from failover.controller.state.context import Context
from failover.model.dns_names import absolute_name
from failover.model.ids import ClusterName
from failover.model.obstacles import Likelihood, ObstacleKind
from failover.model.policy import Application
from failover.planner.databases.situation import refused_role_changes
from failover.planner.obstacles import NameObstacle, ObstacleFacts, ReplicaObstacle
from failover.status.document import ApplicationRow, ObstacleRow, Status


def obstacle_rows(context: Context, status: Status) -> list[ObstacleRow]:
    """Applications that no loss concerns share a row for each kind and place, so that the status stays small."""
    observed = context.observed
    facts = ObstacleFacts(
        fleet=context.policy.fleet,
        inventories=observed.inventories,
        record_sets={
            (zone, *held.key): held for zone, state in observed.zones.items() for held in state.record_sets
        },
        checked=context.obstacle_checks.problems,
        zones=context.policy.zones,
        owned=context.journal.owned,
    )
    rows: dict[tuple[str, ...], ObstacleRow] = {}
    for application, shown in zip(context.policy.applications, status["applications"], strict=True):
        for row in _rows_of(context, facts, application, shown):
            key = (row["kind"], row["place"], *((application.name,) if row["lost"] else ()))
            names = rows.setdefault(key, row)["applications"]
            if names[-1] != application.name:
                names.append(application.name)
    for database in context.policy.databases:
        kind, place = ObstacleKind.ROLE_CHANGE_REFUSED.value, f"database/{database.name}"
        users: list[str] = [application.name for application in context.policy.applications_of(database.name)]
        for member, sentence in refused_role_changes(facts.checked, database.name).items():
            # After a loss, the page `no-writer` lasts until there is a writer.
            rows[kind, place, member] = {
                "kind": kind,
                "place": place,
                "sentence": sentence,
                "applications": users or [place],
                "lost": [],
            }
    return [rows[key] for key in sorted(rows)]


def _rows_of(
    context: Context, facts: ObstacleFacts, application: Application, shown: ApplicationRow
) -> Iterator[ObstacleRow]:
    def row(kind: ObstacleKind, place: str, sentence: str, lost: Collection[str]) -> ObstacleRow:
        names: list[str] = [application.name]
        return {
            "kind": kind.value,
            "place": place,
            "sentence": sentence,
            "applications": names,
            "lost": sorted(lost),
        }

    for in_cluster in facts.replica_obstacles(application):
        lost = _lost_clusters(context, shown) if in_cluster.likelihood is Likelihood.CERTAIN else None
        if lost is not None and in_cluster.cluster not in lost:
            # It has done no harm if other clusters have replaced the replicas, or will.
            has_harmed = shown["ready"] < shown["wanted"] and _was_to_replace(context, in_cluster, lost)
            yield row(
                in_cluster.kind,
                f"cluster/{in_cluster.cluster}",
                in_cluster.sentence,
                lost if has_harmed else (),
            )
    for in_zone in facts.name_obstacles(application):
        kept = in_zone.keeps.union(_removed_from_record(context, in_zone))
        lost = _lost_clusters(context, shown) & kept
        place = f"zone/{in_zone.name.zone}" if in_zone.name.zone else in_zone.name.name.rstrip(".")
        yield row(in_zone.kind, place, in_zone.sentence, lost)


def _lost_clusters(context: Context, shown: ApplicationRow) -> set[ClusterName]:
    """Where the loss of the cluster, or of the application in it, is confirmed."""
    lost = set()
    for place in shown["clusters"]:
        whole = context.judgement.of_cluster(cluster := ClusterName(place["cluster"]))
        is_whole_lost = whole is not None and whole.kind.no_longer_serves and whole.confirmed
        if is_whole_lost or (not place["serves"] and place["confirmed"]):
            lost.add(cluster)
    return lost


def _was_to_replace(context: Context, obstacle: ReplicaObstacle, lost: set[ClusterName]) -> bool:
    """Whether a run has tried to add replicas of that workload there, for the lost clusters."""
    plans = (run.plan for run in context.history.runs if not lost.isdisjoint(run.plan.sources))
    return any(
        (step.cluster, step.workload) == (obstacle.cluster, obstacle.workload) and step.after > step.before
        for plan in plans
        for step in plan.scales
    )


def _removed_from_record(context: Context, obstacle: NameObstacle) -> Iterator[ClusterName]:
    """The clusters that moves have taken out of the record. Another owner brings them back."""
    follows_record = obstacle.kind is ObstacleKind.OTHER_OWNER
    key = (absolute_name(obstacle.name.name), obstacle.name.record_type.value)
    for move in context.history.displacements if follows_record else ():
        if any(change.after.key == key for part in move.plan.applications for change in part.records):
            yield from move.plan.sources
