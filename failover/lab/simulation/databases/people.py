"""Simulates a database's on-call operators, who run the commands that `status` suggests and clone database members when told to."""

from collections.abc import Iterable

from failover.lab.simulation.world import SimulatedWorld
from failover.model.ids import ClusterName
from failover.status.condition import Condition
from failover.status.conditions import conditions_of


def conditions_now(world: SimulatedWorld) -> tuple[Condition, ...]:
    controller = world.acting.controller if world.acting is not None else None
    if controller is None:
        return ()
    return tuple(conditions_of(controller.status(), world.clock.now().wall.timestamp()))


def clone_by_hand(world: SimulatedWorld, cluster: ClusterName) -> None:
    """Clone this cluster's database member from the writer that `status` names, if that writer is running."""
    database, controller = world.database, world.acting.controller if world.acting is not None else None
    if database is None or controller is None:
        return
    source = controller.context.databases.state(database.database, controller.context.now()).writer
    if source != cluster and source in database.writers() and not world.is_dead(cluster):
        world.log(
            f"a simulated operator re-clones the database member in cluster {cluster} from the writer in cluster {source}"
        )
        database.clone(cluster, source)
        database.strays.discard(cluster)
        if database.writer == cluster:
            database.writer = source
            database.strays.discard(source)


def reclone_broken_standbys(world: SimulatedWorld, conditions: Iterable[Condition]) -> None:
    """Act as an operator who re-clones the database members that `status` reports as not replicating or impossible to stop.

    Findings for which `status` suggests a command are skipped.
    """
    for one in conditions:
        if one.code in ("copy-diverged", "copy-behind", "two-writers") and not one.commands:
            for name in world.clusters:
                if one.subject.partition("@")[2] == name or f"{name}: stop it by hand" in one.sentence:
                    clone_by_hand(world, name)
